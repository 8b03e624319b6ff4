//! Tests that a start renames folders that the metadata does not know, and deletes them only when
//! their topic is known to be deleted.
#![allow(clippy::unwrap_used)]

use std::{path::Path, sync::Arc};

use odradek_metadata::{
    MetadataImage,
    records::{Record, RemoveTopicRecord},
};

use super::test_support::{TestBroker, enqueue, records, until};

async fn append(broker: &TestBroker, value: &str) -> i64 {
    let reply = enqueue(&broker.partition("t", 0), records(&[value]));
    reply.await.unwrap().unwrap().appended.base_offset
}

#[tokio::test]
async fn a_directory_that_the_metadata_does_not_know_is_set_aside_and_kept() {
    let mut broker = TestBroker::new().await;
    let empty = Arc::clone(&broker.image);
    broker.create("t", 1, &[]).await;
    append(&broker, "x").await;
    broker.manager.stop().await;
    broker.pool.stop();
    let disk = broker.disk.clone();
    drop(broker);
    let mut broker = TestBroker::start(disk, empty, "").await;
    let stray = broker.directories();
    assert!(
        matches!(&stray[..], [name] if name.ends_with("-stray")),
        "{stray:?}"
    );
    // Another topic of that name has another id, and its own directory.
    broker.create("t", 1, &[]).await;
    assert_eq!(append(&broker, "y").await, 0);
    assert_eq!(broker.directories().len(), 2);
}

/// A missing log would make the broker ineligible for all its partitions.
#[tokio::test]
async fn no_crash_while_a_stray_is_set_aside_looks_like_a_missing_log() {
    for operations in 0.. {
        let mut broker = TestBroker::new().await;
        let without_topic = Arc::clone(&broker.image);
        broker.create("t", 1, &[]).await;
        append(&broker, "a").await;
        let disk = broker.disk.clone();
        broker.manager.stop().await;
        broker.pool.stop();
        drop(broker);

        disk.memory.stop_after(operations);
        let started = TestBroker::try_start(disk.clone(), without_topic, "").await;
        let has_crashed = disk.memory.has_stopped();
        if let Ok(broker) = started {
            broker.pool.stop();
        }
        disk.memory.restart();
        let stored =
            odradek_disk::read_file(&disk, Path::new("/data/recovery-point-offset-checkpoint"));
        let has_entry = String::from_utf8(stored.unwrap()).unwrap().contains("t 0 ");
        let folders = TestBroker::directories_on(&disk);
        assert!(
            !has_entry || folders == ["t-0"],
            "{operations}: {folders:?}"
        );
        if !has_crashed {
            assert!(folders[0].ends_with("-stray"), "{folders:?}");
            return;
        }
    }
}

/// Stops the broker, applies `missed` to `image`, and starts the broker with the result.
async fn start_after(
    broker: TestBroker,
    image: &MetadataImage,
    missed: Vec<Record>,
    config: &str,
) -> TestBroker {
    broker.manager.stop().await;
    broker.pool.stop();
    let disk = broker.disk.clone();
    let mut image = image.clone();
    drop(broker);
    for record in missed {
        image.apply(record, image.applied_index).unwrap();
    }
    TestBroker::start(disk, Arc::new(image), config).await
}

fn removal(broker: &TestBroker, topic: &str) -> Record {
    let topic_id = broker.image.topic(topic).unwrap().id;
    RemoveTopicRecord { topic_id }.into()
}

#[tokio::test]
async fn only_the_folder_of_a_topic_that_is_known_to_be_deleted_is_removed() {
    let mut broker = TestBroker::new().await;
    broker.create("deleted", 1, &[]).await;
    // This metadata is from a backup, which is older than the topic `t`.
    let restored = Arc::clone(&broker.image);
    broker.create("t", 1, &[]).await;
    append(&broker, "x").await;
    let missed = vec![removal(&broker, "deleted")];
    let broker = start_after(broker, &restored, missed, "log.segment.delete.delay.ms=0").await;
    let _running = broker.run();
    until(|| broker.directories().len() == 1).await;
    let left = broker.directories().remove(0);
    assert!(
        left.starts_with("t-0.") && left.ends_with("-stray"),
        "{left}"
    );
}

#[tokio::test]
async fn the_only_copy_of_a_moved_replica_stays_until_its_topic_is_deleted() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "x").await;
    let mut moved = broker.partition_record("t", 0);
    moved.replicas = vec![2];
    moved.isr = vec![2];
    moved.leader = -1;
    let image = Arc::clone(&broker.image);
    let mut broker = start_after(broker, &image, vec![moved.into()], "").await;
    let running = broker.run();
    broker.publish_to(&running);
    let ends_with = |broker: &TestBroker, suffix| broker.directories()[0].ends_with(suffix);
    assert!(ends_with(&broker, "-stray"));
    broker.take_over(vec![removal(&broker, "t")]);
    until(|| ends_with(&broker, "-delete")).await;
    // The files wait for their delay.
    until(|| broker.replicas().deletions.first_due_ms().is_some()).await;
}

#[tokio::test]
async fn a_moved_replica_is_deleted_unless_the_metadata_may_have_forgotten_it() {
    for (epochs_later, is_kept) in [(1, false), (10_001, true)] {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        append(&broker, "x").await;
        let mut moved = broker.partition_record("t", 0);
        moved.replicas = vec![2];
        moved.isr = vec![2];
        moved.leader = 2;
        moved.leader_epoch += epochs_later;
        let image = Arc::clone(&broker.image);
        for _ in 0..2 {
            broker = start_after(broker, &image, vec![moved.clone().into()], "").await;
            let has_stray = broker.directories().iter().any(|it| it.ends_with("-stray"));
            assert_eq!(has_stray, is_kept);
        }
    }
}
