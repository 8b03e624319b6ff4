//! The errors of this client. Each says what failed and where, and whether a retry may help.

use std::{sync::Arc, time::Duration};

use odradek_connection::{CallError, ConnectError};
use odradek_protocol::{ChangeOutcome, ErrorCode, primitives::EncodeError};

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// No broker could be reached.
    #[error("{0}")]
    Connect(#[source] Arc<ConnectError>),
    /// A broker did not answer.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A broker returned an error.
    #[error("{what}: {}", .message.as_deref().unwrap_or_else(|| .code.text()))]
    Refused {
        /// The request, or the part of it that failed.
        what: String,
        /// Kafka's error code.
        code: ErrorCode,
        /// The broker's message, if there is one.
        message: Option<String>,
    },
    /// The cluster has no such broker.
    #[error("broker {0} is not known to the cluster")]
    UnknownBroker(i32),
    /// The client has no address to connect to: `bootstrap.servers` is empty.
    #[error("no broker is known: bootstrap.servers is empty")]
    NoBroker,
    /// No response arrived before the timeout.
    #[error("no answer yet")]
    Unanswered,
    /// The client was closed.
    #[error("the client is closed")]
    Closed,
    /// A record is larger than the client may send.
    #[error("a record of up to {bytes} bytes is larger than {key}={bytes_max}")]
    RecordTooLarge {
        /// Its size in a request.
        bytes: usize,
        /// The configuration key of the limit.
        key: &'static str,
        /// Its value.
        bytes_max: usize,
    },
    /// The topic has no such partition.
    #[error("{topic} has no partition {partition}")]
    NoPartition {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
    },
    /// There is no committed offset, and `auto.offset.reset` is `none`.
    #[error("no committed offset for {topic}-{partition}, and auto.offset.reset is none")]
    NoOffset {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
    },
    /// The consumer does not read that partition.
    #[error("{topic}-{partition} is not assigned to this consumer")]
    NotAssigned {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
    },
    /// The log has lost records that the consumer has already read (KIP-320), and
    /// `auto.offset.reset` is `none`.
    #[error(
        "{topic}-{partition} was truncated: the consumer had read up to offset {offset}, and \
         records before that offset are lost"
    )]
    Truncated {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The consumer's position.
        offset: i64,
        /// The first offset with different records, if known. Reading continues there unless the
        /// application seeks.
        diverged_at: Option<i64>,
    },
    /// The consumer has no `group.id`.
    #[error("a group.id is needed to subscribe and to commit")]
    NoGroup,
    /// A consumer cannot have assigned partitions and subscribed topics at the same time.
    #[error("assign and subscribe cannot be used together: unsubscribe first")]
    AssignedAndSubscribed,
    /// The pattern is not a valid regular expression.
    #[error("the pattern {pattern} is not a regular expression: {reason}")]
    BadPattern {
        /// The pattern.
        pattern: String,
        /// Why the pattern is invalid.
        reason: String,
    },
    /// The group is rebalancing. Poll, and then commit again for the partitions that are still
    /// assigned.
    #[error("not committed: group {group} is rebalancing")]
    Rebalancing {
        /// The group.
        group: String,
    },
    /// The commit came too late: other members already have the partitions, and read again from the
    /// last commit.
    #[error(
        "not committed: group {group} has removed this consumer; if processing took longer than \
         max.poll.interval.ms, raise it or lower max.poll.records"
    )]
    NotAMember {
        /// The group.
        group: String,
    },
    /// The subscription of a member is too large for the protocol.
    #[error("encode the consumer group message: {0}")]
    Unwritable(#[source] EncodeError),
    /// Too many commits wait for the coordinator.
    #[error("not committed: {0} commits are waiting for the coordinator already")]
    CommitsWaiting(usize),
    /// A record of the transaction failed, so later records are not sent.
    #[error("an earlier record of the transaction has failed")]
    TransactionFailed,
    /// A broker sent a corrupt batch. Seek past the batch to skip it.
    #[error("read {topic}-{partition} at offset {offset}: {reason}")]
    Unreadable {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
        /// The first offset of the corrupt batch.
        offset: i64,
        /// Why the batch cannot be read.
        reason: String,
    },
    /// A part of the request has no result in the broker's response.
    #[error("the broker's response has no result for {0}")]
    Incomplete(String),
    /// All attempts failed.
    #[error("{what}: not done within {:?}: {last}", to_ms(*.after))]
    TimedOut {
        /// The operation that was tried.
        what: String,
        /// The time allowed.
        after: Duration,
        /// The error of the last attempt.
        last: Box<Error>,
    },
}

impl Error {
    /// Returns an error if `code` is an error code.
    pub(crate) fn check(
        what: impl Into<String>,
        code: ErrorCode,
        message: Option<String>,
    ) -> Result<(), Self> {
        if !code.is_error() {
            return Ok(());
        }
        Err(Self::Refused {
            what: what.into(),
            code,
            message,
        })
    }

    /// Whether the same call may succeed later.
    pub fn retriable(&self) -> bool {
        match self {
            Self::UnknownBroker(_) | Self::Incomplete(_) => true,
            Self::Connect(error) => error.retriable(),
            Self::Call(error) => error.retriable(),
            Self::Refused { code, .. } => code.retriable(),
            Self::NoBroker
            | Self::Unanswered
            | Self::Closed
            | Self::RecordTooLarge { .. }
            | Self::NoPartition { .. }
            | Self::NoOffset { .. }
            | Self::NotAssigned { .. }
            | Self::Truncated { .. }
            | Self::NoGroup
            | Self::AssignedAndSubscribed
            | Self::BadPattern { .. }
            | Self::Rebalancing { .. }
            | Self::NotAMember { .. }
            | Self::Unwritable(_)
            | Self::CommitsWaiting(_)
            | Self::TransactionFailed
            | Self::Unreadable { .. }
            | Self::TimedOut { .. } => false,
        }
    }

    /// Whether a retry never helps, and the caller must change something.
    pub(crate) fn is_final(&self) -> bool {
        !self.retriable() && !matches!(self, Self::TimedOut { .. })
    }

    /// Whether a change that has failed with this error may take effect all the same. Never
    /// [`Done`](ChangeOutcome::Done).
    pub fn change_outcome(&self) -> ChangeOutcome {
        match self {
            Self::Call(CallError::Lost { .. }) | Self::Unanswered | Self::Incomplete(_) => {
                ChangeOutcome::Unknown
            }
            Self::Refused { code, .. } => ChangeOutcome::of(*code),
            Self::TimedOut { last, .. } => last.change_outcome(),
            _ => ChangeOutcome::NotDone,
        }
    }

    /// Kafka's error code, if a broker returned one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            Self::TimedOut { last, .. } => last.code(),
            _ => None,
        }
    }
}

/// Rounds to milliseconds, so that a message shows `15s` and not `14.999996815s`.
fn to_ms(duration: Duration) -> Duration {
    Duration::from_millis((duration.as_secs_f64() * 1000.0).round() as u64)
}

impl From<ConnectError> for Error {
    fn from(error: ConnectError) -> Self {
        Self::Connect(Arc::new(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_told_as_it_was_set() {
        let error = Error::TimedOut {
            what: "find topic t".to_owned(),
            after: Duration::from_nanos(14_999_996_815),
            last: Box::new(Error::Unanswered),
        };
        let told = "find topic t: not done within 15s: no answer yet";
        assert_eq!(error.to_string(), told);
    }
}
