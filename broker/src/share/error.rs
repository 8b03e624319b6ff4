//! Why a request of a share consumer failed, as a whole or for one partition.

use odradek_coordinator::share_partition::settle::AcknowledgeError;

use crate::replica::PartitionError;

/// See the module's documentation. Clients see the messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ShareError {
    #[error("share groups need the feature share.version")]
    Disabled,
    #[error("{0}")]
    Malformed(&'static str),
    #[error("the client may not read as this group")]
    GroupDenied,
    #[error("the client may not read the topic")]
    TopicDenied,
    #[error("the share session does not exist")]
    NoSession,
    #[error("the share session has another epoch")]
    SessionEpoch,
    #[error("this broker has too many share sessions, or too many partitions in them")]
    SessionLimit,
    #[error(transparent)]
    Partition(#[from] PartitionError),
    #[error("the partition was never assigned in this share group")]
    NoState,
    #[error("the partition has a new leader, or the group's offsets were reset")]
    Fenced,
    #[error("the member does not hold these records; their lock may have expired")]
    NotHeld,
    #[error("the group does not allow the renewal of locks")]
    RenewalDisabled,
    #[error("the acknowledgements are not stored yet, and may still take effect")]
    NotStored,
    #[error("the records cannot be read")]
    Unreadable,
}

impl From<AcknowledgeError> for ShareError {
    fn from(error: AcknowledgeError) -> Self {
        match error {
            AcknowledgeError::Malformed(rule) => Self::Malformed(rule),
            AcknowledgeError::NotHeld => Self::NotHeld,
        }
    }
}
