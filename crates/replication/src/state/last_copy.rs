//! The bucket as the last source of records that a log has lost.
//!
//! **Invariant:** a replica gives no offset up that its pointer names, until its broker has found
//! the object lost too. So the bucket never follows a log start that only a lost file has moved.

use std::ops::Range;

use super::{Effect, ReplicaState, permits::LogStartPermit};
use crate::log::LogFacts;

/// The questions to the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct LastCopy {
    /// The log is corrupt at this offset, and no other replica has repaired it.
    wanted: Option<i64>,
    /// The offsets that the bucket has lost, as found since its last repair.
    lost: Vec<Range<i64>>,
}

impl ReplicaState {
    /// The first offset from `offset` on that the bucket may have.
    pub(super) fn next_in_bucket(&self, offset: i64) -> i64 {
        let Some(pointer) = &self.in_bucket.pointer else {
            return i64::MAX;
        };
        let lost = self.last_copy.lost.iter().filter(|it| it.contains(&offset));
        let next = lost.map(|it| it.end).max().unwrap_or(offset);
        Some(next.max(pointer.start))
            .filter(|it| *it < pointer.backup_end())
            .unwrap_or(i64::MAX)
    }

    /// Asks the broker for the records at `offset`, if the bucket may have them. Returns whether
    /// it may.
    pub fn ask_bucket(&mut self, offset: i64) -> bool {
        let may_have = self.next_in_bucket(offset) == offset;
        if may_have {
            self.last_copy.wanted = Some(offset);
        }
        may_have
    }

    /// The offset that the broker should fetch from the bucket.
    pub const fn wanted_from_bucket(&self) -> Option<i64> {
        self.last_copy.wanted
    }

    /// Whether the bucket may bring the [missing start](Self::missing_start) back.
    pub fn is_start_in_bucket(&self, log: &impl LogFacts) -> bool {
        self.missing_start(log)
            .is_some_and(|it| self.next_in_bucket(it.start) < it.end)
    }

    /// The broker has found that the bucket cannot give these offsets back.
    pub fn bucket_has_lost(&mut self, offsets: Range<i64>) {
        self.last_copy.wanted = None;
        if !self.last_copy.lost.contains(&offsets) {
            self.last_copy.lost.push(offsets);
        }
    }

    /// The broker has answered the question, and perhaps changed the log.
    pub fn bucket_has_answered(&mut self, log: &impl LogFacts) {
        self.last_copy = LastCopy::default();
        // The rest of a missing start is a hole now.
        if log.local_start() < self.missing_start.end {
            let rest = log.local_start()..self.missing_start.end;
            self.missing_start.end = rest.start;
            self.effects.push(Effect::Repair(rest.end - 1));
        }
        self.effects.push(Effect::WakeReaders);
    }

    /// No other replica has the [missing start](Self::missing_start). Gives it up as far as the
    /// bucket lacks it too, and asks for the rest.
    pub fn replicas_lack_start(&mut self) {
        let next = self.next_in_bucket(self.missing_start.start);
        if next < self.missing_start.end {
            self.missing_start.start = next;
            self.ask_bucket(next);
        } else {
            self.give_up_start();
        }
    }

    /// Whether the restore of the topic still fills its logs.
    pub fn is_being_restored(&self) -> bool {
        let origin = self
            .in_bucket
            .pointer
            .as_ref()
            .and_then(|it| it.origin.as_ref());
        origin.is_some_and(|it| !it.is_done)
    }

    /// The log start that the bucket may take over. A missing file does not raise it.
    pub fn permit_decided_start(&self, log: &impl LogFacts) -> LogStartPermit {
        let local = self
            .missing_start(log)
            .map_or_else(|| log.local_start(), |it| it.start);
        // Evictions move the local log start offset of a log with remote segments.
        self.permit_log_start(self.in_bucket.history_start().unwrap_or(local))
    }
}
