//! Logs that cannot be opened or used: they go offline, and come back without a loss of records.

#![allow(clippy::unwrap_used)]

use std::{
    io::{ErrorKind, IoSlice},
    path::Path,
    sync::Arc,
};

use odradek_disk::{Disk as _, OpenMode};
use odradek_logged_errors as logged_errors;
use odradek_metadata::{
    loss::{Cause, Loss},
    records::PartitionRecord,
};
use odradek_protocol::TopicPartition;
use odradek_replication::{resignation::ResigningLog, state::permits::Cut};
use odradek_storage::{checkpoint::Checkpoint, log_dir::PreviousStop};

use super::{
    PartitionError, checkpoints,
    test_support::{TestBroker, append, permit},
};

#[tokio::test]
async fn a_log_that_cannot_be_opened_takes_only_its_partition_offline() {
    logged_errors::allow("partition is offline");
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
    logged_errors::allow("partition is offline");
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
async fn a_corrupt_log_opens_with_its_records_once_no_other_replica_is_in_sync() {
    logged_errors::allow("partition is offline");
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    for (index, isr) in [(0, &[1][..]), (1, &[1, 2])] {
        append(&broker, "t", index, &"x".repeat(200)).await;
        append(&broker, "t", index, "y").await;
        broker.elect("t", index, 1, isr);
    }
    let broker = broker.restart().await;
    // The base offset can be restored here. The value needs another replica.
    for (index, position) in [(0, 7), (1, 150)] {
        let segment = format!("/data/t-{index}/00000000000000000000.log");
        broker
            .disk
            .memory
            .corrupt(Path::new(&segment), position, 2)
            .unwrap();
    }
    let mut broker = broker.crash().await;
    for offline in [&[1][..], &[]] {
        broker.manager.applier.retry_failed();
        broker.settle_logs().await;
        assert_eq!(broker.replicas().offline_of("t"), offline);
        broker.elect("t", 1, 1, &[1]);
    }
    for (index, is_corrupt) in [(0, false), (1, true)] {
        let partition = broker.partition("t", index);
        assert_eq!(
            (
                partition.view().log_end_offset(),
                partition.scrub().is_corrupt()
            ),
            (2, is_corrupt)
        );
    }
}

#[tokio::test]
async fn a_damaged_log_is_replaced_before_the_start_counts_as_recovered() {
    logged_errors::allow("partition is offline");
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
    let replicas = broker.replicas();
    let dir = broker.replicas().log_dir();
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

    logged_errors::allow("partition is offline");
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
    logged_errors::allow("partition is offline");
    let mut broker = TestBroker::new().await;
    broker.create("t", 2, &[]).await;
    append(&broker, "t", 0, "x").await;
    odradek_disk::remove_dir_all(&broker.disk.memory, Path::new("/data/t-0")).unwrap();
    broker.look_for_unusable().await;
    broker.settle_logs().await;
    assert!(matches!(
        broker.replicas().resigning_log("t", 0),
        ResigningLog::Lost(_)
    ));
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

    logged_errors::allow("partition is offline");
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
    logged_errors::allow("partition is offline");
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

    logged_errors::allow("partition is offline");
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
        super::unrecovered::update(broker.replicas()).unwrap();
        let broker = broker.crash().await;
        let log = odradek_protocol::TopicPartition::new("t", 0);
        (broker.replicas().logs.dir.previous_stop_of(&log), broker)
    };
    let (stop, broker) = retry_and_crash(broker.crash().await).await;
    assert_eq!(stop, PreviousStop::PageCacheLost);

    disk.remove_dir(file).unwrap();
    disk.rename(&file.with_extension("kept"), file).unwrap();
    assert_eq!(retry_and_crash(broker).await.0, PreviousStop::ProcessDied);
}

#[tokio::test]
async fn a_log_that_lacked_space_opens_although_no_append_noticed_the_full_disk() {
    logged_errors::allow("partition is offline");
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
    broker.create("t", 1, &[("write.caching", "true")]).await;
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
async fn after_a_failed_sync_a_follower_trusts_only_the_records_that_were_synced_before() {
    let mut broker = with_a_failed_sync().await;
    broker.elect("t", 0, 2, &[2]);
    let broker = broker.crash().await;
    let replica = broker.replicas().online().remove(0);
    assert_eq!(replica.sound_end(), 1);
    let cut = move || {
        replica
            .truncate(permit(&replica, Cut::From(1)), None)
            .map(|_| replica)
    };
    let replica = broker.pool.run(cut).await.unwrap().unwrap();
    assert_eq!(
        (replica.sound_end(), replica.view().log_end_offset()),
        (1, 1)
    );
}

#[tokio::test]
async fn the_only_replica_opens_without_its_end_only_if_its_topic_allows_a_loss() {
    logged_errors::allow("partition is offline");
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    for value in ["x", "y"] {
        append(&broker, "t", 0, value).await;
    }
    let broker = broker.restart().await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    let file = broker.disk.memory.open(segment, OpenMode::Write).unwrap();
    file.set_len(file.len().unwrap() - 1).unwrap();
    let mut broker = broker.crash().await;
    assert_eq!(broker.replicas().offline_of("t"), [0]);

    let key = "unclean.leader.election.enable";
    broker.configure("t", key, "true").await;
    let broker = broker.restart().await;
    let partition = broker.partition("t", 0);
    assert_eq!(partition.view().log_end_offset(), 1);
    assert!(partition.state(odradek_replication::ReplicaState::has_lost_end));
}

#[tokio::test]
async fn a_log_ends_at_lost_headers_once_a_person_accepts_the_loss_and_the_rest_is_kept() {
    logged_errors::allow("partition is offline");
    for is_replicated in [false, true] {
        let mut broker = TestBroker::new().await;
        broker.create("t", 1, &[]).await;
        append(&broker, "t", 0, "x").await;
        let damage_at = broker.partition("t", 0).view().size_bytes();
        for value in ["y", "z"] {
            append(&broker, "t", 0, value).await;
        }
        if is_replicated {
            broker.elect("t", 0, 1, &[1]);
        }
        let broker = broker.restart().await;
        let disk = &broker.disk.memory;
        let dir = Path::new("/data/t-0");
        for entry in disk.list(dir).unwrap() {
            if entry.name.ends_with(".snapshot") {
                disk.remove_file(&dir.join(entry.name)).unwrap();
            }
        }
        let segment = dir.join("00000000000000000000.log");
        let file = disk.open(&segment, OpenMode::Write).unwrap();
        let len = file.len().unwrap();
        file.write_all_at(&mut [IoSlice::new(&[0; 40])], damage_at)
            .unwrap();
        let mut broker = broker.crash().await;
        assert_eq!(broker.replicas().offline_of("t"), [0]);

        if is_replicated {
            let mut record = broker.partition_record("t", 0);
            record.losses = vec![Loss {
                cause: Cause::UncleanElection,
                ..Loss::default()
            }];
            record.partition_epoch += 1;
            broker.take_over(vec![record.into()]);
        } else {
            let key = "unclean.leader.election.enable";
            broker.configure("t", key, "true").await;
        }
        broker.manager.applier.retry_failed();
        broker.settle_logs().await;
        let partition = broker.partition("t", 0);
        assert_eq!(partition.view().log_end_offset(), 1);
        assert!(partition.state(odradek_replication::ReplicaState::has_lost_end));
        let kept = segment.with_extension(format!("{damage_at}.corrupt"));
        let kept = odradek_disk::read_file(&broker.disk.memory, &kept).unwrap();
        assert_eq!(kept.len() as u64, len - damage_at);
    }
}
