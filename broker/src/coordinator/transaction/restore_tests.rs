//! A new coordinator over a partition on a file system in memory.
#![allow(clippy::unwrap_used)]

use odradek_protocol::records::Compression;
use tokio::time::timeout;

use super::*;
use crate::{
    clock::Clock,
    coordinator::{
        internal_topic::TRANSACTIONS_TOPIC,
        state_log::{StateLog, StateTopic},
        transaction::shard::Executor,
    },
    replica::test_support::{TestBroker, enqueue, records},
};

#[derive(Debug)]
struct NoMarkers;

impl Executor for NoMarkers {
    fn carry_out(self: Arc<Self>, _: &Arc<TransactionShard>, _: &Arc<str>, _: &Transaction) {}
}

/// Whether a coordinator in the present leader epoch loads its shard within that time.
async fn loads_within(broker: &TestBroker, limit: Duration) -> bool {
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
    let shard = TransactionShard::new(0, log, clock, Arc::new(NoMarkers));
    let loading = load_committed(vec![Arc::clone(&shard)], Arc::clone(&broker.pool), 1024);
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
