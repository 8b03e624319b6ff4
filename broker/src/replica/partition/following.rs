//! Appends the leader's records to the log of a follower. That blocks, so it runs on the disk pool.
//!
//! **Invariant:** the log changes only while this replica still follows in the leader epoch of the
//! caller's request. After each attempt, also a failed one, the state has the log's true end.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch,
    records::{Batches, RecordBatch},
};
use odradek_replication::{
    ReplicaState,
    state::{
        follow::{Following, LeaderOffsets, Source},
        permits::LogStartPermit,
    },
};
use odradek_storage::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    error::{AppendError as LogAppendError, LogError},
    history::HistoryState,
};
use parking_lot::MappedMutexGuard;
use tokio::time::Instant;

use super::{
    Partition,
    busy::BUSY_FOR_MS,
    guarded_log::GuardedLog,
    space::{AppendFor, DiskNearlyFull},
    worklist::Worklist,
};

/// Why a follower's log was not changed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum FollowError {
    /// This replica now leads, or follows in another epoch. Nothing was changed.
    #[error("the leader epoch is over")]
    EpochOver,
    /// The partition was deleted or closed meanwhile.
    #[error("the partition is closed")]
    Closed,
    /// The leader has purged a record that this log may need. Nothing was changed.
    #[error("the leader has removed tombstones or markers that this replica lacks")]
    MissedPurge,
    /// Too little room is left on the disk; nothing was appended.
    #[error(transparent)]
    DiskNearlyFull(#[from] DiskNearlyFull),
    /// The log refused the records.
    #[error(transparent)]
    Append(#[from] LogAppendError),
    /// The log cannot be changed.
    #[error("cannot change the log")]
    Log(#[source] Arc<LogError>),
}

impl From<LogError> for FollowError {
    fn from(error: LogError) -> Self {
        Self::Log(Arc::new(error))
    }
}

impl Partition {
    /// The leader that this replica must copy; `None` while this replica leads, while there is no
    /// leader, and after this replica was deleted.
    pub(crate) fn following(&self) -> Option<Following> {
        self.state(ReplicaState::following)
    }

    /// Asks for a task that copies the leader, if there is a leader.
    pub(crate) fn follow(self: &Arc<Self>) {
        if self.following().is_some() {
            self.add_to(&self.services.to_follow);
        }
    }

    /// Whether records were appended in the last seconds. This is only a hint for the order of
    /// work: such a partition probably has a producer that waits.
    pub(crate) fn is_busy(&self) -> bool {
        let appended_ms = self.appended_ms.load(Ordering::Relaxed);
        self.services.clock.monotonic_ms() < appended_ms + BUSY_FOR_MS
    }

    /// Adds this partition to a list of work, unless it is deleted.
    pub(crate) fn add_to(self: &Arc<Self>, list: &Worklist<Self>) {
        let topic_id = self.identity.topic_id;
        let index = self.identity.index;
        list.add_if(topic_id, index, self, || !self.is_deleted());
    }

    /// How many committed records this follower lacks, according to its leader's last response.
    pub(crate) fn replica_lag(&self) -> i64 {
        self.state(ReplicaState::lag)
    }

    /// How long the throttle delays the next fetch, if this replica is far behind.
    pub(crate) fn pause_of_receiving(&self) -> Duration {
        if self.limited.lock().received {
            self.services.copy_limits.received.pause(Instant::now())
        } else {
            Duration::ZERO
        }
    }

    /// Counts received bytes for the throttle.
    pub(crate) fn receives(&self, bytes: usize) {
        if self.limited.lock().received && 0 < self.replica_lag() {
            let limit = &self.services.copy_limits.received;
            limit.spend(bytes as u64, Instant::now());
        }
    }

    /// Gives a blank log the producers that the leader knows from deleted batches. Blocks.
    pub(crate) fn adopt_producers(
        &self,
        epoch: LeaderEpoch,
        state: HistoryState,
    ) -> Result<(), FollowError> {
        Ok(self.lock_as_follower(epoch)?.adopt_producers(state)?)
    }

    /// Runs a follower's append, so that it is noticed if the disk hangs.
    pub(crate) fn watch_copy<T>(&self, append: impl FnOnce() -> T) -> T {
        *self.copying_since.lock() = Some(Instant::now());
        let result = append();
        *self.copying_since.lock() = None;
        result
    }

    /// Call this before [`append_fetched`](Self::append_fetched), if the response has records.
    pub(crate) fn prepare_copy(
        &self,
        epoch: LeaderEpoch,
        source: &Source,
    ) -> Result<(), FollowError> {
        let is_prepared = self.lock_as_follower(epoch)?.prepare_copy(source)?;
        is_prepared.then_some(()).ok_or(FollowError::MissedPurge)
    }

    /// Appends the records of a fetch in `epoch`, if any, and takes over the leader's offsets.
    /// Returns the log end for the next fetch. The caller must
    /// [start the syncs](super::PartitionServices::start_syncs).
    pub(crate) fn append_fetched(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        records: Bytes,
        told: LeaderOffsets,
    ) -> Result<i64, FollowError> {
        let log = &mut *self.lock_as_follower(epoch)?;
        // The leader lets a follower join as soon as it reports the high watermark.
        let is_joining = self.state(ReplicaState::flushes_to_join);
        log.sync_all_records(is_joining);
        if is_joining {
            self.note_unsynced(0, Vec::new());
        }
        let appended = if records.is_empty() {
            Ok(())
        } else {
            self.append_from_leader(epoch, log, records)
        };
        // Some of the records may be in the log even if others failed.
        let log_end = self.view.log_end_offset();
        let log_start = self.update(|it| it.copied(epoch, told, log_end));
        let advanced = self.finish_copy(log, &log_start);
        appended?;
        advanced?;
        if is_joining && told.high_watermark <= log_end {
            log.sync_all_records(false);
            self.update(ReplicaState::flushed_to_join);
        }
        self.note_flush_ms(log);
        Ok(log_end)
    }

    /// Ends each attempt to copy records, also a failed one: otherwise a replica with a full disk
    /// could never delete a segment. Returns whether the log start has moved.
    pub(super) fn finish_copy(
        &self,
        log: &mut GuardedLog,
        log_start: &LogStartPermit,
    ) -> Result<bool, FollowError> {
        // This call frees the memory of ended transactions, also without a consumer.
        self.last_stable();
        let has_moved = log.advance_log_start(log_start)?;
        if has_moved {
            self.assert_offsets_in_order();
            // The offset must be written to a checkpoint file.
            self.services.wakeups.note_change();
        }
        Ok(has_moved)
    }

    pub(super) fn append_from_leader(
        &self,
        epoch: LeaderEpoch,
        log: &mut GuardedLog,
        records: Bytes,
    ) -> Result<(), FollowError> {
        let space = &self.services.space;
        let is_marker = |it: RecordBatch| it.header().attributes.is_control();
        let has_only_markers = || Batches::new(records.clone()).all(|it| it.is_ok_and(is_marker));
        let what = if self.state(ReplicaState::is_being_restored) {
            AppendFor::Restore
        } else {
            self.append_for
        };
        let bytes = records.len() as u64;
        let admitted = match space.admit(what, bytes) {
            Err(_) if has_only_markers() => space.admit(AppendFor::TheBroker, bytes),
            admitted => admitted,
        };
        // This replica leaves the in-sync set, so that no commit waits for it.
        admitted.inspect_err(|_| self.update(ReplicaState::cannot_append))?;
        self.append_unchanged(epoch, log, records)
    }

    /// Appends batches that have their offsets and epochs, also if the disk is nearly full.
    pub(super) fn append_unchanged(
        &self,
        epoch: LeaderEpoch,
        log: &mut GuardedLog,
        records: Bytes,
    ) -> Result<(), FollowError> {
        let now_ms = self.services.clock.now_ms();
        let context = AppendContext {
            origin: AppendOrigin::Leader,
            leader_epoch: epoch,
            now_ms,
        };
        let requests = [AppendRequest::new(records)];
        self.mark_new_log(log);
        let mut outcome = log.append_group(&requests, context);
        self.note_appended(&requests, &mut outcome);
        for result in outcome.results {
            result?;
        }
        Ok(())
    }

    /// Locks the log, if this replica follows in `epoch`.
    fn lock_as_follower(
        &self,
        epoch: LeaderEpoch,
    ) -> Result<MappedMutexGuard<'_, GuardedLog>, FollowError> {
        let log = self.lock_log().ok_or(FollowError::Closed)?;
        let follows = self.state(|it| it.copies_in(epoch));
        follows.then_some(log).ok_or(FollowError::EpochOver)
    }
}
