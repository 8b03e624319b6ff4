//! The errors of a transaction, and how to handle them.

use odradek_protocol::ErrorCode;

use crate::error::Error;

/// The action to take after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Remedy {
    /// Repeat the call.
    Retry,
    /// Abort the transaction, and begin another one.
    Abort,
    /// Close the producer: it is fenced, lacks rights, or tried to abort a committed transaction.
    Close,
}

/// Why a transaction cannot go on.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{error}")]
pub struct TransactionError {
    /// The action to take.
    pub remedy: Remedy,
    /// The cause.
    #[source]
    pub error: Error,
}

impl TransactionError {
    /// The error of a transaction in which a record has failed. The remedy is never `Retry`.
    pub(super) fn of_lost_record(error: Error) -> Self {
        let told = Self::from(error);
        Self {
            remedy: match told.remedy {
                // The transaction may only have timed out. The abort tells if the producer is
                // fenced (KIP-588).
                _ if told.error.code() == Some(ErrorCode::InvalidProducerEpoch) => Remedy::Abort,
                Remedy::Close => Remedy::Close,
                Remedy::Retry | Remedy::Abort => Remedy::Abort,
            },
            ..told
        }
    }
}

impl From<Error> for TransactionError {
    fn from(error: Error) -> Self {
        let remedy = match error.code() {
            Some(
                ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::InvalidTransactionTimeout
                | ErrorCode::TransactionalIdAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::UnsupportedVersion,
            ) => Remedy::Close,
            _ if error.is_final() => Remedy::Abort,
            _ => Remedy::Retry,
        };
        Self { remedy, error }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn refused(code: ErrorCode) -> Error {
        Error::Refused {
            what: "t".to_owned(),
            code,
            message: None,
        }
    }

    #[test]
    fn each_failure_has_its_remedy() {
        for (error, remedy) in [
            (refused(ErrorCode::ProducerFenced), Remedy::Close),
            (refused(ErrorCode::TransactionAbortable), Remedy::Abort),
            (refused(ErrorCode::ConcurrentTransactions), Remedy::Retry),
            (Error::TransactionFailed, Remedy::Abort),
        ] {
            assert_eq!(
                TransactionError::from(error.clone()).remedy,
                remedy,
                "{error}"
            );
        }
        let late = Error::TimedOut {
            what: "t".to_owned(),
            after: Duration::from_secs(1),
            last: Box::new(Error::Unanswered),
        };
        assert_eq!(TransactionError::from(late.clone()).remedy, Remedy::Retry);
        assert_eq!(TransactionError::of_lost_record(late).remedy, Remedy::Abort);
        let old_epoch = TransactionError::of_lost_record(refused(ErrorCode::InvalidProducerEpoch));
        assert_eq!(old_epoch.remedy, Remedy::Abort);
    }
}
