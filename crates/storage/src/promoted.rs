//! The producers of a log whose older records a mirror has copied from another cluster.
//!
//! Both clusters may have counted producer ids from 0. Then a new batch could look like the retry
//! of a copied one, and be acknowledged without being written. So the leader forgets the copied
//! state of an id just before it checks a batch or a marker with that id. It does not matter
//! whether that state came from appends, from recovery, or from another replica.

use std::sync::atomic::Ordering;

use odradek_protocol::records::BatchHeader;

use crate::{
    producer_state::{PendingProducers, ProducerState, SequenceCheck, SequencedBatch},
    read::LogView,
    state::LogState,
};

/// From here on, each cluster has a random range of producer ids.
pub const FIRST_UNIQUE_PRODUCER_ID: i64 = 1 << 48;

impl LogView {
    /// Notes that the records below `end` were produced to another cluster. Does not block.
    pub fn set_mirrored_end(&self, end: i64) {
        self.state.mirrored_end.store(end, Ordering::Release);
    }

    /// Whether an append of this batch would only repeat an earlier answer. Ask with the log
    /// locked.
    pub fn is_duplicate(&self, header: &BatchHeader) -> bool {
        SequencedBatch::from_header(header).is_some_and(|batch| {
            let mut producers = self.state.producers.lock();
            self.state
                .forget_inherited(&mut producers, batch.producer_id);
            let verdict = PendingProducers::default().check(&producers, &batch);
            matches!(verdict, Ok(SequenceCheck::Duplicate { .. }))
        })
    }
}

impl LogState {
    /// Forgets what a producer with this id has sent to another topic, or to another cluster.
    pub(crate) fn forget_inherited(&self, producers: &mut ProducerState, producer_id: i64) {
        self.forget_mirrored(producers, producer_id);
        if let end @ 1.. = self.inherited_end.load(Ordering::Acquire) {
            producers.forget_below(producer_id, end);
        }
    }

    /// Forgets what a producer with this id has sent to another cluster.
    pub(crate) fn forget_mirrored(&self, producers: &mut ProducerState, producer_id: i64) {
        if let end @ 1.. = self.mirrored_end.load(Ordering::Acquire)
            && producer_id < FIRST_UNIQUE_PRODUCER_ID
        {
            producers.forget_namesake(producer_id, end);
        }
    }
}
