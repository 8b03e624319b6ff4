//! Acknowledged records survive the kill of any broker.

use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, wait};
use odradek_protocol::{
    ErrorCode,
    messages::{
        fetch::{FetchRequest, FetchResponse},
        produce::ProduceResponse,
    },
};
use rdkafka::producer::{FutureProducer, FutureRecord};
use tokio::task::JoinHandle;

use super::{Cluster, NODES};
use crate::{
    librdkafka::{
        client::{read, send_all, values},
        closable::Closable,
    },
    raw::{
        self,
        fetch::{asked, batches, fetch, only_partition},
        produce::{VERSION, batch_of, produce, request},
        wire::Wire,
    },
};

/// The longest allowed time without an acknowledgement after a leader was killed. It is less than
/// `broker.session.timeout.ms` plus an election, on a machine that is busy with other tests.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// Sends one record after the other until it is told to end.
pub(super) struct Load {
    acknowledged: Arc<AtomicUsize>,
    enough: Arc<AtomicBool>,
    sending: JoinHandle<Duration>,
}

impl Load {
    pub(super) fn start(producer: Closable<FutureProducer>, topic: &'static str) -> Self {
        let acknowledged = Arc::<AtomicUsize>::default();
        let enough = Arc::<AtomicBool>::default();
        let count = Arc::clone(&acknowledged);
        let end = Arc::clone(&enough);
        let sending = tokio::spawn(async move {
            let mut longest = Duration::ZERO;
            while !end.load(Ordering::Relaxed) {
                let value = count.load(Ordering::Relaxed).to_string();
                let record = FutureRecord::<str, _>::to(topic).payload(&value);
                let began = Instant::now();
                let sent = producer.send(record, Duration::ZERO).await;
                sent.map_err(|(error, _)| error).unwrap();
                longest = longest.max(began.elapsed());
                count.fetch_add(1, Ordering::Relaxed);
            }
            longest
        });
        Self {
            acknowledged,
            enough,
            sending,
        }
    }

    /// Waits until `more` further records are acknowledged.
    pub(super) fn wait_for_more(&self, more: usize) {
        let enough = self.acknowledged.load(Ordering::Relaxed) + more;
        wait::until("more records are acknowledged", || {
            (enough <= self.acknowledged.load(Ordering::Relaxed)).then_some(())
        });
    }

    /// Returns how many records were acknowledged, and the longest time that one took.
    pub(super) async fn end(self) -> (usize, Duration) {
        self.enough.store(true, Ordering::Relaxed);
        let longest = self.sending.await.unwrap();
        (self.acknowledged.load(Ordering::Relaxed), longest)
    }
}

/// Each of `0..count` is in the topic once, in order.
pub(super) fn check_all_are_there(broker: &Broker, topic: &str, count: usize) {
    let records = read(broker, topic, 0, 0, count);
    for (number, record) in records.iter().enumerate() {
        assert_eq!(record.value, number.to_string().as_bytes());
    }
}

pub(super) fn log_file(broker: &Broker, topic: &str) -> PathBuf {
    let partition = broker.log_dir().join(format!("{topic}-0"));
    partition.join("00000000000000000000.log")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_leader_takes_no_acknowledged_record_along_and_has_a_successor_soon() {
    let mut cluster = Cluster::start();
    cluster.create_topic("kept").await;
    let load = Load::start(cluster.producer(), "kept");
    load.wait_for_more(50);
    let victim = cluster.leader("kept").await;
    cluster.broker_mut(victim).kill();
    load.wait_for_more(50);
    let successor = cluster.leader("kept").await;
    assert_ne!(successor, victim);

    // The victim restarts and copies the records that it missed.
    cluster.broker_mut(victim).start_again();
    load.wait_for_more(50);
    let (count, silence) = load.end().await;
    assert!(silence < SILENCE_MAX, "{silence:?}");
    check_all_are_there(cluster.broker(successor), "kept", count);
    cluster
        .wait_for("kept", |partition| partition.isr.len() == 3)
        .await;
    let leader = cluster.leader("kept").await;
    let logs = NODES.map(|node| log_file(cluster.broker(node), "kept"));
    wait::until("all logs are equal to the leader's", || {
        let expected = fs::read(log_file(cluster.broker(leader), "kept")).unwrap();
        let are_equal = logs.iter().all(|log| fs::read(log).unwrap() == expected);
        are_equal.then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_that_stop_one_after_the_other_hand_over_without_an_error_at_the_producer() {
    let mut cluster = Cluster::start();
    cluster.create_topic("handed").await;
    let load = Load::start(cluster.producer(), "handed");
    let mut leaders = BTreeSet::new();
    for _ in NODES {
        load.wait_for_more(20);
        let leader = cluster.leader("handed").await;
        leaders.insert(leader);
        assert!(cluster.broker_mut(leader).stop().success());
        let printed = cluster.broker(leader).printed();
        assert!(!printed.contains("no controller has moved"), "{printed}");
        load.wait_for_more(20);
        cluster.broker_mut(leader).start_again();
        cluster
            .wait_for("handed", |partition| partition.isr.len() == 3)
            .await;
    }
    assert!(1 < leaders.len(), "{leaders:?}");
    let (count, silence) = load.end().await;
    assert!(silence < SILENCE_MAX, "{silence:?}");
    check_all_are_there(cluster.broker(1), "handed", count);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_whose_brokers_are_all_killed_at_once_comes_back_with_everything() {
    let mut cluster = Cluster::start();
    cluster.create_topic("whole").await;
    let sent: Vec<_> = (0..500).map(|number| (None, number.to_string())).collect();
    send_all(&cluster.producer(), "whole", None, &sent).await;
    for broker in &mut cluster.brokers {
        broker.kill();
    }
    for broker in &mut cluster.brokers {
        broker.launch_again();
    }
    for broker in &mut cluster.brokers {
        broker.wait_until_ready();
    }
    cluster
        .wait_for("whole", |partition| partition.isr.len() == 3)
        .await;
    check_all_are_there(cluster.broker(1), "whole", 500);
    let more = send_all(&cluster.producer(), "whole", None, &values("more", 1)).await;
    assert_eq!(more, [(0, 500)]);
}

/// The second broker stops cleanly: two brokers that are killed at once leave no majority that
/// could remove them from the in-sync set.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_of_three_brokers_acknowledges_nothing_and_serves_reads() {
    let mut cluster = Cluster::start();
    let topic = cluster.create_topic("alone").await;
    send_all(&cluster.producer(), "alone", None, &values("v", 10)).await;
    cluster.broker_mut(1).kill();
    cluster
        .wait_for("alone", |partition| {
            partition.isr == [2, 3] || partition.isr == [3, 2]
        })
        .await;
    // A follower learns of a commit after the producer, and a leader that is alone commits nothing.
    let mut wire = Wire::connect(cluster.broker(3));
    let in_rack = FetchRequest {
        rack_id: "rack-3".to_owned(),
        ..raw::fetch::request(topic.id, vec![asked(0, 0)])
    };
    wait::until("broker 3 knows the high watermark", || {
        let answer: FetchResponse = wire.call(raw::fetch::VERSION, &in_rack);
        (only_partition(&answer).high_watermark == 10).then_some(())
    });
    assert!(cluster.broker_mut(2).stop().success());
    let refused = wait::until("the last broker leads", || {
        let refused = produce(&mut wire, topic.id, 0, batch_of(1, 10)).unwrap_err();
        (refused.error_code != ErrorCode::NotLeaderOrFollower).then_some(refused)
    });
    assert_eq!(refused.error_code, ErrorCode::NotEnoughReplicas);
    let mut to_leader = request(topic.id, 0, batch_of(1, 10));
    to_leader.acks = 1;
    let answer: ProduceResponse = wire.call(VERSION, &to_leader);
    let code = answer.responses[0].partition_responses[0].error_code;
    assert_eq!(code, ErrorCode::NotEnoughReplicas);
    let fetched = fetch(&mut wire, topic.id, 0, 0);
    let records = batches(&fetched).into_iter();
    let count: i32 = records.map(|batch| batch.header().record_count).sum();
    assert_eq!((fetched.high_watermark, count), (10, 10));
}

/// The files of the brokers may disagree on `min.insync.replicas`, as during a rolling change. The
/// risk: broker 1 commits a record alone, and the controller then elects an earlier in-sync
/// replica.
#[tokio::test(flavor = "multi_thread")]
async fn a_lower_minimum_of_one_broker_costs_no_acknowledged_record() {
    let mut cluster = Cluster::start_with(&[(1, "min.insync.replicas", "1")]);
    let topic = NewTopic {
        assignments: vec![vec![1, 2]],
        ..NewTopic::new("differing")
    };
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    cluster
        .wait_for("differing", |partition| partition.isr.len() == 2)
        .await;
    send_all(&cluster.producer(), "differing", None, &values("v", 10)).await;
    assert!(cluster.broker_mut(2).stop().success());
    let topic = cluster
        .wait_for("differing", |partition| partition.isr == [1])
        .await;
    let mut wire = Wire::connect(cluster.broker(1));
    // If it is acknowledged, it must survive.
    let acknowledged = produce(&mut wire, topic.id, 0, batch_of(1, 10)).is_ok();
    cluster.broker_mut(2).start_again();
    cluster.broker_mut(1).kill();
    cluster
        .wait_for("differing", |partition| partition.leader != Some(1))
        .await;
    cluster.broker_mut(1).start_again();
    cluster
        .wait_for("differing", |partition| partition.isr.len() == 2)
        .await;
    let leader = cluster.leader("differing").await;
    let mut wire = Wire::connect(cluster.broker(leader));
    let count = 10 + i64::from(acknowledged);
    wait::until("every acknowledged record is there", || {
        let fetched = fetch(&mut wire, topic.id, 0, 0);
        (count <= fetched.high_watermark).then_some(())
    });
}
