//! A follower that has missed a tombstone or a marker must copy its whole log again.
//!
//! **Invariant:** it drops its records only after its broker has read their offsets intact from the
//! leader. It may have the last sound copy of a batch, and that read lets the leader notice and
//! repair its corruption.

use odradek_protocol::LeaderEpoch;

use super::{Effect, ReplicaState, follow::Following};
use crate::log::LogFacts;

/// Whether the log must be copied again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum MissedPurge {
    #[default]
    No,
    /// With the epoch of the last leader whose records were found intact.
    Yes(Option<LeaderEpoch>),
}

impl ReplicaState {
    /// The leader whose records the broker must read, before this log is dropped.
    pub fn leader_to_verify(&self) -> Option<Following> {
        let is_due = matches!(self.missed_purge, MissedPurge::Yes(verified_in)
            if verified_in != Some(self.leader_epoch));
        self.following().filter(|_| is_due)
    }

    /// The leader of `epoch` has an intact copy of each committed offset of this log.
    pub fn leader_verified(&mut self, epoch: LeaderEpoch) {
        if self.missed_purge != MissedPurge::No {
            self.missed_purge = MissedPurge::Yes(Some(epoch));
        }
    }

    /// Notes whether the log may need a record that its leader has purged.
    pub(super) fn note_missed_purge(&mut self, has_missed: bool) {
        self.missed_purge = match (has_missed, self.missed_purge) {
            (false, _) => MissedPurge::No,
            (true, MissedPurge::No) => MissedPurge::Yes(None),
            (true, known) => known,
        };
    }

    /// Whether the log must stay as it is for now. Asks for the read that ends this.
    pub(super) fn awaits_verification(&mut self, log: &impl LogFacts) -> bool {
        let awaits = self.leader_to_verify().is_some() && log.local_start() < log.end();
        if awaits {
            self.effects.push(Effect::Repair(log.local_start()));
        }
        awaits
    }
}
