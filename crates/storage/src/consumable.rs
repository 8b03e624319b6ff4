//! Keeps batches without records from consumers.
//!
//! Such batches mark leader epochs, producers, ends of segments and lost offsets, for the other
//! replicas. Some clients crash on two of them in a row, and others stall on a response that has
//! nothing else.
//!
//! A batch that compaction has cut short is as empty for a consumer that stands behind its last
//! record, and some clients stall on it too.
//!
//! **Invariant:** the first batch of a response has a record at or after the consumer's offset. If
//! no record follows, the consumer gets only the last batch, which moves its position to the end.

use std::sync::Arc;

use odradek_protocol::records::{BatchHeader, find_record};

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
    /// The slice has no record left, and this is its last batch. The caller searches on behind it.
    Empty(LogSlice),
}

impl LogSlice {
    /// The consumable part of the [`verified`](Self::verified) batches. Blocks.
    pub fn verified_consumable(
        self,
        offset: i64,
        may_have_gaps: bool,
    ) -> Result<Consumable, ReadError> {
        let mut is_plain = true;
        let sound =
            self.verified_with(may_have_gaps, |it| is_plain &= surely_reaches(it, offset))?;
        if is_plain {
            Ok(Consumable::Records(sound))
        } else {
            sound.consumable(offset)
        }
    }

    /// For a consumer at `offset`. Reads the headers, and at most one batch. Blocks.
    pub fn consumable(self, offset: i64) -> Result<Consumable, ReadError> {
        let end = self.position + u64::from(self.len);
        let mut walk = BatchWalk::trusting(Arc::clone(&self.file), self.position..end);
        let Some(mut first) = walk.next_batch()? else {
            return Ok(Consumable::Records(self));
        };
        while ends_before(&mut walk, &first, offset)? {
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

/// Whether the header alone shows a record at or after `offset`.
fn surely_reaches(header: &BatchHeader, offset: i64) -> bool {
    0 < header.record_count && offset < header.base_offset + i64::from(header.record_count)
}

/// Whether each record of the batch is known to be below `offset`.
fn ends_before(walk: &mut BatchWalk, batch: &BatchAt, offset: i64) -> Result<bool, ReadError> {
    let header = &batch.header;
    if header.record_count == 0 || surely_reaches(header, offset) {
        return Ok(header.record_count == 0);
    }
    let mut below = 0;
    find_record(&walk.read(batch)?, |found, _| {
        below += i32::from(found < offset);
        offset <= found
    });
    Ok(below == header.record_count)
}
