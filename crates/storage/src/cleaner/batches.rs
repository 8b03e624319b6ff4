//! Reads a segment, batch by batch, and verifies each batch.
//!
//! A corrupt batch is an error. So compaction never gives a new checksum to changed records, and
//! never drops a batch because of a wrong offset. So is a hole, which would become a gap.

use odradek_protocol::records::RecordBatch;

use crate::{error::ReadError, segment::Segment, state::LogState, verify::CheckedWalk};

/// The batches of a segment.
pub(crate) struct BatchReader<'a>(CheckedWalk<'a>);

impl<'a> BatchReader<'a> {
    /// Reads from a batch that ends at or below `offset`, or from the segment's start, to its end.
    pub(crate) fn new(
        state: &LogState,
        segment: &'a Segment,
        offset: i64,
    ) -> Result<Self, ReadError> {
        CheckedWalk::whole(segment, offset, || state.epochs.read().clone()).map(Self)
    }

    /// The next batch; `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<RecordBatch>, ReadError> {
        match self.0.next_batch()? {
            Some(batch) => self.0.read(&batch).map(Some),
            None => self.0.check_end().map(|()| None),
        }
    }
}
