//! A partition and its records in the bucket: the pointer, and reads of the remote segments.
//!
//! Replication knows only the local log start offset. Each replica evicts its own segments.

use std::sync::Arc;

use odradek_metadata::tier_records::Pointer;
use odradek_protocol::Offset;
use odradek_replication::{
    bucket::InBucket,
    state::permits::{Eviction, RetentionPermit},
};
use odradek_storage::{config::LogConfig, error::IoError, history::LocalStart, read::ReadRequest};

use super::Partition;
use crate::replica::cold_cache::Cold;

/// The part of a partition that serves tiered storage and backups.
#[derive(Clone, Copy)]
pub(crate) struct PartitionTier<'a> {
    partition: &'a Partition,
}

impl Partition {
    pub(crate) const fn tier(&self) -> PartitionTier<'_> {
        PartitionTier { partition: self }
    }

    /// The first offset on this broker's disk.
    pub(crate) fn local_start(&self) -> LocalStart {
        self.view.local_start()
    }
}

impl PartitionTier<'_> {
    /// The state in the bucket, as this broker has applied it.
    pub(crate) fn in_bucket(self) -> InBucket {
        self.partition.state(|it| it.in_bucket().clone())
    }

    /// The committed pointer, if the partition has one.
    pub(crate) fn pointer(self) -> Option<Arc<Pointer>> {
        self.partition.state(|it| it.in_bucket().pointer.clone())
    }

    /// Applies the metadata. Call this before the role changes.
    pub(in crate::replica) fn set_in_bucket(self, in_bucket: InBucket) {
        self.partition.update(|state| {
            self.partition
                .view
                .set_history_start(in_bucket.history_start());
            self.partition
                .view
                .set_inherited_end(in_bucket.inherited_end());
            state.set_in_bucket(in_bucket);
        });
    }

    /// Whether records below the local log start offset may be in the bucket, now or in a moment.
    pub(crate) fn is_tiered(self) -> bool {
        self.partition.cleaning.config().tiering.is_enabled
            || self.pointer().is_some_and(|it| it.owns_log_start())
    }

    /// Whether clients may read `offset`, but only from the bucket.
    pub(crate) fn is_cold(self, offset: i64) -> bool {
        (self.partition.log_start()..self.partition.local_start().0).contains(&offset)
    }

    /// The evicted offsets above the last object that the metadata knows. Consumers skip them.
    pub(crate) fn forgotten(self) -> Option<std::ops::Range<i64>> {
        let pointer = self.pointer().filter(|it| it.owns_log_start())?;
        let offsets = pointer.end.max(self.partition.log_start())..self.partition.local_start().0;
        (!offsets.is_empty()).then_some(offsets)
    }

    /// Finds records of the remote segments in memory, or asks for their download. Watchers are
    /// notified when a download ends.
    pub(crate) fn read_history(self, request: &ReadRequest) -> Cold {
        let Some(pointer) = self.pointer().filter(|it| request.offset < it.end) else {
            return Cold::Gap;
        };
        let folder = odradek_tier::bucket::folder_of(&pointer);
        let cold_end = self.partition.local_start().0.min(pointer.end);
        self.partition.services.cold.read(folder, request, cold_end)
    }

    /// Wakes the fetches that wait for records of the remote segments.
    pub(crate) fn history_has_arrived(self) {
        self.partition.watchers.notify();
    }

    /// Whether compaction may have removed records from this log.
    pub(crate) fn was_compacted(self) -> bool {
        0 < self.partition.view.purge_point().offset || 0 < self.partition.cleaning.cleaned_to()
    }

    /// Whether this replica leads, and each in-sync follower has shown the records below `end`.
    pub(crate) fn in_sync_replicas_have(self, end: i64) -> bool {
        self.partition
            .state(|it| it.leading().is_some_and(|it| it.isr_has_reached(end)))
    }

    /// The end of the segments that this replica would evict, if it saw their objects. Blocks.
    pub(crate) fn evictable_end(self) -> Result<i64, IoError> {
        self.deletable_end(i64::MAX)
    }

    pub(super) fn deletable_end(self, seen_end: i64) -> Result<i64, IoError> {
        let (limits, below) = self
            .permit_retention(&self.partition.config(), seen_end)
            .expired();
        self.partition.view.expired_end(
            limits,
            Offset(below),
            self.partition.services.clock.now_for_expiry(),
        )
    }

    pub(super) fn permit_retention(self, config: &LogConfig, seen_end: i64) -> RetentionPermit {
        let is_disk_full = self.partition.services.space.is_low();
        self.partition.state(|it| {
            it.permit_retention(
                config,
                Eviction {
                    seen_end,
                    is_disk_full,
                },
            )
        })
    }
}
