//! The types of an append, and the validation of its requests. Requests are appended in groups.
//!
//! The checks here do not need the log. The steps that need it come later, in
//! [`Log::append_group`](crate::log::Log::append_group): offsets, the producer's sequence, and
//! whether a new segment is due.

use bytes::Bytes;
use odradek_protocol::{
    LeaderEpoch,
    records::{
        BatchError, Batches, RecordBatch, RecordRules, TimestampType,
        batch::NO_TIMESTAMP,
        recompress::{RecompressError, recompress},
        validate_records_within,
    },
};
use smallvec::SmallVec;

use crate::{
    config::LogConfig, error::AppendError, producer_state::Confirmation, writeback::DirtyRange,
};

/// The source of the appended records. It decides which broker assigns the offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer: this replica is the leader, checks everything and assigns offsets.
    Client,
    /// The partition's leader: the batches already have offsets and epochs. This replica only
    /// checks that they continue its log.
    Leader,
}

/// The values that all requests of one group share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendContext {
    /// The source of the records.
    pub origin: AppendOrigin,
    /// The current leader epoch. A leader writes it into the batches of clients. A follower skips
    /// batches of later epochs.
    pub leader_epoch: LeaderEpoch,
    /// The time now, in ms since the Unix epoch.
    pub now_ms: i64,
}

/// One partition's part of one produce (or follower fetch) request.
#[derive(Debug, Clone)]
pub struct AppendRequest {
    /// The record set: a slice of the frame that it came in.
    pub records: Bytes,
    /// The leader's knowledge about the records' transaction. A follower ignores it.
    pub admission: Admission,
    /// The producer's batch before this one may have been refused. Then a producer that the log
    /// does not know must start at sequence 0; otherwise it may start anywhere.
    pub follows_unacknowledged: bool,
    /// Each transaction of the producer has its own epoch, so the batch after a marker has sequence
    /// 0 (KIP-890). Otherwise a marker says nothing about the sequence.
    pub has_epoch_per_transaction: bool,
}

impl AppendRequest {
    /// A plain request, with no further information about the records.
    pub fn new(records: Bytes) -> Self {
        Self {
            records,
            admission: Admission::AsItSays,
            follows_unacknowledged: false,
            has_epoch_per_transaction: false,
        }
    }
}

/// The role of a record set in a transaction. It decides which checks the leader makes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The batch header decides. A transactional batch must belong to a transaction that is already
    /// open in this partition.
    AsItSays,
    /// A producer's batch that may begin a transaction in this partition.
    Transaction(Confirmation),
    /// Like `Transaction`, for records that the broker writes on behalf of a producer. They have no
    /// sequence numbers of their own. Without a confirmation, the transaction must already be open
    /// in this partition.
    Staged(Option<Confirmation>),
    /// The end of a transaction, from its coordinator.
    Marker {
        /// Each transaction of the producer has its own epoch, and the marker has a higher one
        /// (KIP-890).
        raises_epoch: bool,
    },
}

impl Admission {
    pub(crate) const fn confirmation(self) -> Option<Confirmation> {
        match self {
            Self::Transaction(confirmation) => Some(confirmation),
            Self::Staged(confirmation) => confirmation,
            Self::AsItSays | Self::Marker { .. } => None,
        }
    }
}

/// The result of appending a group. Its acknowledgement may have to
/// [wait for a sync](crate::read::LogView::unsynced_from).
#[derive(Debug)]
pub struct AppendOutcome {
    /// One result for each request, in the same order.
    pub results: AppendResults,
    /// The parts of the log that are ready for writeback.
    pub dirty: Vec<DirtyRange>,
}

/// The results of a group. Most groups have one request.
pub type AppendResults = SmallVec<Result<Appended, AppendError>, 1>;

/// Where one request's records are in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// The append time given to all records, in ms, if the topic uses `LogAppendTime`.
    pub log_append_time_ms: Option<i64>,
    /// The first offset of the log at that time.
    pub log_start_offset: i64,
    /// The records were appended by an earlier request already, at these offsets (KIP-98).
    pub duplicate: bool,
}

/// The batches of one request, after the checks that do not need the log. A client sends one batch,
/// a leader any number.
pub(crate) type CheckedBatches = SmallVec<RecordBatch, 1>;

/// Checks one request. The checksum of every batch is compared here, and never again.
pub(crate) fn check(
    request: &AppendRequest,
    config: &LogConfig,
    context: AppendContext,
) -> Result<CheckedBatches, AppendError> {
    match context.origin {
        AppendOrigin::Client if matches!(request.admission, Admission::Marker { .. }) => {
            check_marker(&request.records)
        }
        AppendOrigin::Client => check_client(&request.records, config, context.now_ms),
        AppendOrigin::Leader => check_leader(&request.records, context.leader_epoch),
    }
}

fn check_client(
    records: &Bytes,
    config: &LogConfig,
    now_ms: i64,
) -> Result<CheckedBatches, AppendError> {
    let mut batches = Batches::new(records.clone());
    let Some(first) = batches.next() else {
        return Err(AppendError::NotOneBatch { found: 0 });
    };
    let mut batch = first.map_err(AppendError::MalformedBatch)?;
    if batches.next().is_some() {
        return Err(AppendError::NotOneBatch { found: 2 });
    }
    // Cheap checks first, then the one pass over all bytes.
    check_size(batch.header().total_len(), config)?;
    batch.verify_crc().map_err(AppendError::MalformedBatch)?;
    let rules = RecordRules {
        require_keys: config.cleanup_compact,
    };
    // Only compaction needs all records of a batch in memory.
    let bytes_max = if config.cleanup_compact {
        config.decompressed_bytes_max
    } else {
        u64::MAX
    };
    let stats =
        validate_records_within(&batch, rules, bytes_max).map_err(AppendError::InvalidRecord)?;
    if batch.header().attributes.timestamp_type() == TimestampType::LogAppendTime {
        return Err(AppendError::ClaimsLogAppendTime);
    }
    match config.timestamp_type {
        TimestampType::LogAppendTime => {
            batch.set_max_timestamp(TimestampType::LogAppendTime, now_ms);
        }
        TimestampType::CreateTime => {
            check_timestamp(stats.min_timestamp, config, now_ms)?;
            check_timestamp(stats.max_timestamp, config, now_ms)?;
            // A producer that got the maximum wrong would mislead the time index.
            batch.set_max_timestamp(TimestampType::CreateTime, stats.max_timestamp);
        }
    }
    Ok(SmallVec::from([with_codec_of_topic(batch, config)?]))
}

fn check_size(size: usize, config: &LogConfig) -> Result<(), AppendError> {
    if u64::from(config.max_message_bytes) < size as u64 {
        return Err(AppendError::RecordTooLarge {
            size,
            limit: config.max_message_bytes,
        });
    }
    if u64::from(config.segment_bytes) < size as u64 {
        return Err(AppendError::RecordListTooLarge {
            size,
            limit: config.segment_bytes,
        });
    }
    Ok(())
}

/// Applies `compression.type`. As in Kafka, a batch that has the codec already keeps its level, and
/// the limits on the size also apply to the result.
fn with_codec_of_topic(batch: RecordBatch, config: &LogConfig) -> Result<RecordBatch, AppendError> {
    let codec = batch.header().attributes.compression();
    let Some(target) = config.compression.filter(|target| target.codec != codec) else {
        return Ok(batch);
    };
    let limit = config.max_message_bytes;
    let batch = recompress(&batch, target, limit).map_err(|error| match error {
        RecompressError::Decompress(error) => AppendError::InvalidRecord(error.into()),
        RecompressError::TooLarge { size } => AppendError::RecordTooLarge { size, limit },
    })?;
    check_size(batch.header().total_len(), config)?;
    Ok(batch)
}

/// Only parses the control batch, because the broker has built it itself.
fn check_marker(records: &Bytes) -> Result<CheckedBatches, AppendError> {
    let batch = RecordBatch::parse(records).map_err(AppendError::MalformedBatch)?;
    Ok(SmallVec::from([batch]))
}

/// A timestamp must be within the topic's limits around `now_ms` (KIP-937). A missing timestamp is
/// accepted.
fn check_timestamp(timestamp: i64, config: &LogConfig, now_ms: i64) -> Result<(), AppendError> {
    let earliest = now_ms.saturating_sub(config.timestamp_before_max_ms);
    let latest = now_ms.saturating_add(config.timestamp_after_max_ms);
    if timestamp == NO_TIMESTAMP || (earliest..=latest).contains(&timestamp) {
        Ok(())
    } else {
        Err(AppendError::InvalidTimestamp {
            timestamp,
            earliest,
            latest,
        })
    }
}

/// The leader validated these batches when it appended them, but the bytes may have been corrupt in
/// transit. An incomplete batch at the end is normal: the fetch cut it off.
fn check_leader(records: &Bytes, leader_epoch: LeaderEpoch) -> Result<CheckedBatches, AppendError> {
    let mut checked = CheckedBatches::new();
    for batch in Batches::new(records.clone()) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(BatchError::Incomplete { .. }) => break,
            Err(error) => return Err(AppendError::MalformedBatch(error)),
        };
        // Written by a leader that this replica does not follow yet (KAFKA-18723).
        if leader_epoch.0 < batch.header().partition_leader_epoch {
            break;
        }
        batch.verify_crc().map_err(AppendError::MalformedBatch)?;
        // The checksum does not cover the base offset. If two batches overlap, either may be wrong,
        // so neither is appended.
        let base_offset = batch.header().base_offset;
        if let Some(log_end_offset) = checked.last().map(|last| last.header().next_offset())
            && base_offset < log_end_offset
        {
            return Err(AppendError::OutOfOrderOffsets {
                base_offset,
                log_end_offset,
            });
        }
        // No checksum covers the epoch, so a change of the epoch may be corruption. The append ends
        // before the change, so that the leader checks the earlier epoch at the next fetch.
        let epoch = batch.header().partition_leader_epoch;
        if checked
            .last()
            .is_some_and(|last| epoch != last.header().partition_leader_epoch)
        {
            break;
        }
        checked.push(batch);
    }
    if checked.is_empty() {
        return Err(AppendError::NotOneBatch { found: 0 });
    }
    Ok(checked)
}
