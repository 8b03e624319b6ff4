//! The changes that recovery makes to the files of one segment.

use std::{io::IoSlice, ops::Range};

use crate::{error::IoError, segment::Segment, segment_writer::SegmentWriter};

/// The size of each write when data is written again after a failed sync.
const WRITTEN_AGAIN_AT_ONCE: usize = 256 << 10;

/// Writes the bytes at these positions again, so that the next sync includes them.
pub(super) fn write_again(segment: &Segment, positions: Range<u32>) -> Result<(), IoError> {
    let handle = segment.handle()?;
    let mut buffer = vec![0; WRITTEN_AGAIN_AT_ONCE];
    let mut position = u64::from(positions.start);
    let end = u64::from(positions.end);
    while position < end {
        let len = buffer.len().min((end - position) as usize);
        let piece = buffer.get_mut(..len).unwrap_or_default();
        let read = handle.read_at(piece, position);
        let read = read.map_err(|source| segment.error("read", source))?;
        let piece = piece.get(..read).unwrap_or_default();
        if piece.is_empty() {
            break;
        }
        let written = handle.write_all_at(&mut [IoSlice::new(piece)], position);
        written.map_err(|source| segment.error("write to", source))?;
        position += read as u64;
    }
    segment.hold_unsynced(handle);
    Ok(())
}

/// Completes the files of a segment. A full disk is only logged.
pub(super) fn complete_if_space(writer: &mut SegmentWriter) -> Result<(), IoError> {
    match writer.complete_files() {
        Err(error) if error.is_no_space() => {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "no space for index entries; lookups there will take longer"
            );
            Ok(())
        }
        completed => completed,
    }
}

/// Cuts a segment's file at the start of a batch, durably.
pub(super) fn cut_file(segment: &Segment, position: u32) -> Result<(), IoError> {
    segment.publish_size(position);
    let handle = segment.handle()?;
    handle
        .set_len(u64::from(position))
        .and_then(|()| handle.sync_data())
        .map_err(|source| segment.error("cut", source))
}
