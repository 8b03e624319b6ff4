//! The topic settings that the log engine uses, parsed and typed.
//!
//! The names are Kafka's, with `.` written as `_`. Defaults are the broker's. Settings that
//! other modules use (`min.insync.replicas`, …) are not here.

use odradek_protocol::records::{
    TimestampType, compression::decompress::DECOMPRESSED_BYTES_MAX, recompress::TargetCompression,
};

/// The configuration of one log. Replaced as a whole by [`Log::update_config`].
///
/// [`Log::update_config`]: crate::log::Log::update_config
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "one for each config key")]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it would grow beyond this.
    pub segment_bytes: u32,
    /// `segment.ms`: a segment is rolled when its first record is older than this.
    pub segment_ms: u64,
    /// `segment.jitter.ms`: at most this much is taken off `segment_ms`, so that segments of many
    /// partitions do not roll at once.
    pub segment_jitter_ms: u64,
    /// `segment.index.bytes`: a segment is rolled when one of its indexes has grown to this.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: bytes of log between two index entries.
    pub index_interval_bytes: u32,
    /// `max.message.bytes`: the largest batch accepted, as it arrives and as it is stored.
    pub max_message_bytes: u32,
    /// The largest batch that is decompressed in one piece, as compaction must do. It follows from
    /// the memory of the machine, and has no key.
    pub decompressed_bytes_max: u64,
    /// `compression.type` and its level; `None` (`producer`) keeps the codec of each batch.
    pub compression: Option<TargetCompression>,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far a record's timestamp may lie in the past.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far a record's timestamp may lie in the future.
    pub timestamp_after_max_ms: i64,
    /// `cleanup.policy` contains `delete`: retention by time and size removes old segments.
    pub cleanup_delete: bool,
    /// `cleanup.policy` contains `compact`: every record must have a key, and the last record of
    /// each key is kept.
    pub cleanup_compact: bool,
    /// `retention.ms`; `None` (-1) keeps segments whatever their age.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`; `None` (-1) keeps segments whatever the log's size.
    pub retention_bytes: Option<u64>,
    /// `retention.timestamps.only`: `retention.ms` ignores when a record was produced.
    pub retention_timestamps_only: bool,
    /// `min.cleanable.dirty.ratio`, from 0 to 1: compaction is due when the uncompacted fraction of
    /// the log exceeds this.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: a record younger than this, and all records after it, are not
    /// compacted.
    pub min_compaction_lag_ms: u64,
    /// `max.compaction.lag.ms`: compaction is due when an uncompacted record is older than this,
    /// regardless of the ratio. `i64::MAX` means never.
    pub max_compaction_lag_ms: u64,
    /// `delete.retention.ms`: how long a tombstone stays after compaction first sees it.
    pub delete_retention_ms: u64,
    /// `file.delete.delay.ms`: time between marking a file as deleted and removing it.
    pub file_delete_delay_ms: u64,
    /// `write.caching`: records may be acknowledged while they are only in the page cache.
    pub write_caching: bool,
    /// `flush.messages`: an append that leaves this many records unflushed is flushed before it is
    /// acknowledged.
    pub flush_messages: i64,
    /// `flush.ms`: an append this long after the last flush is flushed before it is acknowledged.
    pub flush_ms: i64,
    /// The keys of tiered storage.
    pub tiering: Tiering,
}

/// Limits by age and by size. A segment is beyond them if it is beyond one of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retention {
    /// The highest age of the newest record of a segment; `None` for no limit.
    pub ms: Option<u64>,
    /// The bytes that must remain; `None` for no limit.
    pub bytes: Option<u64>,
    /// Whether a segment with a timestamp in the future is as old as its file. Only for limits
    /// that delete no last copy.
    pub ignores_future: bool,
    /// Whether a record is no older than its [arrival](crate::arrivals). For limits that delete the
    /// last copy.
    pub counts_from_arrival: bool,
}

/// Whether and when the segments of a log move to an object store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tiering {
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// `remote.log.copy.disable`.
    pub is_copy_disabled: bool,
    /// `local.retention.ms` and `local.retention.bytes`.
    pub local_retention: Retention,
    /// `remote.copy.lag.ms` and `remote.copy.lag.bytes`.
    pub copy_lag: Retention,
}

impl LogConfig {
    /// The limits of `retention.ms` and `retention.bytes`, if `cleanup.policy` applies them.
    pub fn retention(&self) -> Retention {
        let ms = self.retention_ms.filter(|_| self.cleanup_delete);
        Retention {
            ms,
            bytes: self.retention_bytes.filter(|_| self.cleanup_delete),
            ignores_future: false,
            counts_from_arrival: ms.is_some() && !self.retention_timestamps_only,
        }
    }

    /// Whether every append is on the disk before it is acknowledged.
    pub const fn syncs_each_append(&self) -> bool {
        !self.write_caching || self.flush_messages <= 1
    }

    /// A segment is rolled when its first record is older than this, in ms. The active segment is
    /// never compacted, so `max.compaction.lag.ms` also limits this time.
    pub fn roll_after_ms(&self) -> u64 {
        if self.cleanup_compact && 0 < self.max_compaction_lag_ms {
            self.segment_ms.min(self.max_compaction_lag_ms)
        } else {
            self.segment_ms
        }
    }
}

const HOUR_MS: u64 = 60 * 60 * 1000;
const WEEK_MS: u64 = 7 * 24 * HOUR_MS;

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: WEEK_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            max_message_bytes: (1 << 20) + 12,
            decompressed_bytes_max: DECOMPRESSED_BYTES_MAX,
            compression: None,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: HOUR_MS as i64,
            cleanup_delete: true,
            cleanup_compact: false,
            retention_ms: Some(WEEK_MS),
            retention_bytes: None,
            retention_timestamps_only: false,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX as u64,
            delete_retention_ms: 24 * HOUR_MS,
            file_delete_delay_ms: 60_000,
            write_caching: false,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            tiering: Tiering::default(),
        }
    }
}
