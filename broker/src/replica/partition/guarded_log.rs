//! The log of a replica, which removes records only for a permit of the replica's state.
//!
//! The rest of the broker gets no `&mut Log`, so it cannot remove records in another way. Only
//! compaction has a handle of its own.

use std::ops::{Deref, Range};

use odradek_protocol::{LeaderEpoch, Offset, records::RecordBatch};
use odradek_replication::state::{
    follow::Source,
    permits::{Cut, DeletionPermit, LogStartPermit, RetentionPermit, Truncation, WriteOffPermit},
};
use odradek_storage::restored::{Aborted, RestoredSegment};
use odradek_storage::{
    append::{AppendContext, AppendOutcome, AppendRequest},
    config::LogConfig,
    error::LogError,
    history::HistoryState,
    log::Log,
    retention::{ExpiredSegments, PendingDeletion},
    scrub::CorruptRange,
};
use uuid::Uuid;

use crate::machine::clock::Clock;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct GuardedLog(Log);

impl From<Log> for GuardedLog {
    fn from(log: Log) -> Self {
        Self(log)
    }
}

impl Deref for GuardedLog {
    type Target = Log;

    fn deref(&self) -> &Log {
        &self.0
    }
}

/// The changes that remove records.
impl GuardedLog {
    /// A log that starts again may get the state of the `history` that ends there.
    pub(super) fn truncate(
        &mut self,
        truncation: &Truncation,
        history: Option<HistoryState>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        match (truncation.cut(), history) {
            (Cut::From(offset), _) => self.0.truncate_to(Offset(offset), now_ms),
            (Cut::RestartAt(offset), None) => {
                self.0.truncate_fully_and_start_at(Offset(offset), now_ms)
            }
            (Cut::RestartAt(offset), Some(state)) => self.0.install(Offset(offset), state, now_ms),
        }
    }

    /// Returns whether the start has moved.
    pub(super) fn advance_log_start(&mut self, permit: &LogStartPermit) -> Result<bool, LogError> {
        self.0.advance_log_start(permit.offset())
    }

    pub(super) fn expire(
        &mut self,
        permit: &RetentionPermit,
        clock: &Clock,
    ) -> Result<Option<ExpiredSegments>, LogError> {
        self.advance_log_start(permit.log_start())?;
        let (limits, below) = permit.expired();
        let now_ms = clock.now_ms();
        self.0
            .expire(limits, Offset(below), clock.now_for_expiry(), now_ms)
    }

    pub(super) fn write_off(&mut self, permit: &WriteOffPermit) -> Result<usize, LogError> {
        self.0.write_off(permit.offsets())
    }

    pub(super) fn write_off_hole(
        &mut self,
        permit: &WriteOffPermit,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        self.0.write_off_hole(permit.offsets(), now_ms)
    }

    pub(super) fn delete(
        self,
        _: &DeletionPermit,
        unique: Uuid,
        now_ms: i64,
    ) -> Result<PendingDeletion, LogError> {
        self.0.delete(unique, now_ms)
    }
}

/// The other changes. See [`Log`].
impl GuardedLog {
    pub(super) fn put_restored(
        &mut self,
        new: RestoredSegment,
        aborted: &[Aborted],
        now_ms: i64,
    ) -> Result<bool, LogError> {
        self.0.put_restored(new, aborted, now_ms)
    }

    pub(super) fn append_group(
        &mut self,
        requests: &[AppendRequest],
        context: AppendContext,
    ) -> AppendOutcome {
        self.0.append_group(requests, context)
    }

    pub(super) fn adopt_producers(&mut self, state: HistoryState) -> Result<(), LogError> {
        self.0.adopt_producers(state)
    }

    /// Returns `false` if the log may need a record that `source` has purged.
    pub(super) fn prepare_copy(&mut self, source: &Source) -> Result<bool, LogError> {
        if !self.0.prepare_copy(source.purge_point)? {
            return Ok(false);
        }
        if let Some(gap_epoch) = source.gap_epoch {
            self.0.begin_with_gap(gap_epoch)?;
        }
        self.0.adopt_arrivals(&source.arrivals)?;
        Ok(true)
    }

    pub(super) fn start_leader_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.0.start_leader_epoch(epoch)
    }

    pub(super) fn restore_headers(&mut self, offsets: &Range<i64>) -> Result<usize, LogError> {
        self.0.restore_headers(offsets)
    }

    pub(super) fn patch(
        &mut self,
        range: &mut CorruptRange,
        copies: &[RecordBatch],
    ) -> Result<bool, LogError> {
        self.0.patch(range, copies)
    }

    pub(super) fn leave_lost_file(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.0.leave_lost_file(now_ms)
    }

    pub(super) fn sync_all_records(&mut self, is_demanded: bool) {
        self.0.sync_all_records(is_demanded);
    }

    pub(super) fn mark_synced(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.0.mark_synced(now_ms)
    }

    pub(super) fn unmark_synced(&mut self) -> Result<(), LogError> {
        self.0.unmark_synced()
    }

    pub(super) fn update_config(&mut self, config: LogConfig) {
        self.0.update_config(config);
    }

    pub(super) fn expire_producers(&mut self, now_ms: i64) {
        self.0.expire_producers(now_ms);
    }

    pub(super) fn evict_idle_producers(&mut self, bytes: usize) -> usize {
        self.0.evict_idle_producers(bytes)
    }

    pub(super) fn give_back_preallocated(&mut self) -> Result<(), LogError> {
        self.0.give_back_preallocated()
    }

    pub(super) fn close_clean(self, now_ms: i64) -> Result<i64, LogError> {
        self.0.close_clean(now_ms)
    }

    pub(super) fn abandon(self) {
        self.0.abandon();
    }
}
