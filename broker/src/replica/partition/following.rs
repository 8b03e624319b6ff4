//! Changes the log of a follower: appends the leader's records, and truncates records that the
//! leader does not have.
//!
//! Appends and truncations block, so they run on the disk pool.
//!
//! **Invariant:** the log changes only while this replica still follows in the leader epoch of the
//! caller's request.

use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use odradek_metadata::loss::Cause;
use odradek_protocol::{
    LeaderEpoch,
    messages::alter_partition::LogSummary,
    records::{Batches, RecordBatch},
};
use odradek_replication::{
    LogFailure, ReplicaState,
    state::{
        follow::{Following, LeaderOffsets, Source},
        permits::{Cut, TruncationPermit},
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
        // This call frees the memory of ended transactions. A leader makes the call during fetches,
        // but a follower may get no fetches.
        self.last_stable();
        // The log start moves even if the append has failed. Otherwise a follower with a full disk
        // could never delete a segment.
        let advanced = log.advance_log_start(&log_start);
        if matches!(advanced, Ok(true)) {
            self.assert_offsets_in_order();
            // The offset must be written to a checkpoint file.
            self.services.wakeups.note_change();
        }
        appended?;
        advanced?;
        if is_joining && told.high_watermark <= log_end {
            log.sync_all_records(false);
            self.update(ReplicaState::flushed_to_join);
        }
        self.note_flush_ms(log);
        Ok(log_end)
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

    /// Removes records, after [`prepare_cuts`](crate::replica::cuts::prepare_cuts). A log that
    /// starts again may get the state of its `history`. Returns the log end.
    pub(crate) fn truncate(
        &self,
        permit: TruncationPermit,
        history: Option<HistoryState>,
    ) -> Result<i64, FollowError> {
        let Some(mut log) = self.lock_log() else {
            self.update(|it| it.cancel_truncation(&permit));
            return Err(FollowError::Closed);
        };
        let high_watermark = self.high_watermark();
        let loses_nothing = history.is_some();
        let truncation = self.update(|it| it.begin_truncation(permit, &self.view));
        let truncation = truncation.ok_or(FollowError::EpochOver)?;
        if !self.state(ReplicaState::is_electable) {
            // The records may be committed. A failure has taken the directory offline.
            let _ = log.unmark_synced();
        }
        let changed = log.truncate(&truncation, history, self.services.clock.now_ms());
        let log_end = self.view.log_end_offset();
        self.cleaning.truncated(log_end);
        // The log may be empty although the state of its history could not be written.
        let has_restarted =
            truncation.cut() == Cut::RestartAt(log_end) && self.local_start().0 == log_end;
        if log.is_broken() {
            self.update(|it| it.failed(LogFailure::Truncation));
        }
        if changed.is_ok() || has_restarted && !log.is_broken() {
            let lost = self.update(|it| it.truncated(truncation, log_end));
            self.assert_offsets_in_order();
            if !lost.is_empty() && !loses_nothing {
                self.report_loss(&lost, high_watermark);
            }
        } else {
            self.update(|it| it.truncation_failed(&truncation, log_end));
        }
        changed?;
        Ok(log_end)
    }

    fn report_loss(&self, lost: &Range<i64>, high_watermark: i64) {
        if lost.start < high_watermark {
            self.has_lost(
                Cause::UncleanElection,
                lost.start..lost.end.min(high_watermark),
            );
        }
        let counter = &self.services.metrics.unclean_election_lost_records;
        counter.inc_by((lost.end - lost.start).cast_unsigned());
        tracing::warn!(
            partition = %self.identity,
            first_offset = lost.start,
            last_offset = lost.end - 1,
            high_watermark,
            "records are lost because of an unclean election"
        );
    }

    /// The log, for an election in `epoch`. Blocks until the writes of earlier epochs are done.
    pub(crate) fn log_summary(&self, epoch: LeaderEpoch) -> Option<LogSummary> {
        let log = self.lock_log()?;
        let summary = self.state(|it| it.log_summary(epoch, &self.view))?;
        Some(if log.is_broken() {
            self.offsets_to_store().unreadable_log()
        } else {
            summary
        })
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
