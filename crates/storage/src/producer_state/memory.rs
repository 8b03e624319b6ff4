//! Measures the memory of a partition's producers, and evicts idle ones.
//!
//! Idleness is judged by offsets, because a producer chooses the timestamps of its records. A state
//! that is rebuilt after a truncation has no idle producers.

use super::{Producer, ProducerState};

/// One producer, its entries in two half-empty trees, and the overhead of the allocator.
const PRODUCER_BYTES: usize = size_of::<Producer>() + 80;

impl ProducerState {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.producers.len() * PRODUCER_BYTES
    }

    /// Marks all producers without an open transaction as idle, each until its next write.
    pub(crate) fn mark_idle(&mut self) {
        self.idle_to = self.forgettable.last().map(|(written, _)| *written);
    }

    /// Forgets idle producers, the oldest first, to free `bytes`. Returns the bytes freed.
    pub(crate) fn evict_idle(&mut self, bytes: usize) -> usize {
        let mut freed = 0;
        while freed < bytes
            && let Some(&(written, producer_id)) = self.forgettable.first()
            && Some(written) <= self.idle_to
        {
            self.forgettable.pop_first();
            self.producers.remove(&producer_id);
            freed += PRODUCER_BYTES;
        }
        freed
    }
}
