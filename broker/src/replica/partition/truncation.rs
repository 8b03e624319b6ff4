//! Removes records that the leader does not have. Blocks, so it runs on the disk pool.
//!
//! **Invariant:** the state learns of each truncation before the log changes, and of its result
//! afterwards. So no election and no client counts on a record that may be gone.

use std::ops::Range;

use odradek_metadata::loss::Cause;
use odradek_protocol::{LeaderEpoch, messages::alter_partition::LogSummary};
use odradek_replication::{
    LogFailure, ReplicaState,
    state::permits::{Cut, TruncationPermit},
};
use odradek_storage::history::HistoryState;

use super::{Partition, following::FollowError};

impl Partition {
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
        // The log may be empty although the state of its remote segments could not be written.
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
}
