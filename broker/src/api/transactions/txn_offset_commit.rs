//! TxnOffsetCommit: offsets that take effect when a transaction commits.
//!
//! The group's coordinator makes sure that its partition of `__consumer_offsets` belongs to the
//! transaction, as the leader of any other partition does. After an abort in the older protocol, it
//! asks for a [sign of life](odradek_coordinator::signs_of_life).

use std::time::Duration;

use odradek_coordinator::{
    connection_order::{Connection, OldConnection},
    latest::digest,
    transaction::{ProducerIdentity, TransactionVersion},
};
use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
        TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
    },
};
use odradek_storage::producer_state::Confirmation;
use tokio::time::Instant;

use super::transaction_partitions::{Question, confirm};
use crate::{
    api::{context::RequestContext, error_code},
    coordinator::{
        Coordinator,
        offsets::commit::{Commit, NewPosition, PositionError},
        state_log::InTransaction,
    },
};

/// From this version on the group's coordinator adds its partition to the transaction (KIP-890).
const ADDS_PARTITION_FROM: i16 = 5;
/// From this version on clients know `TransactionAbortable`.
const ABORTABLE_FROM: i16 = 4;
/// From this version on, requests use topic ids, and clients know `GroupIdNotFound` (KIP-1319).
const TOPIC_IDS_FROM: i16 = 6;

/// How long the transaction coordinator may take to respond.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(5);

/// Stages the offsets. An error of the group or of the transaction is reported for each partition.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    mut request: TxnOffsetCommitRequest,
) -> Result<TxnOffsetCommitResponse, OldConnection> {
    let unknown = resolve_topic_ids(ctx, &mut request.topics);
    let mut topics = stage(ctx, request).await?;
    topics.extend(unknown);
    Ok(TxnOffsetCommitResponse {
        topics,
        ..Default::default()
    })
}

/// Fills in the topic names. Removes the topics with unknown ids, and returns their error entries.
fn resolve_topic_ids(
    ctx: &RequestContext,
    topics: &mut Vec<TxnOffsetCommitRequestTopic>,
) -> Vec<TxnOffsetCommitResponseTopic> {
    let mut unknown = Vec::new();
    if TOPIC_IDS_FROM <= ctx.api_version {
        let image = ctx.services.metadata.image();
        topics.retain_mut(|topic| {
            let found = image.topic_by_id(topic.topic_id);
            match found {
                Some(found) => topic.name = found.name.to_string(),
                None => unknown.push(answer(topic, ErrorCode::UnknownTopicId)),
            }
            found.is_some()
        });
    }
    unknown
}

async fn stage(
    ctx: &RequestContext,
    request: TxnOffsetCommitRequest,
) -> Result<Vec<TxnOffsetCommitResponseTopic>, OldConnection> {
    if request.topics.is_empty() {
        return Ok(Vec::new());
    }
    let confirmed = transaction(ctx, &request).await;
    let code = confirmed.as_ref().err().copied().unwrap_or(ErrorCode::None);
    let mut topics: Vec<_> = request.topics.iter().map(|it| answer(it, code)).collect();
    let Ok(transaction) = confirmed else {
        return Ok(topics);
    };
    let connection = (ctx.api_version < ADDS_PARTITION_FROM).then(|| ctx.connection.order());
    let staged = commit(request, transaction, connection);
    let outcomes = ctx.services.coordinator.commit_offsets(staged).await;
    let answers = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    for (answer, outcome) in answers.zip(outcomes) {
        if let Err(PositionError::OldConnection(error)) = outcome {
            return Err(error);
        }
        answer.error_code = match outcome.map_err(|error| error_code::of_position(&error)) {
            Ok(()) => ErrorCode::None,
            Err(ErrorCode::GroupIdNotFound | ErrorCode::StaleMemberEpoch)
                if ctx.api_version < TOPIC_IDS_FROM =>
            {
                ErrorCode::IllegalGeneration
            }
            Err(code) => code,
        };
    }
    Ok(topics)
}

/// A response entry with the same error code for each partition of the topic.
fn answer(
    topic: &TxnOffsetCommitRequestTopic,
    error_code: ErrorCode,
) -> TxnOffsetCommitResponseTopic {
    let partitions = topic.partitions.iter();
    let partitions = partitions.map(|it| TxnOffsetCommitResponsePartition {
        partition_index: it.partition_index,
        error_code,
    });
    TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
    }
}

/// Makes sure that the group's partition of `__consumer_offsets` belongs to the transaction.
async fn transaction(
    ctx: &RequestContext,
    request: &TxnOffsetCommitRequest,
) -> Result<InTransaction, ErrorCode> {
    let services = &ctx.services;
    let image = services.metadata.image();
    let at =
        Coordinator::partition_of(&image, &request.group_id).ok_or(ErrorCode::NotCoordinator)?;
    let log = services.replicas.partition(&at.topic, at.partition);
    let log = log.map_err(|_| ErrorCode::NotCoordinator)?;
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let in_transaction = |confirmation| {
        if ctx.api_version < ADDS_PARTITION_FROM {
            // The log refuses the offsets if a marker overtakes this check.
            let aborted_at = services
                .transactions
                .marker_writer()
                .aborted_at(&at, producer);
            let write = write_of(request);
            let mut signs = ctx.connection.signs_of_life.lock();
            signs.note(write);
            let admitted = signs.admit(write, aborted_at, Instant::now());
            admitted.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
        }
        Ok(InTransaction {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            confirmation: Some(confirmation),
        })
    };
    if services
        .transactions
        .marker_writer()
        .doubtful(&log, producer.id)
        .is_some()
    {
        // The client tries again, until that transaction is aborted.
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }
    let asked_at = log.view().log_end_offset();
    if log.view().has_open_transaction(producer.id, producer.epoch) {
        return in_transaction(Confirmation::at(asked_at));
    }
    let question = Question {
        transactional_id: request.transactional_id.clone(),
        producer,
        partitions: vec![at.clone()],
        version: if ADDS_PARTITION_FROM <= ctx.api_version {
            TransactionVersion::Newer
        } else {
            TransactionVersion::Older
        },
    };
    let coordinator_epoch = question.coordinator_epoch(services);
    let deadline = Instant::now() + CONFIRMATION_TIME_MAX;
    let answers = confirm(services, question, deadline).await;
    let refused = answers.values().find(|code| code.is_error());
    match refused {
        None => in_transaction(Confirmation {
            asked_at,
            coordinator_epoch,
        }),
        Some(ErrorCode::ProducerFenced) => Err(ErrorCode::InvalidProducerEpoch),
        Some(ErrorCode::TransactionAbortable) if ctx.api_version < ABORTABLE_FROM => {
            Err(ErrorCode::InvalidTxnState)
        }
        // Every client retries after this error code.
        Some(code) if code.retriable() => Err(ErrorCode::CoordinatorLoadInProgress),
        Some(code) => Err(*code),
    }
}

/// Identifies the commit. Some clients list the partitions of a retry in another order.
fn write_of(request: &TxnOffsetCommitRequest) -> u64 {
    let sender = digest((
        &request.group_id,
        request.producer_id,
        request.producer_epoch,
    ));
    let positions = request.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|it| digest((&topic.name, it.partition_index, it.committed_offset)))
    });
    positions.fold(sender, u64::wrapping_add)
}

fn commit(
    request: TxnOffsetCommitRequest,
    transaction: InTransaction,
    connection: Option<Connection>,
) -> Commit {
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let positions = request.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        let topic_id = Some(topic.topic_id).filter(|id| !id.is_nil());
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| NewPosition {
            topic: name.clone(),
            topic_id,
            partition: partition.partition_index,
            offset: partition.committed_offset,
            leader_epoch: LeaderEpoch::from_wire(partition.committed_leader_epoch),
            metadata: partition.committed_metadata,
        })
    });
    Commit {
        positions: positions.collect(),
        group: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        retention_ms: None,
        transaction: Some(transaction),
        sender: connection.map(|it| (producer, it)),
    }
}
