//! The offsets of one partition in the checkpoint files.

use odradek_protocol::messages::alter_partition::LogSummary;

/// Offsets that the next start reads; zero if a file has no entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct StoredOffsets {
    /// All records below this offset are on the disk.
    pub(crate) recovery_point: i64,
    /// All records below this offset are committed.
    pub(crate) high_watermark: i64,
    /// The local log start offset: this disk has no record below this offset.
    pub(crate) log_start: i64,
    /// The log is compacted below this offset.
    pub(crate) cleaned_to: i64,
}

impl StoredOffsets {
    /// The report of a log that cannot be read. It names only the committed records that were on
    /// the disk, because a power loss may have taken the others from every replica.
    pub(crate) fn unreadable_log(&self) -> LogSummary {
        LogSummary {
            high_watermark: self.high_watermark.min(self.recovery_point),
            ..LogSummary::default()
        }
    }
}
