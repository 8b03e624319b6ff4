//! This project's own clients leave a frozen broker, which closes no connection, long before
//! `request.timeout.ms`.

use std::time::Duration;

use odradek_client::{
    Address, ClientConfig, Consumer, Producer, ShareConsumer, TopicPartition,
    admin::group_state::GroupState,
    consumer::config::{ConsumerConfig, OffsetReset},
    producer::{config::ProducerConfig, record::ProducerRecord},
    share::config::ShareConsumerConfig,
};
use odradek_harness::wait::PATIENCE;
use rustix::process::Signal;
use tokio::time::timeout;

use super::{Cluster, NODES};
use crate::librdkafka::client::{send_all, values};

const TURN: Duration = Duration::from_millis(100);

fn patient_client(cluster: &Cluster) -> ClientConfig {
    ClientConfig {
        request_timeout: 10 * PATIENCE,
        ..ClientConfig::new(Address::parse_list(&cluster.bootstrap()).unwrap())
    }
}

async fn send_job(cluster: &Cluster) {
    send_all(&cluster.producer(), "jobs", Some(0), &values("job", 1)).await;
}

/// Freezes the leader, and sends a job to its successor.
async fn freeze_leader(cluster: &Cluster) {
    let leader = cluster.leader("jobs").await;
    let witness = NODES.into_iter().find(|it| *it != leader).unwrap();
    cluster.broker(leader).signal(Signal::STOP);
    let replaced = async {
        while cluster.topic_on(witness, "jobs").await.partitions[&0].leader == Some(leader) {
            tokio::time::sleep(TURN).await;
        }
    };
    timeout(PATIENCE, replaced).await.expect("a new leader");
    send_job(cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_consumer_reads_from_the_successor_of_a_frozen_leader() {
    let cluster = Cluster::start();
    cluster.create_topic("jobs").await;
    send_job(&cluster).await;
    let start = [(TopicPartition::new("jobs", 0), 0)].into();
    let admin = cluster.admin();
    let altered = admin.alter_share_group_offsets("workers", &start).await;
    altered.unwrap();
    let config = ShareConsumerConfig::new(patient_client(&cluster), "workers");
    let mut worker = ShareConsumer::new(config);
    worker.subscribe(&["jobs".to_owned()]);
    assert_eq!(worker.poll(PATIENCE).await.unwrap().len(), 1);
    assert!(worker.commit().await.values().all(Result::is_ok));

    freeze_leader(&cluster).await;
    let jobs = worker.poll(PATIENCE).await.unwrap();
    let offsets: Vec<_> = jobs.iter().map(|it| it.record.offset).collect();
    assert_eq!(offsets, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_writes_to_the_successor_of_a_frozen_leader() {
    let cluster = Cluster::start();
    cluster.create_topic("jobs").await;
    let mut config = ProducerConfig::new(patient_client(&cluster));
    config.delivery_timeout = 20 * PATIENCE;
    let producer = Producer::new(config);
    let send = async || {
        let sent = producer.send(ProducerRecord::new("jobs", "job")).await;
        let delivered = timeout(PATIENCE, sent.unwrap().wait()).await;
        delivered.expect("the record is delivered").unwrap();
    };
    send().await;
    let leader = cluster.leader("jobs").await;
    cluster.broker(leader).signal(Signal::STOP);
    send().await;
}

fn member_of_readers(cluster: &Cluster) -> Consumer {
    let mut config = ConsumerConfig::new(patient_client(cluster)).in_group("readers");
    config.offset_reset = OffsetReset::Earliest;
    let consumer = Consumer::new(config);
    consumer.subscribe(&["jobs".to_owned()]).unwrap();
    consumer
}

/// Freezes the coordinator of `readers` as soon as that group is in this state.
async fn freeze_coordinator(cluster: &Cluster, state: GroupState) {
    let admin = cluster.admin();
    let described = async {
        loop {
            let groups = admin.describe_groups(&["readers".to_owned()]).await;
            let mut groups = groups.into_values().flatten();
            if let Some(group) = groups.find(|it| it.state == state) {
                return group.coordinator.id;
            }
            tokio::time::sleep(TURN).await;
        }
    };
    let coordinator = timeout(PATIENCE, described).await.expect("the state");
    cluster.broker(coordinator).signal(Signal::STOP);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_at_the_successor_of_a_frozen_coordinator() {
    let delay = NODES.map(|node| (node, "group.initial.rebalance.delay.ms", "5000"));
    let cluster = Cluster::start_with(&delay);
    cluster.create_topic("jobs").await;
    send_job(&cluster).await;
    let mut consumer = member_of_readers(&cluster);
    let (records, ()) = tokio::join!(
        consumer.poll(2 * PATIENCE),
        freeze_coordinator(&cluster, GroupState::PreparingRebalance)
    );
    assert_eq!(records.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_reaches_the_successor_of_a_frozen_coordinator() {
    let cluster = Cluster::start();
    cluster.create_topic("jobs").await;
    send_job(&cluster).await;
    let mut consumer = member_of_readers(&cluster);
    assert_eq!(consumer.poll(PATIENCE).await.unwrap().len(), 1);

    freeze_coordinator(&cluster, GroupState::Stable).await;
    consumer.commit().await.unwrap();
}
