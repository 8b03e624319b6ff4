//! Checks a transactional Produce request before its records enter the partitions' queues.
//!
//! The first batch that a transaction writes to a partition waits until the transaction coordinator
//! has confirmed the partition. Later Produce requests on the same connection wait too, so that
//! records stay in order. If the transaction is already open in every partition of a request, the
//! coordinator is not asked and nothing waits.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_coordinator::transaction::{ProducerIdentity, TransactionVersion};
use odradek_protocol::{
    ErrorCode, TopicPartition, messages::produce::ProduceRequest, records::BatchHeader,
};
use odradek_storage::{append::Admission, producer_state::Confirmation};
use tokio::time::Instant;

use crate::{
    api::{
        context::RequestContext,
        transactions::transaction_partitions::{Question, confirm},
    },
    replica::{Partition, PartitionError, Replicas},
};

/// From this version on, a partition's leader adds the partition to the transaction (KIP-890).
pub(super) const ADDS_PARTITIONS_FROM: i16 = 12;
/// From this version on clients know `TransactionAbortable`.
const ABORTABLE_FROM: i16 = 11;
/// From this version on, topics are named by id (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;

/// How long the transaction's coordinator may take to confirm partitions. Then the client sends its
/// records again.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(5);

/// After this code every client sends the batch again, without asking for metadata.
const SEND_AGAIN: ErrorCode = ErrorCode::NotEnoughReplicas;

/// The admission or error for each partition of a request. A partition without an entry gets
/// [`Admission::AsItSays`].
#[derive(Debug, Default)]
pub(in crate::api) struct Admissions(BTreeMap<TopicPartition, Result<Admission, ErrorCode>>);

impl Admissions {
    /// The admission or error for the batch of this partition.
    pub(in crate::api) fn of(&self, partition: &Partition) -> Result<Admission, ErrorCode> {
        let key = TopicPartition::new(Arc::clone(partition.topic()), partition.index());
        self.0.get(&key).copied().unwrap_or(Ok(Admission::AsItSays))
    }
}

/// The partitions in which the request's transaction is not open yet. Each comes with the producer
/// of its batch and with its log end offset.
pub(in crate::api) fn unconfirmed(
    ctx: &RequestContext,
    request: &ProduceRequest,
) -> Vec<Unconfirmed> {
    let replicas = &ctx.services.replicas;
    let topics = request.topic_data.iter();
    let batches = topics.flat_map(|topic| {
        let partitions = topic.partition_data.iter();
        partitions.filter_map(move |data| {
            let header = BatchHeader::parse(data.records.as_ref()?).ok()?;
            if !header.attributes.is_transactional() {
                return None;
            }
            let found = find(ctx.api_version, replicas, topic, data.index).ok()?;
            let producer = ProducerIdentity {
                id: header.producer_id,
                epoch: header.producer_epoch,
            };
            let is_open = found
                .view()
                .has_open_transaction(producer.id, producer.epoch);
            let writer = ctx.services.transactions.marker_writer();
            let is_doubtful = writer.doubtful(&found, producer.id).is_some();
            (!is_open || is_doubtful).then(|| Unconfirmed {
                producer,
                is_doubtful,
                asked_at: found.view().log_end_offset(),
                partition: TopicPartition::new(Arc::clone(found.topic()), found.index()),
            })
        })
    });
    batches.collect()
}

/// See [`unconfirmed`].
#[derive(Debug)]
pub(in crate::api) struct Unconfirmed {
    partition: TopicPartition,
    producer: ProducerIdentity,
    asked_at: i64,
    /// An earlier transaction of the producer is about to be aborted.
    is_doubtful: bool,
}

fn find(
    api_version: i16,
    replicas: &Replicas,
    topic: &odradek_protocol::messages::produce::TopicProduceData,
    index: i32,
) -> Result<Arc<Partition>, PartitionError> {
    if TOPIC_IDS_FROM <= api_version {
        replicas.partition_by_id(topic.topic_id, index)
    } else {
        replicas.partition(&topic.name, index)
    }
}

/// Asks the coordinator about the partitions of the request in which the transaction is not open.
pub(in crate::api) async fn admissions(
    ctx: &RequestContext,
    transactional_id: &str,
    request: &ProduceRequest,
    deadline: Instant,
) -> Admissions {
    let asked = unconfirmed(ctx, request);
    let Some(producer) = asked.first().map(|first| first.producer) else {
        return Admissions::default();
    };
    let question = Question {
        transactional_id: transactional_id.to_owned(),
        producer,
        partitions: asked.iter().map(|it| it.partition.clone()).collect(),
        version: if ADDS_PARTITIONS_FROM <= ctx.api_version {
            TransactionVersion::Newer
        } else {
            TransactionVersion::Older
        },
    };
    let deadline = deadline.min(Instant::now() + CONFIRMATION_TIME_MAX);
    let answers = confirm(&ctx.services, question, deadline).await;
    let admissions = asked.into_iter().map(|asked| {
        let code = answers.get(&asked.partition).copied();
        let admission = match code.unwrap_or(ErrorCode::CoordinatorNotAvailable) {
            // A transaction has one producer.
            _ if asked.producer != producer => Err(ErrorCode::InvalidProducerIdMapping),
            ErrorCode::None if asked.is_doubtful => Err(SEND_AGAIN),
            ErrorCode::None => Ok(Admission::Transaction(Confirmation {
                asked_at: asked.asked_at,
            })),
            code => Err(told(code, ctx.api_version)),
        };
        (asked.partition, admission)
    });
    let mut admissions: BTreeMap<_, _> = admissions.collect();
    // This broker may have become the leader of more partitions meanwhile. Their logs would refuse
    // the batches with a code that is fatal for the producer.
    for unasked in unconfirmed(ctx, request) {
        admissions
            .entry(unasked.partition)
            .or_insert(Err(SEND_AGAIN));
    }
    Admissions(admissions)
}

/// The error code for the producer when its partition was not confirmed.
fn told(code: ErrorCode, api_version: i16) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if api_version < ABORTABLE_FROM => {
            ErrorCode::InvalidTxnState
        }
        code if code.retriable() || code == ErrorCode::OperationNotAttempted => SEND_AGAIN,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_is_told_to_retry_to_abort_or_to_give_up() {
        for (code, version, expected) in [
            (
                ErrorCode::ConcurrentTransactions,
                9,
                ErrorCode::NotEnoughReplicas,
            ),
            (ErrorCode::NotCoordinator, 12, ErrorCode::NotEnoughReplicas),
            (
                ErrorCode::ProducerFenced,
                12,
                ErrorCode::InvalidProducerEpoch,
            ),
            (
                ErrorCode::TransactionAbortable,
                10,
                ErrorCode::InvalidTxnState,
            ),
            (
                ErrorCode::TransactionAbortable,
                11,
                ErrorCode::TransactionAbortable,
            ),
        ] {
            assert_eq!(told(code, version), expected, "{code} in version {version}");
        }
    }
}
