//! The file I/O of the [journal](super): creates the file, preallocates space, writes and fsyncs.
//!
//! The file has two header blocks, and then fixed-size *chunks*. These hold *frames*: numbered,
//! checksummed groups of appends. The header has the file's length, and the *tail*: the sequence
//! number of the oldest frame that a replay still needs.
//!
//! New chunks are filled with zeros in advance. The fsync of a frame then changes no file system
//! metadata, and does not wait for the writes of other files. The file keeps its space across
//! restarts, so a log directory pays for the zeros once.
//!
//! **Invariant:** a chunk gets frames only after an fsynced header has declared it free, either by
//! a greater length or by a tail beyond its old frames.

use std::{
    io::{self, IoSlice},
    ops::Range,
    path::Path,
    sync::Arc,
};

use super::{
    format::{FRAMES_START, FrameHead, Header},
    ring::Frame,
};
use crate::disk::{Disk, DiskFile, OpenMode, write_file_atomically};

/// New chunks are filled with repetitions of this.
static ZEROS: [u8; 16 << 10] = [0; 16 << 10];

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct JournalFile {
    pub(super) handle: Arc<dyn DiskFile>,
    /// The header on the disk.
    pub(super) header: Header,
    /// The tail for the next header.
    pub(super) tail: u64,
    /// The [`Header::synced_below`] for the next header.
    pub(super) sealed_below: u64,
    /// The frames below this sequence number are fsynced.
    pub(super) synced_below: u64,
    /// The length of the file that is preallocated and fsynced.
    len: u64,
}

impl JournalFile {
    pub(super) fn existing(handle: Arc<dyn DiskFile>, header: Header) -> Self {
        Self {
            handle,
            header,
            tail: header.tail,
            sealed_below: header.synced_below,
            synced_below: header.tail,
            len: header.len,
        }
    }

    /// Creates a file without frames, durably.
    pub(super) fn create(disk: &dyn Disk, path: &Path, header: Header) -> io::Result<Self> {
        // The first block has the even versions.
        let even = header.version.next_multiple_of(2);
        let [first, second] = [even, even + 1].map(|version| Header { version, ..header });
        write_file_atomically(disk, path, &[first.encode(), second.encode()].concat())?;
        Ok(Self::existing(disk.open(path, OpenMode::Write)?, second))
    }

    /// Drops all frames, and keeps up to `bytes_max` of their space for the next ones, which begin
    /// at the sequence number `tail`. The new header has no chunks, so a start has nothing to read.
    /// A corrupt file keeps no space, because it may have a bad sector.
    pub(super) fn clear(&mut self, tail: u64, bytes_max: u64, was_corrupt: bool) -> io::Result<()> {
        let mut header = self.header.emptied(tail);
        let mut len = self
            .handle
            .len()?
            .clamp(FRAMES_START, FRAMES_START + bytes_max);
        if was_corrupt {
            header.intact_from = tail;
            len = FRAMES_START;
        }
        self.write(&header.encode(), header.position())?;
        self.handle.sync_data()?;
        *self = Self {
            len,
            ..Self::existing(Arc::clone(&self.handle), header)
        };
        // Recovery ignores frames below the tail, so a failed truncation is harmless.
        let _ = self.handle.set_len(len);
        Ok(())
    }

    /// The header that the next sync writes, if it differs from the one on disk.
    pub(super) fn next_header(&self, chunk_bytes: u64) -> Option<Header> {
        let header = Header {
            tail: self.tail,
            synced_below: self.sealed_below,
            len: self.len - (self.len - FRAMES_START) % chunk_bytes,
            ..self.header
        };
        (header != self.header).then_some(Header {
            version: header.version + 1,
            ..header
        })
    }

    /// Preallocates up to `bytes`, and stops at the end of a chunk if it reaches one. Returns the
    /// new length, which is valid after an fsync.
    pub(super) fn extend(&self, bytes: u64, chunk_bytes: u64) -> io::Result<u64> {
        let wanted = self.len + bytes;
        let chunk_end = wanted - (wanted - FRAMES_START) % chunk_bytes;
        let len = if self.len < chunk_end {
            chunk_end
        } else {
            wanted
        };
        let starts = (self.len..len).step_by(ZEROS.len());
        let part = |start| IoSlice::new(&ZEROS[..ZEROS.len().min((len - start) as usize)]);
        let mut parts: Vec<_> = starts.map(part).collect();
        self.handle.write_all_at(&mut parts, self.len)?;
        Ok(len)
    }

    /// Writes the frames and the next header. After a failure, the call may be repeated.
    pub(super) fn write_frames(&self, frames: &mut [Frame], chunk_bytes: u64) -> io::Result<()> {
        for frame in frames {
            let head = FrameHead {
                id: self.header.id,
                sequence: frame.sequence,
                synced_below: self.synced_below,
            };
            head.encode(&mut frame.bytes);
            self.write(&frame.bytes, frame.position)?;
        }
        match self.next_header(chunk_bytes) {
            Some(header) => self.write(&header.encode(), header.position()),
            None => Ok(()),
        }
    }

    /// Fsyncs the [written](Self::write_frames) frames, whose sequence numbers are below `end`.
    /// `len` is the result of [`extend`](Self::extend). Returns the byte range of the new chunks.
    pub(super) fn sync(
        &mut self,
        end: u64,
        chunk_bytes: u64,
        len: Option<u64>,
    ) -> io::Result<Range<u64>> {
        let header = self.next_header(chunk_bytes);
        self.handle.sync_data()?;
        self.synced_below = end;
        let old_len = self.header.len;
        self.header = header.unwrap_or(self.header);
        self.len = len.unwrap_or(self.len);
        Ok(old_len..self.header.len)
    }

    fn write(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.handle
            .write_all_at(&mut [IoSlice::new(bytes)], position)
    }
}
