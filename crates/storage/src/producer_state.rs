//! The producer state of a partition. It ensures that a retried batch is stored only once (KIP-98).
//!
//! For each producer id, the partition remembers the newest epoch and the last five batches, as
//! many as an idempotent client keeps in flight. A duplicate of one of them gets its original
//! offsets. Any other batch must continue the sequence, which counts records and wraps from
//! `i32::MAX` to 0. An older batch is never called a duplicate: clients take that for a success,
//! and nothing proves it. An unknown producer may start at any sequence, because its state may have
//! expired.
//!
//! Memory is bounded to [`ProducerLimits::producers_max`] ids per partition. The log moves the
//! producers that have been idle longest to files, and reads them again when they return. A
//! producer in an open transaction is neither evicted nor expired.
//!
//! This module depends only on the log and its arguments; the time is a parameter. `transactions`
//! handles the producers' transactions. The caller decides when to write a snapshot.

mod memory;
mod pending;
mod snapshot;
mod transactions;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use odradek_protocol::records::{BatchHeader, control::TransactionOutcome};
use smallvec::SmallVec;
use thiserror::Error;

pub use pending::PendingProducers;
pub use snapshot::{
    SnapshotError, SnapshotRow, snapshot_file_name, snapshot_offset, snapshot_rows,
};
pub use transactions::{Confirmation, TransactionError, TransactionMarker};

/// How many batches of a producer are remembered: the most an idempotent client has in flight.
pub const BATCHES_REMEMBERED: usize = 5;

/// Limits of a partition's producer state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerLimits {
    /// A producer that wrote nothing for longer is forgotten (`producer.id.expiration.ms`).
    pub expiration_ms: i64,
    /// The most producers in memory, besides those with an open transaction.
    pub producers_max: usize,
}

impl Default for ProducerLimits {
    /// One day, as Kafka, and 5 000 producers: about 1.3 MB if a partition really has that many.
    fn default() -> Self {
        Self {
            expiration_ms: 24 * 60 * 60 * 1000,
            producers_max: 5000,
        }
    }
}

/// The fields of a batch that the producer state needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SequencedBatch {
    /// At least 0.
    pub producer_id: i64,
    /// At least 0.
    pub producer_epoch: i16,
    /// Sequence number of the first record.
    pub base_sequence: i32,
    /// The last record's offset minus the first one's; sequence numbers advance by as much.
    pub last_offset_delta: i32,
    /// The batch's largest timestamp, in milliseconds.
    pub max_timestamp: i64,
    /// Whether the batch belongs to a transaction. False for a batch that compaction has emptied,
    /// because its marker may be gone.
    pub transactional: bool,
}

impl SequencedBatch {
    /// Reads the fields from `header`. `None` for a control batch, or a batch without a producer id
    /// or sequence.
    pub fn from_header(header: &BatchHeader) -> Option<Self> {
        let sequenced = header.has_producer_id()
            && header.base_sequence >= 0
            && !header.attributes.is_control();
        sequenced.then_some(Self {
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            base_sequence: header.base_sequence,
            last_offset_delta: header.last_offset_delta,
            max_timestamp: header.max_timestamp,
            transactional: header.attributes.is_transactional() && header.record_count != 0,
        })
    }

    fn last_sequence(&self) -> i32 {
        sequence_after(self.base_sequence, self.last_offset_delta.into())
    }
}

/// The decision about a batch that is not refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SequenceCheck {
    /// Append it.
    Append,
    /// The batch was appended before. Repeat the original response and append nothing.
    Duplicate {
        /// Offset of the original batch's first record.
        base_offset: i64,
        /// Offset of the original batch's last record.
        last_offset: i64,
        /// The original batch's largest timestamp, in milliseconds.
        timestamp: i64,
    },
}

/// Why a batch of an idempotent producer is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum SequenceError {
    /// The producer's epoch is older than the newest one seen.
    #[error("producer {producer_id} uses epoch {epoch}, but its current epoch is {current}")]
    InvalidProducerEpoch {
        /// The producer.
        producer_id: i64,
        /// The epoch in the batch.
        epoch: i16,
        /// The newest epoch seen.
        current: i16,
    },
    /// A sequence number is missing, or a new epoch does not start at 0.
    #[error("producer {producer_id} sent sequence {sequence}, but {expected} was expected")]
    OutOfOrderSequence {
        /// The producer.
        producer_id: i64,
        /// The batch's first sequence number.
        sequence: i32,
        /// The expected sequence number.
        expected: i32,
    },
    /// Another batch has these sequence numbers, so the producer has begun its sequence again.
    #[error("producer {producer_id} sent sequence {sequence} again, with other records")]
    ReusedSequence {
        /// The producer.
        producer_id: i64,
        /// The batch's first sequence number.
        sequence: i32,
    },
}

/// A recent batch in the log, remembered to recognise a retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RememberedBatch {
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The offset of its last record minus that of its first.
    pub offset_delta: i32,
    /// The offset of its last record.
    pub last_offset: i64,
    /// Its largest timestamp, in ms.
    pub timestamp: i64,
}

impl RememberedBatch {
    fn new(batch: &SequencedBatch, base_offset: i64) -> Self {
        Self {
            last_sequence: batch.last_sequence(),
            offset_delta: batch.last_offset_delta,
            last_offset: base_offset + i64::from(batch.last_offset_delta),
            timestamp: batch.max_timestamp,
        }
    }

    /// The sequence number of its first record.
    pub fn base_sequence(&self) -> i32 {
        sequence_before(self.last_sequence, self.offset_delta.into())
    }

    fn base_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }
}

/// One producer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Producer {
    epoch: i16,
    /// The coordinator epoch of the last transaction marker; -1 before the first.
    coordinator_epoch: i32,
    last_timestamp: i64,
    /// Where the open transaction began.
    transaction_start: Option<i64>,
    /// Oldest first, all of `epoch`.
    batches: SmallVec<RememberedBatch, BATCHES_REMEMBERED>,
    /// The newest offset that this producer wrote. It decides the order of eviction.
    last_written: i64,
    /// The offset of the last marker that outdates a [`Confirmation`], or -1. Only in memory.
    last_marker: i64,
}

impl Producer {
    fn new(epoch: i16) -> Self {
        Self {
            epoch,
            coordinator_epoch: -1,
            last_timestamp: -1,
            transaction_start: None,
            batches: SmallVec::new(),
            last_written: -1,
            last_marker: -1,
        }
    }

    fn check(&self, batch: &SequencedBatch) -> Result<SequenceCheck, SequenceError> {
        let SequencedBatch {
            producer_id,
            producer_epoch,
            base_sequence: sequence,
            ..
        } = *batch;
        self.check_epoch(batch)?;
        if producer_epoch > self.epoch {
            return match sequence {
                0 => Ok(SequenceCheck::Append),
                _ => Err(SequenceError::OutOfOrderSequence {
                    producer_id,
                    sequence,
                    expected: 0,
                }),
            };
        }
        if let Some(first) = self.batches.iter().find(|known| {
            known.base_sequence() == sequence && known.last_sequence == batch.last_sequence()
        }) {
            return Ok(SequenceCheck::Duplicate {
                base_offset: first.base_offset(),
                last_offset: first.last_offset,
                timestamp: first.timestamp,
            });
        }
        let expected = self
            .batches
            .last()
            .map_or(0, |last| sequence_after(last.last_sequence, 1));
        if sequence == expected {
            return Ok(SequenceCheck::Append);
        }
        Err(SequenceError::OutOfOrderSequence {
            producer_id,
            sequence,
            expected,
        })
    }

    fn check_epoch(&self, batch: &SequencedBatch) -> Result<(), SequenceError> {
        if batch.producer_epoch < self.epoch {
            return Err(SequenceError::InvalidProducerEpoch {
                producer_id: batch.producer_id,
                epoch: batch.producer_epoch,
                current: self.epoch,
            });
        }
        Ok(())
    }

    fn append(&mut self, batch: &SequencedBatch, base_offset: i64) {
        self.enter_epoch(batch.producer_epoch);
        self.remember(RememberedBatch::new(batch, base_offset));
        self.last_timestamp = batch.max_timestamp;
        if batch.transactional && self.transaction_start.is_none() {
            self.transaction_start = Some(base_offset);
        }
    }

    fn remember(&mut self, batch: RememberedBatch) {
        if self.batches.len() == BATCHES_REMEMBERED {
            self.batches.remove(0);
        }
        self.last_written = self.last_written.max(batch.last_offset);
        self.batches.push(batch);
    }

    /// Another epoch starts a new sequence.
    fn enter_epoch(&mut self, epoch: i16) {
        if epoch != self.epoch {
            self.epoch = epoch;
            self.batches.clear();
        }
    }

    /// Returns the first offset of the transaction that was open, if any.
    fn end_transaction(&mut self, marker: &TransactionMarker, offset: i64) -> Option<i64> {
        self.enter_epoch(marker.producer_epoch);
        self.coordinator_epoch = marker.coordinator_epoch;
        self.last_timestamp = marker.timestamp;
        self.last_written = self.last_written.max(offset);
        self.last_marker = offset;
        self.transaction_start.take()
    }
}

/// The state of one producer, for `DescribeProducers` (KIP-664).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerSummary {
    /// The producer.
    pub producer_id: i64,
    /// Its newest epoch.
    pub epoch: i16,
    /// The sequence number of its last record; `None` if it wrote none in this epoch.
    pub last_sequence: Option<i32>,
    /// The timestamp of its last batch or marker, in milliseconds; -1 if it has none.
    pub last_timestamp: i64,
    /// The epoch of the coordinator that wrote its last marker; -1 before the first.
    pub coordinator_epoch: i32,
    /// Where its open transaction began.
    pub transaction_start: Option<i64>,
}

/// A transaction that had records here and has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndedTransaction {
    /// The producer of the transaction.
    pub producer_id: i64,
    /// The offset of its first record here.
    pub first_offset: i64,
    /// The offset of the marker that ended it.
    pub last_offset: i64,
    /// How it ended.
    pub outcome: TransactionOutcome,
    /// The last stable offset just after the marker.
    pub last_stable_offset: i64,
}

/// The producers of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerState {
    limits: ProducerLimits,
    /// Boxed, because ascending ids leave the nodes of the tree half empty.
    producers: BTreeMap<i64, Box<Producer>>,
    /// Producers that wrote nothing above this offset are idle. Only in memory.
    idle_to: Option<i64>,
    /// (newest offset, producer id) of every producer that may be forgotten, oldest first.
    forgettable: BTreeSet<(i64, i64)>,
    /// (first offset, producer id) of every open transaction.
    open: BTreeSet<(i64, i64)>,
    /// First offset and marker offset of the transactions whose marker may not be below the high
    /// watermark yet. Snapshots do not store this.
    ended: BTreeMap<i64, i64>,
}

impl ProducerState {
    /// An empty state.
    pub fn new(limits: ProducerLimits) -> Self {
        Self {
            limits,
            producers: BTreeMap::new(),
            idle_to: None,
            forgettable: BTreeSet::new(),
            open: BTreeSet::new(),
            ended: BTreeMap::new(),
        }
    }

    /// How many producers are remembered.
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// Whether no producer is remembered.
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// Every producer remembered, in the order of their ids.
    pub fn summaries(&self) -> impl Iterator<Item = ProducerSummary> {
        self.producers.iter().map(|(id, producer)| ProducerSummary {
            producer_id: *id,
            epoch: producer.epoch,
            last_sequence: producer.batches.last().map(|batch| batch.last_sequence),
            last_timestamp: producer.last_timestamp,
            coordinator_epoch: producer.coordinator_epoch,
            transaction_start: producer.transaction_start,
        })
    }

    /// Applies `pending`, after its batches are in the log. Returns the transactions that ended, in
    /// the order of their markers.
    pub fn commit(&mut self, pending: PendingProducers) -> Vec<EndedTransaction> {
        let PendingProducers { producers, ended } = pending;
        for (producer_id, producer) in producers {
            self.put(producer_id, producer);
        }
        let markers = ended.iter().map(|it| (it.first_offset, it.last_offset));
        self.ended.extend(markers);
        ended
    }

    /// Applies a batch found in the log during recovery, without checks.
    pub fn replay(&mut self, batch: &SequencedBatch, base_offset: i64) {
        let mut producer = self.take(batch.producer_id, batch.producer_epoch);
        producer.append(batch, base_offset);
        self.put(batch.producer_id, producer);
        self.drop_excess();
    }

    /// Forgets the producers whose last timestamp is older than the expiration, unless they have
    /// written at `expired_end` or later.
    pub fn expire(&mut self, now_ms: i64, expired_end: i64) {
        let Self {
            limits,
            producers,
            forgettable,
            ..
        } = self;
        producers.retain(|producer_id, producer| {
            let keep = producer.transaction_start.is_some()
                || expired_end <= producer.last_written
                || now_ms.saturating_sub(producer.last_timestamp) < limits.expiration_ms;
            if !keep {
                forgettable.remove(&(producer.last_written, *producer_id));
            }
            keep
        });
    }

    /// Forgets a producer's batches below `end`, which it sent to another topic. Its sequence in
    /// this partition may start again, and new records must not count as duplicates.
    pub(crate) fn forget_below(&mut self, producer_id: i64, end: i64) {
        let Some(producer) = self.producers.get_mut(&producer_id) else {
            return;
        };
        if producer.last_written < end && producer.transaction_start.is_none() {
            self.take(producer_id, 0);
        } else if producer
            .batches
            .first()
            .is_some_and(|it| it.last_offset < end)
        {
            producer.batches.retain(|it| end <= it.last_offset);
        }
    }

    /// The remembered batches below `offset`, and the epochs of the producers that wrote only
    /// there. No transaction is open in the result.
    pub(crate) fn below(&self, offset: i64) -> Self {
        let mut below = Self::new(self.limits);
        for (producer_id, producer) in &self.producers {
            let mut earlier = Producer::new(producer.epoch);
            for batch in producer.batches.iter().filter(|it| it.last_offset < offset) {
                earlier.remember(*batch);
                earlier.last_timestamp = batch.timestamp;
            }
            if producer.last_written < offset {
                earlier.last_timestamp = producer.last_timestamp;
                earlier.coordinator_epoch = producer.coordinator_epoch;
            } else if earlier.batches.is_empty() {
                continue;
            }
            below.put(*producer_id, earlier);
        }
        below
    }

    /// The last offset of each producer's last batch, or of its last marker if no batch is known.
    /// These batches must stay in the log, so that the state can be replayed.
    pub(crate) fn last_batch_offsets(&self) -> HashMap<i64, i64> {
        let last_offset = |producer: &Producer| {
            let last = producer.batches.last();
            last.map_or(producer.last_written, |batch| batch.last_offset)
        };
        self.producers
            .iter()
            .map(|(producer_id, producer)| (*producer_id, last_offset(producer)))
            .collect()
    }

    fn take(&mut self, producer_id: i64, epoch: i16) -> Producer {
        self.producers.remove(&producer_id).map_or_else(
            || Producer::new(epoch),
            |producer| {
                self.unlist(producer_id, &producer);
                *producer
            },
        )
    }

    fn put(&mut self, producer_id: i64, producer: Producer) {
        let written = producer.last_written;
        let transaction_start = producer.transaction_start;
        if let Some(known) = self.producers.get_mut(&producer_id) {
            let before = std::mem::replace(&mut **known, producer);
            self.unlist(producer_id, &before);
        } else {
            self.producers.insert(producer_id, Box::new(producer));
        }
        match transaction_start {
            Some(start) => self.open.insert((start, producer_id)),
            None => self.forgettable.insert((written, producer_id)),
        };
    }

    fn unlist(&mut self, producer_id: i64, producer: &Producer) {
        match producer.transaction_start {
            Some(start) => self.open.remove(&(start, producer_id)),
            None => self
                .forgettable
                .remove(&(producer.last_written, producer_id)),
        };
    }
}

/// The sequence number `count` records after `sequence`; 0 follows `i32::MAX`.
fn sequence_after(sequence: i32, count: i64) -> i32 {
    ((i64::from(sequence) + count) & i64::from(i32::MAX)) as i32
}

/// The sequence number `count` records before `sequence`.
fn sequence_before(sequence: i32, count: i64) -> i32 {
    ((i64::from(sequence) - count) & i64::from(i32::MAX)) as i32
}

#[cfg(test)]
#[path = "producer_state/tests.rs"]
mod tests;
