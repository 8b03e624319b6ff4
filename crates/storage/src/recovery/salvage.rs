//! Opens a corrupt log that is the last one with all committed records.
//!
//! Any other corrupt log is copied again. This one cannot be, and no other replica may lead in its
//! place. Once it is open, it is repaired like a log whose corruption a reader has found.
//!
//! **Invariant:** no synced byte is removed. A log that has lost its end stays closed, and so does
//! one whose corruption hides the state of its producers and transactions.

use std::{io::IoSlice, ops::Range, path::Path, sync::Arc};

use odradek_protocol::records::{BatchError, BatchHeader, HEADER_LEN};

use super::{Opening, Tolerance, files::find_segments};
use crate::{
    context::LogContext,
    disk::{DiskFile, OpenMode},
    error::{IoError, OpenError, ReadError},
    open_options::OpenOptions,
    scan::{BatchAt, BatchWalk},
    segment::{LOG_SUFFIX, Segment, segment_path},
};

/// The start of a batch of records. Recovery needs only its header.
const HEAD_BYTES: usize = 96;

/// Recovery needs all of a transaction marker, which may list the partitions of its transaction.
/// The search for its bit takes quadratic time.
const MARKER_BYTES_MAX: usize = 32 << 10;

/// Each bit of the head costs one checksum of the batch.
const BATCH_BYTES_MAX: u32 = 16 << 20;

impl Opening<'_> {
    /// The position and the offset after the synced corruption that begins at `position` and
    /// `offset`, if recovery may go on there.
    pub(super) fn pass_damage(
        &mut self,
        segment: &Segment,
        (position, offset): (u32, i64),
        next_base: Option<i64>,
        damage: BatchError,
    ) -> Result<Option<(u32, i64)>, ReadError> {
        let synced_end = self.options.recovery_point;
        // Beside a gap, either of two batches may have the wrong offset.
        let is_ambiguous = self.options.config.cleanup_compact
            && matches!(damage, BatchError::InvalidBaseOffset { .. });
        if self.tolerance != Tolerance::CorruptBatches || synced_end <= offset || is_ambiguous {
            return Ok(None);
        }
        let mut walk = BatchWalk::headers(segment.log(), position..segment.size())?;
        let last_end = next_base.unwrap_or(synced_end).min(synced_end);
        let own = valid_batch(&mut walk)?;
        walk.verify_checksums();
        let following = valid_batch(&mut walk)?.map_or(last_end, |it| it.header.base_offset);
        // A bad sector that reaches a header covers its first or its last field.
        let own = own.filter(|BatchAt { header, .. }| {
            (header.base_offset, header.next_offset()) == (offset, following)
                && i64::from(header.record_count) == following - offset
        });
        let end = match own {
            Some(own) => Some((own.end_position(), following)),
            None => batch_after(&mut walk, position, offset)?
                .map(|it| (it.position, it.header.base_offset)),
        };
        let end = end.filter(|it| it.1 <= synced_end);
        if let Some((_, end_offset)) = end {
            self.recovery.corrupt_from.get_or_insert(offset);
            if own.is_none() {
                let path = segment.log().path();
                let position = position.into();
                let source = damage;
                self.lost_headers = Some((
                    end_offset,
                    OpenError::Corrupt {
                        path,
                        position,
                        source,
                    },
                ));
            }
        }
        Ok(end)
    }
}

fn valid_batch(walk: &mut BatchWalk) -> Result<Option<BatchAt>, ReadError> {
    match walk.next_batch() {
        Err(ReadError::Corrupt { .. }) => Ok(None),
        other => other,
    }
}

/// The first valid batch after the one at `position`, whose length may be wrong.
fn batch_after(
    walk: &mut BatchWalk,
    position: u32,
    offset: i64,
) -> Result<Option<BatchAt>, ReadError> {
    walk.move_to(position.saturating_add(HEADER_LEN as u32));
    walk.search(|it| offset < it.base_offset)
}

/// Reads a whole segment, and durably restores the heads that one flipped bit has corrupted.
pub(crate) fn restore_bits(
    context: &LogContext,
    options: &OpenOptions,
    path: &Path,
) -> Result<(), OpenError> {
    let disk = context.disk().as_ref();
    let dir = &options.dir;
    let found = find_segments(disk, dir)?.into_iter();
    let mut found = found.skip_while(|it| segment_path(dir, it.base_offset, LOG_SUFFIX) != path);
    let Some(segment) = found.next() else {
        return Ok(());
    };
    let last_end = found
        .next()
        .map_or(options.recovery_point, |it| it.base_offset);
    let file = disk
        .open(path, OpenMode::Write)
        .map_err(IoError::on("open", path))?;
    let mut walk = BatchWalk::verifying(Arc::clone(&file), 0..segment.size.into());
    let mut position = 0;
    let mut offset = segment.base_offset;
    while position < segment.size {
        walk.move_to(position);
        let batch = valid_batch(&mut walk)?;
        if let Some(batch) = batch.filter(|it| it.header.base_offset == offset) {
            position = batch.end_position();
            offset = batch.header.next_offset();
            continue;
        }
        let next = match batch {
            Some(_) => valid_batch(&mut walk)?,
            None => batch_after(&mut walk, position, offset)?,
        };
        let end = batch.map(|it| it.end_position());
        let end = end.unwrap_or_else(|| next.map_or(segment.size, |it| it.position));
        let room = offset..next.map_or(last_end, |it| it.header.base_offset);
        // A valid batch follows a gap of compaction, unless its neighbours leave no room for one.
        let after_next = valid_batch(&mut walk)?.map_or(last_end, |it| it.header.base_offset);
        let is_certain = !options.config.cleanup_compact
            || next.is_none_or(|it| it.header.next_offset() == after_next);
        let count = |it: &BatchAt| i64::from(it.header.last_offset_delta) + 1;
        if let Some(batch) = batch.filter(|it| !is_certain || count(it) != room.end - room.start) {
            position = end;
            offset = batch.header.next_offset();
            continue;
        }
        if restore_bit(&*file, position..end, &room).map_err(IoError::on("repair", path))? {
            let segment = path.display();
            tracing::warn!(%segment, offset, "the disk has flipped a bit, and it is restored");
        }
        position = end;
        offset = room.end;
    }
    Ok(())
}

/// Returns whether the batch at the start of `positions` is valid now.
fn restore_bit(
    file: &dyn DiskFile,
    positions: Range<u32>,
    room: &Range<i64>,
) -> std::io::Result<bool> {
    let mut bytes = vec![0; (positions.end - positions.start).min(BATCH_BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, positions.start.into())?;
    let Some((at, byte)) = flipped_byte(&mut bytes, room) else {
        return Ok(false);
    };
    file.write_all_at(
        &mut [IoSlice::new(&[byte])],
        u64::from(positions.start) + at as u64,
    )?;
    file.sync_data().map(|()| true)
}

/// The place and the right value of a byte, if exactly one change of a bit gives a valid batch
/// within the offsets of `room`.
fn flipped_byte(bytes: &mut [u8], room: &Range<i64>) -> Option<(usize, u8)> {
    let is_valid = |bytes: &[u8]| {
        BatchHeader::parse(bytes).is_ok_and(|header| {
            let body = bytes.get(HEADER_LEN..header.total_len());
            room.start <= header.base_offset
                && header.next_offset() <= room.end
                && body.is_some_and(|body| header.checksum(body) == header.crc)
        })
    };
    // If the header is wrong about its batch, then the header has the flipped bit.
    let marker = BatchHeader::parse(bytes)
        .ok()
        .filter(|it| it.attributes.is_control());
    let marker_bytes = marker
        .map(|it| it.total_len())
        .filter(|it| *it <= MARKER_BYTES_MAX);
    let head_bytes = marker_bytes.unwrap_or(HEAD_BYTES).min(bytes.len());
    let mut repairs = (0..8 * head_bytes).filter_map(|bit| {
        let at = bit / 8;
        let mask = 1 << (bit % 8);
        bytes[at] ^= mask;
        let repair = is_valid(bytes).then_some((at, bytes[at]));
        bytes[at] ^= mask;
        repair
    });
    repairs.next().filter(|_| repairs.next().is_none())
}
