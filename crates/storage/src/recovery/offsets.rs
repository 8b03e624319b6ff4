//! Checks the base offsets of the batches that recovery scans. No checksum covers them.
//!
//! The end of the log is not known yet, so the last batch has no neighbour behind it. The recovery
//! point takes that role: the log ended there once.

use crate::{
    error::ReadError,
    index::offset::OffsetEntry,
    scan::{BatchAt, BatchWalk},
    segment::Segment,
};

/// The verdict of the witnesses about a base offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Placement {
    Right,
    /// The last batch of the log follows a gap. It is corrupt, or a copy of a compacted batch.
    Unconfirmed,
    /// The batch has moved into a gap. The index gives it this base offset.
    Moved(i64),
    /// The last batch of the log follows its neighbour, but the index gives it a higher offset.
    Disputed,
    /// The header is corrupt, or the batch is from before a truncation.
    Wrong,
}

/// The witnesses for the batches of one segment.
#[derive(Debug)]
pub(super) struct Witnesses<'a> {
    pub(super) segment: &'a Segment,
    /// The last offset of the first scanned batch, according to the index.
    pub(super) indexed: Option<i64>,
    /// The entries that the index had at the start.
    pub(super) entries: &'a [OffsetEntry],
    /// The base offset of the next segment.
    pub(super) next_base: Option<i64>,
    pub(super) recovery_point: i64,
}

impl Witnesses<'_> {
    /// Judges the batch that `walk` has just returned. The previous one ends at `previous_end`.
    pub(super) fn judge(
        &mut self,
        batch: &BatchAt,
        previous_end: i64,
        walk: &mut BatchWalk,
    ) -> Result<Placement, ReadError> {
        let header = &batch.header;
        let base = header.base_offset;
        let end = header.next_offset();
        let right_if = |is_right| {
            Ok(if is_right {
                Placement::Right
            } else {
                Placement::Wrong
            })
        };
        if base < previous_end || !self.segment.can_hold(header) {
            return Ok(Placement::Wrong);
        }
        if let Some(indexed) = self.indexed.take() {
            return right_if(indexed == header.last_offset());
        }
        let indexed = self.contradicting_entry(batch);
        if base == previous_end && indexed.is_none() {
            return Ok(Placement::Right);
        }
        let next = match walk.peek() {
            Ok(Some(next)) => Some(next.base_offset),
            Ok(None) | Err(ReadError::Corrupt { .. }) => self.next_base,
            Err(error) => return Err(error),
        };
        let room = previous_end..next.unwrap_or(i64::MAX);
        let moved_from = indexed.and_then(|it| it.base_offset_of(batch, &room));
        let is_last_synced = end == self.recovery_point;
        match next {
            Some(_) if let Some(indexed) = moved_from => Ok(Placement::Moved(indexed)),
            None if base == previous_end && moved_from.is_some() => Ok(Placement::Disputed),
            _ if base == previous_end => Ok(Placement::Right),
            // One bit has moved the batch away from between its neighbours.
            Some(next)
                if next - previous_end == end - base && (base ^ previous_end).count_ones() == 1 =>
            {
                Ok(Placement::Wrong)
            }
            // A stale batch may follow the synced ones.
            Some(next) => right_if(end <= next || is_last_synced),
            None if is_last_synced => Ok(Placement::Right),
            None if previous_end + (end - base) == self.recovery_point => Ok(Placement::Wrong),
            None => Ok(Placement::Unconfirmed),
        }
    }

    fn contradicting_entry(&self, batch: &BatchAt) -> Option<OffsetEntry> {
        let entries = self.entries;
        let place = entries.binary_search_by_key(&batch.position, |it| it.position);
        let entry = *entries.get(place.ok()?)?;
        (entry.last_offset != batch.header.last_offset()).then_some(entry)
    }
}
