//! Chooses the error for a batch that is out of order because this broker refused the batch before.
//!
//! A producer has up to five batches of a partition in flight. If leadership changes between two of
//! them, one gets NOT_LEADER_OR_FOLLOWER, and the next one finds a gap in the sequence. Kafka
//! answers OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then raises its epoch and sends all its
//! unacknowledged batches under new sequence numbers, so those that are in a log already are stored
//! twice. Here the second batch gets the error of the first, and the producer repeats both.
//!
//! Invariant: one refusal excuses one batch, once. So a producer learns of a real gap at its next
//! attempt.

use std::collections::VecDeque;

use odradek_protocol::{ErrorCode, records::BatchHeader};
use parking_lot::Mutex;

/// The most refusals that a connection remembers. Older ones are forgotten.
const REFUSALS_MAX: usize = 4096;

/// The gaps that the refusals on one connection have left.
#[derive(Debug, Default)]
pub(crate) struct SequenceGaps {
    /// The start of the batch after each refused batch, with the error of the refused one.
    excused: Mutex<VecDeque<(Position, ErrorCode)>>,
}

/// The sequence numbers of one batch of an idempotent producer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    start: Position,
    /// The start of the producer's next batch.
    next: Position,
}

/// A sequence number of a producer. The topic is left out: a mix-up costs only one more attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Position {
    partition: i32,
    producer_id: i64,
    producer_epoch: i16,
    sequence: i32,
}

impl Span {
    /// `None` if the batch has no sequence numbers.
    pub(super) fn of(partition: i32, header: &BatchHeader) -> Option<Self> {
        let start = Position {
            partition,
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            sequence: header.base_sequence,
        };
        // 0 follows `i32::MAX`.
        let sequence = start.sequence.wrapping_add(header.record_count) & i32::MAX;
        let next = Position { sequence, ..start };
        (0 <= start.sequence).then_some(Self { start, next })
    }
}

impl SequenceGaps {
    /// Takes note of a refused batch, and returns the error that the producer gets. Call it in the
    /// order of the requests.
    pub(super) fn refuse(&self, batch: Span, mut code: ErrorCode) -> ErrorCode {
        let mut excused = self.excused.lock();
        if code == ErrorCode::OutOfOrderSequenceNumber {
            let found = excused.iter().rposition(|(it, _)| *it == batch.start);
            if let Some((_, earlier)) = found.and_then(|index| excused.remove(index)) {
                code = earlier;
            }
        }
        // Some clients never repeat a damaged batch, so its gap stays.
        if code.retriable() && code != ErrorCode::CorruptMessage {
            if excused.len() == REFUSALS_MAX {
                excused.pop_front();
            }
            excused.push_back((batch.next, code));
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
    fn batch(partition: i32, sequence: i32) -> Span {
        let builder = BatchBuilder::new().producer(7, 0, sequence);
        let batch = builder.record(0, None, None).record(0, None, None).build();
        Span::of(partition, &BatchHeader::parse(&batch.to_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn every_batch_in_flight_behind_a_refused_one_gets_its_error_once() {
        let gaps = SequenceGaps::default();
        assert_eq!(gaps.refuse(batch(0, i32::MAX - 1), MOVED), MOVED);
        assert_eq!(gaps.refuse(batch(1, 0), GAP), GAP, "another partition");
        assert_eq!(gaps.refuse(batch(0, 0), GAP), MOVED);
        assert_eq!(gaps.refuse(batch(0, 2), GAP), MOVED);
        assert_eq!(gaps.refuse(batch(0, 0), GAP), GAP, "the second attempt");
    }

    #[test]
    fn a_batch_that_is_not_repeated_leaves_a_real_gap() {
        for code in [ErrorCode::MessageTooLarge, ErrorCode::CorruptMessage] {
            let gaps = SequenceGaps::default();
            gaps.refuse(batch(0, 0), code);
            assert_eq!(gaps.refuse(batch(0, 2), GAP), GAP, "{code}");
        }
    }

    #[test]
    fn the_oldest_refusal_is_forgotten_at_the_limit() {
        let gaps = SequenceGaps::default();
        for partition in 0..=REFUSALS_MAX as i32 {
            gaps.refuse(batch(partition, 0), MOVED);
        }
        assert_eq!(gaps.refuse(batch(0, 2), GAP), GAP);
        assert_eq!(gaps.refuse(batch(1, 2), GAP), MOVED);
    }
}
