//! How clients find the next leader, and when the old one leads again
//! (docs/design/replication.md#metadata-responses-during-a-failover).
//!
//! The assertions about time are lower limits, so a slow machine cannot break them.

use std::time::{Duration, Instant};

use odradek_client::{
    Address, ClientConfig, Consumer, Producer, TopicPartition,
    admin::reassignments::Reassignment,
    consumer::config::{ConsumerConfig, OffsetReset},
    producer::{
        config::{Acks, ProducerConfig},
        record::ProducerRecord,
    },
};
use odradek_harness::wait;
use odradek_protocol::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use rustix::process::Signal;

use super::{Cluster, NODES, operating::create};
use crate::{
    librdkafka::client::{read_to_end, send_all, values},
    raw::wire::Wire,
};

/// The victim is the controller: that election is slow enough to send a request during it.
#[tokio::test(flavor = "multi_thread")]
async fn metadata_waits_for_the_successor_of_a_killed_leader_and_still_lists_that_broker() {
    const LOST: &str = "the leader does not answer";
    let mut cluster = Cluster::start();
    let quorum = cluster.admin().describe_quorum().await.unwrap();
    let victim = quorum.leader_id.unwrap();
    let follower = victim % 3 + 1;
    create(&cluster, "asked", &[victim, follower]).await;
    send_all(&cluster.producer(), "asked", None, &values("v", 1)).await;
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic {
            name: Some("asked".to_owned()),
            ..Default::default()
        }]),
        ..Default::default()
    };
    let mut wire = Wire::connect(cluster.broker(follower));

    let killed = Instant::now();
    if cluster.broker(follower).printed().contains(LOST) {
        return odradek_harness::skip("the machine is so slow that the leader was lost before");
    }
    cluster.broker_mut(victim).kill();
    cluster.broker(follower).wait_for_line(LOST);
    let answer: MetadataResponse = wire.call(12, &request);
    let waited = killed.elapsed();
    let has_successor = answer.topics[0].partitions[0].leader_id != victim;
    assert!(has_successor || Duration::from_millis(600) <= waited);
    let is_listed = answer.brokers.iter().any(|it| it.node_id == victim);
    assert!(is_listed || Duration::from_secs(2) <= waited);
}

#[tokio::test(flavor = "multi_thread")]
async fn our_producer_finds_the_successor_while_it_dials_a_leader_that_hangs() {
    let cluster = Cluster::start();
    cluster.create_topic("hanging").await;
    let mut client = ClientConfig::new(Address::parse_list(&cluster.bootstrap()).unwrap());
    // The second attempt begins before the controller fences the leader.
    client.request_timeout = Duration::from_secs(1);
    client.connect_timeout = Duration::from_hours(1);
    let producer = Producer::new(ProducerConfig::new(client));
    let send = async || {
        let sent = producer.send(ProducerRecord::new("hanging", "v")).await;
        let delivered = tokio::time::timeout(wait::PATIENCE, sent.unwrap().wait()).await;
        delivered.expect("the record is delivered").unwrap();
    };
    send().await;
    let leader = cluster.leader("hanging").await;
    cluster.broker(leader).signal(Signal::STOP);
    send().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn our_consumer_finds_the_successor_while_its_fetch_waits_at_a_leader_that_hangs() {
    let cluster = Cluster::start();
    create(&cluster, "hanging", &[1, 2, 3]).await;
    let addresses = Address::parse_list(&cluster.bootstrap()).unwrap();
    let mut client = ClientConfig::new(addresses[..1].to_vec());
    client.request_timeout = Duration::from_hours(1);
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new(client)
    });
    consumer
        .assign(&[TopicPartition::new("hanging", 0)])
        .unwrap();
    let mut next_offsets = async || {
        let records = consumer.poll(wait::PATIENCE).await.unwrap();
        records.iter().map(|it| it.offset).collect::<Vec<_>>()
    };
    send_all(&cluster.producer(), "hanging", None, &values("a", 1)).await;
    assert_eq!(next_offsets().await, [0]);
    cluster.broker(1).signal(Signal::STOP);
    let mut client = ClientConfig::new(addresses[1..].to_vec());
    client.request_timeout = Duration::from_secs(1);
    let producer = Producer::new(ProducerConfig::new(client));
    let sent = producer.send(ProducerRecord::new("hanging", "b")).await;
    sent.unwrap().wait().await.unwrap();
    assert_eq!(next_offsets().await, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn our_producer_follows_a_leader_without_acknowledgements() {
    let cluster = Cluster::start();
    create(&cluster, "moved", &[1]).await;
    let client = ClientConfig::new(Address::parse_list(&cluster.bootstrap()).unwrap());
    let producer = Producer::new(ProducerConfig {
        acks: Acks::None,
        idempotence: false,
        ..ProducerConfig::new(client)
    });
    let send = async |value: &'static str| {
        let sent = producer.send(ProducerRecord::new("moved", value)).await;
        sent.unwrap().wait().await.unwrap();
    };
    send("before").await;
    let moves = [(TopicPartition::new("moved", 0), Reassignment::To(vec![2]))].into();
    let moved = cluster.admin().alter_reassignments(&moves).await;
    assert!(moved.values().all(Result::is_ok), "{moved:?}");
    cluster.wait_for("moved", |it| it.leader == Some(2)).await;
    let deadline = Instant::now() + wait::PATIENCE;
    while !read_to_end(cluster.broker(2), "moved", 0, &[]).contains(&"after".to_owned()) {
        assert!(Instant::now() < deadline, "no record has arrived");
        send("after").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn our_consumer_reads_its_other_partitions_while_one_is_offline() {
    let mut cluster = Cluster::start();
    create(&cluster, "offline", &[1]).await;
    create(&cluster, "online", &[2]).await;
    send_all(&cluster.producer(), "online", None, &values("v", 1)).await;
    let servers = Address::parse_list(&cluster.broker(2).bootstrap()).unwrap();
    let mut client = ClientConfig::new(servers);
    client.api_timeout = Duration::from_hours(1);
    cluster.broker_mut(1).kill();
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new(client)
    });
    let partitions = ["offline", "online"].map(|it| TopicPartition::new(it, 0));
    consumer.assign(&partitions).unwrap();
    assert_eq!(consumer.poll(wait::PATIENCE).await.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_broker_serves_for_a_whole_check_interval_before_it_leads_again() {
    let key = "leader.imbalance.check.interval.seconds";
    let mut cluster = Cluster::start_with(&NODES.map(|node| (node, key, "5")));
    // A new controller would begin a new interval.
    let quorum = cluster.admin().describe_quorum().await.unwrap();
    let controller = quorum.leader_id.unwrap();
    let preferred = controller % 3 + 1;
    create(&cluster, "returning", &[preferred, controller]).await;
    send_all(&cluster.producer(), "returning", None, &values("v", 1)).await;
    cluster.broker_mut(preferred).kill();
    cluster
        .wait_for("returning", |it| !it.isr.contains(&preferred))
        .await;
    let restarted = Instant::now();
    cluster.broker_mut(preferred).start_again();
    cluster
        .wait_for("returning", |it| it.leader == Some(preferred))
        .await;
    assert!(Duration::from_secs(5) <= restarted.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_logs_explain_an_election_after_a_pause_of_the_controller() {
    let cluster = Cluster::start();
    let before = cluster.admin().describe_quorum().await.unwrap();
    let paused = cluster.broker(before.leader_id.unwrap());
    let others = NODES.into_iter().filter(|it| Some(*it) != before.leader_id);
    let others: Vec<_> = others.map(|it| cluster.broker(it)).collect();
    let known: Vec<_> = others.iter().map(|it| it.printed().len()).collect();
    paused.signal(Signal::STOP);
    wait::until("the other voters log an election and its result", || {
        let news = others.iter().zip(&known);
        let news: String = news.map(|(it, at)| it.printed().split_off(*at)).collect();
        let results = news.matches("a controller was elected").count();
        (news.contains("this voter starts an election") && 2 <= results).then_some(())
    });
    paused.signal(Signal::CONT);
    paused.wait_for_line("the controller's heartbeat is late");
}
