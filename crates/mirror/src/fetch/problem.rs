//! The errors in copying one partition from a mirror's source cluster. A [`Problem`] is retriable,
//! so the leader backs off and fetches again. A [`CopyFailure`] is permanent: it is stored in the
//! metadata, and stops the partition until an operator acts. Neither deletes a record.

use odradek_protocol::ErrorCode;

use crate::SourceError;

const RECOPY: &str = "run `odradek mirror recopy` to copy the topic again, or force a promotion to \
                      keep this copy";

/// A retriable error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The message of a [`SourceError`].
    #[error("{0}")]
    Source(String),
    #[error("the source answers \"{0}\"; {remedy}", remedy = remedy(*.0))]
    Refused(ErrorCode),
    #[error("the source sends a corrupt batch at offset {0}; elect another leader there")]
    Corrupt(i64),
    #[error("the source sends no records from offset {0} on; check its disks and its quotas")]
    Withheld(i64),
    #[error("the leader epoch must rise above the source's; check the controllers of this cluster")]
    EpochTooLow,
    #[error("a compacted topic needs the time, and the brokers' clocks disagree; check NTP")]
    Clock,
    #[error("the source has deleted the copied records; the copy goes on after a retention check")]
    HistoryExpires,
    #[error("{0}; check the disks and the ISR in this cluster")]
    Local(String),
}

/// A permanent error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CopyFailure {
    #[error("the topic was deleted and re-created at the source; {RECOPY}")]
    Recreated,
    #[error(
        "the source's log has diverged from this copy at offset {0}, as after an unclean election \
         or a restore; {RECOPY}"
    )]
    Diverged(i64),
    #[error(
        "the mirror fell behind retention: the source deleted the offsets {end} to {} before they \
         were copied; raise the retention there, and {RECOPY}",
        .log_start - 1
    )]
    BehindRetention { end: i64, log_start: i64 },
    #[error(
        "compaction at the source may have removed tombstones or transaction markers that this \
         copy lacks; raise delete.retention.ms there, and {RECOPY}"
    )]
    MissedPurge,
    #[error(
        "a second read differs from this copy at offset {0}, because compaction at the source \
         removed a tombstone or a transaction marker; raise delete.retention.ms there, and {RECOPY}"
    )]
    Differs(i64),
    #[error(
        "the source's batch at offset {0} has an impossible offset or leader epoch; elect another \
         leader there, and resume the mirror"
    )]
    Misplaced(i64),
    #[error(
        "offset {offset} has the message format {magic}, from before Kafka 0.11; delete these \
         records at the source and resume the mirror, or copy this topic with MirrorMaker 2"
    )]
    OldFormat { offset: i64, magic: i8 },
}

/// A retriable or a permanent error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyError {
    Retry(Problem),
    Fail(CopyFailure),
}

impl From<Problem> for CopyError {
    fn from(problem: Problem) -> Self {
        Self::Retry(problem)
    }
}

impl From<CopyFailure> for CopyError {
    fn from(failure: CopyFailure) -> Self {
        Self::Fail(failure)
    }
}

impl Problem {
    pub fn of_source(error: impl Into<SourceError>) -> Self {
        Self::Source(error.into().to_string())
    }

    /// Turns an error code of the source into [`Self::Refused`].
    pub fn check(code: ErrorCode) -> Result<(), Self> {
        if code.is_error() {
            return Err(Self::Refused(code));
        }
        Ok(())
    }
}

const fn remedy(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::TopicAuthorizationFailed => "allow the mirror's user to Read the topic there",
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
            "if the topic was deleted there, force a promotion or delete this copy"
        }
        _ => "check the partition's leader there",
    }
}
