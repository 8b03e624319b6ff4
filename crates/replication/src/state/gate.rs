//! The one place that decides whether a replica may be read, and for what.
//!
//! A new leader passes up to three phases before it serves everything:
//!
//! | [`Unserved`] | Until | Meanwhile |
//! |---|---|---|
//! | `Starting` | the log has noted the epoch | earlier work may change the log or its start |
//! | `Unconfirmed` | enough replicas agree with the log | it may be from an old snapshot |
//! | `CatchingUp` | earlier epochs are committed | the high watermark may be too low (KIP-207) |

use odradek_protocol::LeaderEpoch;

use super::{ReplicaState, Role};

/// The reason for which somebody wants to read a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A follower compares its log with this one, and copies it.
    Replication,
    /// Committed records go to the bucket.
    Upload,
    /// A consumer fetches from this offset.
    Fetch(i64),
    /// The same, if a follower may answer (KIP-392).
    NearestFetch(i64),
    /// A client learns that a leader epoch ends at this offset, and drops its later records.
    EpochEnd(i64),
    /// Somebody takes the high watermark for the end of all committed records.
    LatestOffset,
    /// Somebody takes the log start for the first record that nobody has deleted.
    EarliestOffset,
    /// A client moves the log start. A log that is replaced later would bring the records back.
    DeleteRecords,
    /// A coordinator builds its state from the whole log.
    Coordinator,
    /// A share group compares its progress with the log.
    ShareGroup,
}

/// Why a replica does not serve a [`Purpose`] now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unserved {
    /// Another replica leads, or none. All other reasons can pass within the epoch.
    NotLeader,
    /// The log lacks records of the bucket.
    Restoring,
    /// The log has not noted the leader epoch.
    Starting,
    /// Another replica may have more committed records.
    Unconfirmed,
    /// Records of earlier leaders are not known to be committed.
    CatchingUp,
    /// See [`ReplicaState::missing_start`].
    MissingStart,
    /// The source of a mirror decides where the log starts and ends.
    Mirroring,
}

impl ReplicaState {
    /// The leader epoch, if this replica serves `purpose` in it.
    pub fn serves(&self, purpose: Purpose) -> Result<LeaderEpoch, Unserved> {
        let leader = match (&self.role, purpose) {
            // A consumer that is ahead has read the source. It keeps its position.
            (Role::Mirroring(..), Purpose::Fetch(offset) | Purpose::NearestFetch(offset))
                if self.log_end < offset =>
            {
                return Err(Unserved::Mirroring);
            }
            (Role::Mirroring(..), Purpose::DeleteRecords) => return Err(Unserved::Mirroring),
            (Role::Leader(leader) | Role::Mirroring(leader, _), _) => leader,
            (Role::Restoring(_), _) => return Err(Unserved::Restoring),
            // A follower learns of a deletion only from its leader. Outside of the ISR it may never
            // get another record, so a consumer at its end must go back to the leader.
            (Role::Follower { .. } | Role::Disputing, Purpose::NearestFetch(offset))
                if self.committed_start.offset <= offset
                    && (self.is_electable || offset < self.high_watermark) =>
            {
                return Ok(self.leader_epoch);
            }
            _ => return Err(Unserved::NotLeader),
        };
        let unless = |is_so: bool, reason| {
            if is_so {
                Err(reason)
            } else {
                Ok(self.leader_epoch)
            }
        };
        let begun = unless(leader.epoch_start().is_none(), Unserved::Starting);
        let confirmed = unless(leader.is_unconfirmed(), Unserved::Unconfirmed);
        let caught_up = unless(
            !leader.has_caught_up(self.uncommitted()),
            Unserved::CatchingUp,
        );
        match purpose {
            Purpose::EarliestOffset | Purpose::Coordinator | Purpose::ShareGroup
                if !self.missing_start.is_empty() =>
            {
                Err(Unserved::MissingStart)
            }
            Purpose::EarliestOffset if 0 < self.committed_start.offset => begun,
            Purpose::EarliestOffset => Ok(self.leader_epoch),
            Purpose::DeleteRecords => confirmed.and(begun),
            Purpose::Replication | Purpose::Upload => begun,
            // A consumer that is ahead may have read another replica. It keeps its position.
            Purpose::Fetch(offset) | Purpose::NearestFetch(offset) => {
                let inherited_end = leader.epoch_start().unwrap_or(self.log_end);
                if inherited_end < offset {
                    confirmed
                } else if offset < self.committed_start.offset {
                    begun
                } else {
                    Ok(self.leader_epoch)
                }
            }
            // A committed record of a later epoch proves the end.
            Purpose::EpochEnd(offset) if offset < self.high_watermark => Ok(self.leader_epoch),
            Purpose::EpochEnd(_) | Purpose::Coordinator | Purpose::ShareGroup => {
                begun.and(confirmed)
            }
            Purpose::LatestOffset => confirmed.and(caught_up),
        }
    }
}
