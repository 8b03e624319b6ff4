//! Keeps the batches of one partition in order, through failures and retries. Pure.
//!
//! **Invariants:**
//! - Batches of an idempotent producer reach the broker's log once each, in the order of their
//!   sequence numbers. A batch keeps its sequence number. After a failure, nothing new is sent
//!   until all batches in flight have a result.
//! - Only one batch is in flight until a broker has accepted a batch of the current identity. A
//!   broker accepts any first sequence number from an unknown producer, so a second batch could
//!   overtake the first.
//! - At most `max.in.flight.requests.per.connection` batches are in flight to all brokers together,
//!   because the partition's leader may change.
//! - If a batch with a sequence number is given up, the broker may refuse the later numbers. So the
//!   lane starts again with another producer id. But the batches that were sent keep their numbers
//!   until the broker refuses them, because it may have written them.
//!
//! Without idempotence, batches that are in flight together may be reordered when one fails. Kafka
//! documents this for `max.in.flight.requests.per.connection` above 1.

use std::collections::{BTreeSet, VecDeque};

use odradek_protocol::records::{Compression, RecordBatch};
use tokio::time::Instant;

use super::batch::{Identity, OpenBatch, SealedBatch};
use crate::error::Error;

/// Orders the batches of a lane: the batch's number, and for a part of a split batch, the index of
/// its first record.
type BatchOrder = (u64, i32);

/// A batch that was taken to be sent.
#[derive(Debug)]
pub(crate) struct Parcel {
    pub(crate) batch: SealedBatch,
    place: BatchOrder,
    /// The sequence number of its first record, if it has one.
    sequence: Option<i32>,
    /// How often it failed.
    pub(crate) failures: u32,
}

/// The next step of a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Send a batch that has failed before.
    Retry,
    /// Send a new batch.
    Fresh,
    /// Wait for the batches in flight.
    Wait,
    /// Wait until this time.
    WaitUntil(Instant),
    /// Get a producer id first.
    Identify,
}

/// The state of one partition at the sender.
#[derive(Debug)]
pub(crate) struct Lane {
    is_idempotent: bool,
    in_flight_max: usize,
    identity: Option<Identity>,
    /// The last identity that this lane can no longer use.
    spent: Option<Identity>,
    /// Whether a broker has accepted a batch under `identity`.
    is_known: bool,
    /// Whether a batch with a number of `identity` was given up.
    has_gap: bool,
    next_sequence: i32,
    next_place: u64,
    /// The batches to retry, in order. They are sent before any new batch.
    retries: VecDeque<Parcel>,
    /// Failed batches that wait until no batch is in flight.
    failed: Vec<Parcel>,
    under_way: BTreeSet<BatchOrder>,
    not_before: Option<Instant>,
    /// The error of the last failed batch. A delivered batch clears it.
    pub(crate) last_error: Option<Error>,
}

impl Lane {
    /// A lane that has sent nothing.
    pub(crate) fn new(is_idempotent: bool, in_flight_max: usize) -> Self {
        Self {
            is_idempotent,
            in_flight_max,
            identity: None,
            spent: None,
            is_known: false,
            has_gap: false,
            next_sequence: 0,
            next_place: 0,
            retries: VecDeque::new(),
            failed: Vec::new(),
            under_way: BTreeSet::new(),
            not_before: None,
            last_error: None,
        }
    }

    /// The lane's next step.
    pub(crate) fn next(&self, now: Instant) -> Next {
        if !self.failed.is_empty() || self.in_flight_max <= self.under_way.len() {
            return Next::Wait;
        }
        if self.has_gap && self.retries.is_empty() {
            return Next::Wait;
        }
        if self.is_idempotent && self.identity.is_none() {
            let is_quiet = self.under_way.is_empty();
            return if is_quiet { Next::Identify } else { Next::Wait };
        }
        if self.is_idempotent && !self.is_known && !self.under_way.is_empty() {
            return Next::Wait;
        }
        match self.not_before {
            Some(not_before) if now < not_before => Next::WaitUntil(not_before),
            _ if !self.retries.is_empty() => Next::Retry,
            _ => Next::Fresh,
        }
    }

    /// Whether this lane can no longer use `identity`. Lanes share one identity as long as they
    /// can.
    pub(crate) fn has_spent(&self, identity: Identity) -> bool {
        self.spent == Some(identity)
    }

    /// Sets a new identity. The batches to retry get new sequence numbers.
    pub(crate) fn identify(&mut self, identity: Identity) {
        debug_assert!(
            self.under_way.is_empty(),
            "numbers in use cannot be changed"
        );
        debug_assert!(
            !self.has_spent(identity),
            "the broker expects other numbers"
        );
        self.identity = Some(identity);
        self.is_known = false;
        self.next_sequence = 0;
        for parcel in &mut self.retries {
            parcel.sequence = None;
        }
    }

    /// The size of the next batch to retry, in bytes.
    pub(crate) fn retry_bytes(&self) -> Option<usize> {
        self.retries.front().map(|parcel| parcel.batch.bytes())
    }

    /// Removes all batches to retry, so that the caller can fail them.
    pub(crate) fn take_retries(&mut self) -> Vec<Parcel> {
        let retries = std::mem::take(&mut self.retries);
        self.requeue();
        retries.into()
    }

    /// Takes the next batch to retry. Call it when [`next`](Self::next) returns `Retry`.
    pub(crate) fn take_retry(&mut self) -> Option<Parcel> {
        let mut parcel = self.retries.pop_front()?;
        self.under_way.insert(parcel.place);
        if let (Some(identity), None) = (self.identity, parcel.sequence) {
            let count = parcel.batch.records.header().record_count;
            let sequence = self.take_numbers(count);
            parcel.sequence = Some(sequence);
            let records = &mut parcel.batch.records;
            records.set_producer(identity.producer_id, identity.epoch, sequence);
        }
        Some(parcel)
    }

    /// A new batch, when [`next`](Self::next) allows one.
    pub(crate) fn take_fresh(&mut self, batch: OpenBatch, compression: Compression) -> Parcel {
        let place = (self.next_place, 0);
        self.next_place += 1;
        let count = batch.record_count();
        let numbered = self.identity.map(|it| (it, self.take_numbers(count)));
        self.under_way.insert(place);
        Parcel {
            batch: batch.seal(compression, numbered),
            place,
            sequence: numbered.map(|(_, sequence)| sequence),
            failures: 0,
        }
    }

    /// Reserves `count` sequence numbers, and returns the first.
    fn take_numbers(&mut self, count: i32) -> i32 {
        let first = self.next_sequence;
        self.next_sequence = after(first, count);
        first
    }

    /// Handles a delivered batch.
    pub(crate) fn delivered(&mut self, parcel: &Parcel) {
        self.under_way.remove(&parcel.place);
        self.is_known = true;
        self.last_error = None;
        self.requeue();
    }

    /// Handles a failed batch. It is retried at `not_before` or later.
    pub(crate) fn failed(&mut self, mut parcel: Parcel, error: Error, not_before: Instant) {
        self.under_way.remove(&parcel.place);
        parcel.failures += 1;
        self.failed.push(parcel);
        self.last_error = Some(error);
        self.not_before = self.not_before.max(Some(not_before));
        self.requeue();
    }

    /// Handles a batch that was refused as too large. It is retried in two parts, which share its
    /// sequence numbers.
    pub(crate) fn split(&mut self, parcel: Parcel, halves: [RecordBatch; 2]) {
        let Parcel {
            batch,
            place,
            sequence,
            failures,
        } = parcel;
        let header = *batch.records.header();
        self.under_way.remove(&place);
        let mut before = 0;
        for mut batch in batch.split(halves) {
            let sequence = sequence.map(|sequence| after(sequence, before));
            if let Some(sequence) = sequence {
                let records = &mut batch.records;
                records.set_producer(header.producer_id, header.producer_epoch, sequence);
            }
            let place = (place.0, place.1 + before);
            before += batch.records.header().record_count;
            self.failed.push(Parcel {
                batch,
                place,
                sequence,
                failures,
            });
        }
        self.requeue();
    }

    /// Handles a batch that will not be retried. The broker may or may not have written it.
    pub(crate) fn given_up(&mut self, parcel: &Parcel) {
        self.under_way.remove(&parcel.place);
        self.lose_place_of(parcel);
        self.requeue();
    }

    /// Removes and returns the batches that have waited too long for a retry.
    pub(crate) fn take_expired(&mut self, begun_before: Instant) -> Vec<Parcel> {
        let (expired, kept): (Vec<_>, Vec<_>) = std::mem::take(&mut self.retries)
            .into_iter()
            .partition(|parcel| parcel.batch.begun_at <= begun_before);
        self.retries = kept.into();
        for parcel in &expired {
            self.lose_place_of(parcel);
        }
        self.requeue();
        expired
    }

    /// Drops the identity, because the broker has lost the producer's state or has a different one.
    pub(crate) fn forget_identity(&mut self) {
        self.spent = self.identity.take().or(self.spent);
        self.has_gap = false;
    }

    /// Drops the identity for good. Another cluster may give out the same one, which is new there.
    pub(crate) fn leave_cluster(&mut self) {
        self.forget_identity();
        self.spent = None;
    }

    /// Whether no batch is in flight or waits for a retry.
    pub(crate) fn is_idle(&self) -> bool {
        self.under_way.is_empty() && self.retries.is_empty() && self.failed.is_empty()
    }

    /// Whether an earlier batch is still in flight or has failed. If so, the broker may have
    /// refused `parcel` only because of the gap. Retrying both restores the order.
    pub(crate) fn is_behind_others(&self, parcel: &Parcel) -> bool {
        let failed = self.failed.iter().map(|failed| failed.place);
        let mut others = failed.chain(self.under_way.iter().copied());
        others.any(|place| place < parcel.place)
    }

    fn lose_place_of(&mut self, parcel: &Parcel) {
        self.has_gap |= parcel.sequence.is_some() && self.identity.is_some();
    }

    /// When no batch is in flight, queues the failed batches for a retry in their original order.
    fn requeue(&mut self) {
        if self.has_gap && self.is_idle() {
            self.forget_identity();
        }
        if !self.under_way.is_empty() || self.failed.is_empty() {
            return;
        }
        self.failed.sort_unstable_by_key(|parcel| parcel.place);
        for parcel in self.failed.drain(..).rev() {
            self.retries.push_front(parcel);
        }
    }
}

/// Adds `count` to a sequence number. Sequence numbers wrap around to 0.
fn after(sequence: i32, count: i32) -> i32 {
    let sum = i64::from(sequence) + i64::from(count);
    (sum % (1_i64 << 31)) as i32
}

#[cfg(test)]
#[path = "lane_tests.rs"]
mod tests;
