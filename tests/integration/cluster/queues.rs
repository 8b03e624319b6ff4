//! Share groups while the leader of a partition and the coordinator of its state are killed.

use std::{collections::BTreeSet, fs::File, os::unix::fs::FileExt};

use odradek_harness::wait;
use odradek_protocol::{ErrorCode, messages::share_fetch::PartitionData, records::BatchBuilder};

use super::{Cluster, NODES};
use crate::{
    librdkafka::client::{read_to_end, topic_id},
    queues::{
        GROUP, STATE_TOPIC, allow_dead_letters, configure_group, coordinator, initialize,
        member::{ACCEPT, Member, REJECT, RELEASE, acquired},
    },
    raw::{
        produce::{batch_of, now_ms, produce},
        wire::Wire,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn verdicts_and_waits_survive_the_death_of_the_coordinator_and_of_the_leader() {
    let settings = NODES.map(|node| {
        [
            (node, "share.coordinator.state.topic.num.partitions", "1"),
            (node, "share.coordinator.write.timeout.ms", "20000"),
            (node, "auto.leader.rebalance.enable", "false"),
        ]
    });
    let mut cluster = Cluster::start_with(settings.as_flattened());
    cluster.create_topic("dlq.jobs").await;
    allow_dead_letters(cluster.broker(1), "dlq.jobs");
    let of_group = [
        ("share.retry.backoff.ms", "600000"),
        ("errors.deadletterqueue.topic.name", "dlq.jobs"),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    configure_group(cluster.broker(1), &of_group);
    let keeper = coordinator(cluster.broker(1), uuid::Uuid::max());
    let (topic, leader) =
        topic_apart_from(&cluster, [keeper, cluster.leader("dlq.jobs").await]).await;
    let mut wire = Wire::connect(cluster.broker(leader));
    let id = wait::until("the topic", || {
        Some(topic_id(&mut wire, &topic)).filter(|it| !it.is_nil())
    });
    initialize(cluster.broker(keeper), GROUP, id, 0);
    let add = |batch: BatchBuilder, digit| batch.record(now_ms(), None, Some(&[digit]));
    let batch = (b'0'..=b'9').fold(BatchBuilder::new(), add).build();
    wait::until("an append", || {
        produce(&mut wire, id, 0, batch.to_bytes()).ok()
    });

    let hint = Member::new(cluster.broker(keeper), id, "ann").fetch();
    assert_eq!(
        (hint.error_code, hint.current_leader.leader_id),
        (ErrorCode::NotLeaderOrFollower, leader)
    );
    let mut ann = Member::new(cluster.broker(leader), id, "ann");
    assert_eq!(ann.take(), [(0..10, 1)]);
    ann.tell(1..3, ACCEPT);
    ann.tell(3..4, REJECT);
    ann.tell(4..5, RELEASE);
    cluster.broker_mut(keeper).kill();
    ann.tell(6..8, ACCEPT);
    cluster.broker_mut(keeper).start_again();
    for topic in [&topic, "dlq.jobs", STATE_TOPIC] {
        cluster.wait_for(topic, |it| it.isr.len() == 3).await;
    }
    ann.tell(8..9, REJECT);
    cluster.broker_mut(leader).kill();

    let again = fetch_from_successor(&cluster, leader, id);
    assert_eq!(acquired(&again), [(0..1, 1), (5..6, 1), (9..10, 1)]);
    wait::until("both dead letters", || {
        let letters = BTreeSet::from_iter(read_to_end(cluster.broker(keeper), "dlq.jobs", 0, &[]));
        letters.iter().eq(["3", "8"]).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_last_attempt_is_the_only_record_of_its_member_on_all_brokers() {
    let settings = NODES.map(|node| (node, "share.coordinator.state.topic.num.partitions", "1"));
    let mut cluster = Cluster::start_with(&settings);
    configure_group(cluster.broker(1), &[("share.delivery.count.limit", "2")]);
    cluster.create_topic("first").await;
    let first = ("first".to_owned(), cluster.leader("first").await);
    let second = topic_apart_from(&cluster, [first.1; 2]).await;
    let keeper = coordinator(cluster.broker(1), uuid::Uuid::max());
    let [mut here, mut there] = [&first, &second].map(|(topic, leader)| {
        let mut wire = Wire::connect(cluster.broker(*leader));
        let id = wait::until("the topic", || {
            Some(topic_id(&mut wire, topic)).filter(|it| !it.is_nil())
        });
        initialize(cluster.broker(keeper), GROUP, id, 0);
        wait::until("an append", || {
            produce(&mut wire, id, 0, batch_of(2, 1)).ok()
        });
        let mut ann = Member::new(cluster.broker(*leader), id, "ann");
        assert_eq!(ann.take(), [(0..2, 1)]);
        ann
    });
    here.tell(0..2, RELEASE);
    assert_eq!(here.take_within(500), []);
    there.tell(0..1, ACCEPT);
    there.tell(1..2, RELEASE);
    for offset in 0..2 {
        assert_eq!(here.take(), [(offset..offset + 1, 2)]);
        assert_eq!(
            there.take_within(600_000),
            [],
            "a paused fetch does not wait"
        );
        here.tell(offset..offset + 1, ACCEPT);
    }
    // The pause ends even if its broker cannot end it.
    cluster.broker_mut(first.1).kill();
    let last = wait::until("the pause ends", || {
        Some(there.take()).filter(|it| !it.is_empty())
    });
    assert_eq!(last, [(1..2, 2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_that_is_rejected_because_of_damage_comes_from_another_replica() {
    a_corrupt_batch_comes_from_another_replica("false").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_consumer_gets_no_corrupt_batch() {
    a_corrupt_batch_comes_from_another_replica("true").await;
}

async fn a_corrupt_batch_comes_from_another_replica(verifies: &'static str) {
    let settings = NODES.map(|node| {
        [
            (node, "share.coordinator.state.topic.num.partitions", "1"),
            (node, "log.read.verify.enable", verifies),
        ]
    });
    let mut cluster = Cluster::start_with(settings.as_flattened());
    cluster.create_topic("jobs").await;
    let leader = cluster.leader("jobs").await;
    cluster.broker_mut(leader).allow_error("jobs");
    let broker = cluster.broker(leader);
    let keeper = coordinator(broker, uuid::Uuid::max());
    let mut wire = Wire::connect(broker);
    let id = topic_id(&mut wire, "jobs");
    initialize(cluster.broker(keeper), GROUP, id, 0);
    wait::until("an append", || {
        produce(&mut wire, id, 0, batch_of(10, 100)).ok()
    });
    let path = broker.log_dir().join("jobs-0/00000000000000000000.log");
    File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(b"!", 100)
        .unwrap();
    let mut ann = Member::new(broker, id, "ann");
    if verifies == "true" {
        assert_eq!(ann.fetch().acquired_records, []);
    } else {
        assert_eq!(ann.fetch().acquired_records.len(), 1);
        assert_ne!(ann.try_tell(0..10, REJECT), ErrorCode::None);
    }
    assert_eq!(
        acquired(&fetch_from_successor(&cluster, leader, id)),
        [(0..10, 1)]
    );
}

fn fetch_from_successor(cluster: &Cluster, leader: i32, id: uuid::Uuid) -> PartitionData {
    wait::until("a new leader", || {
        let others = NODES.iter().filter(|node| **node != leader);
        let mut answers = others.map(|node| Member::new(cluster.broker(*node), id, "bob").fetch());
        answers.find(|it| !it.error_code.is_error())
    })
}

/// A new topic and its leader, which must use the network to reach `others`.
async fn topic_apart_from(cluster: &Cluster, others: [i32; 2]) -> (String, i32) {
    for name in (0..50).map(|number| format!("jobs-{number}")) {
        cluster.create_topic(&name).await;
        let leader = cluster.leader(&name).await;
        if !others.contains(&leader) {
            return (name, leader);
        }
    }
    panic!("only {others:?} lead new topics");
}
