//! The changes that a group of batches makes to the producer state, until the group is written.

use smallvec::SmallVec;

use super::{
    EndedTransaction, Producer, ProducerState, SequenceCheck, SequenceError, SequencedBatch,
};

/// Pending changes for a group of batches that will be written together. Each batch is checked
/// against the state after the previous ones. The state itself changes only in
/// [`ProducerState::commit`]. After a failed write, drop this value instead.
#[derive(Debug, Default)]
pub struct PendingProducers {
    /// Sorted by id. Most groups have one producer.
    pub(super) producers: SmallVec<(i64, Producer), 1>,
    /// In the order of their markers.
    pub(super) ended: Vec<EndedTransaction>,
}

impl PendingProducers {
    /// Checks a batch against the state and the pending batches. A duplicate of a pending batch
    /// gets the offsets that the pending batch will have if the group's write succeeds.
    pub fn check(
        &self,
        state: &ProducerState,
        batch: &SequencedBatch,
    ) -> Result<SequenceCheck, SequenceError> {
        self.get(state, batch.producer_id)
            .map_or(Ok(SequenceCheck::Append), |producer| producer.check(batch))
    }

    /// As [`check`](Self::check), but an unknown producer must start at sequence 0.
    pub fn check_from_zero(
        &self,
        state: &ProducerState,
        batch: &SequencedBatch,
    ) -> Result<SequenceCheck, SequenceError> {
        match self.get(state, batch.producer_id) {
            Some(producer) => producer.check(batch),
            None => Producer::new(batch.producer_epoch).check(batch),
        }
    }

    /// Whether the producer is known in the batch's epoch, but none of its batches. That happens if
    /// the log begins between a batch and its marker.
    pub fn lacks_sequence(&self, state: &ProducerState, batch: &SequencedBatch) -> bool {
        self.get(state, batch.producer_id)
            .is_some_and(|it| it.epoch == batch.producer_epoch && it.batches.is_empty())
    }

    /// Checks the epoch alone, for batches without a sequence of their own.
    pub fn check_epoch(
        &self,
        state: &ProducerState,
        batch: &SequencedBatch,
    ) -> Result<(), SequenceError> {
        self.get(state, batch.producer_id)
            .map_or(Ok(()), |producer| producer.check_epoch(batch))
    }

    /// Adds a batch that [`check`](Self::check) has accepted, at `base_offset`.
    pub fn append(&mut self, state: &ProducerState, batch: &SequencedBatch, base_offset: i64) {
        self.entry(state, batch.producer_id, batch.producer_epoch)
            .append(batch, base_offset);
    }

    /// The index of a pending producer, or the index at which it belongs.
    pub(super) fn position(&self, producer_id: i64) -> Result<usize, usize> {
        self.producers.binary_search_by_key(&producer_id, |it| it.0)
    }

    pub(super) fn get<'a>(
        &'a self,
        state: &'a ProducerState,
        producer_id: i64,
    ) -> Option<&'a Producer> {
        match self.position(producer_id) {
            Ok(index) => Some(&self.producers[index].1),
            Err(_) => state.producers.get(&producer_id).map(Box::as_ref),
        }
    }

    /// The pending state of the producer. An unknown producer is created with `epoch`.
    pub(super) fn entry(
        &mut self,
        state: &ProducerState,
        producer_id: i64,
        epoch: i16,
    ) -> &mut Producer {
        let index = self.position(producer_id).unwrap_or_else(|index| {
            let known = state.producers.get(&producer_id).map(Box::as_ref);
            let producer = known.cloned().unwrap_or_else(|| Producer::new(epoch));
            self.producers.insert(index, (producer_id, producer));
            index
        });
        &mut self.producers[index].1
    }
}
