//! Corrupt records: the disk has changed them, or they never reached the disk.
//!
//! If the corrupt replica leads and another replica is in sync, the other replica becomes the
//! leader. A follower truncates its log where the corruption begins, and fetches the records again.
//! If no other replica is in sync, the log stays as it is, because it may be the only copy.
//!
//! **Invariant:** a follower never tells its leader that it has records which may be corrupt. The
//! leader would count them as copied, and could acknowledge them.
//!
//! **Invariant:** a replica drops corrupt records only after it has left the in-sync set and the
//! eligible replicas (ELR). Until then the controller may elect this replica. If the new leader had
//! dropped the records, the other replicas would drop them too.
//!
//! **Invariant:** a replica drops corrupt records only after the end of the leader epoch in which
//! it found them. The leader of that epoch still counts the replica's old fetches, and would take
//! the replica into the in-sync set again.
//!
//! **Invariant:** a replica drops corrupt records, and the sound ones after them, only after it has
//! read them intact from its leader. It may have the last sound copy of a later batch.

use odradek_protocol::LeaderEpoch;

/// Whether a log has corrupt records, and whether it may drop them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LogHealth {
    /// No corruption is known.
    Sound,
    /// The log must keep its corrupt records, and the controller must learn of them.
    Suspect {
        /// The records.
        damage: Damage,
        /// The last leader epoch in which a fetch may have included them.
        found_in: Option<LeaderEpoch>,
    },
    /// The replica was neither in sync nor eligible after that epoch. If it is in sync again, its
    /// leader has counted only the records below the corruption.
    MayTruncate(Damage),
}

/// The first offset of each kind of corruption.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Damage {
    /// The first batch that the disk has changed.
    corrupt: Option<i64>,
    /// The first record that is readable, but may differ from that of the leader.
    diverged: Option<i64>,
    /// The recovery point at the time of a failed sync.
    unsynced: Option<i64>,
}

impl Damage {
    fn start(self) -> Option<i64> {
        self.corrupt
            .into_iter()
            .chain(self.diverged)
            .chain(self.unsynced)
            .min()
    }
}

impl LogHealth {
    /// The first corrupt offset.
    pub fn damaged_from(self) -> Option<i64> {
        self.damage().start()
    }

    /// Whether the log has corrupt records that it may not drop yet.
    pub const fn is_suspect(self) -> bool {
        matches!(self, Self::Suspect { .. })
    }

    /// A sync has failed before this start, with the recovery point at `offset`.
    pub(crate) fn unsynced(&mut self, offset: i64) {
        self.set(Damage {
            unsynced: Some(offset),
            ..self.damage()
        });
    }

    /// The batch at `offset` is corrupt. Returns whether that is new.
    pub(crate) fn corrupt(&mut self, offset: i64, epoch: LeaderEpoch) -> bool {
        self.mark(offset, epoch, |it| &mut it.corrupt)
    }

    /// The records from `offset` on may differ from the leader's. Returns whether that is new.
    pub(crate) fn diverged(&mut self, offset: i64, epoch: LeaderEpoch) -> bool {
        self.mark(offset, epoch, |it| &mut it.diverged)
    }

    /// The first offset that the disk has changed or lost.
    pub fn corrupt_from(self) -> Option<i64> {
        self.damage().corrupt
    }

    pub(crate) fn forget_corruption(&mut self) {
        self.set(Damage {
            corrupt: None,
            ..self.damage()
        });
    }

    fn mark(
        &mut self,
        offset: i64,
        epoch: LeaderEpoch,
        kind: fn(&mut Damage) -> &mut Option<i64>,
    ) -> bool {
        let known = self.damage();
        let mut damage = known;
        if kind(&mut damage)
            .replace(offset)
            .is_some_and(|from| from <= offset)
        {
            return false;
        }
        if damage.start() == known.start() {
            self.set(damage);
        } else {
            let found_in = Some(epoch);
            *self = Self::Suspect { damage, found_in };
        }
        true
    }

    /// The replica is neither in sync nor eligible in `epoch`.
    pub(crate) fn dispensable_in(&mut self, epoch: LeaderEpoch) {
        if let Self::Suspect { damage, found_in } = *self
            && found_in < Some(epoch)
        {
            *self = Self::MayTruncate(damage);
        }
    }

    /// A leader commits all that it has. Recovery has verified the unsynced records and written
    /// them again, and followers copy them now.
    pub(crate) fn leads_in(&mut self, epoch: LeaderEpoch) {
        let damage = self.damage();
        let found_in = Some(epoch);
        *self = Self::Suspect { damage, found_in };
        self.set(Damage {
            unsynced: None,
            ..damage
        });
    }

    /// The records from `offset` on are gone.
    pub(crate) fn truncated_at(&mut self, offset: i64) {
        let known = self.damage();
        self.set(Damage {
            corrupt: known.corrupt.filter(|from| *from < offset),
            diverged: known.diverged.filter(|from| *from < offset),
            unsynced: known.unsynced.filter(|from| *from < offset),
        });
    }

    fn damage(self) -> Damage {
        match self {
            Self::Sound => Damage::default(),
            Self::Suspect { damage, .. } | Self::MayTruncate(damage) => damage,
        }
    }

    fn set(&mut self, damage: Damage) {
        *self = match *self {
            _ if damage.start().is_none() => Self::Sound,
            Self::Sound => Self::Suspect {
                damage,
                found_in: None,
            },
            Self::Suspect { found_in, .. } => Self::Suspect { damage, found_in },
            Self::MayTruncate(_) => Self::MayTruncate(damage),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_can_be_elected_keeps_its_damaged_records() {
        let mut health = LogHealth::Sound;
        let [first, second, third] = [0, 1, 2].map(LeaderEpoch);
        assert!(health.corrupt(7, first));
        health.dispensable_in(first);
        assert!(health.is_suspect(), "the leader counts its old fetch");
        health.dispensable_in(second);
        assert!(!health.corrupt(7, second));
        assert!(matches!(health, LogHealth::MayTruncate(_)));
        health.leads_in(third);
        assert!(health.is_suspect(), "a leader commits all that it has");
        health.truncated_at(7);
        assert_eq!(health, LogHealth::Sound);
    }

    #[test]
    fn a_leader_believes_its_unsynced_records_but_no_corrupt_ones() {
        let mut health = LogHealth::Sound;
        health.unsynced(3);
        health.corrupt(7, LeaderEpoch(0));
        assert_eq!(health.damaged_from(), Some(3));
        health.leads_in(LeaderEpoch(1));
        assert_eq!(health.damaged_from(), Some(7));
    }
}
