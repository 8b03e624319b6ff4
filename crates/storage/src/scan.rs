//! Walking over the batches in a segment's file, header by header.
//!
//! A header walk reads little more than the headers. A verifying walk reads everything and compares
//! checksums. Both hold at most one window of the file in memory, for any batch size. Both check
//! lengths: a batch that does not end inside the file is an error.

use std::{io, ops::Range, path::PathBuf, sync::Arc};

use bytes::Bytes;
use odradek_protocol::records::{
    BatchError, BatchHeader, HEADER_LEN, RecordBatch, batch::NO_TIMESTAMP,
};

use crate::{
    disk::DiskFile,
    error::{IoError, ReadError},
    file_cache::CachedFile,
};

/// The size of each read of a verifying walk.
const WINDOW_BYTES: usize = 256 << 10;

/// The size of the first read of a header walk. The reads grow while batches stay small.
const SMALL_WINDOW_BYTES: usize = 4 << 10;

/// The most that a header walk reads at once.
const LARGE_WINDOW_BYTES: usize = 64 << 10;

/// The position in a batch from which the checksum covers it.
const CRC_COVERS_FROM: u64 = 21;

/// A batch in a segment's file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchAt {
    /// Where it starts, in bytes.
    pub(crate) position: u32,
    /// Its header.
    pub(crate) header: BatchHeader,
}

impl BatchAt {
    /// Where it ends, in bytes.
    pub(crate) fn end_position(&self) -> u32 {
        self.position + self.header.total_len() as u32
    }

    /// The largest timestamp of its records in ms; -1 if there are none, or none has one. The
    /// header of an empty batch is ignored: it describes records that compaction has removed.
    pub(crate) fn max_timestamp(&self) -> i64 {
        match self.header.record_count {
            0 => NO_TIMESTAMP,
            _ => self.header.max_timestamp,
        }
    }
}

/// Walks from batch to batch.
#[derive(Debug)]
pub(crate) struct BatchWalk {
    /// For the path in errors.
    cached: Option<Arc<CachedFile>>,
    file: Arc<dyn DiskFile>,
    position: u64,
    end: u64,
    /// Batches from here on are verified.
    verify_from: u64,
    window: Vec<u8>,
    window_start: u64,
    /// Bytes to read when the next header is not in the window.
    header_window: usize,
}

impl BatchWalk {
    /// Reads headers between these positions. A batch must start at the first one.
    pub(crate) fn headers(
        file: &Arc<CachedFile>,
        positions: Range<u32>,
    ) -> Result<Self, ReadError> {
        let end = positions.end;
        Self::verified_from(file, positions, end)
    }

    /// As [`headers`](Self::headers), and verifies the checksum of every batch that starts at or
    /// after `verify_from`.
    pub(crate) fn verified_from(
        cached: &Arc<CachedFile>,
        positions: Range<u32>,
        verify_from: u32,
    ) -> Result<Self, ReadError> {
        let file = cached
            .handle()
            .map_err(|source| io_error(cached.path(), source))?;
        Ok(Self {
            cached: Some(Arc::clone(cached)),
            verify_from: u64::from(verify_from),
            ..Self::verifying(file, u64::from(positions.start)..u64::from(positions.end))
        })
    }

    /// Verifies all batches between these positions of an open file. Errors have no path.
    pub(crate) fn verifying(file: Arc<dyn DiskFile>, positions: Range<u64>) -> Self {
        Self {
            cached: None,
            file,
            position: positions.start,
            end: positions.end,
            verify_from: 0,
            window: Vec::new(),
            window_start: 0,
            header_window: SMALL_WINDOW_BYTES,
        }
    }

    /// As [`verifying`](Self::verifying), but reads only the headers.
    pub(crate) fn trusting(file: Arc<dyn DiskFile>, positions: Range<u64>) -> Self {
        Self {
            verify_from: positions.end,
            ..Self::verifying(file, positions)
        }
    }

    /// The position of the next batch; after an error, the position of the bad batch.
    pub(crate) fn position(&self) -> u32 {
        self.position as u32
    }

    /// Moves the walk back to a batch that it has just passed.
    pub(crate) fn back_to(&mut self, batch: &BatchAt) {
        self.position = u64::from(batch.position);
    }

    /// Moves the walk to any position.
    pub(crate) fn move_to(&mut self, position: u32) {
        self.position = u64::from(position);
    }

    /// Changes the end of a header walk.
    pub(crate) fn end_at(&mut self, position: u32) {
        self.end = u64::from(position);
        self.verify_from = self.end;
    }

    /// Verifies the checksum of every batch from now on.
    pub(crate) const fn verify_checksums(&mut self) {
        self.verify_from = 0;
    }

    /// The header of the next batch, without a check of its length or its checksum.
    pub(crate) fn peek(&mut self) -> Result<Option<BatchHeader>, ReadError> {
        match self.end.saturating_sub(self.position) {
            0 => Ok(None),
            left => self.header(left as usize).map(Some),
        }
    }

    /// Reads a batch that the walk has just returned.
    pub(crate) fn read(&mut self, batch: &BatchAt) -> Result<RecordBatch, ReadError> {
        let positions = u64::from(batch.position)..u64::from(batch.end_position());
        let bytes = self.bytes_at(positions, WINDOW_BYTES)?;
        let bytes = bytes.get(..batch.header.total_len()).unwrap_or(bytes);
        RecordBatch::parse(&Bytes::copy_from_slice(bytes)).map_err(|error| self.corrupt(error))
    }

    /// Verifies a batch that a header walk has just returned.
    pub(crate) fn has_right_crc(&mut self, batch: &BatchAt) -> Result<bool, ReadError> {
        self.back_to(batch);
        let verified = self.verify_crc(&batch.header);
        self.move_to(batch.end_position());
        match verified {
            Err(ReadError::Corrupt { .. }) => Ok(false),
            verified => verified.map(|()| true),
        }
    }

    /// Tries every position from the current one, and returns the first valid batch that `fits`.
    pub(crate) fn search(
        &mut self,
        fits: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<BatchAt>, ReadError> {
        for position in self.position..=self.end.saturating_sub(HEADER_LEN as u64) {
            let bytes = self.bytes_at(position..position + HEADER_LEN as u64, WINDOW_BYTES)?;
            if BatchHeader::parse(bytes).is_ok_and(|header| fits(&header)) {
                self.position = position;
                match self.next_batch() {
                    Err(ReadError::Corrupt { .. }) => {}
                    found => return found,
                }
            }
        }
        Ok(None)
    }

    /// The next batch; `None` at the end. After an error the walk stays where it is.
    pub(crate) fn next_batch(&mut self) -> Result<Option<BatchAt>, ReadError> {
        let left = self.end - self.position.min(self.end);
        if left == 0 {
            return Ok(None);
        }
        let header = self.header(left as usize)?;
        let len = header.total_len();
        if left < len as u64 {
            let error = BatchError::Incomplete {
                needed: len,
                available: left as usize,
            };
            return Err(self.corrupt(error));
        }
        if self.verify_from <= self.position {
            self.verify_crc(&header)?;
        }
        let position = self.position();
        self.position += len as u64;
        // Read many small batches at once. After a large batch, read only the next header.
        self.header_window = if len < SMALL_WINDOW_BYTES {
            (2 * self.header_window).clamp(SMALL_WINDOW_BYTES, LARGE_WINDOW_BYTES)
        } else {
            HEADER_LEN
        };
        Ok(Some(BatchAt { position, header }))
    }

    /// As [`next_batch`](Self::next_batch). An impossible base offset is read as `offset`.
    pub(crate) fn next_batch_at(&mut self, offset: i64) -> Result<Option<BatchAt>, ReadError> {
        if let Err(ReadError::Corrupt {
            source: BatchError::InvalidBaseOffset { .. },
            ..
        }) = self.peek()
            && let Some(header) = self
                .window
                .get_mut((self.position - self.window_start) as usize..)
            && let Some(field) = header.first_chunk_mut()
        {
            *field = offset.to_be_bytes();
        }
        self.next_batch()
    }

    fn header(&mut self, left: usize) -> Result<BatchHeader, ReadError> {
        let read_ahead = if self.verify_from <= self.position {
            WINDOW_BYTES
        } else {
            self.header_window
        };
        let end = self.position + HEADER_LEN.min(left) as u64;
        let bytes = self.bytes_at(self.position..end, read_ahead)?;
        let parsed = BatchHeader::parse(bytes.get(..left).unwrap_or(bytes));
        parsed.map_err(|error| self.corrupt(error))
    }

    fn verify_crc(&mut self, header: &BatchHeader) -> Result<(), ReadError> {
        let end = self.position + header.total_len() as u64;
        let mut at = self.position + CRC_COVERS_FROM;
        let mut crc = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
        while at < end {
            let bytes = self.bytes_at(at..at + 1, WINDOW_BYTES)?;
            let piece = bytes.get(..(end - at) as usize).unwrap_or(bytes);
            if piece.is_empty() {
                let available = (at - self.position) as usize;
                let needed = header.total_len();
                return Err(self.corrupt(BatchError::Incomplete { needed, available }));
            }
            crc.update(piece);
            at += piece.len() as u64;
        }
        let computed = crc.finalize() as u32;
        if computed == header.crc {
            Ok(())
        } else {
            Err(self.corrupt(BatchError::CrcMismatch {
                stored: header.crc,
                computed,
            }))
        }
    }

    /// The bytes in the window from the start of `range`: at least `range`, unless the file ends.
    /// If they are not there, moves the window and reads `read_ahead` bytes.
    fn bytes_at(&mut self, range: Range<u64>, read_ahead: usize) -> Result<&[u8], ReadError> {
        let position = range.start;
        let wanted = (range.end - range.start) as usize;
        let window_end = self.window_start + self.window.len() as u64;
        let inside = self.window_start <= position && range.end <= window_end;
        if !inside {
            let left = usize::try_from(self.end.saturating_sub(position)).unwrap_or(usize::MAX);
            self.window.resize(read_ahead.max(wanted).min(left), 0);
            let read = self
                .file
                .read_at(&mut self.window, position)
                .map_err(|source| io_error(self.path(), source))?;
            self.window.truncate(read);
            self.window_start = position;
        }
        let skip = (position - self.window_start) as usize;
        Ok(self.window.get(skip..).unwrap_or_default())
    }

    fn path(&self) -> PathBuf {
        self.cached.as_ref().map_or_default(|it| it.path())
    }

    /// The error for corruption at the position of the walk.
    pub(crate) fn corrupt(&self, source: BatchError) -> ReadError {
        ReadError::Corrupt {
            path: self.path(),
            position: self.position,
            source,
        }
    }
}

fn io_error(path: PathBuf, source: io::Error) -> ReadError {
    ReadError::Io(IoError {
        action: "read",
        path,
        source,
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use odradek_protocol::records::BatchBuilder;

    use super::*;
    use crate::{
        disk::{OpenMode, RealDisk},
        file_cache::FileCache,
    };

    fn file_of(bytes: &[u8]) -> (tempfile::TempDir, Arc<CachedFile>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("batches.log");
        std::fs::write(&path, bytes).unwrap();
        let files = FileCache::new(Arc::new(RealDisk), 8);
        (dir, files.file(path, OpenMode::Read))
    }

    /// Batches with values of these sizes, one record each, at offsets 0, 1, 2, …
    fn batches(value_sizes: &[usize]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (offset, size) in value_sizes.iter().enumerate() {
            let batch = BatchBuilder::new()
                .base_offset(offset as i64)
                .record(0, None, Some(&vec![b'x'; *size]))
                .build();
            bytes.extend(batch.to_bytes());
        }
        bytes
    }

    fn offsets(walk: &mut BatchWalk) -> Result<Vec<i64>, ReadError> {
        let mut offsets = Vec::new();
        while let Some(batch) = walk.next_batch()? {
            offsets.push(batch.header.base_offset);
        }
        Ok(offsets)
    }

    #[test]
    fn both_walks_visit_every_batch_whatever_its_size() {
        let sizes = [10, 5_000, 20, 30, 300_000, 1, 4_000, 4_096, 600_000, 2];
        let bytes = batches(&sizes);
        let (_dir, file) = file_of(&bytes);
        let all: Vec<i64> = (0..sizes.len() as i64).collect();
        let end = bytes.len() as u32;
        assert_eq!(
            offsets(&mut BatchWalk::headers(&file, 0..end).unwrap()).unwrap(),
            all
        );
        assert_eq!(
            offsets(&mut BatchWalk::verified_from(&file, 0..end, 0).unwrap()).unwrap(),
            all
        );
    }

    #[test]
    fn a_walk_stops_at_a_torn_batch_and_says_where() {
        let bytes = batches(&[100, 100, 100]);
        let third = bytes.len() / 3 * 2;
        for len in [
            third + 1,
            third + HEADER_LEN - 1,
            third + HEADER_LEN,
            bytes.len() - 1,
        ] {
            let (_dir, file) = file_of(&bytes[..len]);
            let mut walk = BatchWalk::headers(&file, 0..len as u32).unwrap();
            let error = offsets(&mut walk).unwrap_err();
            assert!(matches!(
                error,
                ReadError::Corrupt { position, source: BatchError::Incomplete { .. }, .. }
                    if position == third as u64
            ));
            assert_eq!(walk.position() as usize, third);
        }
    }

    #[test]
    fn only_the_verifying_walk_notices_a_flipped_bit_in_a_body() {
        let mut bytes = batches(&[100, 400_000, 100]);
        let flipped = bytes.len() - 1000;
        bytes[flipped] ^= 1;
        let (_dir, file) = file_of(&bytes);
        let end = bytes.len() as u32;
        assert_eq!(
            offsets(&mut BatchWalk::headers(&file, 0..end).unwrap()).unwrap(),
            [0, 1, 2]
        );
        let error = offsets(&mut BatchWalk::verified_from(&file, 0..end, 0).unwrap()).unwrap_err();
        assert!(matches!(
            error,
            ReadError::Corrupt {
                source: BatchError::CrcMismatch { .. },
                ..
            }
        ));
    }

    #[test]
    fn zeros_behind_the_last_batch_are_no_batch() {
        let mut bytes = batches(&[100]);
        bytes.extend([0; 200]);
        let (_dir, file) = file_of(&bytes);
        let mut walk = BatchWalk::verified_from(&file, 0..bytes.len() as u32, 0).unwrap();
        assert!(offsets(&mut walk).is_err());
    }
}
