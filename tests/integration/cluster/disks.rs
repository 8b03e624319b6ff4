//! Replicas that are corrupt, deleted or without space, while their broker serves.

use std::{fs, os::unix::fs::FileExt};

use odradek_harness::wait;
use odradek_protocol::LeaderEpoch;

use super::{
    Cluster, NODES,
    operating::create,
    records::{Load, check_all_are_there, log_file},
};
use crate::librdkafka::client::{send_all, values};

/// Writes ten records, and returns the log of broker 2.
async fn fill(cluster: &Cluster, topic: &str) -> Vec<u8> {
    send_all(&cluster.producer(), topic, None, &values("v", 10)).await;
    fs::read(log_file(cluster.broker(2), topic)).unwrap()
}

async fn wait_until_repaired(cluster: &Cluster, topic: &str, log: &[u8]) {
    for broker in &cluster.brokers {
        wait::until("the replica has the original records", || {
            (fs::read(log_file(broker, topic)).ok()? == log).then_some(())
        });
    }
    cluster.wait_for(topic, |it| it.isr.len() == 3).await;
}

/// Changes whenever the only replica of the topic starts again, also within its process.
async fn leader_epoch(cluster: &Cluster, topic: &str) -> Option<LeaderEpoch> {
    cluster.topic(topic).await.partitions[&0].leader_epoch
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_damaged_records_copies_them_again_and_leads_its_other_partitions() {
    let mut cluster = Cluster::start();
    create(&cluster, "damaged", &NODES).await;
    create(&cluster, "alone", &[1]).await;
    assert!(cluster.broker_mut(3).stop().success());
    let log = fill(&cluster, "damaged").await;
    let epoch = leader_epoch(&cluster, "alone").await;
    let load = Load::start(cluster.producer(), "alone");
    load.wait_for_more(20);
    let path = log_file(cluster.broker(1), "damaged");
    let file = fs::File::options().write(true).open(path).unwrap();
    let at = log.len() - 2;
    file.write_all_at(&[!log[at]], at as u64).unwrap();

    // Broker 3 lacks the records, and finds the wrong checksum when it copies them.
    cluster.broker_mut(3).start_again();
    cluster
        .broker(1)
        .wait_for_line("another replica takes over");
    wait_until_repaired(&cluster, "damaged", &log).await;
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(1), "alone", count);
    assert_eq!(leader_epoch(&cluster, "alone").await, epoch);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_and_an_offline_replica_are_rebuilt_while_their_broker_serves() {
    let mut cluster = Cluster::start();
    create(&cluster, "alone", &[1]).await;
    let mut logs = Vec::new();
    for topic in ["wiped", "offline"] {
        create(&cluster, topic, &NODES).await;
        logs.push((topic, fill(&cluster, topic).await));
    }
    assert!(cluster.broker_mut(1).stop().success());
    let folder = cluster.broker(1).log_dir();
    fs::remove_dir_all(folder.join("wiped-0")).unwrap();
    fs::write(folder.join("offline-0/partition.metadata"), "damaged").unwrap();
    cluster.broker_mut(1).expect_error("partition is offline");
    cluster.broker_mut(1).start_again();

    let load = Load::start(cluster.producer(), "alone");
    load.wait_for_more(20);
    let epoch = leader_epoch(&cluster, "alone").await;
    cluster
        .broker(1)
        .wait_for_line("copied again from the leader");
    for (topic, log) in logs {
        cluster.wait_for(topic, |it| it.leader == Some(1)).await;
        wait_until_repaired(&cluster, topic, &log).await;
    }
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(1), "alone", count);
    assert_eq!(leader_epoch(&cluster, "alone").await, epoch);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_full_disk_hands_over_and_the_producer_gets_no_error() {
    let one_petabyte = "1000000000000000";
    let mut cluster = Cluster::start_with(&[(1, "storage.min.free.bytes", one_petabyte)]);
    cluster
        .broker_mut(1)
        .expect_error("the disk is nearly full");
    create(&cluster, "full", &NODES).await;
    let load = Load::start(cluster.producer(), "full");
    load.wait_for_more(20);
    cluster.wait_for("full", |it| !it.isr.contains(&1)).await;
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(2), "full", count);
}
