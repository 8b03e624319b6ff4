//! Checks a transactional Produce request before its records enter the partitions' queues.
//!
//! The first batch that a transaction writes to a partition waits until the transaction coordinator
//! has confirmed the partition. Later Produce requests on the same connection wait too, so that
//! records stay in order. If the transaction is already open in every partition of a request, the
//! coordinator is not asked and nothing waits.
//!
//! In the older protocol, a producer that has aborted and uses a newer connection may have left
//! batches on this one, which must then show a [sign of life](odradek_coordinator::signs_of_life).
//! A leader does not know the aborts before its election, so that counts as one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_coordinator::{
    latest::digest,
    transaction::{ProducerIdentity, TransactionVersion},
};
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

    /// Refuses the batches that may belong to an aborted transaction. Call it in the order of the
    /// connection's requests.
    fn without_delayed(mut self, ctx: &RequestContext, batches: Vec<Batch>) -> Self {
        if ADDS_PARTITIONS_FROM <= ctx.api_version {
            return self;
        }
        let writer = ctx.services.transactions.marker_writer();
        let mut signs = ctx.connection.signs_of_life.lock();
        for batch in &batches {
            signs.note(batch.write());
        }
        for batch in batches {
            let write = batch.write();
            let aborted_at = writer.aborted_at(&batch.partition, batch.producer);
            let left_at = writer.replaced_at(ctx.connection.order(), batch.producer.id);
            let since = left_at.min(aborted_at.max(batch.log.elected_at()));
            // With a confirmation, the log refuses the batch if a marker overtakes this check.
            let open = Admission::Transaction(Confirmation::at(batch.asked_at));
            let admission = self.0.entry(batch.partition).or_insert(Ok(open));
            if admission.is_ok() && signs.admit(write, since, Instant::now()).is_err() {
                *admission = Err(SEND_AGAIN);
            }
        }
        self
    }
}

/// A transactional batch for a partition that this broker leads.
#[derive(Debug)]
struct Batch {
    log: Arc<Partition>,
    partition: TopicPartition,
    producer: ProducerIdentity,
    base_sequence: i32,
    /// The log end offset before the other facts were read.
    asked_at: i64,
    is_open: bool,
    /// An earlier transaction of the producer is about to be aborted.
    is_doubtful: bool,
}

impl Batch {
    const fn is_unconfirmed(&self) -> bool {
        !self.is_open || self.is_doubtful
    }

    /// Identifies the batch and its retries.
    fn write(&self) -> u64 {
        let ProducerIdentity { id, epoch } = self.producer;
        digest((&self.partition, id, epoch, self.base_sequence))
    }
}

fn batches(ctx: &RequestContext, request: &ProduceRequest) -> Vec<Batch> {
    let replicas = &ctx.services.replicas;
    let topics = request.topic_data.iter();
    let batches = topics.flat_map(|topic| {
        let partitions = topic.partition_data.iter();
        partitions.filter_map(move |data| {
            let header = BatchHeader::parse(data.records.as_ref()?).ok()?;
            if !header.attributes.is_transactional() {
                return None;
            }
            let log = find(ctx.api_version, replicas, topic, data.index).ok()?;
            let producer = ProducerIdentity {
                id: header.producer_id,
                epoch: header.producer_epoch,
            };
            let writer = ctx.services.transactions.marker_writer();
            Some(Batch {
                partition: log.identity().name(),
                producer,
                base_sequence: header.base_sequence,
                asked_at: log.view().log_end_offset(),
                is_open: log.view().has_open_transaction(producer.id, producer.epoch),
                is_doubtful: writer.doubtful(&log, producer.id).is_some(),
                log,
            })
        })
    });
    batches.collect()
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

/// The admissions of a request whose transaction is open in all its partitions, or else `None`.
pub(in crate::api) fn admissions_at_once(
    ctx: &RequestContext,
    request: &ProduceRequest,
) -> Option<Admissions> {
    let batches = batches(ctx, request);
    let must_ask = batches.iter().any(Batch::is_unconfirmed);
    (!must_ask).then(|| Admissions::default().without_delayed(ctx, batches))
}

/// Asks the coordinator about the partitions of the request in which the transaction is not open.
pub(in crate::api) async fn admissions(
    ctx: &RequestContext,
    transactional_id: &str,
    request: &ProduceRequest,
    deadline: Instant,
) -> Admissions {
    let mut asked = batches(ctx, request);
    let unconfirmed = asked.iter().find(|it| it.is_unconfirmed());
    let Some(producer) = unconfirmed.map(|first| first.producer) else {
        return Admissions::default().without_delayed(ctx, asked);
    };
    asked.retain(Batch::is_unconfirmed);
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
    let coordinator_epoch = question.coordinator_epoch(&ctx.services);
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
                coordinator_epoch,
            })),
            code => Err(told(code, ctx.api_version)),
        };
        (asked.partition, admission)
    });
    let mut admissions: BTreeMap<_, _> = admissions.collect();
    // This broker may have become the leader of more partitions meanwhile. Their logs would refuse
    // the batches with a code that is fatal for the producer.
    let batches = batches(ctx, request);
    for unasked in batches.iter().filter(|it| it.is_unconfirmed()) {
        admissions
            .entry(unasked.partition.clone())
            .or_insert(Err(SEND_AGAIN));
    }
    Admissions(admissions).without_delayed(ctx, batches)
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
