//! Allocates space in the file of the [journal](super), and buffers the writes until the next
//! fsync. No I/O.
//!
//! The file consists of fixed-size *chunks*, which are reused like a ring buffer. A chunk holds
//! *frames*: groups of *entries* (copies of appends) that are written together. Frames fill one
//! chunk, and then the one that has been free longest, so that no old record stays for ever. Their
//! order in the file does not matter, because recovery sorts them by sequence number. A chunk is
//! free again when the logs of all its frames are flushed.
//!
//! **Invariant:** an entry is accepted only if preallocated space is reserved for it. So a full
//! disk can fail the write of a frame only on a copy-on-write file system.

use std::{collections::VecDeque, mem, ops::Range};

use super::format::{BLOCK_BYTES, FRAME_HEAD_BYTES};

/// The frames that wait in memory fill at most about this many chunks.
pub(super) const QUEUED_CHUNKS_MAX: u64 = 8;

/// A frame that is not written yet.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) position: u64,
    pub(super) sequence: u64,
    /// Space for the frame's header, followed by the entries.
    pub(super) bytes: Vec<u8>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Ring {
    chunk_bytes: u64,
    /// The file positions of the chunks that have no frame which a replay needs.
    free: VecDeque<u64>,
    /// The positions of the other chunks, the oldest first, each with its last sequence number.
    used: VecDeque<(u64, u64)>,
    /// The byte range of the newest chunk that follows its closed frames.
    remaining: Range<u64>,
    /// The frame that still accepts entries.
    open: Option<Frame>,
    /// The complete frames that wait for their write.
    closed: Vec<Frame>,
    next_sequence: u64,
    /// The memory of a written frame, for the next one.
    spare: Vec<u8>,
}

impl Ring {
    /// A ring without chunks.
    pub(super) fn new(chunk_bytes: u64, next_sequence: u64) -> Self {
        Self {
            chunk_bytes,
            next_sequence,
            ..Self::default()
        }
    }

    /// Adds the chunks in a newly preallocated byte range of the file.
    pub(super) fn grow(&mut self, positions: Range<u64>) {
        self.free
            .extend(positions.step_by(self.chunk_bytes as usize));
    }

    /// The numbers of used and of free chunks.
    pub(super) fn chunks(&self) -> (u64, u64) {
        (self.used.len() as u64, self.free.len() as u64)
    }

    /// The frame to which the caller may add this many bytes. `None` if the file or the buffer is
    /// full, or the bytes exceed a chunk.
    pub(super) fn frame_for(&mut self, bytes: usize) -> Option<&mut Frame> {
        let fits = |space: &Range<u64>, len: usize| (len + bytes) as u64 <= space.end - space.start;
        let open = self.open.as_ref();
        if open.is_some_and(|it| fits(&self.remaining, it.bytes.len())) {
            return self.open.as_mut();
        }
        let sequence = self.close();
        if self.is_buffer_full() || !fits(&(0..self.chunk_bytes), FRAME_HEAD_BYTES) {
            return None;
        }
        if !fits(&self.remaining, FRAME_HEAD_BYTES) {
            let chunk = self.free.pop_front()?;
            self.used.push_back((chunk, sequence));
            self.remaining = chunk..chunk + self.chunk_bytes;
        }
        self.used.back_mut()?.1 = sequence;
        self.next_sequence += 1;
        let mut bytes = mem::take(&mut self.spare);
        bytes.clear();
        bytes.resize(FRAME_HEAD_BYTES, 0);
        Some(self.open.insert(Frame {
            position: self.remaining.start,
            sequence,
            bytes,
        }))
    }

    /// Whether no further frame may wait in memory.
    pub(super) fn is_buffer_full(&self) -> bool {
        let queued: usize = self.closed.iter().map(|it| it.bytes.len()).sum();
        QUEUED_CHUNKS_MAX * self.chunk_bytes <= queued as u64
    }

    /// Takes back the memory of frames that are written.
    pub(super) fn recycle(&mut self, frames: Vec<Frame>) {
        let buffers = frames.into_iter().map(|it| it.bytes);
        if let Some(largest) = buffers.max_by_key(Vec::capacity) {
            self.spare = largest;
        }
    }

    /// Ends the open frame. Returns the sequence number of the frame for the next entry.
    pub(super) fn close(&mut self) -> u64 {
        if let Some(frame) = self.open.take() {
            self.remaining.start += (frame.bytes.len() as u64).next_multiple_of(BLOCK_BYTES);
            self.closed.push(frame);
        }
        self.next_sequence
    }

    pub(super) fn has_frames(&self) -> bool {
        self.open.is_some() || !self.closed.is_empty()
    }

    /// Takes all frames that are not written yet.
    pub(super) fn take(&mut self) -> Vec<Frame> {
        self.close();
        mem::take(&mut self.closed)
    }

    /// Queues frames again after their write has failed.
    pub(super) fn put_back(&mut self, frames: Vec<Frame>) {
        self.closed.splice(..0, frames);
    }

    /// Frees the chunks whose frames all have sequence numbers below `tail`.
    pub(super) fn release(&mut self, tail: u64) {
        while let Some((chunk, _)) = self.used.pop_front_if(|it| it.1 < tail) {
            self.free.push_back(chunk);
        }
        if self.used.is_empty() {
            self.remaining = 0..0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn no_frame_overwrites_a_needed_one_or_leaves_the_file() {
        const CHUNK: u64 = 4 * BLOCK_BYTES;
        let mut random = fastrand::Rng::with_seed(1);
        let mut ring = Ring::new(CHUNK, 5);
        let mut len = 0;
        let mut tail = 5;
        let mut blocks = BTreeMap::new();
        let mut next = 5;
        let mut refused = 0;
        for _ in 0..20_000 {
            match random.u32(..20) {
                0 if len < 6 * CHUNK => {
                    ring.grow(len..len + CHUNK);
                    len += CHUNK;
                }
                1 => {
                    tail = random.u64(tail..=next);
                    ring.release(tail);
                }
                2 => _ = ring.close(),
                3..8 => {
                    for frame in ring.take() {
                        assert_eq!(frame.sequence, next);
                        next += 1;
                        let end = frame.position + frame.bytes.len() as u64;
                        assert!(end <= len && frame.position.is_multiple_of(BLOCK_BYTES));
                        for block in frame.position / BLOCK_BYTES..end.div_ceil(BLOCK_BYTES) {
                            let old = blocks.insert(block, frame.sequence);
                            assert!(old < Some(tail), "frame {old:?} is needed");
                        }
                    }
                }
                _ => {
                    let bytes = random.usize(..6000);
                    match ring.frame_for(bytes) {
                        Some(frame) => frame.bytes.extend(vec![0; bytes]),
                        None => refused += 1,
                    }
                }
            }
        }
        assert!(1000 < next && 100 < refused, "{next}, {refused}");
    }

    #[test]
    fn a_disk_that_hangs_does_not_fill_the_memory() {
        let mut ring = Ring::new(BLOCK_BYTES, 0);
        ring.grow(0..100 * BLOCK_BYTES);
        while let Some(frame) = ring.frame_for(1000) {
            frame.bytes.extend([0; 1000]);
        }
        assert!(ring.take().len() as u64 <= QUEUED_CHUNKS_MAX + 1);
        assert!(ring.frame_for(1000).is_some());
    }
}
