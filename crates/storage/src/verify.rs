//! Walking over a segment, with checks of the header fields that no checksum covers.
//!
//! The witnesses of a base offset are the neighbours of its batch, the end of the segment, and the
//! positions in memory. A batch begins where the previous one ends, or later after compaction. So a
//! lowered offset overlaps the previous batch, and a raised offset overlaps the next one. The
//! cross-check of a leader epoch is the leader epoch cache.
//!
//! A batch that has moved inside a gap of compaction overlaps nothing. Its cross-check is the
//! offset index, which has the batches on both sides of each gap. Only a walk that verifies
//! checksums asks it, so a corrupt index neither stops a consumer nor keeps a log from opening.

use std::ops::Range;

use odradek_protocol::records::{BatchError, BatchHeader, HEADER_LEN, RecordBatch};

use crate::{
    error::ReadError,
    index::offset::EntryReader,
    leader_epoch::LeaderEpochCache,
    scan::{BatchAt, BatchWalk},
    segment::Segment,
};

/// A corrupt range of a segment, from the end of a sound batch to the start of the next one.
#[derive(Debug, Clone)]
pub(crate) struct DamagedRange {
    pub(crate) offsets: Range<i64>,
    pub(crate) positions: Range<u32>,
    /// The header according to the witnesses, if the checksum of the batch is right.
    pub(crate) restored: Option<BatchHeader>,
    /// The base offset, if the range is one batch with a wrong checksum.
    pub(crate) only_batch: Option<i64>,
}

/// Fails if a hole follows `segment`, or if corruption hides its end.
pub(crate) fn check_no_hole(segment: &Segment) -> Result<(), ReadError> {
    if !segment.is_sealed() {
        return Ok(());
    }
    let end = segment.base_offset() + i64::from(segment.positions.end().relative_offset);
    let mut walk = CheckedWalk::headers(segment, end)?;
    while walk.next_batch()?.is_some() {}
    walk.check_end()
}

/// Walks from batch to batch, and fails at a batch that contradicts its witnesses.
#[derive(Debug)]
pub(crate) struct CheckedWalk<'a> {
    segment: &'a Segment,
    walk: BatchWalk,
    /// Where the previous batch ends.
    next_offset: i64,
    end_offset: i64,
    end_position: u32,
    /// `None` if the walk checks only offsets.
    epochs: Option<LeaderEpochCache>,
    /// `None` if the walk checks only offsets.
    index: Option<EntryReader<'a>>,
}

impl<'a> CheckedWalk<'a> {
    /// Reads only headers, and checks only offsets. Begins at the last batch that the index
    /// confirms, and that ends at or below `offset`.
    pub(crate) fn headers(segment: &'a Segment, offset: i64) -> Result<Self, ReadError> {
        let mut walk = segment.walk_to(offset)?;
        let end = segment.positions.end();
        walk.end_at(end.position);
        let confirmed = match walk.position() {
            0 => None,
            _ => walk.peek()?,
        };
        Ok(Self {
            segment,
            walk,
            next_offset: confirmed
                .map_or_else(|| segment.base_offset(), |header| header.base_offset),
            end_offset: segment.base_offset() + i64::from(end.relative_offset),
            end_position: end.position,
            epochs: None,
            index: None,
        })
    }

    /// As [`headers`](Self::headers), and also verifies checksums and leader epochs. `epochs` is
    /// called after the end of the walk is fixed, so that its result covers every batch.
    pub(crate) fn whole(
        segment: &'a Segment,
        offset: i64,
        epochs: impl FnOnce() -> LeaderEpochCache,
    ) -> Result<Self, ReadError> {
        let mut checked = Self::headers(segment, offset)?;
        checked.walk.verify_checksums();
        checked.epochs = Some(epochs());
        checked.index = Some(segment.offset_index.reader());
        Ok(checked)
    }

    /// Where the previous batch ends. After an error, the corruption begins at this offset.
    pub(crate) const fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Where the segment ends.
    pub(crate) const fn end_offset(&self) -> i64 {
        self.end_offset
    }

    /// Fails if a [hole](crate::holes) follows the last batch. The walk must be at its end.
    pub(crate) fn check_end(&self) -> Result<(), ReadError> {
        if self.end_offset <= self.next_offset {
            return Ok(());
        }
        Err(ReadError::Missing {
            path: self.segment.log().path(),
            offsets: self.next_offset..self.end_offset,
        })
    }

    /// The position of the next batch.
    pub(crate) fn position(&self) -> u32 {
        self.walk.position()
    }

    /// The next batch; `None` at the end. After an error the walk stays where it is.
    pub(crate) fn next_batch(&mut self) -> Result<Option<BatchAt>, ReadError> {
        let Some(batch) = self.walk.next_batch()? else {
            return Ok(None);
        };
        let found = batch.header;
        let right = self.witnessed(&batch)?;
        if found == right {
            self.next_offset = found.next_offset();
            return Ok(Some(batch));
        }
        self.walk.back_to(&batch);
        let base_offset = found.base_offset;
        let epoch = found.partition_leader_epoch;
        Err(self.walk.corrupt(if base_offset == right.base_offset {
            BatchError::InvalidLeaderEpoch { epoch }
        } else {
            BatchError::InvalidBaseOffset { base_offset }
        }))
    }

    /// The first batch that reaches `offset`; `None` if every batch ends below it. Earlier
    /// corruption is an error only if it may hide that offset.
    pub(crate) fn seek(&mut self, offset: i64) -> Result<Option<BatchAt>, ReadError> {
        let mut passed = None;
        loop {
            match self.next_batch() {
                Ok(Some(batch)) if batch.header.last_offset() < offset => {}
                Ok(Some(batch)) if batch.header.base_offset <= offset => return Ok(Some(batch)),
                Ok(found) => return passed.map_or(Ok(found), Err),
                Err(error @ ReadError::Corrupt { .. }) => {
                    if offset <= self.next_offset || offset < self.skip_damage()?.offsets.end {
                        return Err(error);
                    }
                    passed = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Reads a batch that this walk has just returned.
    pub(crate) fn read(&mut self, batch: &BatchAt) -> Result<RecordBatch, ReadError> {
        self.walk.read(batch)
    }

    /// Moves the walk behind the corruption that it has just reported.
    pub(crate) fn skip_damage(&mut self) -> Result<DamagedRange, ReadError> {
        let from = self.next_offset;
        let position = self.position();
        let log = self.segment.log();
        let header = self.walk.peek().ok().flatten();
        let mut verified = BatchWalk::verified_from(log, position..self.end_position, position)?;
        let (restored, next) = match verified.next_batch_at(self.end_offset) {
            Ok(Some(batch)) => {
                self.walk.move_to(batch.end_position());
                let restored = self.witnessed(&batch)?;
                self.next_offset = restored.next_offset();
                (Some(restored), self.walk.peek().ok().flatten())
            }
            Ok(None) | Err(ReadError::Corrupt { .. }) => {
                // The length may be wrong, so any position may be the start of the next batch.
                verified.move_to(position.saturating_add(HEADER_LEN as u32));
                let fits = |header: &BatchHeader| {
                    from < header.base_offset && header.next_offset() <= self.end_offset
                };
                let next = verified.search(fits)?;
                self.walk
                    .move_to(next.map_or(self.end_position, |it| it.position));
                self.next_offset = next.map_or(self.end_offset, |it| it.header.base_offset);
                (None, None)
            }
            Err(error) => return Err(error),
        };
        let next = next.map_or(from, |header| header.base_offset.min(self.end_offset));
        let positions = position..self.position();
        let only_batch =
            header.filter(|it| restored.is_none() && it.total_len() == positions.len());
        Ok(DamagedRange {
            offsets: from..self.next_offset.max(next),
            only_batch: only_batch.map(|header| header.base_offset),
            positions,
            restored,
        })
    }

    /// The header of `batch` with the values of the witnesses. The walk must be behind the batch.
    fn witnessed(&mut self, batch: &BatchAt) -> Result<BatchHeader, ReadError> {
        let mut header = batch.header;
        let follows = header.base_offset == self.next_offset;
        if follows && self.epochs.is_none() {
            return Ok(header);
        }
        if let Some(indexed) = self.indexed_offset(batch)? {
            header.base_offset = indexed;
        } else if let Some(known) = self.segment.positions.offset_at(batch.position) {
            header.base_offset = self.segment.base_offset() + i64::from(known);
        } else if !follows && batch.end_position() == self.end_position {
            let count = header.next_offset() - header.base_offset;
            let right = self.next_offset.max(self.end_offset - count);
            // Moving the last batch before a hole would hide the hole.
            let precedes_hole = self.segment.is_sealed()
                && (self.next_offset..right).contains(&header.base_offset)
                && 1 < (header.base_offset ^ right).count_ones();
            if !precedes_hole {
                header.base_offset = right;
            }
        } else if !follows
            && (header.base_offset < self.next_offset || self.next_base()? < header.next_offset())
        {
            header.base_offset = self.next_offset;
        }
        let epochs = self.epochs.as_ref();
        if let Some(noted) = epochs.and_then(|it| it.epoch_for_offset(header.base_offset)) {
            header.partition_leader_epoch = noted.0;
        }
        Ok(header)
    }

    /// The base offset of `batch` according to the index, unless its neighbours leave no doubt.
    fn indexed_offset(&mut self, batch: &BatchAt) -> Result<Option<i64>, ReadError> {
        if self.index.is_none() {
            return Ok(None);
        }
        let room = self.next_offset..self.next_base()?;
        let is_certain = room == (batch.header.base_offset..batch.header.next_offset());
        let index = self.index.as_mut().filter(|_| !is_certain);
        let entry = index.map(|it| it.at(batch.position)).transpose()?;
        Ok(entry.flatten().and_then(|entry| {
            // If header and index agree, an overlap is the fault of the next batch.
            let agrees = entry.last_offset == batch.header.last_offset();
            let end = if agrees { self.end_offset } else { room.end };
            entry.base_offset_of(batch, &(room.start..end))
        }))
    }

    /// Where the next batch begins.
    fn next_base(&mut self) -> Result<i64, ReadError> {
        match self.walk.peek() {
            Ok(Some(next)) => Ok(next.base_offset.min(self.end_offset)),
            // The next step of the walk reports an unreadable header.
            Ok(None) | Err(ReadError::Corrupt { .. }) => Ok(self.end_offset),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
#[path = "verify_tests.rs"]
mod tests;
