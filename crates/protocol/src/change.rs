//! The outcome of a request that changes the cluster, as far as its sender can know it.

use crate::ErrorCode;

/// Whether a change has taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ChangeOutcome {
    /// It has taken effect.
    Done,
    /// It has not taken effect, and never will.
    NotDone,
    /// It may have taken effect, or may do so later, such as when stopped brokers return.
    Unknown,
}

impl ChangeOutcome {
    /// The outcome of a change that a broker has answered with this code.
    pub const fn of(code: ErrorCode) -> Self {
        match code {
            ErrorCode::None => Self::Done,
            // A leader gives these errors also after it has written the change.
            ErrorCode::RequestTimedOut
            | ErrorCode::NotController
            | ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::KafkaStorageError
            | ErrorCode::UnknownServerError => Self::Unknown,
            _ => Self::NotDone,
        }
    }
}
