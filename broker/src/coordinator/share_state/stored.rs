//! The stored state of one share partition, and the record that each operation needs. No I/O.
//!
//! **Invariant:** only a leader that has read this state may write it. A new or replaced state has
//! no leader epoch, so it fences every leader, even if the state epoch is the same as before.

use bytes::Bytes;
use odradek_coordinator::share_progress::{Progress, Stage};
use odradek_protocol::{
    EncodeError, ErrorCode,
    share_records::{SNAPSHOT, ShareKey, ShareSnapshot, ShareUpdate, UPDATE},
};

use super::{
    FROM_THE_BEGINNING,
    operation::{Key, Operation, SharePartitionId, State},
};
use crate::coordinator::state_log::StateRecord;

/// Leaders stay far below this number of ranges. It keeps a snapshot within one batch.
const RANGES_MAX: usize = 200_000;

/// A record of the state topic.
#[derive(Debug)]
pub(super) enum Change {
    Snapshot(ShareSnapshot),
    Update(ShareUpdate),
    Deletion,
}

/// See the module's documentation.
#[derive(Debug, Clone)]
pub(super) struct Stored {
    snapshot_epoch: i32,
    state_epoch: i32,
    leader_epoch: i32,
    created_ms: i64,
    /// The updates since the snapshot.
    updates: u32,
    /// The committed offset of the snapshot in the state topic.
    pub(super) snapshot_offset: i64,
    pub(super) progress: Progress,
    /// Leaders write their total, so a repeated or late write counts no record twice.
    pub(super) given_up: i64,
}

/// The record that carries out an operation; `None` if it needs none.
///
/// Each read and write has a record, even without a change. Its commit proves that this broker
/// still coordinates, and so that the state is not outdated.
pub(super) fn decide(
    known: Option<&Stored>,
    operation: Operation,
    asked: State,
    updates_max: u32,
    now_ms: i64,
) -> Result<Option<Change>, ErrorCode> {
    match (operation, known) {
        (Operation::Summarize, _) | (Operation::Delete, None) => Ok(None),
        (Operation::Delete, Some(known)) if (0..known.state_epoch).contains(&asked.state_epoch) => {
            Err(ErrorCode::FencedStateEpoch)
        }
        (Operation::Delete, Some(_)) => Ok(Some(Change::Deletion)),
        // The progress stays. The higher epoch fences the requests of an earlier group coordinator.
        (Operation::Initialize, Some(known)) if asked.start_offset < 0 => {
            Ok(Some(Change::Snapshot(ShareSnapshot {
                state_epoch: known.state_epoch.max(asked.state_epoch),
                ..known.snapshot(now_ms)
            })))
        }
        (Operation::Initialize, Some(known)) if asked.state_epoch < known.state_epoch => {
            Err(ErrorCode::FencedStateEpoch)
        }
        (Operation::Initialize, _) => Ok(Some(Change::Snapshot(ShareSnapshot {
            snapshot_epoch: known.map_or(0, |it| it.snapshot_epoch.wrapping_add(1)),
            state_epoch: asked.state_epoch,
            leader_epoch: -1,
            start_offset: match asked.start_offset {
                FROM_THE_BEGINNING => 0,
                offset => offset.max(-1),
            },
            create_timestamp_ms: now_ms,
            write_timestamp_ms: now_ms,
            ..ShareSnapshot::default()
        }))),
        (Operation::Read, None) => Err(ErrorCode::InvalidRequest),
        (Operation::Write, None) => Err(ErrorCode::FencedStateEpoch),
        (_, Some(known)) if asked.leader_epoch < known.leader_epoch => {
            Err(ErrorCode::FencedLeaderEpoch)
        }
        (Operation::Read, Some(known)) => known.read(&asked, now_ms).map(Some),
        (Operation::Write, Some(known)) => known.write(asked, updates_max, now_ms),
    }
}

impl Stored {
    /// One record begins the leader epoch and cuts the progress, so no failure can separate them.
    fn read(&self, asked: &State, now_ms: i64) -> Result<Change, ErrorCode> {
        let mut next = self.clone();
        next.leader_epoch = asked.leader_epoch;
        if self.leader_epoch < asked.leader_epoch && 0 <= asked.end_offset {
            if self.leader_epoch != asked.last_leader_epoch {
                return Err(ErrorCode::FencedStateEpoch);
            }
            next.progress.cut(asked.end_offset);
        }
        Ok(Change::Snapshot(next.snapshot(now_ms)))
    }

    fn write(
        &self,
        asked: State,
        updates_max: u32,
        now_ms: i64,
    ) -> Result<Option<Change>, ErrorCode> {
        if (asked.state_epoch, asked.leader_epoch) != (self.state_epoch, self.leader_epoch) {
            return Err(ErrorCode::FencedStateEpoch);
        }
        let batches = asked.state_batches;
        if RANGES_MAX < self.progress.stages().len() + batches.len()
            || batches.iter().any(|it| Stage::read(it).is_none())
        {
            return Err(ErrorCode::InvalidRequest);
        }
        if updates_max <= self.updates {
            let mut next = self.clone();
            next.progress.merge(asked.start_offset, &batches);
            next.given_up = self.given_up.max(asked.given_up);
            return Ok(Some(Change::Snapshot(next.snapshot(now_ms))));
        }
        Ok(Some(Change::Update(ShareUpdate {
            snapshot_epoch: self.snapshot_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: asked.start_offset,
            state_batches: batches,
            given_up: asked.given_up,
            ..ShareUpdate::default()
        })))
    }

    /// The next snapshot, which makes all earlier records of this state needless.
    pub(super) fn snapshot(&self, now_ms: i64) -> ShareSnapshot {
        ShareSnapshot {
            snapshot_epoch: self.snapshot_epoch.wrapping_add(1),
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.progress.start_offset(),
            given_up: self.given_up,
            create_timestamp_ms: self.created_ms,
            write_timestamp_ms: now_ms,
            state_batches: self.progress.batches(),
            delivery_complete_count: self.complete_count(),
        }
    }

    fn complete_count(&self) -> i32 {
        match self.progress.start_offset() {
            ..0 => -1,
            _ => i32::try_from(self.progress.finished()).unwrap_or(-1),
        }
    }

    /// The result of an operation that has succeeded.
    pub(super) fn result(&self, operation: Operation) -> State {
        let mut state = State {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            start_offset: self.progress.start_offset(),
            given_up: self.given_up,
            ..State::default()
        };
        match operation {
            Operation::Read => state.state_batches = self.progress.batches(),
            Operation::Summarize => state.delivery_complete_count = self.complete_count(),
            Operation::Initialize | Operation::Write | Operation::Delete => {}
        }
        state
    }
}

impl Change {
    /// The state after this record, which is at `offset` of the state topic.
    pub(super) fn apply(&self, known: Option<Stored>, offset: i64) -> Option<Stored> {
        match self {
            Self::Snapshot(snapshot) => Some(Stored {
                snapshot_epoch: snapshot.snapshot_epoch,
                state_epoch: snapshot.state_epoch,
                leader_epoch: snapshot.leader_epoch,
                created_ms: snapshot.create_timestamp_ms,
                updates: 0,
                snapshot_offset: offset,
                given_up: snapshot.given_up.max(0),
                progress: Progress::new(snapshot.start_offset, &snapshot.state_batches),
            }),
            Self::Update(update) => {
                // If the snapshot was pruned, a later snapshot follows in the log.
                let mut known = known?;
                known.updates += 1;
                known.given_up = known.given_up.max(update.given_up);
                known.leader_epoch = known.leader_epoch.max(update.leader_epoch);
                known
                    .progress
                    .merge(update.start_offset, &update.state_batches);
                Some(known)
            }
            Self::Deletion => None,
        }
    }

    pub(super) fn encode(&self, key: &Key) -> Result<StateRecord, EncodeError> {
        let (kind, value) = match self {
            Self::Snapshot(snapshot) => (SNAPSHOT, Some(snapshot.encode()?)),
            Self::Update(update) => (UPDATE, Some(update.encode()?)),
            Self::Deletion => (SNAPSHOT, None),
        };
        let key = ShareKey {
            kind,
            group_id: key.group.to_string(),
            topic_id: key.id.topic_id,
            partition: key.id.partition,
        };
        key.encode().map(|key| StateRecord { key, value })
    }

    /// `None` if the record is malformed.
    pub(super) fn decode(key: &Bytes, value: Option<&Bytes>) -> Option<(Key, Self)> {
        let ShareKey {
            kind,
            group_id,
            topic_id,
            partition,
        } = ShareKey::decode(key).ok()?;
        let change = match (kind, value) {
            (SNAPSHOT, Some(value)) => Self::Snapshot(ShareSnapshot::decode(value).ok()?),
            (SNAPSHOT, None) => Self::Deletion,
            (UPDATE, Some(value)) => Self::Update(ShareUpdate::decode(value).ok()?),
            _ => return None,
        };
        let group = group_id.into();
        let id = SharePartitionId {
            topic_id,
            partition,
        };
        Some((Key { group, id }, change))
    }
}

#[cfg(test)]
#[path = "stored_tests.rs"]
mod tests;
