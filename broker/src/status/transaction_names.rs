//! Finds the transactional id, state and age of each transaction that holds back a partition.
//!
//! A partition's log has only the producer id. The rest is known to the coordinator, which can be
//! any broker, so all brokers are asked. A broker that does not answer in time is left out.

use std::sync::Arc;

use odradek_admin_api::broker::HeldBackPartition;
use odradek_protocol::{
    BrokerId,
    messages::{
        describe_transactions::{DescribeTransactionsRequest, TransactionState},
        list_transactions::ListTransactionsRequest,
    },
};
use tokio::{
    runtime::Handle,
    task::JoinSet,
    time::{Instant, timeout_at},
};

use super::ANSWER_TIME_MAX;
use crate::{
    api::{context::Services, transactions::describe_transactions::describe},
    coordinator::transaction::markers::Lane,
};

/// Adds the coordinators' data to `held_back`. The requests run on `runtime`. The timeout runs on
/// the caller's runtime, so the admin port responds even if `runtime` is stuck.
pub(super) async fn add(
    held_back: &mut [HeldBackPartition],
    services: &Arc<Services>,
    runtime: &Handle,
) {
    if held_back.is_empty() {
        return;
    }
    let producers = unnamed(held_back);
    let own = services.transactions.list_loaded(|id, transaction| {
        let is_wanted = producers.contains(&transaction.producer.id);
        is_wanted.then(|| TransactionState {
            transactional_id: id.to_string(),
            ..describe(transaction)
        })
    });
    name(held_back, &own, services.clock.now_ms());

    let producers = unnamed(held_back);
    if producers.is_empty() {
        return;
    }
    let mut asking = JoinSet::new();
    for &broker in services.metadata.image().brokers.keys() {
        if broker != services.config.node_id {
            asking.spawn_on(
                ask(Arc::clone(services), broker, producers.clone()),
                runtime,
            );
        }
    }
    let deadline = Instant::now() + ANSWER_TIME_MAX;
    while let Ok(Some(answer)) = timeout_at(deadline, asking.join_next()).await {
        if let Ok(Some(transactions)) = answer {
            name(held_back, &transactions, services.clock.now_ms());
        }
    }
}

/// The producer ids whose transactional id is not known yet.
fn unnamed(held_back: &[HeldBackPartition]) -> Vec<i64> {
    let unnamed = held_back.iter().filter(|it| it.transactional_id.is_none());
    unnamed.map(|it| it.producer_id).collect()
}

/// The transactions of these producers that `broker` coordinates. May be cancelled.
async fn ask(
    services: Arc<Services>,
    broker: BrokerId,
    producer_id_filters: Vec<i64>,
) -> Option<Vec<TransactionState>> {
    let peers = services.transactions.peers();
    let connection = peers.to(broker, Lane::AdminPort).await.ok()?;
    let request = ListTransactionsRequest {
        producer_id_filters,
        ..Default::default()
    };
    let listed = connection.call(&request).await.ok()?.transaction_states;
    let request = DescribeTransactionsRequest {
        transactional_ids: listed.into_iter().map(|it| it.transactional_id).collect(),
    };
    let mut described = connection.call(&request).await.ok()?.transaction_states;
    described.retain(|it| !it.error_code.is_error());
    Some(described)
}

fn name(held_back: &mut [HeldBackPartition], transactions: &[TransactionState], now_ms: i64) {
    for held in held_back {
        let mut transactions = transactions.iter();
        let Some(found) = transactions.find(|it| it.producer_id == held.producer_id) else {
            continue;
        };
        held.transactional_id = Some(found.transactional_id.clone());
        // The producer of a hanging transaction may have begun another one in other partitions.
        let mut topics = found.topics.iter();
        if topics.any(|it| it.topic == held.topic && it.partitions.contains(&held.partition)) {
            let age_ms = now_ms.saturating_sub(found.transaction_start_time_ms);
            held.age_ms = Some(age_ms.max(0) as u64);
            held.state = Some(found.transaction_state.clone());
        }
    }
}
