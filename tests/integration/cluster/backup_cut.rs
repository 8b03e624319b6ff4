//! Backups whose partitions end at different moments: their age, and the consistent cut.

use std::{fs, process::Command};

use odradek_client::admin::topics::NewTopic;
use odradek_harness::{
    broker::Broker,
    program,
    wait::{self, PATIENCE},
};
use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{CommitMode, Consumer as _},
    producer::Producer as _,
};

use super::{Cluster, bucket::start};
use crate::{
    bucket::{Bucket, TIERED, cluster_id, tier_when, wait_for_backup, wait_until_tiered},
    librdkafka::{
        client::{config, delete_topic, producer, read_to_end, send_all, values},
        closable::Closable,
    },
    raw::{
        offsets::{Committed, Offsets, fetch, is_loaded},
        wire::Wire,
    },
};

async fn create(cluster: &Cluster, name: &str, node: i32, keys: &[(&str, &str)]) {
    let topic = NewTopic {
        assignments: vec![vec![node]],
        ..NewTopic::new(name)
    };
    let topic = topic.config("min.insync.replicas", "1");
    let topic = keys
        .iter()
        .fold(topic, |it, &(key, value)| it.config(key, value));
    cluster
        .admin()
        .create_topics(vec![topic])
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
    cluster.wait_for(name, |it| it.leader == Some(node)).await;
}

/// The groups `job` and `plain` reach `step`. Only the first one commits in the transaction.
async fn process(broker: &Broker, step: i64) {
    let mut position = TopicPartitionList::new();
    position
        .add_partition_offset("in", 0, Offset::Offset(step))
        .unwrap();
    let consumer = |group| Closable::consumer(config(broker, &[]).set("group.id", group));
    let writer = producer(broker, &[("transactional.id", "job")]);
    writer.init_transactions(PATIENCE).unwrap();
    writer.begin_transaction().unwrap();
    for topic in ["slow", "fast", "cold"] {
        send_all(&writer, topic, Some(0), &values(&step.to_string(), 1)).await;
    }
    let group = consumer("job").group_metadata().unwrap();
    writer
        .send_offsets_to_transaction(&position, &group, PATIENCE)
        .unwrap();
    writer.commit_transaction(PATIENCE).unwrap();
    // It begins only after all markers of the first one are written.
    writer.begin_transaction().unwrap();
    send_all(&writer, "fast", Some(0), &values("whole", 1)).await;
    writer.commit_transaction(PATIENCE).unwrap();
    let plain = consumer("plain");
    wait::until("the offset is committed", || {
        plain.commit(&position, CommitMode::Sync).ok()
    });
    wait::until("the markers are written", || {
        (committed(broker, "fast").len() as i64 == 2 * step).then_some(())
    });
}

fn committed(broker: &Broker, topic: &str) -> Vec<String> {
    read_to_end(broker, topic, 0, &[("isolation.level", "read_committed")])
}

fn backup(bucket: &Bucket, command: &str) -> (bool, String) {
    let mut tool = Command::new(program::cli());
    let output = tool
        .env_clear()
        .args(["backup", command, "--url", &bucket.url()])
        .output()
        .unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

fn wait_for_uploads(broker: &Broker) {
    let uploaded = tier_when(broker, "the uploads", |it| it["upload_lag_bytes"] == 0);
    let wanted = uploaded["checkpoint"].as_i64().map(|it| it + 2);
    tier_when(broker, "a checkpoint", |it| {
        wanted <= it["checkpoint"].as_i64()
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_output_is_named_and_its_jobs_go_back_in_every_restore() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[("auto.leader.rebalance.enable", "false")]);
    for (name, node, keys) in [
        ("in", 1, &[][..]),
        ("fast", 1, &[]),
        ("cold", 1, TIERED),
        ("slow", 3, &[]),
    ] {
        create(&cluster, name, node, keys).await;
    }
    send_all(&cluster.producer(), "in", Some(0), &values("v", 5)).await;
    process(cluster.broker(1), 1).await;
    wait_for_backup(cluster.broker(1));
    // From now on it leads only `slow`, and uploads nothing.
    assert!(cluster.broker_mut(3).stop().success());
    let other = Bucket::new();
    cluster.broker_mut(3).set("tier.url", &other.url());
    cluster.broker_mut(3).start_again();
    process(cluster.broker(1), 2).await;
    wait_until_tiered(cluster.broker(1), "cold", 4);
    // On a busy machine, the backup can first be late for another cause.
    tier_when(cluster.broker(1), "the cause", |it| {
        let message = it["problem"]["message"].as_str().unwrap_or_default();
        it["problem"]["reason"] == "BackupLate" && message.contains("broker 3")
    });
    cluster.broker_mut(3).kill();
    for node in [1, 2] {
        wait_for_uploads(cluster.broker(node));
    }
    let id = cluster_id(cluster.broker(1));
    drop(cluster);
    assert!(backup(&bucket, "list").1.contains("incomplete"));
    let (is_whole, text) = backup(&bucket, "verify");
    assert!(
        !is_whole && text.contains("slow-0 ends at offset 2"),
        "{text}"
    );
    assert_jobs_go_back(&bucket, id);
}

/// Runs a test restore, restores, and restores the restored cluster.
fn assert_jobs_go_back(bucket: &Bucket, mut id: String) {
    for (round, key) in [
        "tier.restore.rehearsal",
        "tier.restore.force",
        "tier.restore.force",
    ]
    .iter()
    .enumerate()
    {
        let broker = bucket.restoring(&id).set(key, "true").start();
        assert_eq!(committed(&broker, "slow"), ["1-0"]);
        assert_eq!(committed(&broker, "cold"), ["1-0"]);
        assert_eq!(committed(&broker, "fast"), ["1-0", "whole-0", "whole-0"]);
        let mut wire = Wire::connect(&broker);
        wait::until("the groups are loaded", || {
            is_loaded(&mut wire).then_some(())
        });
        let report = tier_when(&broker, "the report", |it| {
            it["restore"]["complete_ms"].is_i64()
        });
        let notes = report["restore"]["notes"].to_string();
        for group in ["job", "plain"] {
            let expected = Offsets::of(&[("in", 0, Committed::at(1))]);
            assert_eq!(fetch(&mut wire, group, &[("in", 0)]), expected, "{notes}");
            assert_eq!(
                notes.contains(&format!("{group}\\\" loses")),
                round < 2,
                "{notes}"
            );
        }
        assert!(!notes.contains("inconsistent"), "{notes}");
        if round == 1 {
            wait_for_backup(&broker);
            id = cluster_id(&broker);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offline_partition_is_a_named_problem_and_keeps_only_its_own_tails() {
    let bucket = Bucket::new();
    let mut cluster = start(&bucket, &[("tier.delete.delay.ms", "300")]);
    create(&cluster, "scratch", 3, &[]).await;
    create(&cluster, "personal", 1, &[]).await;
    send_all(&cluster.producer(), "scratch", Some(0), &values("v", 1)).await;
    wait_for_backup(cluster.broker(1));
    cluster.broker_mut(3).kill();
    let needed = bucket.objects(".tail");
    send_all(&cluster.producer(), "personal", Some(0), &values("v", 10)).await;
    let offline = tier_when(cluster.broker(1), "the cause", |it| {
        it["problem"]["reason"] == "PartitionOffline"
    });
    assert!(
        offline["problem"]["message"]
            .as_str()
            .unwrap()
            .contains("scratch-0")
    );
    assert!(5000 <= offline["backup_age_ms"].as_u64().unwrap());
    wait_for_uploads(cluster.broker(1));
    assert_ne!(bucket.objects(".tail"), needed);
    delete_topic(cluster.broker(1), "personal").await;
    wait::until("the later tails are gone", || {
        bucket
            .objects(".tail")
            .iter()
            .all(|it| needed.contains(it))
            .then_some(())
    });
    assert!(needed.iter().any(|it| fs::exists(it).unwrap()));
}
