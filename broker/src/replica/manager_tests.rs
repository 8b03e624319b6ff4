//! Partitions are created, found, changed and deleted, also across restarts.

#![allow(clippy::unwrap_used)]

use std::{io::ErrorKind, path::Path, sync::atomic::Ordering};

use odradek_logged_errors as logged_errors;
use odradek_metadata::records::{ConfigRecord, PartitionRecord, RemoveTopicRecord};
use uuid::Uuid;

use super::*;
use crate::replica::{
    DeleteBelow, DeleteRecordsError, PartitionError, apply,
    background::housekeeping,
    test_support::{TestBroker, append, enqueue, records, until},
};

#[tokio::test]
async fn partitions_are_found_by_name_and_by_id_and_errors_name_the_missing_part() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    let id = broker.image.topic("t").unwrap().id;
    let manager = broker.replicas();
    assert_eq!(manager.partition("t", 1).unwrap().index(), 1);
    assert_eq!(
        manager.partition_by_id(id, 0).unwrap().identity().topic_id,
        id
    );
    let unknown = PartitionError::UnknownTopicOrPartition;
    for (topic, index) in [("t", 2), ("t", -1), ("other", 0)] {
        assert_eq!(
            manager.partition(topic, index).unwrap_err(),
            unknown,
            "{topic}-{index}"
        );
    }
    let missing_id = manager.partition_by_id(Uuid::new_v4(), 0).unwrap_err();
    assert_eq!(missing_id, PartitionError::UnknownTopicId);
    assert_eq!(manager.partition_by_id(id, 2).unwrap_err(), unknown);
    broker.acted.reached(broker.image.applied_index).await;
}

#[tokio::test]
async fn records_and_high_watermark_survive_a_clean_stop_and_a_crash() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    assert_eq!(append(&broker, "t", 0, "first").await, 0);
    let broker = broker.restart().await;
    assert_eq!(broker.partition("t", 0).high_watermark(), 1);
    assert_eq!(append(&broker, "t", 0, "second").await, 1);
    let broker = broker.crash().await;
    assert_eq!(broker.partition("t", 0).high_watermark(), 2);
    assert_eq!(append(&broker, "t", 0, "third").await, 2);
}

#[tokio::test]
async fn a_topic_created_again_starts_empty_even_after_a_crash() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    for _ in 0..10 {
        append(&broker, "t", 0, "old").await;
    }
    // The checkpoint files now have offset 10.
    let mut broker = broker.restart().await;
    broker.delete("t").await;
    broker.create("t", 1, &[]).await;
    assert_eq!(append(&broker, "t", 0, "new").await, 0);
    let broker = broker.crash().await;
    assert!(broker.replicas().offline().is_empty());
    assert_eq!(append(&broker, "t", 0, "newer").await, 1);
}

/// Stops a broker as the death of its process would, and starts it again with other metadata.
async fn start_with(broker: TestBroker, image: Arc<MetadataImage>) -> TestBroker {
    broker.pool.stop();
    let disk = broker.disk.clone();
    drop(broker);
    TestBroker::start(disk, image, "").await
}

/// Writes ten records to `t-0`, deletes all but the last, and writes the checkpoint files. Also
/// creates the topic `bad`, whose log will not open.
async fn with_checkpoints_and_a_bad_log() -> TestBroker {
    let mut broker = TestBroker::new().await;
    broker.create("bad", 1, &[]).await;
    append(&broker, "bad", 0, "x").await;
    broker.create("t", 1, &[]).await;
    for _ in 0..10 {
        append(&broker, "t", 0, "old").await;
    }
    let below = [(broker.partition("t", 0), DeleteBelow::Offset(9))];
    assert_eq!(
        broker.replicas().delete_records(&below)[0]
            .as_ref()
            .unwrap(),
        &9
    );
    let broker = broker.restart().await;
    let segment = Path::new("/data/bad-0/00000000000000000000.log");
    broker.disk.memory.corrupt(segment, 65, 0xff).unwrap();
    broker
}

#[tokio::test]
async fn a_topic_deleted_while_the_broker_was_down_leaves_no_records_to_a_new_topic() {
    logged_errors::allow("partition is offline");
    let broker = with_checkpoints_and_a_bad_log().await;
    let mut image = MetadataImage::clone(&broker.image);
    let topic_id = image.topic("t").unwrap().id;
    image
        .apply(RemoveTopicRecord { topic_id }.into(), 9)
        .unwrap();
    let mut broker = start_with(broker, Arc::new(image)).await;
    assert_eq!(broker.replicas().offline().len(), 1);
    assert!(
        broker
            .directories()
            .iter()
            .any(|name| name.ends_with("-stray"))
    );

    // A topic with the same name is created, and the broker dies before the next checkpoint.
    broker.create("t", 1, &[]).await;
    assert_eq!(append(&broker, "t", 0, "new").await, 0);
    let broker = broker.crash().await;
    let partition = broker.partition("t", 0);
    assert_eq!((partition.log_start(), partition.high_watermark()), (0, 1));
}

#[tokio::test]
async fn a_disk_that_is_full_during_a_deletion_does_not_harm_the_next_topic_of_the_name() {
    logged_errors::allow("no storage space");
    logged_errors::allow("partition is offline");
    for operations in 0.. {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        for _ in 0..10 {
            append(&broker, "t", 0, "old").await;
        }
        let mut broker = broker.restart().await;
        broker.disk.memory.fail(operations, ErrorKind::StorageFull);
        broker.delete("t").await;
        if broker.disk.memory.fault_pending() {
            assert!(4 < operations, "a deletion renames and writes checkpoints");
            break;
        }
        broker.create("t", 1, &[]).await;
        let is_served = |broker: &TestBroker| broker.replicas().partition("t", 0).is_ok();
        if !is_served(&broker) {
            // The new log waits until the checkpoint files are written.
            broker.has_space_again().await;
        }
        // A failed sync takes the directory offline, whatever it failed for.
        let is_offline = broker.replicas().log_dir().health().offline().is_some();
        assert_eq!(is_served(&broker), !is_offline, "{operations}");
        if !is_offline {
            assert_eq!(append(&broker, "t", 0, "new").await, 0, "{operations}");
        }
        let broker = broker.crash().await;
        let expected = i64::from(!is_offline);
        let offset = append(&broker, "t", 0, "newer").await;
        assert_eq!(offset, expected, "{operations}");
    }
}

/// Stops the broker, moves `t`-1 to brokers 7 and 8, and starts the broker again.
async fn move_away(broker: TestBroker, isr: &[i32]) -> TestBroker {
    let mut image = MetadataImage::clone(&broker.image);
    let elsewhere = PartitionRecord {
        topic_id: image.topic("t").unwrap().id,
        partition: 1,
        replicas: vec![7, 8],
        isr: isr.to_vec(),
        leader: 7,
        leader_epoch: 1,
        partition_epoch: isr.len() as i32,
        ..Default::default()
    };
    image.apply(elsewhere.into(), 9).unwrap();
    broker.manager.stop().await;
    let broker = start_with(broker, Arc::new(image)).await;
    for deletion in broker.replicas().deletions.take_due(i64::MAX) {
        housekeeping::remove(broker.replicas(), deletion).await;
    }
    broker
}

#[tokio::test]
async fn a_replica_that_moved_while_the_broker_was_down_is_deleted_once_the_others_are_in_sync() {
    for lags_at_first in [false, true] {
        let mut broker = TestBroker::new().await;
        broker.create("t", 2, &[]).await;
        for index in 0..2 {
            append(&broker, "t", index, "x").await;
        }
        if lags_at_first {
            broker = move_away(broker, &[7]).await;
            let found = broker.directories();
            assert!(
                matches!(&found[..], [kept, aside] if kept == "t-0" && aside.ends_with("-stray")),
                "{found:?}"
            );
        }
        let broker = move_away(broker, &[7, 8]).await;
        assert_eq!(broker.directories(), ["t-0"]);
        assert_eq!(
            broker.replicas().partition("t", 1).unwrap_err(),
            PartitionError::NotLeader
        );
        assert_eq!(append(&broker, "t", 0, "y").await, 1);
    }
}

#[tokio::test]
async fn a_topic_that_grows_serves_its_new_partitions_beside_the_old_ones() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "old").await;
    let before = broker.partition("t", 0);
    broker.grow("t", 3).await;
    assert!(Arc::ptr_eq(&before, &broker.partition("t", 0)));
    for index in 1..3 {
        assert_eq!(append(&broker, "t", index, "new").await, 0);
    }
    assert_eq!(append(&broker, "t", 0, "newer").await, 1);
    broker.grow("t", 4).await;
    let broker = broker.restart().await;
    let ends: Vec<_> = (0..4)
        .map(|index| broker.partition("t", index).high_watermark())
        .collect();
    assert_eq!(ends, [2, 1, 1, 0]);
}

#[tokio::test]
async fn deleted_records_stay_deleted_after_a_crash() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    for _ in 0..5 {
        append(&broker, "t", 0, "x").await;
    }
    let delete = |broker: &TestBroker, below| {
        let outcome = broker
            .replicas()
            .delete_records(&[(broker.partition("t", 0), below)])
            .remove(0);
        outcome.map_err(|error| error.to_string())
    };
    assert_eq!(delete(&broker, DeleteBelow::Offset(3)), Ok(3));
    let broker = broker.crash().await;
    let partition = broker.partition("t", 0);
    assert_eq!((partition.log_start(), partition.high_watermark()), (3, 5));
    assert_eq!(
        delete(&broker, DeleteBelow::Offset(2)),
        Ok(3),
        "it never moves back"
    );
    assert!(delete(&broker, DeleteBelow::Offset(6)).is_err());
    assert!(delete(&broker, DeleteBelow::Offset(-2)).is_err());
    assert_eq!(delete(&broker, DeleteBelow::HighWatermark), Ok(5));
    let broker = broker.crash().await;
    assert_eq!(broker.partition("t", 0).log_start(), 5);
    assert_eq!(append(&broker, "t", 0, "y").await, 5);
    assert_eq!(broker.partition("t", 1).log_start(), 0);
}

#[tokio::test]
async fn records_of_a_topic_that_is_only_compacted_are_not_deleted() {
    let mut broker = TestBroker::new().await;
    broker
        .create("c", 1, &[("cleanup.policy", "compact")])
        .await;
    broker
        .create("d", 1, &[("cleanup.policy", "compact,delete")])
        .await;
    let below = ["c", "d"].map(|topic| (broker.partition(topic, 0), DeleteBelow::HighWatermark));
    let outcomes = broker.replicas().delete_records(&below);
    assert!(matches!(
        outcomes[0],
        Err(DeleteRecordsError::OnlyCompacted)
    ));
    assert!(matches!(outcomes[1], Ok(0)));
    broker.delete("d").await;
    let outcomes = broker.replicas().delete_records(&below);
    assert!(matches!(outcomes[1], Err(DeleteRecordsError::Closed)));
}

#[tokio::test]
async fn a_deleted_log_is_renamed_at_once_and_removed_after_the_delay() {
    let mut broker = TestBroker::new().await;
    broker
        .create("t", 1, &[("file.delete.delay.ms", "1000")])
        .await;
    append(&broker, "t", 0, "x").await;
    broker.delete("t").await;
    let renamed = broker.directories();
    assert!(
        matches!(&renamed[..], [name] if name.ends_with("-delete")),
        "{renamed:?}"
    );
    let due_ms = broker.now_ms.load(Ordering::SeqCst) + 1000;
    assert!(broker.replicas().deletions.take_due(due_ms - 1).is_empty());
    for deletion in broker.replicas().deletions.take_due(due_ms) {
        housekeeping::remove(broker.replicas(), deletion).await;
    }
    assert_eq!(broker.directories(), [] as [String; 0]);
}

#[tokio::test]
async fn configuration_changes_apply_to_the_next_append() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "small enough").await;
    broker.configure("t", "max.message.bytes", "10").await;
    let refused = enqueue(&broker.partition("t", 0), records(&["too large"]))
        .await
        .unwrap();
    assert!(refused.is_err());
}

#[tokio::test]
async fn a_new_configuration_does_not_wait_for_the_logs_of_another_topic() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[("write.caching", "true")]).await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_directories(true);
    broker.create_in_memory("large", 1, &[]);
    let applier = Arc::clone(&broker.manager.applier);
    let creating =
        tokio::spawn(async move { applier.settle_logs(&apply::StoredByPartition::new()).await });
    until(|| 0 < broker.disk.waiting_syncs()).await;
    let record = ConfigRecord {
        resource_type: 2,
        resource_name: "t".to_owned(),
        key: "write.caching".to_owned(),
        value: Some("false".to_owned()),
    };
    broker.take_over(vec![record.into()]);
    until(|| partition.config().syncs_each_append()).await;
    broker.disk.hold_directories(false);
    let _ = creating.await.unwrap();
    assert!(partition.config().syncs_each_append());
}

#[tokio::test]
async fn a_thousand_partitions_are_created_and_opened_again() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1000, &[]).await;
    assert_eq!(append(&broker, "t", 999, "x").await, 0);
    let broker = broker.restart().await;
    assert_eq!(broker.replicas().online().len(), 1000);
    assert_eq!(append(&broker, "t", 999, "y").await, 1);
}

#[tokio::test]
async fn the_fetchers_of_all_leaders_together_stay_within_the_descriptors() {
    let broker = TestBroker::with_config("num.replica.fetchers=2").await;
    let replicas = broker.replicas();
    let most = replicas.logs.fetchers_max;
    for (leaders, fetchers) in [(1, 2), (most / 2, 2), (most, 1), (2 * most, 1)] {
        *replicas.brokers.lock() = leaders + 1;
        assert_eq!(replicas.fetchers(), fetchers, "{leaders} leaders");
    }
}
