//! Measures the memory of a partition's producers, and chooses those that leave it.
//!
//! Idleness is judged by offsets, because a producer chooses the timestamps of its records. A state
//! that is rebuilt after a truncation has no idle producers.

use std::ops::RangeInclusive;

use super::{Producer, ProducerState};

/// One producer, its entries in two half-empty trees, and the overhead of the allocator.
const PRODUCER_BYTES: usize = size_of::<Producer>() + 80;

impl ProducerState {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.producers.len() * PRODUCER_BYTES
    }

    pub(crate) fn knows(&self, producer_id: i64) -> bool {
        self.producers.contains_key(&producer_id)
    }

    /// Marks all producers without an open transaction as idle, each until its next write.
    pub(crate) fn mark_idle(&mut self) {
        self.idle_to = self.forgettable.last().map(|(written, _)| *written);
    }

    /// A copy of the idle producers that need `bytes`, the oldest first.
    pub(crate) fn idle(&self, bytes: usize) -> Self {
        let oldest = self.forgettable.iter().take(bytes.div_ceil(PRODUCER_BYTES));
        self.copy_of(oldest.take_while(|(written, _)| Some(*written) <= self.idle_to))
    }

    /// A copy of the older half of the producers, if there are more than the limit.
    pub(crate) fn excess(&self) -> Option<Self> {
        let count = self.forgettable.len();
        let limit = self.limits.producers_max;
        (limit < count).then(|| self.copy_of(self.forgettable.iter().take(count - limit / 2)))
    }

    /// The range of the producer ids, and the offset after their last batch.
    pub(crate) fn extent(&self) -> Option<(RangeInclusive<i64>, i64)> {
        let (first, last) = (self.producers.keys().next()?, self.producers.keys().last()?);
        let (last_written, _) = self.forgettable.last()?;
        Some((*first..=*last, last_written + 1))
    }

    /// Removes the producers that `evicted` has.
    pub(crate) fn remove_all(&mut self, evicted: &Self) {
        for producer_id in evicted.producers.keys() {
            self.take(*producer_id, 0);
        }
    }

    /// Keeps to the limit during a replay. The log has evicted these producers before.
    pub(super) fn drop_excess(&mut self) {
        while self.limits.producers_max < self.forgettable.len()
            && let Some((_, oldest)) = self.forgettable.pop_first()
        {
            self.producers.remove(&oldest);
        }
    }

    fn copy_of<'a>(&self, chosen: impl Iterator<Item = &'a (i64, i64)>) -> Self {
        let mut copy = Self::new(self.limits);
        for (_, producer_id) in chosen {
            if let Some(producer) = self.producers.get(producer_id) {
                copy.put(*producer_id, Producer::clone(producer));
            }
        }
        copy
    }
}
