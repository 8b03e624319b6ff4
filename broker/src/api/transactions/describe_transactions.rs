//! DescribeTransactions: the state of transactional ids on this coordinator (KIP-664).

use odradek_coordinator::transaction::Transaction;
use odradek_protocol::{
    ErrorCode,
    messages::describe_transactions::{
        DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
    },
    topic_partition::by_topic,
};

use crate::api::{context::RequestContext, error_code};

/// Describes each transactional id independently.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let transactions = &ctx.services.transactions;
    let states = request.transactional_ids.into_iter().map(|id| {
        let (known, error_code) = match transactions.describe(&id) {
            Ok(Some(transaction)) => (describe(&transaction), ErrorCode::None),
            Ok(None) => (
                TransactionState::default(),
                ErrorCode::TransactionalIdNotFound,
            ),
            Err(error) => (
                TransactionState::default(),
                error_code::of_transaction(&error),
            ),
        };
        TransactionState {
            error_code,
            transactional_id: id,
            ..known
        }
    });
    DescribeTransactionsResponse {
        transaction_states: states.collect(),
        ..Default::default()
    }
}

/// The description of a transaction, without its transactional id.
pub(crate) fn describe(transaction: &Transaction) -> TransactionState {
    let topics = by_topic(&transaction.partitions).into_iter();
    let topics = topics.map(|(topic, partitions)| TopicData {
        topic: topic.to_owned(),
        partitions,
    });
    TransactionState {
        transaction_state: transaction.status.name().to_owned(),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_start_time_ms: transaction.started_ms.unwrap_or(-1),
        producer_id: transaction.producer.id,
        producer_epoch: transaction.producer.epoch,
        topics: topics.collect(),
        ..Default::default()
    }
}
