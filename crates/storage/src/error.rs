//! Why an operation on a log failed: one enum per operation.
//!
//! The broker maps these errors to Kafka's error codes. This crate does not.

use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use odradek_protocol::records::{BatchError, RecordError};
use rustix::io::Errno;

use crate::{
    checkpoint::CheckpointError,
    producer_state::{SequenceError, SnapshotError, TransactionError},
};

/// A failed file operation: the action, the file, and the error of the operating system.
#[derive(Debug, thiserror::Error)]
#[error("{action} {}", path.display())]
pub struct IoError {
    /// The action, for example "append to".
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The error of the operating system.
    #[source]
    pub source: io::Error,
}

impl IoError {
    /// Adds the action and the file to an I/O error. For use with `map_err`.
    pub(crate) fn on(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self {
            action,
            path: path.to_owned(),
            source,
        }
    }

    /// Whether the disk, or the quota on it, is full. This is the only failure that can go away by
    /// itself.
    pub fn is_no_space(&self) -> bool {
        is_no_space(&self.source)
    }

    /// See [`is_bad_block`].
    pub fn is_bad_block(&self) -> bool {
        is_bad_block(&self.source)
    }

    /// Whether the process, or the system, has no descriptor left to open the file with.
    pub(crate) fn is_out_of_descriptors(&self) -> bool {
        is_out_of_descriptors(&self.source)
    }
}

/// Whether the process, or the system, has no descriptor left to open a file with.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::MFILE | Errno::NFILE))
}

/// Whether the disk cannot return a block: a bad sector, or a wrong checksum in btrfs or ZFS. Other
/// errors, such as too many open files, say nothing about the data.
pub fn is_bad_block(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

/// Whether the disk, or the quota on it, is full.
pub fn is_no_space(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Why one partition's part of a produce request was not appended. None of its records is in the
/// log.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AppendError {
    /// A produce request has exactly one batch for each partition.
    #[error("expected exactly one record batch, found {found}")]
    NotOneBatch {
        /// Whole batches found.
        found: usize,
    },
    /// The bytes are not a batch, or its checksum is wrong.
    #[error("malformed record batch")]
    MalformedBatch(#[source] BatchError),
    /// A record breaks the rules of the format or of the topic.
    #[error("invalid record")]
    InvalidRecord(#[source] RecordError),
    /// The producer claims that the broker set the timestamps.
    #[error("a producer may not use the timestamp type LogAppendTime")]
    ClaimsLogAppendTime,
    /// A timestamp lies outside the topic's limits.
    #[error("timestamp {timestamp} is not between {earliest} and {latest}")]
    InvalidTimestamp {
        /// The offending timestamp, in ms.
        timestamp: i64,
        /// The earliest one accepted, in ms.
        earliest: i64,
        /// The latest one accepted, in ms.
        latest: i64,
    },
    /// The batch is larger than `max.message.bytes`.
    #[error("record batch of {size} bytes is larger than max.message.bytes {limit}")]
    RecordTooLarge {
        /// Size of the batch, in bytes.
        size: usize,
        /// The topic's limit, in bytes.
        limit: u32,
    },
    /// The batch is larger than a whole segment.
    #[error("record batch of {size} bytes is larger than segment.bytes {limit}")]
    RecordListTooLarge {
        /// Size of the batch, in bytes.
        size: usize,
        /// The topic's limit, in bytes.
        limit: u32,
    },
    /// The producer's epoch or sequence number does not continue what is in the log.
    #[error("sequence check")]
    Sequence(#[source] SequenceError),
    /// The batch does not fit the producer's transaction.
    #[error("transaction check")]
    Transaction(#[source] TransactionError),
    /// Offsets that a leader assigned do not continue this log (followers only).
    #[error("batch starts at offset {base_offset}, but the log ends at {log_end_offset}")]
    OutOfOrderOffsets {
        /// The batch's base offset.
        base_offset: i64,
        /// The end of this log.
        log_end_offset: i64,
    },
    /// The disk is full. The log is as it was before, and a retry may succeed.
    #[error("no space left on the disk")]
    NoSpace,
    /// A file operation failed before anything was written. The log is unchanged.
    #[error("prepare the append")]
    Io(#[source] Arc<IoError>),
    /// The log directory failed, now or earlier; nothing can be written to it any more.
    #[error("the log directory is offline")]
    Offline,
}

/// Why records could not be found or read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A file operation failed.
    #[error("read the log")]
    Io(#[from] IoError),
    /// The file's content is corrupt.
    #[error("{} is corrupt at position {position}", path.display())]
    Corrupt {
        /// The segment's file.
        path: PathBuf,
        /// Where in the file, in bytes.
        position: u64,
        /// The kind of corruption.
        #[source]
        source: BatchError,
    },
    /// A segment does not end where the next one begins.
    #[error("offsets {offsets:?} are missing after {}", path.display())]
    Missing {
        /// The file before the hole.
        path: PathBuf,
        /// The hole.
        offsets: Range<i64>,
    },
}

impl ReadError {
    /// Whether the disk has changed or lost records.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Corrupt { .. } | Self::Missing { .. })
    }

    /// Whether another replica must take over and repair: also after a [bad block](is_bad_block).
    pub fn needs_repair(&self) -> bool {
        self.is_damage() || matches!(self, Self::Io(it) if it.is_bad_block())
    }
}

/// Why a change other than an append failed: roll, flush, truncate, retention, delete, close.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A file operation failed.
    #[error("change the log")]
    Io(#[from] IoError),
    /// A read that the change needs has failed.
    #[error("read the log before changing it")]
    Read(#[from] ReadError),
    /// The leader epoch checkpoint cannot be written.
    #[error("save leader epochs")]
    LeaderEpochs(#[from] CheckpointError),
    /// A producer snapshot cannot be written.
    #[error("save producer state")]
    Producers(#[from] SnapshotError),
    /// The offset lies outside the log.
    #[error("offset {offset} is not between {log_start_offset} and {log_end_offset}")]
    OffsetOutOfRange {
        /// The offset asked for.
        offset: i64,
        /// The first offset of the log.
        log_start_offset: i64,
        /// The end of the log.
        log_end_offset: i64,
    },
    /// The log directory failed earlier.
    #[error("the log directory is offline")]
    Offline,
}

impl LogError {
    /// Whether the disk, or the quota on it, is full.
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Io(error) | Self::Read(ReadError::Io(error)) => error.is_no_space(),
            Self::LeaderEpochs(error) => error.is_no_space(),
            Self::Producers(SnapshotError::Io { source, .. }) => is_no_space(source),
            _ => false,
        }
    }
}

impl CheckpointError {
    /// See [`is_bad_block`].
    pub fn is_bad_block(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_bad_block(source))
    }

    /// Whether the disk, or the quota on it, is full.
    pub fn is_no_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_no_space(source))
    }
}

/// Why a log could not be opened. Only this partition is affected.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A file operation failed.
    #[error("open the log")]
    Io(#[from] IoError),
    /// Data that had been synced is corrupt. This is data loss, not a torn tail. `position` is the
    /// start of the unreadable batch.
    #[error(
        "{} is corrupt at position {position}, below the recovery point{}",
        path.display(),
        if matches!(source, BatchError::Incomplete { available: 0, .. }) {
            ", or the next segment file is missing"
        } else {
            ""
        }
    )]
    Corrupt {
        /// The segment's file.
        path: PathBuf,
        /// Where in the file, in bytes.
        position: u64,
        /// The kind of corruption.
        #[source]
        source: BatchError,
    },
    /// The leader epoch checkpoint cannot be read.
    #[error("load leader epochs")]
    LeaderEpochs(#[from] CheckpointError),
}

impl From<ReadError> for OpenError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Io(error) => Self::Io(error),
            ReadError::Missing { path, .. } => Self::Io(IoError::on("read the file after", &path)(
                io::ErrorKind::NotFound.into(),
            )),
            ReadError::Corrupt {
                path,
                position,
                source,
            } => Self::Corrupt {
                path,
                position,
                source,
            },
        }
    }
}

impl OpenError {
    /// Whether the disk, or the quota on it, is full. The log can be opened once there is space.
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Io(error) => error.is_no_space(),
            Self::LeaderEpochs(error) => error.is_no_space(),
            Self::Corrupt { .. } => false,
        }
    }
}
