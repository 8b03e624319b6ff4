//! The segment that compaction writes. Its files have temporary names, and are removed after a
//! crash.

use std::{
    io::{self, IoSlice},
    sync::Arc,
};

use odradek_protocol::{Offset, records::RecordBatch};

use crate::{
    config::LogConfig,
    disk::DiskFile,
    error::{IoError, LogError},
    positions::BatchStart,
    scan::BatchAt,
    segment::{CLEANED_SUFFIX, Segment},
    segment_writer::SegmentWriter,
    state::LogState,
};

/// Batches are buffered up to this many bytes, and then written at once.
const WRITE_BYTES: usize = 512 << 10;

/// A segment being written. Its file names end in `.cleaned`.
pub(crate) struct Output {
    segment: Arc<Segment>,
    writer: SegmentWriter,
    /// Kept open until it is synced, so that the sync reports a failed write-back.
    file: Arc<dyn DiskFile>,
    /// The bytes that are not written yet.
    buffer: Vec<u8>,
    written: u64,
}

impl Output {
    /// Creates the files.
    pub(crate) fn create(state: &LogState, base: Offset, now_ms: i64) -> Result<Self, IoError> {
        let files = &state.context.files;
        let segment = Segment::create_as(files, state.dir(), base.0, CLEANED_SUFFIX)?;
        let segment = Arc::new(segment);
        Ok(Self {
            writer: SegmentWriter::new(Arc::clone(&segment), now_ms, None)?,
            file: segment.handle()?,
            buffer: Vec::new(),
            written: 0,
            segment,
        })
    }

    /// Appends a batch.
    pub(crate) fn push(&mut self, batch: &RecordBatch, config: &LogConfig) -> Result<(), IoError> {
        let header = *batch.header();
        let position = self.written + self.buffer.len() as u64;
        let end = position + header.total_len() as u64;
        // Recompression can make batches larger than they were.
        if u64::from(i32::MAX.unsigned_abs()) < end {
            let too_large = io::ErrorKind::FileTooLarge;
            return Err(self.segment.error("append to", too_large.into()));
        }
        self.buffer.extend_from_slice(&header.encode());
        self.buffer.extend_from_slice(batch.body());
        let position = position as u32;
        self.writer.reindex(&BatchAt { position, header }, config);
        if WRITE_BYTES <= self.buffer.len() {
            self.write()?;
        }
        Ok(())
    }

    /// Hands the bytes to the disk at once, and waits for the earlier ones. Otherwise the final
    /// sync would put the whole segment into the disk's queue, ahead of all other writers.
    fn write(&mut self) -> Result<(), IoError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let start = self.written;
        self.file
            .write_all_at(&mut [IoSlice::new(&self.buffer)], start)
            .map_err(|source| self.segment.error("append to", source))?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        self.file.start_writeback(start..self.written);
        self.file
            .await_writeback(0..start)
            .map_err(|source| self.segment.error("write back", source))
    }

    /// Completes the files of a segment that ends at `end_offset`, and makes their content durable.
    pub(crate) fn finish(&mut self, state: &LogState, end_offset: i64) -> Result<(), LogError> {
        self.write()?;
        let size = self.written as u32;
        let segment = &self.segment;
        segment.publish_size(size);
        segment.positions.truncate(BatchStart {
            relative_offset: segment.relative(end_offset),
            position: size,
        });
        self.writer.complete_files()?;
        segment.seal();
        // Sync the log and both indexes, because the indexes of a sealed segment are trusted.
        segment.sync().map_err(|error| state.poison(error))
    }

    /// The segment itself.
    pub(crate) fn segment(&self) -> &Arc<Segment> {
        &self.segment
    }
}
