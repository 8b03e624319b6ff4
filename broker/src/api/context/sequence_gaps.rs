//! Protects the batches of an idempotent producer that are in flight behind a refused batch.
//!
//! A producer has up to five batches of a partition in flight. If leadership changes between two of
//! them, the first one is refused, and the second one reaches the log. Kafka's answers to the
//! second batch harm librdkafka:
//!
//! - If the log does not know the producer, Kafka accepts any sequence number. librdkafka then
//!   reports the first batch as delivered, and it is lost. Here the log refuses the second batch.
//! - Otherwise Kafka answers OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka raises its epoch and sends
//!   all unacknowledged batches under new numbers, so those in a log are stored twice. Here the
//!   second batch gets the error of the first, and the producer repeats both.
//!
//! The second batch can also go to the new leader while the old one refuses the first. So the first
//! gap that a connection shows to a new leader gets NOT_LEADER_OR_FOLLOWER too.
//!
//! Invariant: each refusal changes the outcome of the next batch only once. So a producer learns
//! about a real gap when it retries.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use odradek_protocol::{ErrorCode, LeaderEpoch, records::BatchHeader};
use parking_lot::Mutex;
use uuid::Uuid;

/// When a connection remembers this many batches, it forgets the refused ones.
const BATCHES_MAX: usize = 16_384;

/// The sequence numbers that one connection has sent.
#[derive(Debug, Default)]
pub(crate) struct SequenceGaps {
    /// The batches that are in flight or were refused. The key is the start of the next batch. The
    /// value is the error of a refused batch.
    batches: Mutex<BTreeMap<Position, Option<ErrorCode>>>,
    /// For each stream, the last leader epoch in which the log has checked one of its batches.
    checked: Mutex<BTreeMap<u64, LeaderEpoch>>,
}

/// The sequence numbers of one batch of an idempotent producer.
#[derive(Debug, Clone, Copy)]
pub(in crate::api) struct Span {
    start: Position,
    /// The start of the producer's next batch.
    next: Position,
}

/// A sequence number of a producer in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// A hash of topic, partition, producer id and epoch.
    stream: u64,
    sequence: i32,
}

impl Span {
    /// `partition` is as in the request: topic name, topic id and index. `None` if the batch has no
    /// sequence numbers.
    pub(in crate::api) fn of(partition: (&str, Uuid, i32), header: &BatchHeader) -> Option<Self> {
        let sequence = Some(header.base_sequence).filter(|it| 0 <= *it)?;
        let mut hasher = DefaultHasher::new();
        (partition, header.producer_id, header.producer_epoch).hash(&mut hasher);
        let stream = hasher.finish();
        let start = Position { stream, sequence };
        // 0 follows `i32::MAX`.
        let sequence = sequence.wrapping_add(header.record_count) & i32::MAX;
        let next = Position { stream, sequence };
        Some(Self { start, next })
    }
}

impl SequenceGaps {
    /// Notes a batch before it is enqueued. Returns whether the previous batch is in flight or was
    /// refused.
    pub(in crate::api) fn begin(&self, batch: Span) -> bool {
        let mut batches = self.batches.lock();
        let follows_unacknowledged = batches.contains_key(&batch.start);
        batches.entry(batch.next).or_default();
        follows_unacknowledged
    }

    /// Notes that the log has checked the sequence numbers of a batch in `epoch`. Returns whether
    /// an earlier leader may have refused the previous batch.
    pub(in crate::api) fn follows_other_leader(&self, batch: Span, epoch: LeaderEpoch) -> bool {
        let mut checked = self.checked.lock();
        if BATCHES_MAX <= checked.len() {
            checked.clear();
        }
        checked.insert(batch.start.stream, epoch) != Some(epoch) && LeaderEpoch(0) < epoch
    }

    /// Notes the outcome of a batch, and returns the code that the producer gets. Call it in the
    /// order of the requests.
    pub(in crate::api) fn end(&self, batch: Span, code: ErrorCode) -> ErrorCode {
        let mut batches = self.batches.lock();
        let code = match batches.get(&batch.start).copied().flatten() {
            Some(earlier) => {
                batches.remove(&batch.start);
                let is_gap = code == ErrorCode::OutOfOrderSequenceNumber;
                if is_gap { earlier } else { code }
            }
            None => code,
        };
        // Some clients never retry a corrupt batch, so its gap stays.
        if code.retriable() && code != ErrorCode::CorruptMessage {
            if BATCHES_MAX <= batches.len() {
                batches.retain(|_, refusal| refusal.is_none());
            }
            batches.insert(batch.next, Some(code));
        } else {
            batches.remove(&batch.next);
        }
        code
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_protocol::records::BatchBuilder;

    use super::*;

    const GAP: ErrorCode = ErrorCode::OutOfOrderSequenceNumber;
    const MOVED: ErrorCode = ErrorCode::NotLeaderOrFollower;

    /// A batch of two records.
    fn batch(topic: &str, sequence: i32) -> Span {
        let builder = BatchBuilder::new().producer(7, 0, sequence);
        let batch = builder.record(0, None, None).record(0, None, None).build();
        Span::of((topic, Uuid::nil(), 0), batch.header()).unwrap()
    }

    #[test]
    fn every_batch_in_flight_behind_a_refused_one_gets_its_error_once() {
        let gaps = SequenceGaps::default();
        assert_eq!(gaps.end(batch("a", i32::MAX - 1), MOVED), MOVED);
        assert_eq!(gaps.end(batch("b", 0), GAP), GAP, "another topic");
        assert_eq!(gaps.end(batch("a", 0), GAP), MOVED);
        assert_eq!(gaps.end(batch("a", 2), GAP), MOVED);
        assert_eq!(gaps.end(batch("a", 0), GAP), GAP, "the second attempt");
    }

    #[test]
    fn a_batch_follows_an_unacknowledged_one_until_that_is_stored() {
        let gaps = SequenceGaps::default();
        let first = batch("a", 0);
        let second = batch("a", 2);
        assert!(!gaps.begin(first));
        assert!(gaps.begin(second), "the first is under way");
        gaps.end(first, MOVED);
        gaps.end(second, GAP);
        assert!(gaps.begin(batch("a", 4)), "the second was refused");
        gaps.end(batch("a", 4), GAP);
        for again in [first, second, batch("a", 4), batch("a", 6)] {
            assert!(!gaps.begin(again));
            gaps.end(again, ErrorCode::None);
        }
        assert!(gaps.batches.lock().is_empty());
    }

    #[test]
    fn only_the_first_batch_for_a_new_leader_follows_another_leader() {
        let gaps = SequenceGaps::default();
        let follows = |topic, epoch| gaps.follows_other_leader(batch(topic, 0), LeaderEpoch(epoch));
        assert!(!follows("a", 0), "the first leader");
        assert!(follows("a", 1));
        assert!(!follows("a", 1));
        assert!(follows("b", 1));
    }

    #[test]
    fn a_batch_that_is_not_repeated_leaves_a_real_gap() {
        for code in [ErrorCode::MessageTooLarge, ErrorCode::CorruptMessage] {
            let gaps = SequenceGaps::default();
            gaps.end(batch("a", 0), code);
            assert_eq!(gaps.end(batch("a", 2), GAP), GAP, "{code}");
        }
    }

    #[test]
    fn only_refused_batches_are_forgotten_at_the_limit() {
        let gaps = SequenceGaps::default();
        gaps.begin(batch("open", 0));
        for number in 0..BATCHES_MAX as i32 {
            gaps.end(batch("a", number * 4), MOVED);
        }
        assert_eq!(gaps.batches.lock().len(), 2);
        assert!(gaps.begin(batch("open", 2)));
    }
}
