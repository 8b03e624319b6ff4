//! The [log start](odradek_metadata::log_start) that the metadata has for a partition.
//!
//! **Invariant:** no client reads a record below it. A new leader applies it before its epoch
//! begins, and its followers take the start over.

use odradek_metadata::log_start::LogStart;
use odradek_protocol::{BrokerId, LeaderEpoch};

use super::{ReplicaState, Role, permits::LogStartPermit};
use crate::{Purpose, assignment::CommittedStart, log::LogFacts};

impl ReplicaState {
    /// The start to commit before the records below `offset` are deleted. `None` unless this
    /// replica may delete records.
    pub fn propose_start(&self, offset: i64, log: &impl LogFacts) -> Option<LogStart> {
        let epoch = self.serves(Purpose::DeleteRecords).ok()?;
        // The proposal replaces the start of an earlier leader, so it must not be lower.
        let offset = offset.max(self.permit_decided_start(log).offset());
        Some(LogStart {
            offset: offset.min(self.high_watermark),
            leader_epoch: epoch.0,
        })
    }

    /// The records that a new leader must delete before its epoch begins. They were committed, so
    /// the high watermark passes them.
    pub fn inherit_start(&mut self, log: &impl LogFacts) -> LogStartPermit {
        if !matches!(self.role, Role::Leader(_)) {
            return self.permit_log_start(0);
        }
        let CommittedStart {
            offset,
            leader_epoch,
        } = self.committed_start;
        let concerned = log.end_of_epoch(LeaderEpoch(leader_epoch));
        let concerned_end = concerned.map_or_else(|| log.end(), |it| it.end_offset);
        let start = offset.min(concerned_end).min(self.log_end);
        self.high_watermark = self.high_watermark.max(start);
        if self.missing_start.end <= start {
            self.missing_start = 0..0;
        }
        self.permit_log_start(start)
    }

    /// The follower among `brokers` to which this leader sends a consumer. Followers serve nothing
    /// below the committed start, not even the records that a later leader has written there.
    pub fn nearest(&self, brokers: &[BrokerId], offset: i64) -> Option<BrokerId> {
        let nearest = self.leading()?.nearest(brokers, offset);
        nearest.filter(|_| self.committed_start.offset <= offset)
    }

    /// The start that this leader has committed itself, or 0.
    pub(super) fn own_start(&self) -> i64 {
        let is_own = matches!(self.role, Role::Leader(_))
            && self.committed_start.leader_epoch == self.leader_epoch.0;
        if is_own {
            self.committed_start.offset
        } else {
            0
        }
    }
}
