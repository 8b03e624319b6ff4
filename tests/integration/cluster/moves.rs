//! Reassignments of partitions that are written to (KIP-455), and leader changes.

use std::collections::BTreeMap;

use odradek_client::{
    TopicPartition,
    admin::{
        configs::{ConfigChange, ConfigResource},
        reassignments::Reassignment,
        records::DeleteBefore,
        topics::NewTopic,
    },
};
use odradek_harness::wait;
use odradek_protocol::{ErrorCode, records::BatchBuilder};

use super::{
    Cluster, NODES,
    records::{Load, check_all_are_there},
};
use crate::{
    librdkafka::client::{send_all, values, watermarks},
    raw::{
        fetch::fetch,
        produce::{now_ms, produce},
        wire::Wire,
    },
    storage::retention::{arrivals, replay},
};

/// Creates a topic with one partition, and returns its replicas.
async fn created(cluster: &Cluster, name: &str, replicas: i16) -> Vec<i32> {
    let topic = NewTopic::new(name)
        .partitions(1)
        .replication_factor(replicas);
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    cluster.topic(name).await.partitions[&0].replicas.clone()
}

async fn reassign(cluster: &Cluster, topic: &str, replicas: &[i32]) {
    let partition = TopicPartition::new(topic, 0);
    let wanted = BTreeMap::from([(partition, Reassignment::To(replicas.to_vec()))]);
    for (_, outcome) in cluster.admin().alter_reassignments(&wanted).await {
        outcome.unwrap();
    }
    let topic = cluster.wait_for(topic, |partition| {
        partition.replicas == replicas && partition.isr.len() == replicas.len()
    });
    topic.await;
    let under_way = cluster.admin().list_reassignments(None).await.unwrap();
    assert!(under_way.is_empty(), "{under_way:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_leaves_its_leader_under_load_and_takes_everything_along() {
    let cluster = Cluster::start();
    let before = created(&cluster, "moved", 2).await;
    let leader = before[0];
    let third = NODES.into_iter().find(|node| !before.contains(node));
    let after = [third.unwrap(), before[1]];
    let load = Load::start(cluster.producer(), "moved");
    load.wait_for_more(50);
    reassign(&cluster, "moved", &after).await;
    load.wait_for_more(50);
    let (count, _) = load.end().await;
    check_all_are_there(cluster.broker(after[0]), "moved", count);
    let directory = cluster.broker(leader).log_dir().join("moved-0");
    wait::until("the old replica is gone", || {
        (!directory.exists()).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_of_one_broker_gets_replicas_and_outlives_that_broker() {
    let mut cluster = Cluster::start();
    let before = created(&cluster, "grown", 1).await;
    send_all(&cluster.producer(), "grown", None, &values("v", 10)).await;
    let others = NODES.into_iter().filter(|node| *node != before[0]);
    let after: Vec<_> = before.iter().copied().chain(others).collect();
    reassign(&cluster, "grown", &after).await;
    cluster.broker_mut(before[0]).kill();
    let sent = send_all(&cluster.producer(), "grown", None, &values("more", 1)).await;
    assert_eq!(sent, [(0, 10)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_begins_after_a_deleted_batch_recognises_its_retry() {
    let cluster = Cluster::start();
    for (name, log_start) in [("shortened", 1), ("emptied", 2)] {
        let old = created(&cluster, name, 1).await[0];
        let topic = cluster.topic(name).await.id;
        let send = |broker, sequence| {
            let wire = &mut Wire::connect(cluster.broker(broker));
            let batch = BatchBuilder::new().producer(1, 0, sequence);
            let batch = batch.record(now_ms(), None, None).build().to_bytes();
            wait::until("the broker leads", || {
                produce(wire, topic, 0, batch.clone()).ok()
            })
        };
        assert_eq!([0, 1].map(|it| send(old, it)), [0, 1]);
        let partition = TopicPartition::new(name, 0);
        let wanted = BTreeMap::from([(partition, DeleteBefore::Offset(log_start))]);
        for (_, start) in cluster.admin().delete_records(&wanted).await {
            assert_eq!(start.unwrap(), log_start);
        }
        let new = old % 3 + 1;
        reassign(&cluster, name, &[new]).await;
        assert_eq!([0, 1, 2].map(|it| send(new, it)), [0, 1, 2], "{name}");
    }
}

/// Changes the configuration of `broker`. The request may go to any broker, not only to that one or
/// the controller.
async fn configure(cluster: &Cluster, broker: i32, key: &str, change: ConfigChange) {
    let changes = BTreeMap::from([(key.to_owned(), change)]);
    let wanted = BTreeMap::from([(ConfigResource::Broker(broker), changes)]);
    for (_, outcome) in cluster.admin().alter_configs(&wanted).await {
        outcome.unwrap();
    }
}

/// The log knows producer 1, and does not know producer 3. With any other answer to the second
/// batch, librdkafka would store records twice, or report the first batch as delivered.
#[tokio::test(flavor = "multi_thread")]
async fn leadership_that_returns_between_two_batches_makes_the_producer_repeat_both() {
    let cluster = Cluster::start();
    let topic = cluster.create_topic("back").await.id;
    let leader = cluster.leader("back").await;
    let send = |wire: &mut Wire, producer, sequence| {
        let batch = BatchBuilder::new().producer(producer, 0, sequence);
        let batch = batch.record(now_ms(), None, None).build().to_bytes();
        produce(wire, topic, 0, batch).map_err(|refused| refused.error_code)
    };
    let wire = &mut Wire::connect(cluster.broker(leader));
    let moved = Err(ErrorCode::NotLeaderOrFollower);
    let wait_for_role = |leads: bool| {
        let mut other = Wire::connect(cluster.broker(leader));
        wait::until("the broker knows its role", || {
            (send(&mut other, 2, 0).is_ok() == leads).then_some(())
        });
    };
    wait_for_role(true);
    assert_eq!(send(wire, 1, 0), Ok(1));

    let key = "broker.drained";
    configure(&cluster, leader, key, ConfigChange::Set("true".to_owned())).await;
    let drained = cluster.topic_on(leader, "back").await;
    assert_ne!(drained.partitions[&0].leader, Some(leader));
    assert_eq!(drained.partitions[&0].isr.len(), 3);
    wait_for_role(false);
    assert_eq!(send(wire, 1, 1), moved);
    assert_eq!(send(wire, 3, 0), moved);
    configure(&cluster, leader, key, ConfigChange::Delete).await;
    cluster
        .wait_for("back", |it| it.leader == Some(leader))
        .await;
    wait_for_role(true);
    assert_eq!(send(wire, 1, 2), moved);
    assert_eq!(send(wire, 3, 1), moved);

    assert_eq!(send(wire, 1, 1), Ok(2));
    assert_eq!(send(wire, 1, 2), Ok(3));
    assert_eq!(send(wire, 3, 0), Ok(4));
    assert_eq!(send(wire, 3, 1), Ok(5));
    assert_eq!(send(wire, 1, 4), Err(ErrorCode::OutOfOrderSequenceNumber));

    // On a new connection, the missing batch may have gone to the last leader.
    let wire = &mut Wire::connect(cluster.broker(leader));
    assert_eq!(send(wire, 1, 4), moved);
    assert_eq!(send(wire, 1, 4), Err(ErrorCode::OutOfOrderSequenceNumber));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_neither_deletes_replayed_records_nor_renews_their_age() {
    let cluster =
        Cluster::start_with(&NODES.map(|it| (it, "log.retention.check.interval.ms", "50")));
    let on_one = |name| NewTopic {
        assignments: vec![vec![1]],
        ..NewTopic::new(name)
    };
    let topics = vec![
        on_one("replayed"),
        on_one("short").config("retention.ms", "1"),
    ];
    for (_, created) in cluster.admin().create_topics(topics).await.unwrap() {
        created.unwrap();
    }
    cluster.wait_for_new_topic("replayed", 1).await;
    replay(cluster.broker(1), "replayed");
    let produced = arrivals(cluster.broker(1), "replayed");
    for topic in ["replayed", "short"] {
        reassign(&cluster, topic, &[2]).await;
    }
    let leader = cluster.broker(2);
    let short = cluster.topic("short").await.id;
    let mut wire = Wire::connect(leader);
    wait::until("broker 2 knows that it leads", || {
        (fetch(&mut wire, short, 0, 0).error_code == ErrorCode::None).then_some(())
    });
    assert_eq!(arrivals(leader, "replayed"), produced);
    for end in 1..=3 {
        replay(leader, "short");
        wait::until("the new leader applies retention", || {
            (watermarks(leader, "short", 0).0 == end).then_some(())
        });
    }
    assert_eq!(watermarks(leader, "replayed", 0), (0, 1));
}
