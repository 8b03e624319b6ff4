//! The newest checkpoint has every record that is older than the age which a broker reports.

use std::{collections::BTreeMap, sync::Arc};

use odradek_broker::simulation::MetadataImage;
use odradek_tier::{bucket::Bucket, memory::MemoryStore};

use super::PartitionId;
use crate::store::at_once;

/// The committed ends of the partitions at some times.
#[derive(Debug, Default)]
pub(crate) struct BackupAge(BTreeMap<u64, BTreeMap<PartitionId, i64>>);

impl BackupAge {
    pub(crate) fn note(&mut self, now_ms: u64, ends: BTreeMap<PartitionId, i64>) {
        self.0.insert(now_ms, ends);
    }

    /// The ends that a backup of this age has at least. Deleted topics do not count.
    pub(crate) fn ends_before(&self, age_ms: u64) -> BTreeMap<PartitionId, i64> {
        let Some((now_ms, now)) = self.0.last_key_value() else {
            return BTreeMap::new();
        };
        let then = self.0.range(..now_ms.saturating_sub(age_ms)).next_back();
        let mut ends = then.map_or_default(|it| it.1.clone());
        ends.retain(|id, _| now.contains_key(id));
        ends
    }

    /// `seen` is the newest metadata of a broker that serves.
    pub(crate) fn check(
        &self,
        objects: &MemoryStore,
        seen: &MetadataImage,
        age_ms: u64,
    ) -> Result<(), String> {
        let bucket = Bucket::new(Arc::new(objects.clone()), 0);
        let checkpoints = at_once(bucket.checkpoints()).map_err(|it| it.to_string())?;
        let &(name, _) = checkpoints.last().ok_or("the store has no checkpoint")?;
        let (checkpoint, image) = at_once(bucket.checkpoint(name)).map_err(|it| it.to_string())?;
        // A controller that starts or stops may have deleted a topic, and no other broker knows it.
        let is_ahead = seen.tier.revision() < checkpoint.revision;
        for (id, end) in self.ends_before(age_ms) {
            let topic = image.topic_by_id(id.topic_id()).map(|it| &it.name);
            if topic.is_none() && is_ahead {
                continue;
            }
            let pointer = image.tier.pointer_or_new(id.topic_id(), id.partition);
            if pointer.backup_end() < end {
                return Err(format!(
                    "{topic:?} had reached {end} by then, and has {pointer:?}"
                ));
            }
        }
        Ok(())
    }
}
