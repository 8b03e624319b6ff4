//! A partition and its records in the bucket: the pointer, local deletion, and a leader that must
//! first get records back.
//!
//! Replication knows only the local start. The leader evicts segments, and the followers follow.
//!
//! **Invariants:**
//! - While the pointer rules the log start, a leader deletes a segment only below the *committed*
//!   tiered end, or below the committed start.
//! - A replica never acts as the leader while its log lacks or contradicts records of the bucket.
//!   Until then it is *held*: it changes its log like a follower, in its own leader epoch.

use std::sync::{Arc, atomic::Ordering};

use odradek_metadata::tier_records::Pointer;
use odradek_protocol::{LeaderEpoch, Offset};
use odradek_storage::{
    config::Retention,
    error::LogError,
    history::LocalStart,
    log::Log,
    producer_state::ProducerSummary,
    read::{LogView, ReadRequest},
    retention::PendingDeletion,
};

use super::{Partition, assignment::InBucket, role::RoleInEpoch, writer::Class};
use crate::replica::cold_cache::Cold;

impl InBucket {
    /// The first offset of the history, if there is one.
    pub(crate) fn history_start(&self) -> Option<i64> {
        Some(self.pointer.as_ref()?.history()?.start)
    }

    /// Whether a replica with this log must not lead yet.
    pub(super) fn holds(&self, view: &LogView) -> bool {
        let lacks = self
            .pointer
            .as_ref()
            .is_some_and(|it| !has_backup(view, it));
        lacks || !self.inherited_transactions(view).is_empty()
    }

    /// The producers from before a restore that have an open transaction in this log.
    pub(crate) fn inherited_transactions(&self, view: &LogView) -> Vec<ProducerSummary> {
        if self.first_producer_id == 0 {
            return Vec::new();
        }
        let mut open = view.open_transactions();
        open.retain(|producer| producer.producer_id < self.first_producer_id);
        open
    }
}

/// Whether a log has the records of the bucket, as far as it has not deleted them.
pub(crate) fn has_backup(view: &LogView, pointer: &Pointer) -> bool {
    let (end, epoch) = (
        pointer.backup_end(),
        LeaderEpoch::from_wire(pointer.backup_epoch()),
    );
    if view.log_end_offset() < end {
        return false;
    }
    // A later leader has passed this check, and this log agrees with that leader.
    let has_later_leader = Some(LeaderEpoch(pointer.leader_epoch)) < view.epoch_of_last_record();
    end <= view.local_start().0
        || epoch.is_none()
        || view.epoch_at(end - 1) == epoch
        || has_later_leader
}

impl Partition {
    /// The first offset on this broker's disk.
    pub(crate) fn local_start(&self) -> LocalStart {
        self.view.local_start()
    }

    /// The state in the bucket, as this broker has applied it.
    pub(crate) fn in_bucket(&self) -> InBucket {
        self.in_bucket.lock().clone()
    }

    /// The committed pointer, if the partition has one.
    pub(crate) fn pointer(&self) -> Option<Arc<Pointer>> {
        self.in_bucket.lock().pointer.clone()
    }

    /// Applies the metadata. Call this before the role changes.
    pub(in crate::replica) fn set_in_bucket(&self, in_bucket: InBucket) {
        let mut known = self.in_bucket.lock();
        self.view.set_history_start(in_bucket.history_start());
        *known = in_bucket;
    }

    /// Whether records below the local start may be in the bucket, now or in a moment.
    pub(crate) fn is_tiered(&self) -> bool {
        self.cleaning.config().tiering.is_enabled
            || self.pointer().is_some_and(|it| it.rules_log_start())
    }

    /// Whether clients may read `offset`, but only from the bucket.
    pub(crate) fn is_cold(&self, offset: i64) -> bool {
        (self.log_start()..self.local_start().0).contains(&offset)
    }

    /// Finds records of the history in memory, or asks for their download. Watchers are notified
    /// when a download ends.
    pub(crate) fn read_history(&self, request: &ReadRequest) -> Cold {
        let Some(pointer) = self.pointer().filter(|it| request.offset < it.end) else {
            return Cold::Gap;
        };
        let folder = odradek_tier::bucket::folder_of(&pointer);
        let cold_end = self.local_start().0.min(pointer.end);
        self.services.cold.read(folder, request, cold_end)
    }

    /// Wakes the fetches that wait for records of the history.
    pub(crate) fn history_has_arrived(&self) {
        self.watchers.notify();
    }

    /// Whether compaction may have removed records from this log.
    pub(crate) fn was_compacted(&self) -> bool {
        0 < self.view.purge_point().offset || 0 < self.cleaning.cleaned_to()
    }

    /// Whether this replica leads, and each in-sync follower has shown the records below `end`.
    pub(crate) fn in_sync_replicas_have(&self, end: i64) -> bool {
        self.standing.in_sync_have(end)
    }

    /// The leader epoch, if the metadata makes this replica the leader but it is held.
    pub(crate) fn held_in(&self) -> Option<LeaderEpoch> {
        self.standing.held_in().filter(|_| !self.is_deleted())
    }

    /// Makes a held replica the leader, unless it must still be held. Returns whether it leads.
    pub(crate) fn take_lead(self: &Arc<Self>, epoch: LeaderEpoch) -> bool {
        if self.in_bucket().holds(&self.view) || !self.standing.release(epoch) {
            return false;
        }
        self.damage.lock().assign(epoch, true, true);
        if self.priority_queue.call() {
            self.schedule_drain(Class::Priority);
        }
        self.watchers.notify();
        true
    }

    /// Deletes the local segments of a partition whose pointer rules the log start. On a nearly
    /// full disk, every uploaded segment goes.
    pub(super) fn evict(
        &self,
        log: &mut Log,
        role: RoleInEpoch,
        pointer: &Pointer,
    ) -> Result<Option<PendingDeletion>, LogError> {
        let (clock, tiering) = (&self.services.clock, log.config().tiering);
        let (committed, leads) = (
            self.high_watermark(),
            matches!(role, RoleInEpoch::Leader(_)),
        );
        if leads {
            log.advance_log_start(pointer.start.min(committed))?;
        }
        let evicts = pointer.is_tiered && tiering.is_enabled && !tiering.is_copy_disabled;
        let evicts = evicts && self.services.may_evict.load(Ordering::Acquire);
        let limits = if evicts && self.services.space.is_low() {
            let bytes = Some(0);
            Retention { ms: None, bytes }
        } else if evicts && leads {
            tiering.local_retention
        } else {
            Retention::default()
        };
        let uploaded = Offset(pointer.tiered_end.min(committed));
        let evicted =
            log.delete_beyond(limits, uploaded, clock.now_for_expiry(), clock.now_ms())?;
        evicted.map_or_else(
            || log.delete_below_log_start(clock.now_ms()),
            |it| Ok(Some(it)),
        )
    }
}
