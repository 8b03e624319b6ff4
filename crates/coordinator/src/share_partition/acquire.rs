//! Gives available records to a member.
//!
//! **Invariant:** offsets are acquired only from batches that the caller has found in the log, and
//! only if their batch fits into the response. Java's client reports an acquired offset without a
//! batch as a gap, and the record would be lost.
//!
//! A record that needs a smaller response ends the current one. It is not passed over, so it comes
//! first in a later response, however busy the partitions are.

use std::ops::Range;

use odradek_protocol::messages::share_fetch::AcquiredRecords;

use super::{
    Attempt, Holder, Lock, RANGES_MAX, Records, State, UNFINISHED_MAX, len,
    rules::{Now, Rules},
};

/// How long new records wait while there are too many ranges.
const CROWDED_PAUSE_MS: i64 = 1000;

/// A batch of the log.
#[derive(Debug, Clone)]
pub struct Batch {
    pub offsets: Range<i64>,
    /// Where the batch begins in its file.
    pub position: u64,
    pub bytes: u32,
    pub timestamp_ms_max: i64,
    /// False for markers, empty batches, and aborted batches that the group must not see.
    pub is_deliverable: bool,
    /// The offsets that still have a record, if compaction has removed others and they are known.
    pub kept: Option<Box<[i64]>>,
}

impl Batch {
    /// The first offset from `from` on that may have a record, or the end of the batch.
    fn next_record(&self, from: i64) -> i64 {
        let Some(kept) = &self.kept else {
            return from;
        };
        let next = kept.get(kept.partition_point(|it| *it < from));
        next.copied().unwrap_or(self.offsets.end)
    }
}

/// Decides whether a session may get an [`Attempt::Last`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SessionState {
    /// It must first settle the records that it holds, in all partitions and on all brokers.
    Busy,
    Idle,
}

/// The room that is left in a response, for all its partitions.
#[derive(Debug, Clone, Copy)]
pub struct Room {
    pub records: i64,
    pub bytes: u32,
    /// Whether `records` applies even within a batch. Otherwise a batch is acquired to its end.
    pub is_exact: bool,
    pub session: SessionState,
    /// The records in the response so far.
    pub(super) taken: i64,
    /// The lowest [`Rules::response_records_max`] of these records. It applies within a batch too.
    pub(super) taken_max: i64,
}

impl Room {
    /// An empty response.
    pub const fn new(records: i64, bytes: u32, is_exact: bool) -> Self {
        Self {
            records,
            bytes,
            is_exact,
            session: SessionState::Idle,
            taken: 0,
            taken_max: i64::MAX,
        }
    }

    pub const fn is_full(&self) -> bool {
        self.records <= 0 || self.taken_max <= self.taken
    }
}

/// One fetch's way through a share partition.
#[derive(Debug)]
pub struct Claim {
    pub holder: Holder,
    pub room: Room,
    /// The fetch has passed the offsets below this one. So the response is in ascending order, and
    /// has no batch twice.
    pub next_offset: i64,
    pub acquired: Vec<AcquiredRecords>,
}

impl Claim {
    pub const fn new(holder: Holder, room: Room) -> Self {
        Self {
            holder,
            room,
            next_offset: 0,
            acquired: Vec::new(),
        }
    }

    fn add(&mut self, offsets: &Range<i64>, delivery_count: i16) {
        self.room.records -= len(offsets);
        self.room.taken += len(offsets);
        let first_offset = offsets.start;
        let last_offset = offsets.end - 1;
        match self.acquired.last_mut() {
            Some(it)
                if (it.last_offset + 1, it.delivery_count) == (first_offset, delivery_count) =>
            {
                it.last_offset = last_offset;
            }
            _ => self.acquired.push(AcquiredRecords {
                first_offset,
                last_offset,
                delivery_count,
            }),
        }
    }
}

impl Records {
    /// The first offset from `from` on that may be available. It may be after the log's end.
    pub fn first_available(&self, from: i64, rules: &Rules, now: Now) -> Option<i64> {
        if rules.locks_max <= self.locked {
            return None;
        }
        let found = self.available(&(from..i64::MAX), now);
        found.map(|(offsets, _)| offsets.start)
    }

    fn available(&self, offsets: &Range<i64>, now: Now) -> Option<(Range<i64>, State)> {
        let found = self.within(offsets).find(|(_, state)| match *state {
            State::New { look_ms } => look_ms <= now.wall_ms && 0 < self.room_for_new(),
            State::Returned { due_ms, .. } => due_ms <= now.wall_ms,
            _ => false,
        });
        found.filter(|(offsets, _)| !offsets.is_empty())
    }

    const fn room_for_new(&self) -> i64 {
        UNFINISHED_MAX - self.locked - self.returned - self.archiving
    }

    /// Acquires records, and returns the batches that the response must have.
    ///
    /// `batches` are consecutive in the log, and begin with the first one that reaches
    /// `claim.next_offset`. So compaction has removed the offsets that none of them has.
    pub fn acquire<'a>(
        &mut self,
        claim: &mut Claim,
        batches: &'a [Batch],
        rules: &Rules,
        now: Now,
    ) -> Vec<&'a Batch> {
        let mut sent = Vec::new();
        for batch in batches {
            if claim.room.is_full() || rules.locks_max <= self.locked {
                break;
            }
            self.skip(&(claim.next_offset..batch.offsets.start));
            claim.next_offset = batch.offsets.end;
            if !batch.is_deliverable {
                self.skip(&batch.offsets);
            } else if self.acquire_batch(claim, batch, rules, now) {
                claim.room.bytes = claim.room.bytes.saturating_sub(batch.bytes);
                sent.push(batch);
            }
        }
        sent
    }

    /// Returns whether any record was acquired.
    fn acquire_batch(&mut self, claim: &mut Claim, batch: &Batch, rules: &Rules, now: Now) -> bool {
        let mut rest = batch.offsets.clone();
        let mut is_sent = false;
        // The first batch of a response may have any size (KIP-74).
        let fits = batch.bytes <= claim.room.bytes || claim.room.taken == 0;
        while let Some((offsets, state)) = self.available(&rest, now) {
            // A response with room for one offset must not spend it on a removed record.
            let next_record = batch.next_record(offsets.start);
            if offsets.start < next_record {
                self.skip(&(offsets.start..next_record));
                rest.start = next_record;
                continue;
            }
            rest.start = offsets.end;
            let (deliveries, mut count) = if let State::Returned { deliveries, .. } = state {
                (deliveries.saturating_add(1), len(&offsets))
            } else if let Some(look_ms) = rules.next_look_ms(batch.timestamp_ms_max, now) {
                self.postpone(offsets, look_ms, now);
                continue;
            } else {
                (1, len(&offsets).min(self.room_for_new()))
            };
            let allowed = rules.response_records_max(deliveries);
            let (attempt, allowed) = match claim.room.session {
                _ if deliveries < rules.deliveries_max => (Attempt::Ordinary, allowed),
                SessionState::Busy => (Attempt::Last, 0),
                SessionState::Idle => (Attempt::Last, allowed),
            };
            claim.room.taken_max = claim.room.taken_max.min(allowed);
            count = count.min(claim.room.taken_max - claim.room.taken);
            if !fits {
                claim.room.records = 0;
                break;
            }
            if claim.room.is_exact {
                count = count
                    .min(claim.room.records)
                    .min(rules.locks_max - self.locked);
            }
            if count <= 0 {
                break;
            }
            let offsets = offsets.start..offsets.start + count;
            claim.add(&offsets, deliveries);
            let lock = Lock {
                holder: claim.holder,
                deliveries,
                attempt,
                until_ms: rules.expiry_ms(deliveries, now),
            };
            self.set(offsets, State::Acquired(lock));
            is_sent = true;
        }
        is_sent
    }

    fn postpone(&mut self, mut offsets: Range<i64>, mut look_ms: i64, now: Now) {
        if RANGES_MAX <= self.states.len()
            && let Some((whole, _)) = self.states.get_key_value(&offsets.start)
        {
            offsets = whole.clone();
            look_ms = look_ms.min(now.wall_ms + CROWDED_PAUSE_MS);
        }
        self.set(offsets, State::New { look_ms });
    }
}
