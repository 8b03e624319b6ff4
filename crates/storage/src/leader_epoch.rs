//! The leader epoch cache: the epoch in which each range of the log was written (KIP-101).
//!
//! A returning follower asks the leader where the follower's last epoch ended, and truncates to
//! that offset. This cache gives the answer. Epochs and start offsets are both strictly ascending.
//!
//! The cache is in memory; [`LeaderEpochCache::save`] writes it to `leader-epoch-checkpoint`.
//! Recovery rebuilds epochs from the batches it scans. So a change need not be saved at once, only
//! before the recovery point passes the batch that caused it.

use std::path::Path;

use odradek_protocol::LeaderEpoch;

pub use crate::checkpoint::EpochEntry;
use crate::checkpoint::{self, CheckpointError};
use crate::context::LogContext;
use crate::disk::Disk;

/// The file's name in the partition directory.
pub const FILE_NAME: &str = "leader-epoch-checkpoint";

/// Where an epoch ends: the answer to `OffsetForLeaderEpoch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// The newest known epoch that is not above the requested one. If all known epochs are above
    /// it, the requested epoch itself.
    pub epoch: LeaderEpoch,
    /// The offset after that epoch's last record.
    pub end_offset: i64,
}

/// The epochs of one partition's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderEpochCache {
    entries: Vec<EpochEntry>,
}

impl LeaderEpochCache {
    /// Reads the partition's checkpoint; a missing file is an empty cache.
    pub fn load(disk: &dyn Disk, partition_dir: &Path) -> Result<Self, CheckpointError> {
        let mut cache = Self::default();
        for entry in checkpoint::read_epochs(disk, &partition_dir.join(FILE_NAME))? {
            cache.assign(entry.epoch, entry.start_offset);
        }
        Ok(cache)
    }

    /// Replaces the partition's checkpoint durably.
    pub fn save(&self, context: &LogContext, partition_dir: &Path) -> Result<(), CheckpointError> {
        let disk = context.disk().as_ref();
        let path = partition_dir.join(FILE_NAME);
        checkpoint::write_epochs(disk, &path, &self.entries)
    }

    /// All entries, oldest first.
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    /// The newest epoch.
    pub fn latest(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    /// Notes that a batch of `epoch` is appended at `start_offset`. Entries that contradict this
    /// are removed, because the log is authoritative. Returns whether the cache changed.
    pub fn assign(&mut self, epoch: LeaderEpoch, start_offset: i64) -> bool {
        let before = self.entries.len();
        let contradicts = |entry: &EpochEntry| {
            epoch < entry.epoch
                || start_offset < entry.start_offset
                || start_offset == entry.start_offset && epoch != entry.epoch
        };
        while self.entries.pop_if(|latest| contradicts(latest)).is_some() {}
        if self.latest().is_some_and(|latest| latest.epoch == epoch) {
            return self.entries.len() < before;
        }
        self.entries.push(EpochEntry {
            epoch,
            start_offset,
        });
        true
    }

    /// The epoch that `offset` was written in; `None` before the first known epoch.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<LeaderEpoch> {
        let after = self
            .entries
            .partition_point(|entry| entry.start_offset <= offset);
        self.entries[..after].last().map(|entry| entry.epoch)
    }

    /// Where `epoch` ends in a log that ends at `log_end_offset`. `None` if the epoch is newer than
    /// all that are known, or none is known.
    pub fn end_offset_for(&self, epoch: LeaderEpoch, log_end_offset: i64) -> Option<EpochEnd> {
        if self.latest()?.epoch == epoch {
            return Some(EpochEnd {
                epoch,
                end_offset: log_end_offset,
            });
        }
        let after = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let end_offset = self.entries.get(after)?.start_offset;
        let floor = self.entries[..after].last();
        Some(EpochEnd {
            epoch: floor.map_or(epoch, |entry| entry.epoch),
            end_offset,
        })
    }

    /// The log now ends at `end_offset`: epochs that start there or later are forgotten. Returns
    /// whether the cache changed.
    pub fn truncate_from_end(&mut self, end_offset: i64) -> bool {
        let before = self.entries.len();
        self.entries.retain(|entry| entry.start_offset < end_offset);
        self.entries.len() != before
    }

    /// The log now starts at `start_offset`. Epochs that ended before it are removed, and the
    /// oldest remaining epoch starts no earlier than it. Returns whether the cache changed.
    pub fn truncate_from_start(&mut self, start_offset: i64) -> bool {
        let after = self
            .entries
            .partition_point(|entry| entry.start_offset <= start_offset);
        let Some(oldest) = after.checked_sub(1) else {
            return false;
        };
        let first = &mut self.entries[oldest];
        let moved = first.start_offset != start_offset;
        first.start_offset = start_offset;
        self.entries.drain(..oldest);
        moved || oldest > 0
    }
}

#[cfg(test)]
#[path = "leader_epoch_tests.rs"]
mod tests;
