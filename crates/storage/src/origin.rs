//! Shows whether the log has changed under a slice, which may wait long for its socket.

use std::sync::Arc;

use crate::{positions::SegmentPositions, segment::Segment, segments::Segments};

/// A segment as it was when the lookup of a slice began.
#[derive(Debug, Clone)]
pub struct Origin {
    /// Unlike the segment, they keep no file open.
    positions: Arc<SegmentPositions>,
    base_offset: i64,
    pub(crate) cuts: usize,
}

impl Origin {
    pub(crate) fn of(segment: &Segment) -> Self {
        Self {
            positions: Arc::clone(&segment.positions),
            base_offset: segment.base_offset(),
            cuts: segment.positions.cuts(),
        }
    }

    /// Whether a truncation has since removed bytes below `end`. Other batches may be in their
    /// place, so ask after reading them.
    pub fn was_cut_below(&self, end: u64) -> bool {
        self.positions
            .lowest_cut_since(self.cuts)
            .is_some_and(|it| u64::from(it) < end)
    }

    pub(crate) fn is_in(&self, segments: &Segments) -> bool {
        let segment = segments
            .index_of(self.base_offset)
            .and_then(|it| segments.get(it));
        segment.is_some_and(|it| Arc::ptr_eq(&it.positions, &self.positions))
    }
}
