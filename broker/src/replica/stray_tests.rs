//! Tests that a start renames folders that the metadata does not know.
#![allow(clippy::unwrap_used)]

use std::{path::Path, sync::Arc};

use super::test_support::{TestBroker, enqueue, records};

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
