//! Decides whether a follower may drop records for its leader, and describes the log for an
//! election.
//!
//! A leader from the in-sync set has every committed record. Any other leader may have come back
//! with an old volume, so the metadata lists the replicas whose logs nobody has compared with its
//! log. Such a replica *disputes* the leader instead of dropping a record that may be committed.
//! The controller then compares the logs, and elects again.
//!
//! **Invariant:** a replica drops records below its high watermark only if its leader has these
//! records too, or after an unclean election.
//!
//! **Invariant:** a log does not change in a leader epoch in which it was reported.

use odradek_protocol::{
    LeaderEpoch,
    messages::alter_partition::{EpochStart, LogSummary},
};
use odradek_replication::trust::Trust;

use super::{Partition, role::RoleInEpoch};

/// The most leader epochs in a report. Logs differ only in their last few epochs.
const REPORTED_EPOCHS_MAX: usize = 16;

/// A leader's response that removes records from a follower's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Truncation {
    /// The new log end.
    pub(crate) offset: i64,
    /// Whether the leader has other records from `offset` on, or none. Otherwise the follower
    /// expects to copy the same records again.
    pub(crate) diverges: bool,
    /// -1 if the response has none.
    pub(crate) leader_high_watermark: i64,
}

impl Truncation {
    /// Whether a follower with this high watermark could lose committed records.
    const fn is_risky(self, high_watermark: i64) -> bool {
        let is_below = self.offset < high_watermark;
        if self.diverges {
            // After a restart the high watermark is some seconds old. Records above it are surely
            // not committed only if the leader has committed other records in their place.
            is_below || self.leader_high_watermark <= self.offset
        } else {
            is_below && self.leader_high_watermark < high_watermark
        }
    }
}

/// The trust in the leader of one epoch.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderTrust {
    epoch: LeaderEpoch,
    trust: Trust,
    is_disputed: bool,
}

impl LeaderTrust {
    pub(super) const fn new(epoch: LeaderEpoch, trust: Trust) -> Self {
        Self {
            epoch,
            trust,
            is_disputed: false,
        }
    }

    /// Applies the metadata. A dispute lasts until its epoch ends.
    pub(super) fn assign(&mut self, epoch: LeaderEpoch, trust: Trust) {
        self.is_disputed &= self.epoch == epoch;
        (self.epoch, self.trust) = (epoch, trust);
    }
}

impl Partition {
    /// Whether this replica may obey the leader of `epoch`. If not, it disputes the leader.
    pub(crate) fn may_truncate(&self, epoch: LeaderEpoch, truncation: Truncation) -> bool {
        let high_watermark = self.high_watermark();
        // A leader that its followers cannot reach has the longest log. If it disputed its
        // successor, it would be elected again.
        let is_uncommitted =
            high_watermark <= truncation.offset && self.standing.knows_commits_before(epoch);
        let is_risky = !is_uncommitted && truncation.is_risky(high_watermark);
        let mut leader = self.trust.lock();
        if leader.epoch != epoch || leader.is_disputed {
            return false;
        }
        if leader.trust != Trust::Unverified || !is_risky {
            return true;
        }
        leader.is_disputed = true;
        drop(leader);
        let (partition, offset) = (&self.identity, truncation.offset);
        let log_end = self.view.log_end_offset();
        if offset < high_watermark {
            tracing::warn!(
                %partition,
                offset,
                high_watermark,
                log_end,
                "the leader may lack committed records of this replica: the controller compares \
                 the logs, and elects again"
            );
        } else {
            tracing::info!(
                %partition,
                offset,
                log_end,
                "this replica has more records than its leader: the controller compares the logs, \
                 and elects again"
            );
        }
        let (topic_id, index) = (partition.topic_id, partition.index);
        let disputes = &self.services.disputes;
        disputes.add(topic_id, index, &partition.clone().into());
        false
    }

    /// Whether this replica refuses to follow the leader of `epoch`.
    pub(crate) fn disputes(&self, epoch: LeaderEpoch) -> bool {
        let leader = self.trust.lock();
        leader.epoch == epoch && leader.is_disputed
    }

    /// Runs a truncation. Logs and counts the records that it drops because of an unclean election.
    pub(crate) fn counting_loss<E>(
        &self,
        truncate: impl FnOnce() -> Result<i64, E>,
    ) -> Result<i64, E> {
        let (start, to, high_watermark) = (
            self.local_start().0,
            self.sound_end(),
            self.high_watermark(),
        );
        let is_overruled = self.trust.lock().trust == Trust::Overruled;
        let log_end = truncate()?;
        let from = log_end.max(start);
        if is_overruled && from < to {
            let lost = &self.services.metrics.unclean_election_lost_records;
            lost.inc_by((to - from).cast_unsigned());
            tracing::warn!(
                partition = %self.identity,
                first_offset = from,
                last_offset = to - 1,
                high_watermark,
                "records are lost because of an unclean election"
            );
        }
        Ok(log_end)
    }

    /// The log, for an election; `None` unless this replica follows in `epoch`. Blocks until the
    /// writes of earlier epochs are done.
    pub(crate) fn log_summary(&self, epoch: LeaderEpoch) -> Option<LogSummary> {
        let (log, role) = self.lock_log()?;
        if role != RoleInEpoch::Follower(epoch) {
            return None;
        }
        if log.is_broken() {
            return Some(self.offsets_to_store().unreadable_log());
        }
        let log_end = self.view.log_end_offset();
        let (mut epochs, mut end) = (Vec::new(), log_end);
        while epochs.len() < REPORTED_EPOCHS_MAX
            && let Some(LeaderEpoch(epoch)) = self.view.epoch_of_last_record_below(end)
            && let Some(before) = self.view.end_offset_for_epoch(LeaderEpoch(epoch - 1))
        {
            end = before.end_offset.max(self.log_start());
            epochs.push(EpochStart {
                epoch,
                start_offset: end,
            });
        }
        epochs.reverse();
        Some(LogSummary {
            log_end,
            high_watermark: self.high_watermark(),
            epochs,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_risky(offset: i64, diverges: bool, leader_high_watermark: i64) -> bool {
        let truncation = Truncation {
            offset,
            diverges,
            leader_high_watermark,
        };
        truncation.is_risky(100)
    }

    #[test]
    fn committed_records_never_give_way_to_other_records() {
        assert!(is_risky(99, true, 0));
        assert!(is_risky(99, true, 5000));
    }

    #[test]
    fn records_above_the_high_watermark_give_way_only_to_committed_ones() {
        assert!(is_risky(100, true, 100));
        assert!(!is_risky(100, true, 101));
    }

    #[test]
    fn committed_records_are_copied_again_only_from_a_leader_that_has_them() {
        assert!(is_risky(10, false, 99));
        assert!(!is_risky(10, false, 100));
        assert!(!is_risky(100, false, -1));
    }
}
