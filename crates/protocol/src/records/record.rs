//! Single records, read from a batch that is in memory.
//!
//! This is for the broker's own topics, tests and tools. The records of clients pass through
//! unread.

use bytes::Bytes;

use super::batch::{BatchHeader, RecordBatch, TimestampType};
use super::compression::Compression;
use super::compression::decompress::{
    DECOMPRESSED_BYTES_MAX, DecompressError, decompress_shared, with_stream,
};
use super::encoding::{MalformedRecord, SliceSource, Source, read_head, read_header, skip_headers};

/// One record; key, value and headers are borrowed from the batch.
#[derive(Debug, Clone)]
pub struct Record<'a> {
    /// Offset in the log.
    pub offset: i64,
    /// Timestamp in ms: the record's own, or the batch's with `LogAppendTime`.
    pub timestamp: i64,
    /// The key, if there is one.
    pub key: Option<&'a [u8]>,
    /// The value, `None` in a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers, in the producer's order; keys may repeat.
    pub headers: Headers<'a>,
}

/// The records of one batch, decompressed.
#[derive(Debug, Clone)]
pub struct BatchRecords {
    header: BatchHeader,
    body: Bytes,
}

impl BatchRecords {
    /// Decompresses the records of `batch`; copies nothing if they are not compressed.
    ///
    /// # Errors
    /// If the compressed data is broken or expands to more than [`DECOMPRESSED_BYTES_MAX`].
    pub fn read(batch: &RecordBatch) -> Result<Self, DecompressError> {
        Self::read_within(batch, DECOMPRESSED_BYTES_MAX)
    }

    /// Like [`read`](Self::read), with a lower limit for the decompressed records.
    pub fn read_within(batch: &RecordBatch, bytes_max: u64) -> Result<Self, DecompressError> {
        let header = *batch.header();
        let codec = header.attributes.compression();
        // Compaction can leave an empty batch, which has no compressed stream.
        let body = if codec == Compression::None || header.record_count == 0 {
            batch.body().clone()
        } else {
            decompress_shared(codec, batch.body(), bytes_max.min(DECOMPRESSED_BYTES_MAX))?
        };
        Ok(Self { header, body })
    }

    /// Returns a key or value of one of the records as `Bytes` that share the batch's memory.
    ///
    /// # Panics
    /// If `field` is not a slice of these records.
    pub fn share(&self, field: &[u8]) -> Bytes {
        self.body.slice_ref(field)
    }

    /// Iterates over the records; ends after the first error.
    pub fn iter(&self) -> RecordIter<'_> {
        RecordIter {
            header: &self.header,
            source: SliceSource::new(&self.body),
            left: self.header.record_count,
        }
    }
}

impl<'a> IntoIterator for &'a BatchRecords {
    type Item = Result<Record<'a>, MalformedRecord>;
    type IntoIter = RecordIter<'a>;

    fn into_iter(self) -> RecordIter<'a> {
        self.iter()
    }
}

/// The first offset and timestamp of a record for which `is_wanted` is true. Needs no memory for
/// the decompressed batch. The search ends at an unreadable record.
pub fn find_record(
    batch: &RecordBatch,
    mut is_wanted: impl FnMut(i64, i64) -> bool,
) -> Option<(i64, i64)> {
    let header = batch.header();
    let codec = header.attributes.compression();
    with_stream(codec, batch.body(), DECOMPRESSED_BYTES_MAX, |stream| {
        for _ in 0..header.record_count {
            let head = read_head(stream).ok()?;
            skip_headers(stream, &head).ok()?;
            let offset = header.base_offset.saturating_add(head.offset_delta.into());
            let timestamp = timestamp_of(header, head.timestamp_delta).ok()?;
            if is_wanted(offset, timestamp) {
                return Some((offset, timestamp));
            }
        }
        None
    })
}

fn timestamp_of(header: &BatchHeader, delta: i64) -> Result<i64, MalformedRecord> {
    match header.attributes.timestamp_type() {
        TimestampType::LogAppendTime => Ok(header.max_timestamp),
        TimestampType::CreateTime => header
            .base_timestamp
            .checked_add(delta)
            .ok_or(MalformedRecord::TimestampDelta { delta }),
    }
}

/// Iterates over the records of a batch.
#[derive(Debug, Clone)]
pub struct RecordIter<'a> {
    header: &'a BatchHeader,
    source: SliceSource<'a>,
    left: i32,
}

impl<'a> RecordIter<'a> {
    fn read_next(&mut self) -> Result<Record<'a>, MalformedRecord> {
        let head = read_head(&mut self.source)?;
        let headers_len = head.headers_len(&self.source);
        let mut at_headers = self.source.clone();
        // Validate the headers here, so that `Headers` can yield them without errors.
        skip_headers(&mut self.source, &head)?;
        let headers = Headers {
            source: SliceSource::new(at_headers.field(headers_len)?),
            left: head.header_count,
        };
        let timestamp = timestamp_of(self.header, head.timestamp_delta)?;
        Ok(Record {
            offset: self
                .header
                .base_offset
                .saturating_add(i64::from(head.offset_delta)),
            timestamp,
            key: head.key,
            value: head.value,
            headers,
        })
    }
}

impl<'a> Iterator for RecordIter<'a> {
    type Item = Result<Record<'a>, MalformedRecord>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.left <= 0 {
            return None;
        }
        let record = self.read_next();
        self.left = if record.is_ok() { self.left - 1 } else { 0 };
        Some(record)
    }
}

impl std::iter::FusedIterator for RecordIter<'_> {}

/// Iterates over the headers of a record: key, which may be any bytes, and value.
#[derive(Debug, Clone)]
pub struct Headers<'a> {
    source: SliceSource<'a>,
    left: i32,
}

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a [u8], Option<&'a [u8]>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.left <= 0 {
            return None;
        }
        self.left -= 1;
        let end = u64::MAX;
        Some(read_header(&mut self.source, end).expect("the headers were read once before"))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left as usize, Some(self.left as usize))
    }
}

impl ExactSizeIterator for Headers<'_> {}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
