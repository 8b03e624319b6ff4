//! Compares a log with the records of its partition in the bucket.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use odradek_metadata::{MetadataImage, decide::tier::holds, tier_records::Pointer};
use odradek_protocol::LeaderEpoch;
use odradek_storage::producer_state::ProducerSummary;
use uuid::Uuid;

use crate::log::LogFacts;

/// A partition's state in the bucket, from the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InBucket {
    /// `None` until the first upload is committed.
    pub pointer: Option<Arc<Pointer>>,
    /// Lower producer ids belong to the cluster before a restore. No coordinator ends their
    /// transactions.
    pub first_producer_id: i64,
    /// Whether retention and compaction wait, because a restore has just brought records back.
    pub is_retention_held: bool,
}

impl Hash for InBucket {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.pointer.as_ref().map(|it| it.sequence).hash(hasher);
    }
}

impl InBucket {
    /// The state of a partition in `image`.
    pub fn of(image: &MetadataImage, topic_id: Uuid, index: i32) -> Self {
        let restore = image.tier.bucket().and_then(|it| it.restore.as_ref());
        // The source ends the transactions of a mirror topic. Our marker would take its offset.
        let restore = restore.filter(|_| !image.mirrors.state(topic_id).is_mirrored());
        Self {
            pointer: image.tier.pointer(topic_id, index).cloned(),
            is_retention_held: holds::covers_partition(image, topic_id, index),
            first_producer_id: restore.map_or(0, |it| it.first_producer_id),
        }
    }

    /// The first offset of the remote segments, if there are any.
    pub fn history_start(&self) -> Option<i64> {
        Some(self.pointer.as_ref()?.history()?.start)
    }

    /// Whether `log` lacks or contradicts records of the bucket.
    pub(crate) fn is_ahead_of(&self, log: &impl LogFacts) -> bool {
        self.pointer.as_ref().is_some_and(|it| !has_backup(log, it))
    }

    /// Whether a replica with this log must not lead yet.
    pub(crate) fn holds(&self, log: &impl LogFacts) -> bool {
        let is_copying = self.pointer.as_ref().is_some_and(|it| it.is_copying());
        is_copying || self.is_ahead_of(log) || !self.inherited_transactions(log).is_empty()
    }

    /// The records below this offset were produced to the source of a restored topic.
    pub fn inherited_end(&self) -> i64 {
        self.pointer.as_ref().map_or(0, |it| it.inherited_end())
    }

    /// The producers from before a restore that have an open transaction in this log.
    pub fn inherited_transactions(&self, log: &impl LogFacts) -> Vec<ProducerSummary> {
        let end = self.inherited_end();
        if self.first_producer_id == 0 && end == 0 {
            return Vec::new();
        }
        let mut open = log.open_transactions();
        open.retain(|it| {
            it.producer_id < self.first_producer_id || it.transaction_start < Some(end)
        });
        open
    }
}

/// Whether a log has the records of the bucket, as far as it has not deleted them.
pub fn has_backup(log: &impl LogFacts, pointer: &Pointer) -> bool {
    let end = pointer.backup_end();
    if log.end() < end {
        return false;
    }
    let epoch = LeaderEpoch::from_wire(pointer.backup_epoch());
    // A later leader has passed this check, and this log agrees with that leader.
    let has_later_leader = Some(LeaderEpoch(pointer.leader_epoch)) < log.epoch_below(log.end());
    end <= log.local_start()
        || epoch.is_none()
        || log.epoch_at(end - 1) == epoch
        || has_later_leader
}
