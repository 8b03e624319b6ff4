//! Checks that partitions belong to a transaction. A partition leader asks the transaction
//! coordinator before it appends the first batch. The coordinator is usually another broker.
//!
//! A client of the older protocol has added the partitions itself, so the leader only verifies
//! them. For a client of the newer protocol, the leader adds them (KIP-890).

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_coordinator::transaction::{ProducerIdentity, TransactionVersion};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::add_partitions_to_txn::{
        AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
    },
    topic_partition::by_topic,
};
use tokio::time::{Instant, sleep};

use crate::{
    api::{context::Services, error_code},
    coordinator::transaction::{Protocol, Transactions},
    diagnostics::error_chain::ErrorChain,
};

/// The first and the longest pause between retries. The markers of the previous transaction take a
/// few milliseconds to reach every partition.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(200)];

/// Asks whether partitions belong to a producer's transaction.
#[derive(Debug, Clone)]
pub(in crate::api) struct Question {
    pub(in crate::api) transactional_id: String,
    pub(in crate::api) producer: ProducerIdentity,
    pub(in crate::api) partitions: Vec<TopicPartition>,
    /// In the newer protocol the partitions are added.
    pub(in crate::api) version: TransactionVersion,
}

impl Question {
    /// The epoch for the confirmation; read it before asking. A deposed coordinator is asked only
    /// with outdated metadata, so the log notices it by the marker of its successor.
    pub(in crate::api) fn coordinator_epoch(&self, services: &Services) -> i32 {
        match self.version {
            TransactionVersion::Older => {
                let image = services.metadata.image();
                Transactions::epoch_of(&image, &self.transactional_id).unwrap_or(-1)
            }
            // The producer's epoch refuses a late batch.
            TransactionVersion::Newer => i32::MAX,
        }
    }
}

/// The result for each partition. `ErrorCode::None` means that it belongs to the transaction.
pub(in crate::api) type Answers = BTreeMap<TopicPartition, ErrorCode>;

/// Asks the coordinator. Retries until `deadline` while the coordinator is moving, loading, or
/// still ending the previous transaction.
pub(in crate::api) async fn confirm(
    services: &Services,
    question: Question,
    deadline: Instant,
) -> Answers {
    let [mut pause, pause_max] = PAUSES;
    let mut answers = Answers::new();
    let mut question = question;
    loop {
        answers.extend(ask(services, &question).await);
        let may_pass = |it: &TopicPartition| answers.get(it).is_some_and(|code| may_pass(*code));
        question.partitions.retain(may_pass);
        if question.partitions.is_empty() || deadline <= Instant::now() + pause {
            return answers;
        }
        sleep(pause).await;
        pause = (2 * pause).min(pause_max);
    }
}

/// Whether a retry may succeed soon. A topic that the coordinator does not know may be new.
fn may_pass(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ConcurrentTransactions
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::OperationNotAttempted
    )
}

async fn ask(services: &Services, question: &Question) -> Answers {
    let image = services.metadata.image();
    let coordinator = Transactions::broker_of(&image, &question.transactional_id);
    let every = |code| {
        let partitions = question.partitions.iter().cloned();
        partitions.map(|it| (it, code)).collect()
    };
    match coordinator {
        None => every(ErrorCode::CoordinatorNotAvailable),
        Some(me) if me == services.config.node_id => answer(services, question).await,
        Some(other) => {
            let Some(lane) = Transactions::lane_to(&image, &question.transactional_id) else {
                return every(ErrorCode::CoordinatorNotAvailable);
            };
            let connection = match services.transactions.peers().to(other, lane).await {
                Ok(connection) => connection,
                Err(error) => {
                    tracing::debug!(%other, %error, "a coordinator cannot be reached");
                    return every(ErrorCode::CoordinatorNotAvailable);
                }
            };
            match connection.call(&request(question)).await {
                Ok(answer) if answer.error_code.is_error() => every(answer.error_code),
                Ok(answer) => {
                    let results = answer.results_by_transaction.into_iter();
                    let topics = results.flat_map(|result| result.topic_results);
                    let answers = topics.flat_map(|topic| {
                        let name: Arc<str> = topic.name.into();
                        let partitions = topic.results_by_partition.into_iter();
                        partitions.map(move |it| {
                            let partition = TopicPartition::new(name.clone(), it.partition_index);
                            (partition, it.partition_error_code)
                        })
                    });
                    answers.collect()
                }
                Err(error) => {
                    tracing::debug!(%other, error = %ErrorChain(&error), "ask a coordinator");
                    every(ErrorCode::CoordinatorNotAvailable)
                }
            }
        }
    }
}

fn request(question: &Question) -> AddPartitionsToTxnRequest {
    let topics = by_topic(&question.partitions).into_iter();
    let topics = topics.map(|(name, partitions)| AddPartitionsToTxnTopic {
        name: name.to_owned(),
        partitions,
    });
    AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: question.transactional_id.clone(),
            producer_id: question.producer.id,
            producer_epoch: question.producer.epoch,
            verify_only: question.version == TransactionVersion::Older,
            topics: topics.collect(),
        }],
        ..Default::default()
    }
}

/// Fails for all partitions if one of them is unknown, because then none may be added.
pub(in crate::api) fn check_known(
    services: &Services,
    partitions: &[TopicPartition],
) -> Result<(), Answers> {
    let image = services.metadata.image();
    let judge = |it: &TopicPartition| {
        let topic = image.topic(&it.topic);
        let is_known = topic.is_some_and(|topic| topic.partition(it.partition).is_some());
        let code = if is_known {
            ErrorCode::OperationNotAttempted
        } else {
            ErrorCode::UnknownTopicOrPartition
        };
        (it.clone(), code)
    };
    let answers: Answers = partitions.iter().map(judge).collect();
    let are_known = answers
        .values()
        .all(|code| *code == ErrorCode::OperationNotAttempted);
    if are_known { Ok(()) } else { Err(answers) }
}

/// Answers the question locally. Fails for each partition if this broker is not the coordinator.
pub(in crate::api) async fn answer(services: &Services, question: &Question) -> Answers {
    let Question {
        transactional_id,
        producer,
        partitions,
        version,
    } = question;
    if *version == TransactionVersion::Newer
        && let Err(unknown) = check_known(services, partitions)
    {
        return unknown;
    }
    let transactions = &services.transactions;
    let found = match version {
        TransactionVersion::Newer => transactions
            .add_partitions(transactional_id, *producer, partitions, Protocol::Newer)
            .await
            .map(|()| vec![true; partitions.len()]),
        TransactionVersion::Older => {
            transactions.has_partitions(transactional_id, *producer, partitions)
        }
    };
    let codes = match found {
        Ok(found) => found
            .into_iter()
            .map(|belongs| {
                if belongs {
                    ErrorCode::None
                } else {
                    ErrorCode::TransactionAbortable
                }
            })
            .collect(),
        Err(error) => vec![error_code::of_transaction(&error); partitions.len()],
    };
    partitions.iter().cloned().zip(codes).collect()
}
