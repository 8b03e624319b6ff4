//! AddPartitionsToTxn. Clients of the older transaction protocol send it before they write to a
//! partition. Partition leaders send it too.

use std::sync::Arc;

use odradek_coordinator::{
    connection_order::OldConnection,
    transaction::{ProducerIdentity, TransactionVersion},
};
use odradek_protocol::{
    ErrorCode, TopicPartition,
    messages::add_partitions_to_txn::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
        AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    },
};

use super::transaction_partitions::{Answers, Question, answer, check_known};
use crate::{
    api::{
        context::RequestContext,
        error_code::{self, FencedFrom},
    },
    coordinator::transaction::Protocol,
};

/// Adds partitions to the transaction, or only verifies that they belong to it.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AddPartitionsToTxnRequest,
) -> Result<AddPartitionsToTxnResponse, OldConnection> {
    if ctx.api_version < AddPartitionsToTxnRequest::BETWEEN_BROKERS_FROM {
        return of_client(ctx, request).await;
    }
    if ctx.connection.broker.get().is_none() {
        return Ok(AddPartitionsToTxnResponse {
            error_code: ErrorCode::ClusterAuthorizationFailed,
            ..Default::default()
        });
    }
    let mut results_by_transaction = Vec::with_capacity(request.transactions.len());
    for transaction in request.transactions {
        let question = Question {
            producer: ProducerIdentity {
                id: transaction.producer_id,
                epoch: transaction.producer_epoch,
            },
            partitions: partitions(&transaction.topics),
            version: if transaction.verify_only {
                TransactionVersion::Older
            } else {
                TransactionVersion::Newer
            },
            transactional_id: transaction.transactional_id,
        };
        let answers = answer(&ctx.services, &question).await;
        results_by_transaction.push(AddPartitionsToTxnResult {
            transactional_id: question.transactional_id,
            topic_results: results(&transaction.topics, &answers),
        });
    }
    Ok(AddPartitionsToTxnResponse {
        results_by_transaction,
        ..Default::default()
    })
}

async fn of_client(
    ctx: &RequestContext,
    request: AddPartitionsToTxnRequest,
) -> Result<AddPartitionsToTxnResponse, OldConnection> {
    let topics = request.v3_and_below_topics;
    let partitions = partitions(&topics);
    let answers = match check_known(&ctx.services, &partitions) {
        Ok(()) => {
            let producer = ProducerIdentity {
                id: request.v3_and_below_producer_id,
                epoch: request.v3_and_below_producer_epoch,
            };
            let added = ctx.services.transactions.add_partitions(
                &request.v3_and_below_transactional_id,
                producer,
                &partitions,
                Protocol::Older(ctx.connection.order()),
            );
            let added = added.await;
            let code = error_code::of_transaction_or_close(ctx.api_version, FencedFrom(2), &added)?;
            partitions.into_iter().map(|it| (it, code)).collect()
        }
        Err(unknown) => unknown,
    };
    Ok(AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: results(&topics, &answers),
        ..Default::default()
    })
}

fn partitions(topics: &[AddPartitionsToTxnTopic]) -> Vec<TopicPartition> {
    let partitions = topics.iter().flat_map(|topic| {
        let name: Arc<str> = topic.name.as_str().into();
        let partitions = topic.partitions.iter();
        partitions.map(move |partition| TopicPartition::new(Arc::clone(&name), *partition))
    });
    partitions.collect()
}

fn results(
    topics: &[AddPartitionsToTxnTopic],
    answers: &Answers,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let of_topic = |topic: &AddPartitionsToTxnTopic| {
        let name: Arc<str> = topic.name.as_str().into();
        let partitions = topic.partitions.iter();
        let results = partitions.map(|partition| {
            let asked = TopicPartition::new(Arc::clone(&name), *partition);
            let code = answers.get(&asked).copied();
            AddPartitionsToTxnPartitionResult {
                partition_index: *partition,
                partition_error_code: code.unwrap_or(ErrorCode::UnknownServerError),
            }
        });
        AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: results.collect(),
        }
    };
    topics.iter().map(of_topic).collect()
}
