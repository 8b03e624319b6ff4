//! A broker that was away for longer than the retention of tombstones, markers and topics.

use std::{fs, time::Duration};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{broker::Broker, wait};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};

use super::{Cluster, NODES, operating::create};
use crate::librdkafka::client;

const TOPIC: &str = "compacted";

async fn put(producer: &FutureProducer, key: &str, value: Option<&str>) -> i64 {
    let mut record = FutureRecord::<str, str>::to(TOPIC).key(key);
    record.payload = value;
    producer.send(record, wait::PATIENCE).await.unwrap().offset
}

/// The offset below which the broker may have removed tombstones and markers.
fn purged_to(broker: &Broker) -> Option<i64> {
    let file = broker.log_dir().join("compacted-0/purge-point-checkpoint");
    let text = fs::read_to_string(file).ok()?;
    text.lines().nth(1)?.split(' ').next()?.parse().ok()
}

fn folders_of(broker: &Broker, topic: &str) -> usize {
    let entries = fs::read_dir(broker.log_dir()).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(topic)).count()
}

async fn start() -> Cluster {
    let settings = NODES.map(|node| {
        [
            (node, "log.cleaner.backoff.ms", "20"),
            (node, "log.segment.delete.delay.ms", "0"),
        ]
    });
    let cluster = Cluster::start_with(settings.as_flattened());
    let topic = NewTopic {
        assignments: vec![vec![3, 1, 2]],
        ..NewTopic::new(TOPIC)
    };
    let topic = topic
        .config("cleanup.policy", "compact")
        .config("delete.retention.ms", "1")
        .config("segment.ms", "1")
        .config("min.cleanable.dirty.ratio", "0");
    for (_, created) in cluster.admin().create_topics(vec![topic]).await.unwrap() {
        created.unwrap();
    }
    cluster.wait_for(TOPIC, |it| it.isr.len() == 3).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_missed_an_abort_and_deletions_tells_the_same_story_as_the_others() {
    let mut cluster = start().await;
    create(&cluster, "gone", &NODES).await;
    let bootstrap = cluster.bootstrap();
    let servers = ("bootstrap.servers", &*bootstrap);
    let plain = cluster.producer();
    put(&plain, "account", Some("good")).await;
    put(&plain, "deleted", Some("old")).await;
    let writer = client::producer(cluster.broker(1), &[servers, ("transactional.id", "w")]);
    writer.init_transactions(wait::PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    put(&writer, "account", Some("aborted")).await;

    assert!(cluster.broker_mut(3).stop().success());
    writer.abort_transaction(wait::PATIENCE).unwrap();
    let deleted = cluster.admin().delete_topics(&["gone".to_owned()]).await;
    deleted.unwrap().remove(0).1.unwrap();
    let tombstone = put(&plain, "deleted", None).await;
    let purge = async {
        let has_purged = |node| Some(tombstone) < purged_to(cluster.broker(node));
        while !has_purged(1) || !has_purged(2) {
            put(&plain, "filler", Some("filler")).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(wait::PATIENCE, purge).await.unwrap();
    // The next leader knows of the purges only from its files.
    for node in [1, 2] {
        assert!(cluster.broker_mut(node).stop().success());
    }
    for node in NODES {
        cluster.broker_mut(node).launch_again();
    }
    for node in NODES {
        cluster.broker_mut(node).wait_until_ready();
    }

    cluster.wait_for(TOPIC, |it| it.isr.len() == 3).await;
    let leader = cluster.leader(TOPIC).await;
    if leader != 3 {
        assert!(cluster.broker_mut(leader).stop().success());
    }
    let settings = [("isolation.level", "read_committed")];
    wait::until("broker 3 leads, and has only the committed value", || {
        let mut values = client::read_to_end(cluster.broker(3), TOPIC, 0, &settings);
        values.retain(|value| value != "filler");
        (values == ["good"]).then_some(())
    });
    wait::until("the folder of the deleted topic is gone", || {
        (folders_of(cluster.broker(3), "gone-") == 0).then_some(())
    });
}
