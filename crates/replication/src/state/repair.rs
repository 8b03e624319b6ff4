//! Chooses the remedy for corruption that no patch has repaired.
//!
//! The broker reads the other members of the ISR one after the other, the leader first. Any event
//! may happen between two reads.
//!
//! **Invariant:** a log gives its records up only for a copy that was read intact. If the leader is
//! corrupt too, the log keeps them, because each may have the last sound copy of a batch.

use std::ops::ControlFlow;

use odradek_protocol::BrokerId;

use super::{Effect, ReplicaState};
use crate::log::LogFacts;

/// One round of reads, for the corruption at one offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Survey {
    first: i64,
    /// The corruption for which the replica had resigned when the survey began.
    marked: Option<i64>,
    is_leader_damaged: bool,
    must_ask_as_follower: bool,
}

/// The committed records of another replica, from the corrupt offset on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Surveyed {
    /// All are sound, and they end at this offset.
    Intact(i64),
    /// One is corrupt or missing.
    Damaged,
    /// That replica answers only as the leader.
    NotLeader,
    /// There is no usable answer.
    Unknown,
}

/// The result of a survey.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// The replica resigns, drops its records from the corruption on, and copies them again.
    Replace,
    /// Something else is under way. A later survey looks again.
    Wait,
    /// No copy is known, so the log stays as it is.
    Keep,
}

impl ReplicaState {
    /// A reader has met corruption at `offset`. That causes no second resignation if the first one
    /// has not helped.
    pub fn reader_found_damage(&mut self, offset: i64, log: &impl LogFacts) {
        if self.stays_in_sync {
            self.effects.push(Effect::Repair(offset));
        } else {
            self.found_damage(offset, log);
        }
    }

    /// No corruption is left.
    pub const fn repair_ended(&mut self) {
        self.stays_in_sync = false;
    }

    /// Begins to look for a copy of the records from `first` on.
    pub fn begin_survey(&self, first: i64) -> Survey {
        Survey {
            first,
            marked: self.health.corrupt_from(),
            is_leader_damaged: false,
            must_ask_as_follower: false,
        }
    }

    /// The replica on `broker` was read. `Continue` asks for the next one, or for
    /// [`end_survey`](Self::end_survey).
    pub fn surveyed(
        &mut self,
        survey: &mut Survey,
        (broker, copy): (BrokerId, Surveyed),
        log: &impl LogFacts,
    ) -> ControlFlow<Remedy> {
        let Survey { first, marked, .. } = *survey;
        let is_leader = self.following().is_some_and(|it| it.leader == broker);
        match copy {
            // The log may have been truncated meanwhile.
            _ if marked != self.health.corrupt_from() => return ControlFlow::Break(Remedy::Wait),
            // A replica that has just started may not know yet what is committed.
            Surveyed::Intact(end)
                if marked.is_none() && end <= first && first < self.high_watermark => {}
            Surveyed::Intact(end) if is_leader || self.leading().is_some() => {
                if marked.is_none_or(|it| first.max(log.local_start()) < it) {
                    self.found_damage(first, log);
                }
                self.found_intact(broker, first..end);
                return ControlFlow::Break(Remedy::Replace);
            }
            // The leader has noticed its own corruption now, and hands over.
            Surveyed::Intact(_) if marked.is_some() => return ControlFlow::Break(Remedy::Wait),
            Surveyed::Intact(_) => return ControlFlow::Break(Remedy::Keep),
            Surveyed::Damaged => survey.is_leader_damaged |= is_leader,
            _ if is_leader => return ControlFlow::Break(Remedy::Keep),
            Surveyed::NotLeader => survey.must_ask_as_follower = true,
            Surveyed::Unknown => {}
        }
        ControlFlow::Continue(())
    }

    /// No member of the ISR has a copy that would do.
    pub fn end_survey(&mut self, survey: &Survey, log: &impl LogFacts) -> Remedy {
        if let Some(offset) = survey.marked.filter(|_| survey.is_leader_damaged) {
            self.stays_in_sync = true;
            self.keep_records(offset);
        }
        if survey.must_ask_as_follower && self.leading().is_some() && !self.stays_in_sync {
            self.found_damage(survey.first, log);
        }
        Remedy::Keep
    }
}
