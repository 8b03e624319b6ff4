//! Keeps batches without records from consumers.
//!
//! Such batches mark leader epochs, producers, ends of segments and lost offsets, for the other
//! replicas. Some clients crash on two of them in a row, and others stall on a response that has
//! nothing else.
//!
//! **Invariant:** a consumer gets a batch without records only if no record follows, and then only
//! the last one, which moves its position to the end.

use std::sync::Arc;

use crate::{
    error::ReadError,
    read::LogSlice,
    scan::{BatchAt, BatchWalk},
};

/// The part of a slice that a consumer may get.
#[derive(Debug)]
pub enum Consumable {
    /// The first batches with records, up to the next batch without any.
    Records(LogSlice),
    /// The slice has no record, and this is its last batch. The caller searches on behind it.
    Empty(LogSlice),
}

impl LogSlice {
    /// The consumable part of the [`verified`](Self::verified) batches. Blocks.
    pub fn verified_consumable(self, may_have_gaps: bool) -> Result<Consumable, ReadError> {
        let mut has_empty = false;
        let sound = self.verified_with(may_have_gaps, |it| has_empty |= it.record_count == 0)?;
        if has_empty {
            sound.consumable()
        } else {
            Ok(Consumable::Records(sound))
        }
    }

    /// Reads the headers. Blocks.
    pub fn consumable(self) -> Result<Consumable, ReadError> {
        let end = self.position + u64::from(self.len);
        let mut walk = BatchWalk::trusting(Arc::clone(&self.file), self.position..end);
        let Some(mut first) = walk.next_batch()? else {
            return Ok(Consumable::Records(self));
        };
        while first.header.record_count == 0 {
            match walk.next_batch() {
                Ok(Some(next)) => first = next,
                // A read that begins at an unreadable batch reports it.
                Ok(None) | Err(_) => return Ok(Consumable::Empty(self.part(&first, &first))),
            }
        }
        let mut last = first;
        while let Ok(Some(next)) = walk.next_batch()
            && next.header.record_count != 0
        {
            last = next;
        }
        Ok(Consumable::Records(self.part(&first, &last)))
    }

    fn part(self, first: &BatchAt, last: &BatchAt) -> Self {
        Self {
            position: first.position.into(),
            len: last.end_position() - first.position,
            first_offset: first.header.base_offset,
            end_offset: Some(last.header.next_offset()),
            ..self
        }
    }
}
