//! Finds batches that the disk has changed, and repairs them in place if no other copy exists.
//!
//! Everything here reads whole batches, and blocks. `verify` has the checks. The broker decides
//! whether a log is repaired here, or copied again from another replica.
//!
//! **Invariant:** a repair writes only batch headers. The bytes of the records stay in the file.

use std::{
    io::IoSlice,
    ops::Range,
    sync::{Arc, atomic::Ordering},
};

use odradek_protocol::records::{
    BatchHeader, HEADER_LEN, RecordBatch,
    batch::{Attributes, LENGTH_PREFIX_LEN, NO_TIMESTAMP},
};

use crate::{
    error::{IoError, LogError, ReadError},
    log::Log,
    read::{LogSlice, LogView},
    scan::BatchWalk,
    segment::Segment,
    verify::{CheckedWalk, DamagedRange},
};

/// A part of a log in which every batch was verified.
#[derive(Debug, Default)]
pub struct VerifiedChunk {
    /// The sound batches.
    pub batches: Vec<RecordBatch>,
    /// The offsets of the corruption that follows these batches.
    pub damaged: Option<Range<i64>>,
    /// The offset after the batches and the corruption.
    pub next_offset: i64,
}

impl LogSlice {
    /// Shortens the slice to its first sound batches; fails if the first batch is corrupt.
    ///
    /// A changed base offset looks like a gap, or overlaps the next batch. The slice ends before
    /// such a batch, because a read that begins there checks it against its neighbours.
    pub fn verified(self, may_have_gaps: bool) -> Result<Self, ReadError> {
        self.verified_with(may_have_gaps, |_| {})
    }

    /// As [`verified`](Self::verified), and shows each header to `see`.
    pub(crate) fn verified_with(
        mut self,
        may_have_gaps: bool,
        mut see: impl FnMut(&BatchHeader),
    ) -> Result<Self, ReadError> {
        let end = self.position + u64::from(self.len);
        let mut walk = BatchWalk::verifying(Arc::clone(&self.file), self.position..end);
        // The position and the offset after the sound batches.
        let mut sound: Option<(u32, i64)> = None;
        let mut before_last = None;
        loop {
            let batch = match walk.next_batch() {
                Ok(Some(batch)) => batch,
                // The last batch overlaps the one after the slice.
                Ok(None)
                    if sound
                        .zip(self.end_offset)
                        .is_some_and(|(it, end)| end < it.1) =>
                {
                    sound = before_last.or(sound);
                    break;
                }
                Ok(None) => return Ok(self),
                Err(error) if sound.is_none() => return Err(error),
                Err(_) => break,
            };
            see(&batch.header);
            let base_offset = batch.header.base_offset;
            match sound {
                Some((_, next)) if base_offset < next => sound = before_last.or(sound),
                Some((_, next)) if next < base_offset && !may_have_gaps => {}
                _ => {
                    before_last = sound.replace((batch.end_position(), batch.header.next_offset()));
                    continue;
                }
            }
            break;
        }
        if let Some((position, offset)) = sound {
            self.len = position - self.position as u32;
            self.end_offset = Some(offset);
        }
        Ok(self)
    }
}

impl LogView {
    /// Whether a copy of another log may have left gaps at or above `offset`.
    pub fn has_copied_gaps_from(&self, offset: i64) -> bool {
        offset < self.state.copied_gaps_end.load(Ordering::Acquire)
    }

    /// The first corrupt offset that a read of `offsets` would meet, if any. The search may begin a
    /// few batches earlier, and reads each segment to its end.
    pub fn find_damage(&self, offsets: &Range<i64>) -> Result<Option<i64>, IoError> {
        for segment in self.segments_with(offsets) {
            let cuts = segment.positions.cuts();
            let found = self.walk(&segment, offsets.start).and_then(|mut walk| {
                let is_damaged =
                    walk_to_damage(&mut walk)? || walk.next_offset() < walk.end_offset();
                Ok(is_damaged.then(|| walk.next_offset()))
            });
            // A truncation or a compaction may have changed the files meanwhile.
            let is_current = cuts == segment.positions.cuts()
                && self.state.segments().hold(std::slice::from_ref(&segment));
            match found {
                Ok(Some(offset)) if is_current => return Ok(Some(offset)),
                Err(ReadError::Io(error)) if is_current => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Verifies the batches with these offsets, and at least one batch before them: a wrong length
    /// there would hide batches. A wrong checksum in an earlier batch hides nothing, and a follower
    /// that has that batch must get the rest: only an in-sync follower can repair it.
    pub fn verify(&self, offsets: &Range<i64>) -> Result<(), ReadError> {
        for segment in self.segments_with(offsets) {
            let mut walk = self.walk(&segment, offsets.start)?;
            while walk.next_offset() < offsets.end {
                match walk.next_batch() {
                    Ok(Some(_)) => {}
                    Ok(None) => break,
                    Err(error @ ReadError::Corrupt { .. }) => {
                        let batch = walk.skip_damage()?.only_batch;
                        if batch.is_none_or(|base_offset| offsets.start <= base_offset) {
                            return Err(error);
                        }
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Reads and verifies batches from the start of `offsets`: at least one, and then up to
    /// `bytes_max`. Corruption and the end of a segment end the chunk.
    pub fn read_verified(
        &self,
        offsets: &Range<i64>,
        bytes_max: usize,
    ) -> Result<VerifiedChunk, ReadError> {
        let mut chunk = VerifiedChunk {
            next_offset: offsets.end,
            ..VerifiedChunk::default()
        };
        let Some(segment) = self.segments_with(offsets).into_iter().next() else {
            return Ok(chunk);
        };
        let mut walk = self.walk(&segment, offsets.start)?;
        let mut bytes = 0;
        while walk.next_offset() < offsets.end && bytes < bytes_max.max(1) {
            match walk.next_batch() {
                Ok(Some(batch)) if batch.header.last_offset() < offsets.start => {}
                Ok(Some(batch)) => {
                    bytes += batch.header.total_len();
                    chunk.batches.push(walk.read(&batch)?);
                }
                Ok(None) => {
                    if offsets.start < walk.end_offset() {
                        chunk.next_offset = walk.end_offset();
                        // Each segment ends where the next one begins, unless a file is missing.
                        chunk.damaged =
                            Some(walk.next_offset()..walk.end_offset()).filter(|it| !it.is_empty());
                    }
                    return Ok(chunk);
                }
                Err(ReadError::Corrupt { .. }) => {
                    let damaged = walk.skip_damage()?.offsets;
                    if offsets.start < damaged.end {
                        chunk.next_offset = damaged.end;
                        chunk.damaged = Some(damaged);
                        return Ok(chunk);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        chunk.next_offset = walk.next_offset();
        Ok(chunk)
    }

    pub(crate) fn segments_with(&self, offsets: &Range<i64>) -> Vec<Arc<Segment>> {
        let segments = self.state.segments();
        let first = segments.index_of(offsets.start).unwrap_or(0);
        let from_first = segments.iter().skip(first);
        let wanted = from_first.take_while(|segment| segment.base_offset() < offsets.end);
        wanted.cloned().collect()
    }

    pub(crate) fn walk<'a>(
        &self,
        segment: &'a Segment,
        offset: i64,
    ) -> Result<CheckedWalk<'a>, ReadError> {
        // The batch before `offset` is a cross-check for the batch at `offset`.
        CheckedWalk::whole(segment, offset - 1, || self.state.epochs.read().clone())
    }
}

impl Log {
    /// Restores base offsets and leader epochs from their witnesses, in the batches that
    /// [`LogView::find_damage`] reads. Returns the number of restored headers. They are durable.
    pub fn restore_headers(&mut self, offsets: &Range<i64>) -> Result<usize, LogError> {
        self.replace_headers(offsets, |_, damaged| Ok(damaged.restored))
    }

    /// Gives up the corrupt records within `offsets`: each corrupt range becomes one batch without
    /// records, so that followers and compaction can pass it. Returns the number of such batches.
    pub fn write_off(&mut self, offsets: &Range<i64>) -> Result<usize, LogError> {
        let epochs = self.state.epochs.read().clone();
        self.replace_headers(offsets, |segment, damaged| {
            let Range { start, end } = damaged.offsets;
            if end <= offsets.start || offsets.end <= start || damaged.restored.is_some() {
                return Ok(None);
            }
            let epoch = epochs.epoch_for_offset(start).map_or(-1, |epoch| epoch.0);
            empty_batch(segment, damaged, epoch)
        })
    }

    fn replace_headers(
        &self,
        offsets: &Range<i64>,
        new_header: impl Fn(&Segment, &DamagedRange) -> Result<Option<BatchHeader>, IoError>,
    ) -> Result<usize, LogError> {
        self.check_writable()?;
        let mut count = 0;
        for segment in self.view().segments_with(offsets) {
            let file = segment.handle()?;
            let before = count;
            let mut walk = self.view().walk(&segment, offsets.start)?;
            while walk_to_damage(&mut walk)? {
                let damaged = walk.skip_damage()?;
                if let Some(header) = new_header(&segment, &damaged)? {
                    let position = u64::from(damaged.positions.start);
                    file.write_all_at(&mut [IoSlice::new(&header.encode())], position)
                        .map_err(|source| segment.error("repair", source))?;
                    count += 1;
                }
            }
            if before < count {
                file.sync_data()
                    .map_err(|source| self.state.poison(segment.error("sync", source)))?;
            }
        }
        Ok(count)
    }
}

/// Walks until a batch is corrupt. Returns `false` at the end of the segment.
fn walk_to_damage(walk: &mut CheckedWalk<'_>) -> Result<bool, ReadError> {
    loop {
        match walk.next_batch() {
            Ok(Some(_)) => {}
            Ok(None) => return Ok(false),
            Err(ReadError::Corrupt { .. }) => return Ok(true),
            Err(error) => return Err(error),
        }
    }
}

/// The header of a batch without records that covers the offsets and the bytes of `damaged`. `None`
/// if no batch can have that size.
fn empty_batch(
    segment: &Segment,
    damaged: &DamagedRange,
    epoch: i32,
) -> Result<Option<BatchHeader>, IoError> {
    let offsets = &damaged.offsets;
    let positions = &damaged.positions;
    let Some(body_len) = positions.len().checked_sub(HEADER_LEN) else {
        return Ok(None);
    };
    let Ok(last_offset_delta @ 0..) = i32::try_from(offsets.end - offsets.start - 1) else {
        return Ok(None);
    };
    let mut body = vec![0; body_len];
    segment
        .handle()?
        .read_exact_at(&mut body, u64::from(positions.start) + HEADER_LEN as u64)
        .map_err(|source| segment.error("read", source))?;
    Ok(Some(empty_header(
        offsets.start,
        last_offset_delta,
        epoch,
        NO_TIMESTAMP,
        &body,
    )))
}

/// The header of a batch without records. Readers ignore its `body`.
pub(crate) fn empty_header(
    base_offset: i64,
    last_offset_delta: i32,
    epoch: i32,
    max_timestamp: i64,
    body: &[u8],
) -> BatchHeader {
    let mut header = BatchHeader {
        base_offset,
        length: (HEADER_LEN + body.len() - LENGTH_PREFIX_LEN) as i32,
        partition_leader_epoch: epoch,
        crc: 0,
        attributes: Attributes::default(),
        last_offset_delta,
        base_timestamp: NO_TIMESTAMP,
        max_timestamp,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        record_count: 0,
    };
    header.crc = header.checksum(body);
    header
}

#[cfg(test)]
#[path = "damage_tests.rs"]
mod tests;
