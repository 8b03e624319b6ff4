//! A returning follower may have tiered records that its leader has evicted. It must drop them to
//! continue at the tiered end.
//!
//! **Invariant:** it drops them only after its broker has seen their objects. If the store is
//! unreachable while the partition refuses writes without this replica, the log is set aside.

use std::ops::Range;

use odradek_protocol::LeaderEpoch;

use super::{ReplicaState, Role};
use crate::{log::LogFacts, trust::Trust};

/// The result of a look for the objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Objects {
    /// The bucket has all of them.
    Seen,
    /// The store does not answer.
    Unreachable,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum TieredCopy {
    #[default]
    InUse,
    Unchecked,
    Dispensable,
    /// The partition needs this replica, and the objects cannot be seen.
    InTheWay,
}

impl ReplicaState {
    /// Whether this follower waits until its broker has [looked](Self::checked_objects).
    pub fn awaits_objects(&self) -> bool {
        self.tiered_copy == TieredCopy::Unchecked && self.following().is_some()
    }

    /// The broker has looked for the objects of the log's stable records.
    pub fn checked_objects(&mut self, objects: Objects) {
        if self.awaits_objects() && objects == Objects::Seen {
            self.tiered_copy = TieredCopy::Dispensable;
        } else if self.awaits_objects() && self.is_under_min_in_sync {
            self.tiered_copy = TieredCopy::InTheWay;
        }
    }

    /// Whether the broker should set the log aside, and give this replica an empty one.
    pub fn is_in_the_way(&self) -> bool {
        self.tiered_copy == TieredCopy::InTheWay && self.following().is_some()
    }

    /// The metadata names an object that ends at `end`, in `epoch`. The records that the leader of
    /// that epoch had below it are committed, also if a crash has cost this replica that knowledge.
    pub fn found_uploaded(&mut self, end: i64, epoch: LeaderEpoch, log: &impl LogFacts) {
        let end = end.min(self.sound_end(log));
        if self.awaits_objects() && log.epoch_below(end) == Some(epoch) {
            self.high_watermark = self.high_watermark.max(end);
        }
    }

    /// Whether the log may go. If not, the follower awaits the objects. Evidence counts once.
    pub(super) fn gives_up_tiered_copy(&mut self, log: &impl LogFacts) -> bool {
        // The records that an unclean election has dropped are not those of the bucket.
        let is_overruled = matches!(
            self.role,
            Role::Follower {
                trust: Trust::Overruled,
                ..
            }
        );
        let may_go = self.tiered_copy == TieredCopy::Dispensable
            || is_overruled
            || self.tiered_offsets(log).is_empty();
        self.tiered_copy = if may_go {
            TieredCopy::InUse
        } else if self.tiered_copy == TieredCopy::InTheWay {
            TieredCopy::InTheWay
        } else {
            TieredCopy::Unchecked
        };
        may_go
    }

    /// The sound records of the log that retention has not deleted in the bucket.
    pub fn tiered_offsets(&self, log: &impl LogFacts) -> Range<i64> {
        let start = self.in_bucket.history_start().unwrap_or(i64::MAX);
        start.max(log.local_start())..self.sound_end(log)
    }
}
