//! The transactions of a partition: the leader's checks, and the last stable offset.
//!
//! A transaction is open in a partition from its first batch to its marker. Consumers with
//! `read_committed` must not pass its first offset until every in-sync replica has the marker.
//!
//! **Invariant:** a batch may begin a transaction only if the coordinator has confirmed the
//! partition, and no marker can have ended that transaction since the leader asked. Otherwise a
//! late batch would begin a transaction that never ends (KIP-890). A coordinator confirms nothing
//! after the marker of its successor.

use odradek_protocol::records::control::TransactionOutcome;
use thiserror::Error;

use super::{EndedTransaction, PendingProducers, Producer, ProducerState, SequencedBatch};

/// The end of a producer's transaction, as its control batch says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransactionMarker {
    /// The producer whose transaction ended.
    pub producer_id: i64,
    /// The producer's epoch in the marker; it may be newer than the data's (KIP-890).
    pub producer_epoch: i16,
    /// How the transaction ended.
    pub outcome: TransactionOutcome,
    /// The epoch of the transaction coordinator that wrote the marker.
    pub coordinator_epoch: i32,
    /// The marker's timestamp, in milliseconds.
    pub timestamp: i64,
}

/// The coordinator's confirmation that a batch may begin a transaction in this partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Confirmation {
    /// The log end offset at the time when the leader asked the coordinator.
    pub asked_at: i64,
    /// The epoch of the coordinator in the leader's metadata at that time.
    pub coordinator_epoch: i32,
}

impl Confirmation {
    /// A confirmation that only a later marker outdates, because its transaction is open in the
    /// log, or has an epoch of its own.
    pub const fn at(asked_at: i64) -> Self {
        Self {
            asked_at,
            coordinator_epoch: i32::MAX,
        }
    }
}

/// Why a batch, or the end of a transaction, does not fit the producer's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TransactionError {
    /// The batch would begin a transaction that the coordinator has not confirmed.
    #[error(
        "producer {producer_id} has no transaction in this partition that its coordinator has \
         confirmed"
    )]
    Unconfirmed {
        /// The producer.
        producer_id: i64,
    },
    /// A marker was written after the leader asked the coordinator, or by a newer coordinator. The
    /// confirmed transaction may have ended, so the leader must ask again.
    #[error(
        "a transaction of producer {producer_id} ended while the leader was verifying it with the \
         coordinator"
    )]
    OutdatedConfirmation {
        /// The producer.
        producer_id: i64,
    },
    /// The producer's transaction is open here, and the batch does not belong to it.
    #[error("the batch does not belong to the open transaction of producer {producer_id}")]
    OutsideTransaction {
        /// The producer.
        producer_id: i64,
    },
    /// The producer epoch in the marker is older than the newest one seen, or equal to it although
    /// the marker must raise it.
    #[error(
        "the marker for producer {producer_id} has epoch {epoch}, but the current epoch is \
         {current}"
    )]
    InvalidProducerEpoch {
        /// The producer.
        producer_id: i64,
        /// The epoch in the marker.
        epoch: i16,
        /// The newest epoch seen.
        current: i16,
    },
    /// A newer coordinator has written a marker for this producer.
    #[error("the marker is from coordinator epoch {epoch}, but the current epoch is {current}")]
    CoordinatorFenced {
        /// The epoch of the coordinator that sent the marker.
        epoch: i32,
        /// The newest one seen.
        current: i32,
    },
}

impl Producer {
    fn has_open_transaction(&self, epoch: i16) -> bool {
        self.transaction_start.is_some() && self.epoch == epoch
    }

    fn check_transaction(
        &self,
        batch: &SequencedBatch,
        confirmation: Option<Confirmation>,
    ) -> Result<(), TransactionError> {
        let producer_id = batch.producer_id;
        let is_open = self.transaction_start.is_some();
        // An open transaction of another epoch waits for its marker.
        if is_open && !(batch.transactional && self.epoch == batch.producer_epoch) {
            return Err(TransactionError::OutsideTransaction { producer_id });
        }
        let holds = |it: Confirmation| {
            self.last_marker < it.asked_at && self.coordinator_epoch <= it.coordinator_epoch
        };
        match confirmation {
            _ if !batch.transactional => Ok(()),
            Some(confirmation) if holds(confirmation) => Ok(()),
            Some(_) => Err(TransactionError::OutdatedConfirmation { producer_id }),
            None if is_open => Ok(()),
            None => Err(TransactionError::Unconfirmed { producer_id }),
        }
    }

    fn check_marker(
        &self,
        marker: &TransactionMarker,
        raises_epoch: bool,
    ) -> Result<(), TransactionError> {
        let TransactionMarker {
            producer_id,
            producer_epoch: epoch,
            coordinator_epoch,
            ..
        } = *marker;
        if coordinator_epoch < self.coordinator_epoch {
            return Err(TransactionError::CoordinatorFenced {
                epoch: coordinator_epoch,
                current: self.coordinator_epoch,
            });
        }
        // A retried marker has the current epoch and finds no open transaction, so it is accepted.
        let must_be_newer = raises_epoch && self.transaction_start.is_some();
        if epoch < self.epoch || must_be_newer && epoch == self.epoch {
            return Err(TransactionError::InvalidProducerEpoch {
                producer_id,
                epoch,
                current: self.epoch,
            });
        }
        Ok(())
    }
}

impl ProducerState {
    /// Applies a transaction marker found in the log at `offset` during recovery. Returns the
    /// transaction that it ended, if there was one.
    pub fn replay_marker(
        &mut self,
        marker: &TransactionMarker,
        offset: i64,
    ) -> Option<EndedTransaction> {
        let mut pending = PendingProducers::default();
        pending.end_transaction(self, marker, offset);
        let ended = self.commit(pending).pop();
        self.drop_excess();
        ended
    }

    /// Whether this producer has an open transaction in that epoch.
    pub fn has_open_transaction(&self, producer_id: i64, epoch: i16) -> bool {
        let producer = self.producers.get(&producer_id);
        producer.is_some_and(|producer| producer.has_open_transaction(epoch))
    }

    /// The start of the oldest open transaction.
    pub fn first_open_transaction(&self) -> Option<i64> {
        self.open.first().map(|(start, _)| *start)
    }

    /// The first offset of the oldest transaction that is open, or whose marker is not below
    /// `high_watermark`. The last stable offset must not pass it.
    ///
    /// Read the high watermark before this call. Then a transaction that ends in between still
    /// counts as undecided.
    pub(crate) fn first_unstable_offset(&mut self, high_watermark: i64) -> Option<i64> {
        self.ended.retain(|_, marker| high_watermark <= *marker);
        let ended = self.ended.first_key_value().map(|(start, _)| *start);
        self.first_open_transaction().into_iter().chain(ended).min()
    }

    /// Forgets the producer of another cluster that wrote with this id below `end`.
    pub(crate) fn forget_namesake(&mut self, producer_id: i64, end: i64) {
        let Some(producer) = self.producers.get_mut(&producer_id) else {
            return;
        };
        // Only a marker of this cluster may fence its coordinators.
        if producer.last_marker < end {
            producer.coordinator_epoch = -1;
        }
        // The marker of a forced promotion is above `end`.
        let last = producer.batches.last();
        if last.is_some_and(|it| it.last_offset < end) && producer.transaction_start.is_none() {
            self.take(producer_id, 0);
        }
        self.forget_below(producer_id, end);
    }

    /// The first offset and the producer id of each open transaction.
    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = (i64, i64)> {
        self.open.iter().copied()
    }

    /// Replaces the start of a producer's open transaction; `None` ends it.
    pub(crate) fn correct_transaction(&mut self, producer_id: i64, start: Option<i64>) {
        let mut producer = self.take(producer_id, 0);
        producer.transaction_start = start;
        self.put(producer_id, producer);
    }

    /// Whether a transaction is open, or its marker may not be below the high watermark yet.
    pub(crate) fn has_undecided(&self) -> bool {
        !self.open.is_empty() || !self.ended.is_empty()
    }
}

impl PendingProducers {
    /// Checks a batch, transactional or not, against its producer's transaction in this partition.
    pub fn check_transaction(
        &self,
        state: &ProducerState,
        batch: &SequencedBatch,
        confirmation: Option<Confirmation>,
    ) -> Result<(), TransactionError> {
        let known = self.get(state, batch.producer_id);
        let unknown = Producer::new(batch.producer_epoch);
        known
            .unwrap_or(&unknown)
            .check_transaction(batch, confirmation)
    }

    /// Whether the batch at `offset` belongs to the open transaction of this producer.
    pub(crate) fn is_open_at(&self, state: &ProducerState, producer_id: i64, offset: i64) -> bool {
        let known = self.get(state, producer_id);
        let start = known.and_then(|it| it.transaction_start);
        start.is_some_and(|start| start <= offset)
    }

    /// Checks a marker that the coordinator wants to write. `raises_epoch` is true if each
    /// transaction of the producer has its own epoch (KIP-890).
    pub fn check_marker(
        &self,
        state: &ProducerState,
        marker: &TransactionMarker,
        raises_epoch: bool,
    ) -> Result<(), TransactionError> {
        self.get(state, marker.producer_id)
            .map_or(Ok(()), |known| known.check_marker(marker, raises_epoch))
    }

    /// Adds a marker at `offset`.
    pub fn end_transaction(
        &mut self,
        state: &ProducerState,
        marker: &TransactionMarker,
        offset: i64,
    ) {
        let producer = self.entry(state, marker.producer_id, marker.producer_epoch);
        let Some(first_offset) = producer.end_transaction(marker, offset) else {
            return;
        };
        self.ended.push(EndedTransaction {
            producer_id: marker.producer_id,
            first_offset,
            last_offset: offset,
            outcome: marker.outcome,
            last_stable_offset: self.first_open(state).unwrap_or(offset + 1),
        });
    }

    /// The producer's pending marker has raised the epoch. The epoch check refuses late batches of
    /// the ended transaction, so the marker does not outdate confirmations for the next one. A
    /// producer usually begins its next transaction before the markers are written.
    pub(crate) fn keep_confirmations(&mut self, producer_id: i64) {
        if let Ok(index) = self.position(producer_id) {
            self.producers[index].1.last_marker = -1;
        }
    }

    fn first_open(&self, state: &ProducerState) -> Option<i64> {
        let pending = self
            .producers
            .iter()
            .filter_map(|(_, it)| it.transaction_start);
        let mut settled = state.open.iter();
        let settled = settled.find(|(_, producer_id)| self.position(*producer_id).is_err());
        pending.chain(settled.map(|(start, _)| *start)).min()
    }
}

#[cfg(test)]
#[path = "transactions_tests.rs"]
mod tests;
