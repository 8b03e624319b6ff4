//! Clients that overload the brokers do not delay the requests between brokers.

use std::{
    iter,
    sync::Barrier,
    thread,
    time::{Duration, Instant},
};

use odradek_harness::broker::Broker;
use odradek_protocol::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use rdkafka::{
    producer::{FutureProducer, FutureRecord},
    util::Timeout,
};

use super::{Cluster, NODES};
use crate::{
    broker::backpressure::{USED, gauge},
    librdkafka::{client::topic_id, closable::Closable},
    raw::{
        produce::{batch_of, produce},
        wire::Wire,
    },
};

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
        most = gauge(cluster.broker(leader), USED).max(most);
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
    let printed: String = cluster.brokers.iter().map(Broker::printed).collect();
    assert_eq!(
        (after.leader_id, after.leader_epoch),
        (before.leader_id, before.leader_epoch),
        "{printed}"
    );
    assert!(!printed.contains("fenced a broker"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_many_times_the_budget_is_replicated_and_acknowledged() {
    const PRODUCERS: usize = 300;
    let cluster = Cluster::start_with(&NODES.map(|it| (it, "queued.max.request.bytes", "200000")));
    cluster.create_topic("burst").await;
    let leader = cluster.broker(cluster.leader("burst").await);
    let id = topic_id(&mut Wire::connect(leader), "burst");
    let batch = batch_of(1, 100_000);
    let together = Barrier::new(PRODUCERS);
    let send = || {
        let mut wire = Wire::connect(leader);
        together.wait();
        produce(&mut wire, id, 0, batch.clone()).unwrap()
    };
    let mut offsets: Vec<_> = thread::scope(|scope| {
        let producers: Vec<_> = (0..PRODUCERS).map(|_| scope.spawn(send)).collect();
        producers.into_iter().map(|it| it.join().unwrap()).collect()
    });
    offsets.sort_unstable();
    assert!(offsets.into_iter().eq(0..PRODUCERS as i64));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_gets_in_when_clients_have_taken_all_connections_of_a_shared_listener() {
    let mut cluster = Cluster::start_with(&NODES.map(|it| (it, "max.connections", "40")));
    cluster.create_topic("full").await;
    let leader = cluster.leader("full").await;
    let follower = leader % 3 + 1;
    let other = (leader + 1) % 3 + 1;
    cluster.broker_mut(follower).stop();
    let served = || {
        let mut wire = Wire::connect(cluster.broker(leader));
        wire.try_send(0, &ApiVersionsRequest::default()).ok()?;
        wire.try_receive::<ApiVersionsResponse>(0).ok()?;
        Some(wire)
    };
    let mut clients: Vec<_> = iter::from_fn(served).take(41).collect();
    assert!(clients.len() <= 40);
    cluster.broker_mut(follower).start_again();
    cluster.broker_mut(other).stop();
    let id = topic_id(&mut clients[0], "full");
    odradek_harness::wait::until("the follower confirms a record", || {
        produce(&mut clients[0], id, 0, batch_of(1, 100)).ok()
    });
}
