#![allow(clippy::unwrap_used)]

use std::{io::ErrorKind, path::Path, sync::atomic::Ordering};

use odradek_metadata::records::{PartitionRecord, RemoveTopicRecord};
use odradek_protocol::TopicPartition;
use odradek_storage::checkpoint::Checkpoint;
use uuid::Uuid;

use super::*;
use crate::replica::{
    DeleteBelow, DeleteRecordsError, PartitionError,
    background::housekeeping,
    test_support::{TestBroker, enqueue, records},
};

async fn append(broker: &TestBroker, topic: &str, index: i32, value: &str) -> i64 {
    let reply = enqueue(&broker.partition(topic, index), records(&[value]));
    reply.await.unwrap().unwrap().appended.base_offset
}

#[tokio::test]
async fn partitions_are_found_by_name_and_by_id_and_missing_ones_say_what_is_missing() {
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
async fn a_topic_deleted_while_the_broker_was_down_leaves_nothing_to_the_next_of_its_name() {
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
async fn a_log_that_cannot_be_opened_takes_only_its_partition_offline() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    for index in 0..2 {
        append(&broker, "t", index, "x").await;
    }
    let broker = broker.restart().await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    broker.disk.memory.corrupt(segment, 65, 0xff).unwrap();
    let broker = broker.crash().await;
    assert_eq!(
        broker.replicas().partition("t", 0).unwrap_err(),
        PartitionError::StorageOffline
    );
    let offline = broker.replicas().offline();
    assert_eq!(offline[0].0, TopicPartition::new("t", 0));
    assert!(
        offline[0].1.reason.contains("00000000000000000000.log"),
        "{}",
        offline[0].1.reason
    );
    assert_eq!(append(&broker, "t", 1, "y").await, 1);
    // A clean stop does not turn a bad log into a good one.
    let broker = broker.restart().await;
    assert_eq!(broker.replicas().offline().len(), 1);
}

#[tokio::test]
async fn a_log_that_the_disk_has_damaged_is_copied_anew_once_another_replica_leads() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "x").await;
    let broker = broker.restart().await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    broker.disk.memory.corrupt(segment, 65, 0xff).unwrap();
    let mut broker = broker.crash().await;
    assert_eq!(broker.replicas().offline().len(), 1);
    // This broker may have the only copy.
    broker.elect("t", 0, -1, &[1]);
    broker.settle_logs().await;
    assert_eq!(broker.replicas().offline().len(), 1);

    broker.elect("t", 0, 2, &[2]);
    broker.settle_logs().await;
    let replica = Arc::clone(&broker.replicas().online()[0]);
    assert_eq!(
        (replica.is_leader(), replica.view().log_end_offset()),
        (false, 0)
    );
    assert!(broker.replicas().offline().is_empty());
}

#[tokio::test]
async fn a_damaged_log_is_replaced_before_the_start_counts_as_recovered() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "x").await;
    broker.elect("t", 0, 2, &[2]);
    let broker = broker.restart().await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    broker.disk.memory.corrupt(segment, 65, 0xff).unwrap();
    let broker = broker.crash().await;
    let replica = broker.replicas().replica("t", 0).unwrap();
    assert_eq!(replica.view().log_end_offset(), 0);
}

#[tokio::test]
async fn checkpoint_files_keep_the_entries_of_logs_that_are_not_open_yet() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "x").await;
    let (replicas, dir) = (broker.replicas(), broker.replicas().log_dir());
    // The start has failed to remove old entries, because the disk was full.
    let name = TopicPartition::new("closed", 0);
    let offsets = [(name.clone(), 7)].into_iter().collect();
    dir.write_checkpoint(Checkpoint::HighWatermark, &offsets)
        .unwrap();
    let stored = checkpoints::read(dir).unwrap();
    broker.disk.memory.fail(0, ErrorKind::StorageFull);
    replicas.checkpoints.keep_only(dir, &stored).unwrap_err();
    let _ = broker.manager.applier.settle_logs(&stored).await;
    assert_eq!(checkpoints::read(dir).unwrap()[&name].high_watermark, 7);
}

#[tokio::test]
async fn a_log_that_could_not_be_read_is_opened_later_but_never_replaced_by_an_empty_one() {
    use odradek_disk::{Disk, remove_dir_all};

    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    append(&broker, "t", 1, "x").await;
    let broker = broker.restart().await;
    append(&broker, "t", 0, "not synced").await;
    let disk = broker.disk.memory.clone();
    let files = [
        "/data/t-0/partition.metadata",
        "/data/t-1/partition.metadata",
    ]
    .map(Path::new);
    for file in files {
        disk.rename(file, &file.with_extension("kept")).unwrap();
        disk.create_dir(file).unwrap();
    }
    let broker = broker.crash().await;
    broker.manager.applier.retry_failed();
    broker.settle_logs().await;
    assert_eq!(broker.replicas().offline().len(), 2);

    disk.remove_dir(files[0]).unwrap();
    disk.rename(&files[0].with_extension("kept"), files[0])
        .unwrap();
    remove_dir_all(&disk, Path::new("/data/t-1")).unwrap();
    broker.manager.applier.retry_failed();
    broker.settle_logs().await;
    assert_eq!(append(&broker, "t", 0, "next").await, 1);
    assert_eq!(broker.replicas().offline_of("t"), [1]);
}

#[tokio::test]
async fn a_folder_that_is_deleted_under_a_running_broker_is_replaced_once_another_replica_leads() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    append(&broker, "t", 0, "x").await;
    odradek_disk::remove_dir_all(&broker.disk.memory, Path::new("/data/t-0")).unwrap();
    broker.look_for_unusable().await;
    broker.settle_logs().await;
    assert!(broker.replicas().has_lost("t", 0));
    assert_eq!(broker.replicas().services.resigning.take().len(), 1);

    broker.elect("t", 0, 2, &[2]);
    broker.settle_logs().await;
    let replica = broker.replicas().replica("t", 0).unwrap();
    assert_eq!(replica.view().log_end_offset(), 0);
    assert_eq!(append(&broker, "t", 1, "y").await, 0);
}

#[tokio::test]
async fn a_folder_that_was_moved_away_and_back_keeps_its_records() {
    use odradek_disk::Disk;

    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "x").await;
    let [home, away] = ["/data/t-0", "/data/away"].map(Path::new);
    broker.disk.memory.rename(home, away).unwrap();
    broker.look_for_unusable().await;
    broker.disk.memory.rename(away, home).unwrap();
    broker.settle_logs().await;
    assert_eq!(broker.replicas().offline_of("t"), [0]);
    assert_eq!(append(&broker.restart().await, "t", 0, "y").await, 1);
}

#[tokio::test]
async fn a_last_leader_without_its_folder_starts_empty_only_if_it_is_the_only_replica() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    for (index, replicas) in [(0, vec![1, 2]), (1, vec![1])] {
        append(&broker, "t", index, "x").await;
        let before = broker.partition_record("t", index);
        let record = PartitionRecord {
            replicas,
            directories: Vec::new(),
            isr: Vec::new(),
            leader: -1,
            leader_epoch: before.leader_epoch + 1,
            partition_epoch: before.partition_epoch + 1,
            last_known_leader: 1,
            ..before
        };
        broker.take_over(vec![record.into()]);
    }
    broker.manager.stop().await;
    for folder in ["/data/t-0", "/data/t-1"] {
        odradek_disk::remove_dir_all(&broker.disk.memory, Path::new(folder)).unwrap();
    }
    let mut broker = broker.crash().await.restart().await;
    assert_eq!(broker.replicas().offline_of("t"), [0]);
    broker.elect("t", 0, 2, &[2]);
    broker.settle_logs().await;
    assert_eq!(broker.replicas().online().len(), 2);
}

#[tokio::test]
async fn the_recovery_from_a_power_loss_ends_when_the_last_offline_log_opens() {
    use odradek_disk::{Disk, OpenMode};

    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let disk = broker.disk.memory.clone();
    let file = Path::new("/data/t-0/partition.metadata");
    disk.rename(file, &file.with_extension("kept")).unwrap();
    disk.create_dir(file).unwrap();
    let boot = Path::new("/data/.boot-identity");
    disk.open(boot, OpenMode::CreateEmpty).unwrap();
    let retry_and_crash = async |broker: TestBroker| {
        broker.manager.applier.retry_failed();
        broker.settle_logs().await;
        let broker = broker.crash().await;
        (broker.replicas().logs.dir.previous_stop(), broker)
    };
    let (stop, broker) = retry_and_crash(broker.crash().await).await;
    assert_eq!(stop, PreviousStop::PageCacheLost);

    disk.remove_dir(file).unwrap();
    disk.rename(&file.with_extension("kept"), file).unwrap();
    assert_eq!(retry_and_crash(broker).await.0, PreviousStop::ProcessDied);
}

#[tokio::test]
async fn a_log_that_lacked_space_opens_although_no_append_noticed_the_full_disk() {
    let mut broker = TestBroker::new().await;
    broker.disk.memory.fill();
    broker.create("t", 1, &[]).await;
    assert!(broker.replicas().has_offline());
    broker.disk.memory.set_total_bytes(u64::MAX);
    broker.manager.applier.retry_failed();
    broker.settle_logs().await;
    assert_eq!(append(&broker, "t", 0, "first").await, 0);
}

#[tokio::test]
async fn a_late_end_of_the_recovery_does_not_hide_a_failed_sync() {
    let broker = with_a_failed_sync().await;
    broker.replicas().logs.dir.mark_recovered().unwrap();
    let stop = broker.crash().await.replicas().logs.dir.previous_stop();
    assert_eq!(stop, PreviousStop::SyncFailed);
}

/// A broker with one synced record, and one whose sync has failed.
async fn with_a_failed_sync() -> TestBroker {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    append(&broker, "t", 0, "synced").await;
    broker.partition("t", 0).flush_in_background().unwrap();
    assert!(
        broker
            .replicas()
            .checkpoint(Checkpoint::RecoveryPoint)
            .await
    );
    append(&broker, "t", 0, "not synced").await;
    broker.disk.fail_syncs();
    broker.partition("t", 0).flush_in_background().unwrap_err();
    broker.disk.let_syncs_recover();
    broker
}

#[tokio::test]
async fn after_a_failed_sync_a_leader_keeps_its_records_when_it_follows_later() {
    let mut broker = with_a_failed_sync().await.crash().await;
    broker.create("new", 1, &[]).await;
    for (topic, end) in [("t", 3), ("new", 1)] {
        append(&broker, topic, 0, "acknowledged").await;
        let replica = broker.partition(topic, 0);
        broker.elect(topic, 0, 2, &[1, 2]);
        assert_eq!(replica.sound_end(), end);
    }
}

/// The kernel may have dropped pages that it could not write, or marked them as written.
#[tokio::test]
async fn after_a_failed_sync_a_follower_believes_only_what_was_synced_before() {
    let mut broker = with_a_failed_sync().await;
    broker.elect("t", 0, 2, &[2]);
    let broker = broker.crash().await;
    let replica = broker.replicas().online().remove(0);
    assert_eq!(replica.sound_end(), 1);
    let epoch = replica.following().unwrap().epoch;
    replica.prepare_truncation(epoch, 1);
    let cut = move || replica.truncate(epoch, 1).map(|_| replica);
    let replica = broker.pool.run(cut).await.unwrap().unwrap();
    assert_eq!(
        (replica.sound_end(), replica.view().log_end_offset()),
        (1, 1)
    );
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
async fn a_thousand_partitions_are_created_and_opened_again() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1000, &[]).await;
    assert_eq!(append(&broker, "t", 999, "x").await, 0);
    let broker = broker.restart().await;
    assert_eq!(broker.replicas().online().len(), 1000);
    assert_eq!(append(&broker, "t", 999, "y").await, 1);
}
