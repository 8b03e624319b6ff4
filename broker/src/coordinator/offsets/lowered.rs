//! Lowers committed offsets that are beyond the backup of their partition.
//!
//! The backups of two partitions end at different moments. So a restored group may have a position
//! that its partition has not reached, and would skip the new records below it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_metadata::MetadataImage;

use super::CommittedOffset;
use crate::{coordinator::internal_topic::OFFSETS_TOPIC, metadata::MetadataHandle};

/// The report waits about a minute for a controller. The next load sends it again.
const REPORT_ATTEMPTS: usize = 60;
const REPORT_PAUSE: Duration = Duration::from_secs(1);

/// The old and the new offset for each group, topic and partition, during one load.
#[derive(Debug, Default)]
pub(crate) struct Lowered(BTreeMap<(String, Arc<str>, i32), (i64, i64)>);

impl Lowered {
    /// Lowers `value` if needed. Its record is at `position` in the partition `log` of the offsets
    /// topic.
    pub(crate) fn apply(
        &mut self,
        image: &MetadataImage,
        (log, position): (i32, i64),
        (group, topic, partition): (&str, &Arc<str>, i32),
        value: Option<&mut CommittedOffset>,
    ) {
        if image.tier.bucket().is_none_or(|it| it.restore.is_none()) {
            return;
        }
        let ids = image.topic(OFFSETS_TOPIC).zip(image.topic(topic));
        let limit = ids.and_then(|(own, target)| {
            image
                .tier
                .restored_limit((own.id, log), position, (target.id, partition))
        });
        let key = (group.to_owned(), Arc::clone(topic), partition);
        match value
            .zip(limit)
            .filter(|(value, limit)| *limit < value.offset)
        {
            Some((value, limit)) => {
                self.0.insert(key, (value.offset, limit));
                value.offset = limit;
                value.leader_epoch = None;
            }
            None => drop(self.0.remove(&key)),
        }
    }

    /// Names the lowered offsets in the log, and in the report of the restore.
    pub(crate) fn report(self, metadata: &MetadataHandle) {
        let notes = self.0.into_iter().map(|((group, topic, partition), (from, to))| {
            let group = format!("{group:.255}");
            let note = format!(
                "The group {group:?} goes back from offset {from} to {to} in {topic}-{partition}, \
                 because the backup of that partition ends there."
            );
            tracing::warn!("restore: {note}");
            note
        });
        let notes = notes.collect::<Vec<_>>();
        let metadata = metadata.clone();
        if !notes.is_empty() {
            tokio::spawn(async move {
                for _ in 0..REPORT_ATTEMPTS {
                    if metadata.report_losses(notes.clone()).await.is_ok() {
                        break;
                    }
                    tokio::time::sleep(REPORT_PAUSE).await;
                }
            });
        }
    }
}
