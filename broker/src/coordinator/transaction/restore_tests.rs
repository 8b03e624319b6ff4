//! A new coordinator over a partition on a file system in memory.
#![allow(clippy::unwrap_used)]

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use odradek_protocol::{records::Compression, transaction_records::TransactionStatus};
use tokio::time::timeout;

use super::*;
use crate::{
    coordinator::{
        internal_topic::TRANSACTIONS_TOPIC,
        load::load,
        state_log::{StateLog, StateTopic},
        transaction::shard::Executor,
    },
    machine::clock::Clock,
    replica::test_support::{TestBroker, enqueue, records, until},
};

/// Counts the decisions whose markers would be sent.
#[derive(Debug, Default)]
struct Counted(AtomicUsize);

impl Executor for Counted {
    fn carry_out(self: Arc<Self>, _: &Arc<TransactionShard>, _: &Arc<str>, _: &Transaction) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn take_over(self: Arc<Self>, _: &Arc<TransactionShard>, _: &Arc<str>) {}
}

/// A shard in the current leader epoch, whose appends time out after `limit`.
fn shard(broker: &TestBroker, limit: Duration, executor: Arc<Counted>) -> Arc<TransactionShard> {
    let topic = StateTopic {
        name: TRANSACTIONS_TOPIC,
        compression: Compression::None,
        append_timeout: limit,
    };
    let epoch = broker.partition(TRANSACTIONS_TOPIC, 0).leader_epoch();
    let clock = Clock::Manual(Arc::clone(&broker.now_ms));
    let log = StateLog::new(
        Arc::clone(broker.replicas()),
        clock.clone(),
        topic,
        0,
        epoch,
    );
    let images = tokio::sync::watch::channel(Arc::default()).1;
    TransactionShard::new(0, log, clock, images, executor)
}

/// Whether a coordinator in the present leader epoch loads its shard within that time.
async fn loads_within(broker: &TestBroker, limit: Duration) -> bool {
    let shard = shard(broker, limit, Arc::default());
    let loading = load(vec![Arc::clone(&shard)], Arc::clone(&broker.pool), 1024);
    let _ = timeout(limit, loading).await;
    shard.look("any", |_| ()).is_ok()
}

#[tokio::test]
async fn a_new_coordinator_does_not_act_on_records_that_its_followers_lack() {
    let mut broker = TestBroker::new().await;
    broker.create(TRANSACTIONS_TOPIC, 1, &[]).await;
    // Broker 2 is in the in-sync set, and never fetches.
    broker.elect(TRANSACTIONS_TOPIC, 0, 1, &[1, 2]);
    let partition = broker.partition(TRANSACTIONS_TOPIC, 0);
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    broker.elect(TRANSACTIONS_TOPIC, 0, 1, &[1, 2]);
    assert!(!loads_within(&broker, Duration::from_millis(200)).await);
    broker.elect(TRANSACTIONS_TOPIC, 0, 1, &[1]);
    assert!(loads_within(&broker, Duration::from_mins(1)).await);
}

#[tokio::test]
async fn an_inherited_decision_is_carried_out_once_and_only_after_a_commit_in_this_epoch() {
    let mut broker = TestBroker::new().await;
    broker.create(TRANSACTIONS_TOPIC, 1, &[]).await;
    // Broker 2 never fetches, as if it were already the leader.
    broker.elect(TRANSACTIONS_TOPIC, 0, 1, &[1, 2]);
    let counted = Arc::new(Counted::default());
    let carried_out = || counted.0.load(Ordering::Relaxed);
    let shard = shard(&broker, Duration::from_millis(100), Arc::clone(&counted));
    let mut decided = Transaction::new(7, 1000, 0);
    decided.status = TransactionStatus::PrepareCommit;
    shard.restore("id", Some(decided), false);
    shard.loaded();
    assert!(shard.store_inherited("id").unwrap().done().await.is_err());
    assert_eq!(carried_out(), 0);

    let mut alone = broker.partition_record(TRANSACTIONS_TOPIC, 0);
    alone.isr = vec![1];
    alone.partition_epoch += 1;
    broker.take_over(vec![alone.into()]);
    until(|| carried_out() == 1).await;
    shard.store_inherited("id").unwrap().done().await.unwrap();
    assert_eq!(carried_out(), 1);
}
