//! Maps every internal error to a Kafka error code. No other module does this.
//!
//! The code decides the client's next step: it retries after a retriable code, and passes a fatal
//! code to the application. So each code is chosen for that effect, like Kafka's code in the same
//! situation. The exact cause is in the error's own text.

use odradek_coordinator::{
    connection_order::OldConnection,
    group::{GroupError, WriteFailure},
    transaction,
};
use odradek_metadata::decide::Refusal;
use odradek_protocol::{ErrorCode, records::BatchError};
use odradek_quorum::{ChangeVotersError, ProposeError};
use odradek_storage::{
    error::{AppendError as LogAppendError, ReadError},
    producer_state::{SequenceError, TransactionError as LogTransactionError},
};

use crate::{
    coordinator::{
        offsets::{commit::PositionError, delete::DeletionError},
        state_log::StateLogError,
        transaction::{leader::MarkerError, shard::TransactionError},
    },
    diagnostics::error_chain::ErrorChain,
    liveness::observer::HeartbeatError,
    metadata::ChangeError,
    replica::{AppendError, DeleteRecordsError, PartitionError},
    share::error::ShareError,
};

/// The disk is full: nothing was appended, and a retry may succeed. Several codes have that
/// meaning. Every client retries this one automatically (docs/design/disk-failures.md#a-full-disk).
const DISK_FULL: ErrorCode = ErrorCode::NotEnoughReplicas;

/// Why a partition cannot be served.
pub(crate) fn of_partition(error: PartitionError) -> ErrorCode {
    match error {
        PartitionError::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        PartitionError::UnknownTopicId => ErrorCode::UnknownTopicId,
        PartitionError::NotLeader => ErrorCode::NotLeaderOrFollower,
        PartitionError::StorageOffline => ErrorCode::KafkaStorageError,
    }
}

/// Why a replica is not in the log directory. After `ReplicaNotAvailable`, Kafka's reassignment
/// tool waits until the broker has created the replica.
pub(crate) fn of_log_dir_move(error: PartitionError) -> ErrorCode {
    match error {
        PartitionError::NotLeader => ErrorCode::ReplicaNotAvailable,
        other => of_partition(other),
    }
}

/// Why a request of a share consumer failed. Java's client gives up at a code for a fetched
/// partition that Fetch does not have, so the share coordinator's codes never reach it.
pub(crate) fn of_share(error: ShareError) -> ErrorCode {
    match error {
        ShareError::Disabled => ErrorCode::UnsupportedVersion,
        ShareError::Malformed(_) => ErrorCode::InvalidRequest,
        ShareError::GroupDenied => ErrorCode::GroupAuthorizationFailed,
        ShareError::TopicDenied => ErrorCode::TopicAuthorizationFailed,
        ShareError::NoSession => ErrorCode::ShareSessionNotFound,
        ShareError::SessionEpoch => ErrorCode::InvalidShareSessionEpoch,
        ShareError::SessionLimit => ErrorCode::ShareSessionLimitReached,
        ShareError::Partition(error) => of_partition(error),
        ShareError::NoState => ErrorCode::UnknownTopicOrPartition,
        ShareError::Fenced => ErrorCode::NotLeaderOrFollower,
        ShareError::NotHeld | ShareError::RenewalDisabled => ErrorCode::InvalidRecordState,
        ShareError::NotStored => ErrorCode::RequestTimedOut,
        ShareError::Unreadable => ErrorCode::KafkaStorageError,
    }
}

/// Why records were not appended, or not acknowledged.
pub(crate) fn of_append(error: &AppendError) -> ErrorCode {
    match error {
        AppendError::Log(error) => of_log_append(error),
        // Every client retries this code, and knows that nothing was stored.
        AppendError::NotEnoughReplicas(_) | AppendError::Promoting => ErrorCode::NotEnoughReplicas,
        AppendError::Mirror | AppendError::ReadOnly => ErrorCode::PolicyViolation,
        AppendError::DiskNearlyFull(_) => DISK_FULL,
        AppendError::Deleted => ErrorCode::UnknownTopicOrPartition,
        // The client refreshes its metadata, and finds the new leader.
        AppendError::NotLeader | AppendError::Stopping => ErrorCode::NotLeaderOrFollower,
    }
}

/// Why records were not deleted.
pub(crate) fn of_delete_records(error: &DeleteRecordsError) -> ErrorCode {
    match error {
        DeleteRecordsError::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        DeleteRecordsError::OnlyCompacted | DeleteRecordsError::Mirror => {
            ErrorCode::PolicyViolation
        }
        // The client refreshes its metadata, and learns whether the partition still exists.
        DeleteRecordsError::Closed | DeleteRecordsError::NotLeader => {
            ErrorCode::NotLeaderOrFollower
        }
        DeleteRecordsError::Storage => ErrorCode::KafkaStorageError,
    }
}

/// Why a request about a group was refused.
pub(crate) fn of_group(error: &GroupError) -> ErrorCode {
    match error {
        GroupError::NotCoordinator => ErrorCode::NotCoordinator,
        GroupError::Loading | GroupError::Busy => ErrorCode::CoordinatorLoadInProgress,
        GroupError::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupError::NotFound | GroupError::OtherKind(_) | GroupError::NotConvertible(_) => {
            ErrorCode::GroupIdNotFound
        }
        GroupError::NotEmpty => ErrorCode::NonEmptyGroup,
        GroupError::Full | GroupError::NoMemory => ErrorCode::GroupMaxSizeReached,
        GroupError::MemberIdRequired => ErrorCode::MemberIdRequired,
        GroupError::UnknownMember => ErrorCode::UnknownMemberId,
        GroupError::FencedInstance => ErrorCode::FencedInstanceId,
        GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupError::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupError::Disabled(_) => ErrorCode::UnsupportedVersion,
        GroupError::InvalidRequest(_) => ErrorCode::InvalidRequest,
        GroupError::FencedEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
        GroupError::UnknownAssignor(_) => ErrorCode::UnsupportedAssignor,
        GroupError::InvalidPattern(_) => ErrorCode::InvalidRegularExpression,
        GroupError::NotStored(failure) => of_write(*failure),
    }
}

/// Why an offset was not committed.
pub(crate) fn of_position(error: &PositionError) -> ErrorCode {
    match error {
        PositionError::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        PositionError::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        // Not sent: the handler closes the connection.
        PositionError::OldConnection(_) => ErrorCode::NotCoordinator,
        PositionError::Group(error) => of_group(error),
    }
}

/// Why a committed offset was not deleted.
pub(crate) fn of_deletion(error: DeletionError) -> ErrorCode {
    match error {
        DeletionError::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        DeletionError::Subscribed => ErrorCode::GroupSubscribedToTopic,
    }
}

/// Why the state of a group was not stored.
pub(crate) fn of_state_log(error: &StateLogError) -> ErrorCode {
    of_write(error.failure())
}

const fn of_write(failure: WriteFailure) -> ErrorCode {
    match failure {
        WriteFailure::TooLarge => ErrorCode::UnknownServerError,
        WriteFailure::Deposed => ErrorCode::NotCoordinator,
        WriteFailure::Unavailable => ErrorCode::CoordinatorNotAvailable,
    }
}

/// Why records could not be found or read.
pub(crate) fn of_read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::Io(_) | ReadError::Corrupt { .. } | ReadError::Missing { .. } => {
            ErrorCode::KafkaStorageError
        }
    }
}

/// Why a broker heartbeat was refused.
pub(crate) fn of_heartbeat(error: &HeartbeatError) -> ErrorCode {
    match error {
        HeartbeatError::NotController => ErrorCode::NotController,
        HeartbeatError::Unregistered => ErrorCode::BrokerIdNotRegistered,
        HeartbeatError::Superseded => ErrorCode::StaleBrokerEpoch,
        HeartbeatError::Change(error) => of_change(error).code,
    }
}

/// Why the metadata was not changed, with an error message for the client.
pub(crate) fn of_change(error: &ChangeError) -> Refusal {
    let code = match error {
        ChangeError::Refused(refusal) => return refusal.clone(),
        // The client refreshes its metadata, and finds the new controller.
        ChangeError::Stopped
        | ChangeError::Unannounced(_)
        | ChangeError::Propose(
            ProposeError::NotLeader { .. } | ProposeError::Unknown | ProposeError::Stopped,
        ) => ErrorCode::NotController,
        ChangeError::Propose(ProposeError::DiskFull(_) | ProposeError::Failed { .. }) => {
            ErrorCode::KafkaStorageError
        }
        ChangeError::Propose(ProposeError::TooLarge { .. }) => ErrorCode::PolicyViolation,
    };
    Refusal::new(code, ErrorChain(error).to_string())
}

/// Why the voters of the metadata quorum were not changed.
pub(crate) fn of_voters(error: &ChangeVotersError) -> Refusal {
    let code = match error {
        ChangeVotersError::NotLeader { .. } | ChangeVotersError::Stopped => {
            ErrorCode::NotController
        }
        ChangeVotersError::Duplicate { .. } => ErrorCode::DuplicateVoter,
        ChangeVotersError::NotFound { .. } => ErrorCode::VoterNotFound,
        ChangeVotersError::Impossible | ChangeVotersError::MostAreAway { .. } => {
            ErrorCode::InvalidRequest
        }
        ChangeVotersError::InProgress
        | ChangeVotersError::NotCaughtUp { .. }
        | ChangeVotersError::Unknown => ErrorCode::RequestTimedOut,
    };
    Refusal::new(code, error.to_string())
}

fn of_log_append(error: &LogAppendError) -> ErrorCode {
    match error {
        LogAppendError::MalformedBatch(error) => of_batch(error),
        LogAppendError::NotOneBatch { .. } | LogAppendError::InvalidRecord(_) => {
            ErrorCode::InvalidRecord
        }
        LogAppendError::InvalidTimestamp { .. } | LogAppendError::ClaimsLogAppendTime => {
            ErrorCode::InvalidTimestamp
        }
        LogAppendError::RecordTooLarge { .. } => ErrorCode::MessageTooLarge,
        LogAppendError::RecordListTooLarge { .. } => ErrorCode::RecordListTooLarge,
        LogAppendError::Sequence(error) => of_sequence(error),
        LogAppendError::Transaction(error) => of_transaction_check(error),
        // Only a follower's append can fail this way, and followers send no responses.
        LogAppendError::OutOfOrderOffsets { .. } => ErrorCode::UnknownServerError,
        LogAppendError::NoSpace => DISK_FULL,
        LogAppendError::Io(_) | LogAppendError::Offline => ErrorCode::KafkaStorageError,
    }
}

/// A batch that was corrupt in transit gets a retriable code. A wrongly built batch does not.
fn of_batch(error: &BatchError) -> ErrorCode {
    match error {
        BatchError::CrcMismatch { .. }
        | BatchError::Incomplete { .. }
        | BatchError::InvalidLength { .. } => ErrorCode::CorruptMessage,
        BatchError::UnknownCompression { .. } => ErrorCode::UnsupportedCompressionType,
        BatchError::UnsupportedMagic { .. }
        | BatchError::InvalidBaseOffset { .. }
        | BatchError::InvalidLeaderEpoch { .. }
        | BatchError::InvalidLastOffsetDelta { .. }
        | BatchError::InvalidRecordCount { .. } => ErrorCode::InvalidRecord,
    }
}

/// Why a request about a transactional id was refused.
pub(crate) fn of_transaction(error: &TransactionError) -> ErrorCode {
    match error {
        // An old connection gets no response, because `of_transaction_or_close` comes first.
        TransactionError::NotCoordinator | TransactionError::OldConnection(_) => {
            ErrorCode::NotCoordinator
        }
        // Every client retries after this code. That is also right if the metadata log is slow.
        TransactionError::Loading | TransactionError::NoProducerId => {
            ErrorCode::CoordinatorLoadInProgress
        }
        TransactionError::Refused(refusal) => match refusal {
            transaction::Refusal::Concurrent => ErrorCode::ConcurrentTransactions,
            transaction::Refusal::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
            transaction::Refusal::Fenced => ErrorCode::ProducerFenced,
            transaction::Refusal::InvalidState => ErrorCode::InvalidTxnState,
            // Not expected here: the caller handles this refusal by retrying with a producer id.
            transaction::Refusal::ProducerIdNeeded => ErrorCode::UnknownServerError,
        },
        TransactionError::NotStored(error) => of_state_log(error),
        TransactionError::EmptyId => ErrorCode::InvalidRequest,
        TransactionError::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
    }
}

/// The first version of an API that knows `PRODUCER_FENCED`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FencedFrom(pub(crate) i16);

/// Like [`of_transaction`], for an API that knows `ProducerFenced` from version `fenced_from` on
/// (KIP-588).
pub(crate) fn of_transaction_in<T>(
    api_version: i16,
    FencedFrom(fenced_from): FencedFrom,
    outcome: &Result<T, TransactionError>,
) -> ErrorCode {
    match outcome
        .as_ref()
        .map_or_else(of_transaction, |_| ErrorCode::None)
    {
        ErrorCode::ProducerFenced if api_version < fenced_from => ErrorCode::InvalidProducerEpoch,
        code => code,
    }
}

/// Like [`of_transaction_in`], but a request that may be a delayed one gets no code.
pub(crate) fn of_transaction_or_close<T>(
    api_version: i16,
    fenced_from: FencedFrom,
    outcome: &Result<T, TransactionError>,
) -> Result<ErrorCode, OldConnection> {
    match outcome {
        Err(TransactionError::OldConnection(error)) => Err(*error),
        _ => Ok(of_transaction_in(api_version, fenced_from, outcome)),
    }
}

/// Why a transaction marker was not written to a partition. The coordinator retries if the code
/// says that the leader is elsewhere or has too few replicas.
pub(crate) fn of_marker(error: &MarkerError) -> ErrorCode {
    match error {
        MarkerError::Partition(error) => of_partition(*error),
        MarkerError::Append(error) => of_append(error),
        MarkerError::StateLog(error) => match error {
            StateLogError::Append(error) => of_append(error),
            StateLogError::Partition(error) => of_partition(*error),
            _ => ErrorCode::RequestTimedOut,
        },
        MarkerError::Group(_) => ErrorCode::NotLeaderOrFollower,
        MarkerError::TimedOut => ErrorCode::RequestTimedOut,
    }
}

fn of_transaction_check(error: &LogTransactionError) -> ErrorCode {
    match error {
        LogTransactionError::Unconfirmed { .. }
        | LogTransactionError::OutsideTransaction { .. } => ErrorCode::InvalidTxnState,
        // Every client sends the batch again, and the leader then asks the coordinator again.
        LogTransactionError::OutdatedConfirmation { .. } => ErrorCode::NotEnoughReplicas,
        LogTransactionError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        LogTransactionError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
    }
}

fn of_sequence(error: &SequenceError) -> ErrorCode {
    match error {
        SequenceError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        SequenceError::OutOfOrderSequence { .. } | SequenceError::ReusedSequence { .. } => {
            ErrorCode::OutOfOrderSequenceNumber
        }
    }
}

#[cfg(test)]
mod tests {
    use odradek_protocol::{ErrorCode, records::BatchError};
    use odradek_storage::error::AppendError as LogAppendError;

    use super::{of_append, of_log_dir_move, of_partition};
    use crate::replica::{AppendError, PartitionError};

    #[test]
    fn what_may_pass_by_itself_is_retriable_and_what_will_not_is_fatal() {
        let crc = BatchError::CrcMismatch {
            stored: 1,
            computed: 2,
        };
        for (error, retriable) in [
            (AppendError::Stopping, true),
            (AppendError::Deleted, true),
            (AppendError::Promoting, true),
            (AppendError::Mirror, false),
            (AppendError::ReadOnly, false),
            (LogAppendError::NoSpace.into(), true),
            (LogAppendError::Offline.into(), true),
            (LogAppendError::MalformedBatch(crc).into(), true),
            (LogAppendError::NotOneBatch { found: 2 }.into(), false),
            (
                LogAppendError::RecordTooLarge { size: 2, limit: 1 }.into(),
                false,
            ),
        ] {
            assert_eq!(of_append(&error).retriable(), retriable, "{error}");
        }
        assert_eq!(
            of_log_dir_move(PartitionError::NotLeader),
            ErrorCode::ReplicaNotAvailable
        );
        assert!(of_partition(PartitionError::UnknownTopicOrPartition).retriable());
        assert_eq!(
            of_partition(PartitionError::UnknownTopicId),
            ErrorCode::UnknownTopicId
        );
    }
}
