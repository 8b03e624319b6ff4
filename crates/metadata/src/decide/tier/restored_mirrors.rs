//! Brings the mirrors of a checkpoint into a restored cluster.
//!
//! **Invariant:** a read-only topic stays read-only. Mirrors come back paused and without running
//! promotions, so that a test restore never fences the source of the real cluster.

use uuid::Uuid;

use crate::{image::MetadataImage, mirror::TopicState, records::Record};

/// The mirrors that `image` still lacks.
pub(super) fn mirrors(image: &MetadataImage, backup: &MetadataImage) -> Vec<Record> {
    let missing = backup
        .mirrors
        .iter()
        .filter(|it| image.mirrors.get(&it.name).is_none());
    let paused = missing.map(|mirror| {
        let mut mirror = (**mirror).clone();
        mirror.is_paused = true;
        mirror.into()
    });
    paused.collect()
}

/// The records for the entry that restores this topic.
pub(super) fn topic(backup: &MetadataImage, id: Uuid) -> impl Iterator<Item = Record> {
    backup.mirrors.records_of(id).map(move |mut record| {
        match &mut record {
            Record::MirrorTopic(topic) if topic.state.is_mirrored() => {
                // The old cluster may have finished its promotion, so its fence must stay.
                topic.state = TopicState::Copying;
                topic.promotion = None;
                topic.fences_source = false;
            }
            Record::MirrorPartition(partition) => {
                // The backup may end before the records that these facts are about.
                partition.caught_up_ms = 0;
                partition.is_verified = false;
                let end = backup
                    .tier
                    .pointer_or_new(id, partition.partition)
                    .backup_end();
                if let Some(promoted) = &mut partition.promoted {
                    promoted.end = promoted.end.min(end);
                }
            }
            _ => {}
        }
        record
    })
}

/// Sentences for the report of the restore.
pub(super) fn notes(backup: &MetadataImage) -> impl Iterator<Item = String> {
    backup.mirrors.iter().map(|mirror| {
        format!(
            "The mirror {} is paused, and its copies are read-only. Resume it, or promote them.",
            mirror.name
        )
    })
}
