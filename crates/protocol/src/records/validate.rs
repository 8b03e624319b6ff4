//! The checks that a leader makes before it appends a producer's batch.
//!
//! Every reader of the log relies on these checks: replicas, consumers and compaction. The walk
//! over the records allocates nothing and takes a few ns per record. Compressed records are
//! decompressed during the walk and then discarded. A failure is Kafka's `INVALID_RECORD`.
//!
//! [`RecordBatch::verify_crc`] checks the checksum first. The log checks the limits on size and
//! timestamps, and the producer's sequence.

use super::batch::{BatchHeader, RecordBatch, TimestampType};
use super::compression::Compression;
use super::compression::decompress::{DECOMPRESSED_BYTES_MAX, DecompressError, with_stream};
use super::encoding::{MalformedRecord, SliceSource, Source, read_head, skip_headers};

/// A topic's rules for every record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RecordRules {
    /// Every record needs a key, as on a compacted topic.
    pub require_keys: bool,
}

/// The timestamps that validation found in a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordStats {
    /// The smallest timestamp of all records, in ms.
    pub min_timestamp: i64,
    /// The largest timestamp of all records, in ms. The header's may differ: see
    /// [`RecordBatch::set_max_timestamp`].
    pub max_timestamp: i64,
    /// Offset of the first record with the largest timestamp, minus the base offset.
    pub max_timestamp_delta: i32,
}

/// Why a producer's batch is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Only brokers write control batches.
    #[error("a producer may not write control records")]
    ControlBatch,
    /// Producers leave the base offset to the leader.
    #[error("base offset is {base_offset}, but a producer must send 0")]
    BaseOffset {
        /// The base offset found.
        base_offset: i64,
    },
    /// The batch is empty, or does not have exactly one record for each offset.
    #[error("record count {record_count} does not fit last offset delta {last_offset_delta}")]
    RecordCount {
        /// The count found.
        record_count: i32,
        /// The delta found.
        last_offset_delta: i32,
    },
    /// An idempotent producer has to number its records.
    #[error("producer id {producer_id} comes with sequence {base_sequence} and epoch {epoch}")]
    Sequence {
        /// The producer id found.
        producer_id: i64,
        /// The producer epoch found.
        epoch: i16,
        /// The sequence number found.
        base_sequence: i32,
    },
    /// A record cannot be read.
    #[error("record {index} is malformed: {problem}")]
    Malformed {
        /// Index of the record in the batch, from 0.
        index: i32,
        /// The reason why the record cannot be read.
        #[source]
        problem: MalformedRecord,
    },
    /// A record's offset does not follow that of the record before.
    #[error("record {index} has offset delta {offset_delta}")]
    OffsetDelta {
        /// Index of the record in the batch, from 0. The offset delta should equal it.
        index: i32,
        /// The delta found.
        offset_delta: i32,
    },
    /// A record has no key on a topic that needs one.
    #[error("record {index} has no key, which a compacted topic needs")]
    MissingKey {
        /// Index of the record in the batch, from 0.
        index: i32,
    },
    /// Bytes follow the last record.
    #[error("bytes follow the last record")]
    TrailingBytes,
    /// The compressed data is broken after the last record.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
}

impl RecordError {
    /// Index of the faulty record in the batch, from 0, if a single record caused the error
    /// (KIP-467).
    pub fn record_index(&self) -> Option<i32> {
        match self {
            Self::Malformed { index, .. }
            | Self::OffsetDelta { index, .. }
            | Self::MissingKey { index } => Some(*index),
            _ => None,
        }
    }
}

/// Checks the header and every record of a batch that a producer sent.
///
/// # Errors
/// The first problem found.
pub fn validate_records(
    batch: &RecordBatch,
    rules: RecordRules,
) -> Result<RecordStats, RecordError> {
    validate_records_within(batch, rules, DECOMPRESSED_BYTES_MAX)
}

/// Like [`validate_records`], with a lower limit for the decompressed records.
///
/// # Errors
/// The first problem found.
pub fn validate_records_within(
    batch: &RecordBatch,
    rules: RecordRules,
    bytes_max: u64,
) -> Result<RecordStats, RecordError> {
    let bytes_max = bytes_max.min(DECOMPRESSED_BYTES_MAX);
    let header = batch.header();
    check_header(header)?;
    match header.attributes.compression() {
        Compression::None => {
            let mut source = SliceSource::new(batch.body());
            let stats = check_records(&mut source, header, rules)?;
            if source.is_at_end() {
                Ok(stats)
            } else {
                Err(RecordError::TrailingBytes)
            }
        }
        codec => with_stream(codec, batch.body(), bytes_max, |stream| {
            let stats = check_records(stream, header, rules)?;
            // Read to the end of the compressed stream, to be sure that nothing is missing or left
            // over.
            if stream.unread().is_empty() && !stream.refill()? {
                Ok(stats)
            } else {
                Err(RecordError::TrailingBytes)
            }
        }),
    }
}

fn check_header(header: &BatchHeader) -> Result<(), RecordError> {
    let &BatchHeader {
        base_offset,
        record_count,
        last_offset_delta,
        ..
    } = header;
    if header.attributes.is_control() {
        return Err(RecordError::ControlBatch);
    }
    if base_offset != 0 {
        return Err(RecordError::BaseOffset { base_offset });
    }
    if record_count == 0 || record_count - 1 != last_offset_delta {
        return Err(RecordError::RecordCount {
            record_count,
            last_offset_delta,
        });
    }
    if header.has_producer_id() && (header.base_sequence < 0 || header.producer_epoch < 0) {
        return Err(RecordError::Sequence {
            producer_id: header.producer_id,
            epoch: header.producer_epoch,
            base_sequence: header.base_sequence,
        });
    }
    Ok(())
}

fn check_records(
    source: &mut impl Source,
    header: &BatchHeader,
    rules: RecordRules,
) -> Result<RecordStats, RecordError> {
    let mut min_delta = i64::MAX;
    let mut max_delta = i64::MIN;
    let mut max_timestamp_delta = 0;
    for index in 0..header.record_count {
        let malformed = |problem| RecordError::Malformed { index, problem };
        let head = read_head(source).map_err(malformed)?;
        if head.offset_delta != index {
            return Err(RecordError::OffsetDelta {
                index,
                offset_delta: head.offset_delta,
            });
        }
        if rules.require_keys && head.key.is_none() {
            return Err(RecordError::MissingKey { index });
        }
        skip_headers(source, &head).map_err(malformed)?;
        let delta = head.timestamp_delta;
        if header.base_timestamp.checked_add(delta).is_none() {
            return Err(malformed(MalformedRecord::TimestampDelta { delta }));
        }
        min_delta = min_delta.min(delta);
        if max_delta < delta {
            max_delta = delta;
            max_timestamp_delta = index;
        }
    }
    Ok(match header.attributes.timestamp_type() {
        TimestampType::CreateTime => RecordStats {
            min_timestamp: header.base_timestamp + min_delta,
            max_timestamp: header.base_timestamp + max_delta,
            max_timestamp_delta,
        },
        TimestampType::LogAppendTime => RecordStats {
            min_timestamp: header.max_timestamp,
            max_timestamp: header.max_timestamp,
            max_timestamp_delta: 0,
        },
    })
}

#[cfg(test)]
#[path = "validate_tests.rs"]
mod tests;
