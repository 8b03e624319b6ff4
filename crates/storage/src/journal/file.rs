//! The journal's file: its creation, its growth, and the writes of one sync.
//!
//! The file grows by zeros, ahead of its frames. So the sync of a frame changes no metadata of the
//! file system, and does not wait for the writes of other files.
//!
//! **Invariant:** a part of the file gets frames only after a synced header has announced it, as a
//! new part or as one below the tail.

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

/// One sync writes at most this many zeros, because acknowledgements wait for it.
const GROWTH_STEP_BYTES: u64 = 256 << 10;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct JournalFile {
    pub(super) handle: Arc<dyn DiskFile>,
    /// The header on the disk.
    pub(super) header: Header,
    /// The tail for the next header.
    pub(super) tail: u64,
    /// The same for [`Header::synced_below`].
    pub(super) sealed_below: u64,
    /// The frames below this sequence number are synced.
    pub(super) synced_below: u64,
    /// The file has synced zeros or frames up to here.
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
    pub(super) fn create(disk: &dyn Disk, path: &Path, id: u64, tail: u64) -> io::Result<Self> {
        let header = |version| Header {
            id,
            version,
            intact_from: tail,
            tail,
            len: FRAMES_START,
            synced_below: tail,
        };
        write_file_atomically(
            disk,
            path,
            &[header(0).encode(), header(1).encode()].concat(),
        )?;
        Ok(Self::existing(disk.open(path, OpenMode::Write)?, header(1)))
    }

    /// Drops all frames, and their disk space. The next frame has the sequence number `tail`.
    pub(super) fn clear(&mut self, tail: u64, was_damaged: bool) -> io::Result<()> {
        let header = Header {
            version: self.header.version + 1,
            intact_from: if was_damaged {
                tail
            } else {
                self.header.intact_from
            },
            tail,
            len: FRAMES_START,
            ..self.header
        };
        self.write(&header.encode(), header.position())?;
        self.handle.sync_data()?;
        *self = Self::existing(Arc::clone(&self.handle), header);
        // Frames below the tail do not count, so a file that stays long is harmless.
        let _ = self.handle.set_len(FRAMES_START);
        Ok(())
    }

    /// The header that the next sync writes, if it says something new.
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

    /// Writes some zeros of the next chunk. Returns the new length, which counts after a sync.
    pub(super) fn extend(&self, chunk_bytes: u64) -> io::Result<u64> {
        let missing = chunk_bytes - (self.len - FRAMES_START) % chunk_bytes;
        let step = missing.min(GROWTH_STEP_BYTES);
        self.write(&vec![0; step as usize], self.len)?;
        Ok(self.len + step)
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

    /// Syncs the [written](Self::write_frames) frames, which are those below `end`. `len` is the
    /// result of [`extend`](Self::extend). Returns the part of the file that is new for frames.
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
