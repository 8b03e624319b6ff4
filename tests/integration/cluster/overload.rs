//! Clients that overload the brokers do not delay the requests between brokers.

use std::time::{Duration, Instant};

use odradek_tests::http;
use rdkafka::{
    producer::{FutureProducer, FutureRecord},
    util::Timeout,
};

use super::{Cluster, NODES};
use crate::closable::Closable;

/// Many times as long as a broker may be silent (`broker.session.timeout.ms`).
const OVERLOAD: Duration = Duration::from_mins(1);

const BUDGET_BYTES: u64 = 2 << 20;

const RECORD_BYTES: usize = 900_000;

/// Sends large records as fast as possible until `end`, and ignores the results.
async fn overload(producer: Closable<FutureProducer>, end: Instant) {
    let value = vec![b'x'; RECORD_BYTES];
    while Instant::now() < end {
        let record = FutureRecord::<str, _>::to("wanted").payload(&value);
        let _ = producer.send(record, Timeout::Never).await;
    }
}

/// Bytes of requests in memory on a broker.
fn memory(cluster: &Cluster, node: i32) -> u64 {
    let (_, metrics) = http::get(cluster.broker(node).admin_port(), "/metrics").unwrap();
    let mut lines = metrics.lines();
    let line = lines.find_map(|line| line.strip_prefix("odradek_request_memory_bytes "));
    line.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_that_want_all_memory_fence_nobody_and_elect_nobody() {
    let budget = "2097152";
    let settings = NODES.map(|node| (node, "queued.max.request.bytes", budget));
    let cluster = Cluster::start_with(&settings);
    cluster.create_topic("wanted").await;
    let before = cluster.admin().describe_quorum().await.unwrap();
    let end = Instant::now() + OVERLOAD;
    let producers = (0..4).map(|_| cluster.producer());
    let senders =
        producers.flat_map(|it| (0..8).map(move |_| tokio::spawn(overload(it.clone(), end))));
    let senders: Vec<_> = senders.collect();
    let leader = cluster.leader("wanted").await;
    let mut most = 0;
    while Instant::now() < end {
        most = memory(&cluster, leader).max(most);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for sender in senders {
        sender.await.unwrap();
    }
    assert!(
        BUDGET_BYTES < most + RECORD_BYTES as u64,
        "only {most} bytes were wanted at once"
    );
    let after = cluster.admin().describe_quorum().await.unwrap();
    assert_eq!(
        (after.leader_id, after.leader_epoch),
        (before.leader_id, before.leader_epoch)
    );
    for broker in &cluster.brokers {
        let printed = broker.printed();
        assert!(!printed.contains("fenced a broker"), "{printed}");
    }
}
