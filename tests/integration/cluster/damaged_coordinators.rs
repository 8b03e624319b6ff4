//! A disk changes one bit in the log of a coordinator.

use std::fs;

use odradek_client::TopicPartition;
use odradek_harness::{broker::Broker, wait};
use odradek_protocol::ErrorCode;

use super::{Cluster, NODES, records::log_file};
use crate::raw::{self, offsets::Position, wire::Wire};

const OFFSETS: &str = "__consumer_offsets";

/// A cluster in which the group `payments` has committed 10 and then 90.
async fn start() -> Cluster {
    let settings = NODES.map(|node| (node, "offsets.topic.num.partitions", "1"));
    let cluster = Cluster::start_with(&settings);
    cluster.create_topic("t").await;
    // The search for the coordinator creates the topic.
    cluster.admin().group_offsets("payments").await.unwrap();
    cluster.wait_for(OFFSETS, |it| it.isr.len() == 3).await;
    for (group, offset) in [("payments", 10), ("payments", 90), ("other", 5)] {
        commit(&cluster, group, offset).await;
    }
    cluster
}

async fn commit(cluster: &Cluster, group: &str, offset: i64) {
    let mut wire = Wire::connect(cluster.broker(cluster.leader(OFFSETS).await));
    wait::until("the offset is committed", || {
        let codes = raw::offsets::commit(&mut wire, group, &[Position::at("t", 0, offset)]);
        (codes == [ErrorCode::None]).then_some(())
    });
}

async fn committed(cluster: &Cluster, group: &str) -> i64 {
    let offsets = cluster.admin().group_offsets(group).await.unwrap();
    offsets[&TopicPartition::new("t", 0)].offset
}

fn log_of(cluster: &Cluster, node: i32) -> Vec<u8> {
    fs::read(log_file(cluster.broker(node), OFFSETS)).unwrap()
}

/// Changes one bit of the record with offset 90.
fn flip(cluster: &Cluster, node: i32) {
    use std::os::unix::fs::FileExt;
    let log = log_of(cluster, node);
    let at = log.windows(8).rposition(|it| it == b"payments").unwrap();
    let path = log_file(cluster.broker(node), OFFSETS);
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[log[at] ^ 1], at as u64).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_coordinator_waits_for_the_replica_that_has_the_offset() {
    let mut cluster = start().await;
    let sound = cluster.leader(OFFSETS).await;
    let log = log_of(&cluster, sound);
    for node in NODES.into_iter().filter(|node| *node != sound) {
        flip(&cluster, node);
        let broker = cluster.broker_mut(node);
        broker.allow_error("no other replica in sync has them");
        // The scrub may find the corruption while the sound replica is down.
        broker.allow_error("no reachable replica");
    }
    // One corrupt replica hands over to the other, and that one has no substitute.
    assert!(cluster.broker_mut(sound).stop().success());
    wait::until("the last replica in sync finds its damage", || {
        let mut printed = cluster.brokers.iter().map(Broker::printed);
        printed
            .any(|it| it.contains("no other replica in sync has them"))
            .then_some(())
    });
    cluster.broker_mut(sound).start_again();

    assert_eq!(committed(&cluster, "payments").await, 90);
    wait::until("every replica has the original records", || {
        let is_repaired = |node| log_of(&cluster, node) == log;
        NODES.into_iter().all(is_repaired).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn if_every_replica_is_damaged_the_coordinator_serves_the_other_records() {
    let mut cluster = start().await;
    for node in NODES {
        flip(&cluster, node);
        cluster.broker_mut(node).allow_error("records are damaged");
        cluster.broker_mut(node).allow_error("no reachable replica");
    }
    let leader = cluster.leader(OFFSETS).await;
    assert!(cluster.broker_mut(leader).stop().success());
    cluster.broker_mut(leader).start_again();

    assert_eq!(committed(&cluster, "other").await, 5);
    assert_eq!(committed(&cluster, "payments").await, 10);
    wait::until("the replicas agree again", || {
        let [first, second, third] = NODES.map(|node| log_of(&cluster, node));
        (first == second && second == third).then_some(())
    });
}
