//! Scans the file of the [journal](super) at startup: indexes its *entries* (copies of appends) by
//! partition, and tells a torn write from corruption.
//!
//! Entries are written in checksummed *frames* with consecutive sequence numbers. A power loss can
//! tear or drop only the frames of the last, unfinished fsync. These were never acknowledged, so
//! the scan drops all frames from the first gap on. The header and each frame record which earlier
//! frames were fsynced. A gap among those is corruption: acknowledged records may be lost.

use std::{collections::BTreeMap, io, ops::Range};

use rustix::io::Errno;

use super::{
    CHUNK_BYTES_MAX,
    format::{BLOCK_BYTES, EntryHead, FRAME_HEAD_BYTES, FRAMES_START, FrameHead, Header},
};
use crate::disk::DiskFile;

/// The location of the batches of one append in the file.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(super) sequence: u64,
    pub(super) positions: Range<u64>,
    pub(crate) end_offset: i64,
}

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct Scanned {
    /// By the name of their log's directory, the oldest first.
    pub(super) entries: BTreeMap<Vec<u8>, Vec<Entry>>,
    /// The highest sequence number in the file.
    pub(super) last_sequence: u64,
    /// The kind of corruption, if fsynced frames may be missing.
    pub(super) corruption: Option<&'static str>,
}

/// The newer of the valid headers.
pub(super) fn header(file: &dyn DiskFile) -> io::Result<Option<Header>> {
    let valid = headers(file)?.into_iter().flatten();
    Ok(valid.max_by_key(|it| it.version))
}

fn headers(file: &dyn DiskFile) -> io::Result<[Option<Header>; 2]> {
    let mut blocks = [[0; BLOCK_BYTES as usize]; 2];
    read_blocks(file, blocks.as_flattened_mut(), 0)?;
    Ok(blocks.map(|it| Header::decode(&it)))
}

/// Reads the chunks, and indexes the frames that a replay needs according to `header`.
/// `sealed_below` is from the file [`journal-seal`](super::tampering).
pub(super) fn frames(
    file: &dyn DiskFile,
    header: &Header,
    sealed_below: u64,
) -> io::Result<Scanned> {
    let mut scanned = Scanned::default();
    let len = file.len()?;
    let mut sequences = Vec::new();
    let mut synced_below = header.synced_below;
    // An invalid header may have been the newer one, with more chunks.
    let is_newest = headers(file)?.iter().all(Option::is_some);
    let end = if is_newest { len.min(header.len) } else { len };
    let is_readable = for_each_frame(file, end, &mut |position, head, entries| {
        if head.id != header.id || head.sequence < header.tail {
            return;
        }
        sequences.push(head.sequence);
        synced_below = synced_below.max(head.synced_below);
        let start = position + FRAME_HEAD_BYTES as u64;
        for (entry, range) in EntryHead::all_in(entries) {
            let of_log = scanned.entries.entry(entry.log.to_vec()).or_default();
            of_log.push(Entry {
                sequence: head.sequence,
                positions: start + range.start as u64..start + range.end as u64,
                end_offset: entry.end_offset,
            });
        }
    })?;
    sequences.sort_unstable();
    let with_expected = sequences.iter().zip(header.tail..);
    let consecutive = with_expected.take_while(|(it, expected)| *it == expected);
    let first_missing = header.tail + consecutive.count() as u64;
    scanned.last_sequence = sequences.last().copied().unwrap_or(header.tail);
    if len < header.len {
        scanned.corruption = Some("the file is cut short");
    } else if !is_readable {
        scanned.corruption = Some("the disk cannot read a block");
    } else if first_missing < synced_below {
        scanned.corruption = Some("a synced frame is corrupt");
    } else if first_missing < sealed_below {
        scanned.corruption = Some("the file is an older copy");
    }
    for entries in scanned.entries.values_mut() {
        entries.retain(|it| it.sequence < first_missing || scanned.corruption.is_some());
        entries.sort_by_key(|it| it.sequence);
    }
    scanned.entries.retain(|_, it| !it.is_empty());
    Ok(scanned)
}

/// Visits each valid frame, with its position and its entries. Returns whether all blocks could
/// be read.
fn for_each_frame(
    file: &dyn DiskFile,
    len: u64,
    visit: &mut dyn FnMut(u64, FrameHead, &[u8]),
) -> io::Result<bool> {
    let mut buffer = Vec::new();
    let mut position = FRAMES_START;
    let mut is_readable = true;
    while position < len {
        // A frame that begins in the first half of the buffer ends within it.
        let start = position;
        buffer.resize((len - start).min(2 * CHUNK_BYTES_MAX) as usize, 0);
        is_readable &= read_blocks(file, &mut buffer, start)?;
        while position < len.min(start + CHUNK_BYTES_MAX) {
            let bytes = buffer.get((position - start) as usize..);
            let mut frame_bytes = 1;
            if let Some((head, entries)) = bytes.and_then(FrameHead::decode) {
                visit(position, head, entries);
                frame_bytes = (FRAME_HEAD_BYTES + entries.len()) as u64;
            }
            position += frame_bytes.next_multiple_of(BLOCK_BYTES);
        }
    }
    Ok(is_readable)
}

/// Fills unreadable blocks (`EIO`) with zeros, and then returns `false`. An error would keep all
/// logs offline.
fn read_blocks(file: &dyn DiskFile, buffer: &mut [u8], position: u64) -> io::Result<bool> {
    let read = |buffer: &mut [u8], position| match file.read_at(buffer, position) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {
            buffer.fill(0);
            Ok(false)
        }
        read => read.map(|_| true),
    };
    if read(buffer, position)? {
        return Ok(true);
    }
    let positions = (position..).step_by(BLOCK_BYTES as usize);
    let mut blocks = buffer.chunks_mut(BLOCK_BYTES as usize).zip(positions);
    blocks.try_fold(true, |all, (block, position)| {
        Ok(read(block, position)? && all)
    })
}
