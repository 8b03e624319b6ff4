//! Leadership moves away from this broker and comes back while appends and acknowledgements are in
//! flight. The metadata is made by hand: the second broker exists only there.
#![allow(clippy::unwrap_used)]

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    sync::{Arc, mpsc},
    time::Duration,
};

use bytes::Bytes;
use odradek_logged_errors as logged_errors;
use odradek_metadata::records::{RegisterBrokerRecord, RemoveTopicRecord};
use odradek_protocol::{BrokerId, LeaderEpoch, records::BatchBuilder};
use odradek_replication::{
    Purpose,
    state::{follow::LeaderOffsets, permits::Cut},
};
use odradek_storage::{
    append::AppendRequest,
    read::{Located, ReadRequest},
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::{
    AppendError, DeleteBelow, DeleteRecordsError, FollowerIdentity, FollowerLog, Partition,
    PartitionError, RequiredAcks,
    partition::{following::FollowError, worklist::Worklist},
    test_support::{DISK_THREADS, ProbedDisk, TestBroker, append, enqueue, permit, records, until},
};
use crate::disk::Work;

const ME: i32 = 1;
const OTHER: i32 = 2;

async fn broker(configs: &[(&str, &str)]) -> (TestBroker, Arc<Partition>) {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, configs).await;
    let partition = broker.partition("t", 0);
    (broker, partition)
}

/// Gives the only replica of partition 0 to the other broker, in memory only.
fn move_away(broker: &mut TestBroker) {
    let mut record = broker.partition_record("t", 0);
    record.replicas = vec![OTHER];
    record.isr = vec![OTHER];
    record.directories = Vec::new();
    record.leader = OTHER;
    record.leader_epoch += 1;
    record.partition_epoch += 1;
    broker.take_over(vec![record.into()]);
}

/// A batch as fetched from a leader, with its offset and epoch.
fn fetched(base_offset: i64, epoch: i32, value: &str) -> Bytes {
    let batch = BatchBuilder::new().record(1_000_000, None, Some(value.as_bytes()));
    let mut batch = batch.build();
    batch.assign(base_offset, epoch);
    batch.to_bytes()
}

/// The leader epoch in the batch at `offset`.
fn epoch_at(partition: &Partition, offset: i64) -> i32 {
    let request = ReadRequest {
        offset,
        upper_offset: i64::MAX,
        max_bytes: 1,
        at_least_one: true,
    };
    let Located::Slice(slice) = partition.view().locate_on_disk(&request).unwrap() else {
        panic!("no batch at {offset}");
    };
    let mut header = [0; 16];
    slice
        .file
        .read_exact_at(&mut header, slice.position)
        .unwrap();
    i32::from_be_bytes(header[12..].try_into().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_of_an_ended_epoch_are_neither_written_later_nor_acknowledged() {
    let (mut broker, partition) = broker(&[]).await;
    broker.disk.hold_writes(true);
    let being_written = enqueue(&partition, records(&["a"]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    let queued = enqueue(&partition, records(&["b"]));

    broker.elect("t", 0, OTHER, &[ME, OTHER]);
    // The disk is still blocked: the response comes from memory.
    let refused = timeout(Duration::from_secs(10), queued).await;
    let refused = refused.expect("an answer without the disk").unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotLeader)),
        "{refused:?}"
    );
    let refused = enqueue(&partition, records(&["c"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotLeader)),
        "{refused:?}"
    );
    assert_eq!(
        broker.replicas().partition("t", 0).unwrap_err(),
        PartitionError::NotLeader
    );

    broker.elect("t", 0, ME, &[ME]);
    broker.disk.hold_writes(false);
    let refused = being_written.await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotLeader)),
        "{refused:?}"
    );
    let appended = enqueue(&partition, records(&["d"])).await.unwrap().unwrap();
    assert_eq!(
        appended.appended.base_offset, 1,
        "b and c are not in the log"
    );
    assert_eq!((epoch_at(&partition, 0), epoch_at(&partition, 1)), (0, 2));
    assert_eq!(partition.high_watermark(), 2);
}

#[tokio::test]
async fn an_acknowledgement_is_due_only_in_the_epoch_of_its_records() {
    let (mut broker, partition) = broker(&[]).await;
    broker.elect("t", 0, ME, &[ME, OTHER]);
    let in_log = enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    let waiting = partition
        .committed(&in_log)
        .expect("the other has nothing yet");
    broker.elect("t", 0, OTHER, &[OTHER]);
    assert!(waiting.await.is_err(), "the other may not have the record");

    // This broker leads again, alone. The same offset is committed now, perhaps with another
    // record.
    broker.elect("t", 0, ME, &[ME]);
    assert_eq!(partition.high_watermark(), 1);
    let late = partition.committed(&in_log).expect("the epoch is over");
    assert!(late.await.is_err());
}

#[tokio::test]
async fn a_produce_does_not_wait_for_a_replica_that_has_moved_away() {
    let (mut broker, partition) = broker(&[]).await;
    broker.elect("t", 0, ME, &[ME, OTHER]);
    let in_log = enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    partition.end(&AppendError::NotLeader);
    let mut late = partition.committed(&in_log).expect("it is not committed");
    let closed = tokio::sync::oneshot::error::TryRecvError::Closed;
    assert_eq!(late.try_recv(), Err(closed));
}

#[tokio::test]
async fn a_change_within_an_epoch_disturbs_no_acknowledgement() {
    let (mut broker, partition) = broker(&[]).await;
    broker.elect("t", 0, ME, &[ME, OTHER]);
    let in_log = enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    let waiting = partition.committed(&in_log).unwrap();
    let mut record = broker.partition_record("t", 0);
    record.isr = vec![ME];
    record.partition_epoch += 1;
    broker.take_over(vec![record.into()]);
    assert!(waiting.await.is_ok(), "everybody in sync has it");
}

/// `min.insync.replicas` is 1 on this broker and 2 on the controller. So the controller may still
/// elect the other replica.
#[tokio::test]
async fn nothing_is_committed_without_a_replica_that_may_still_be_elected() {
    let (mut broker, partition) = broker(&[]).await;
    let mut record = broker.partition_record("t", 0);
    record.replicas = vec![ME, OTHER];
    record.directories = Vec::new();
    record.elr = vec![OTHER];
    record.partition_epoch += 1;
    broker.take_over(vec![record.clone().into()]);
    let refused = enqueue(&partition, records(&["a"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotEnoughReplicas(_))),
        "{refused:?}"
    );
    let request = AppendRequest::new(records(&["b"]));
    let in_log = partition.enqueue_append(request, RequiredAcks::Leader);
    in_log.await.unwrap().unwrap();
    assert_eq!(partition.high_watermark(), 0);

    // The controller has a lower minimum, too.
    record.elr = Vec::new();
    record.partition_epoch += 1;
    broker.take_over(vec![record.into()]);
    assert_eq!(partition.high_watermark(), 1);
}

#[tokio::test]
async fn a_follower_commits_no_more_than_its_leader_and_falls_back_when_it_is_cut() {
    let (mut broker, partition) = broker(&[]).await;
    for value in ["a", "b", "c"] {
        enqueue(&partition, records(&[value]))
            .await
            .unwrap()
            .unwrap();
    }
    assert_eq!(partition.high_watermark(), 3);
    broker.elect("t", 0, OTHER, &[OTHER]);
    let epoch = partition.leader_epoch();
    assert_eq!(
        partition.high_watermark(),
        3,
        "its own log end proves nothing"
    );

    assert_eq!(
        partition
            .truncate(permit(&partition, Cut::From(1)), None)
            .unwrap(),
        1
    );
    assert_eq!(partition.high_watermark(), 1);
    let told = |high_watermark| LeaderOffsets {
        high_watermark,
        log_start: 0,
    };
    let appended = partition.append_fetched(epoch, fetched(1, epoch.0, "B"), told(1));
    assert_eq!(appended.unwrap(), 2);
    assert_eq!(partition.high_watermark(), 1);
    partition
        .append_fetched(epoch, Bytes::new(), told(9))
        .unwrap();
    assert_eq!(partition.high_watermark(), 2);
}

#[tokio::test]
async fn copied_records_do_not_get_an_epoch_that_this_replica_led_without_records() {
    let (mut broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    broker.elect("t", 0, ME, &[ME, OTHER]);
    until(|| partition.serves(Purpose::Replication).is_ok()).await;
    assert_eq!(partition.view().latest_epoch(), Some(LeaderEpoch(1)));

    // The other broker has a second record of epoch 0.
    broker.elect("t", 0, OTHER, &[OTHER]);
    let told = LeaderOffsets {
        high_watermark: 2,
        log_start: 0,
    };
    let copied = partition.append_fetched(partition.leader_epoch(), fetched(1, 0, "b"), told);
    assert_eq!(copied.unwrap(), 2);
    let view = partition.view();
    assert_eq!(view.epoch_of_last_record(), Some(LeaderEpoch(0)));
    let end = view.end_offset_for_epoch(LeaderEpoch(0)).unwrap();
    assert_eq!((end.epoch, end.end_offset), (LeaderEpoch(0), 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_follows_a_leader_whose_log_still_changes_for_an_earlier_epoch() {
    let (mut broker, partition) = broker(&[]).await;
    broker.disk.hold_writes(true);
    let being_written = enqueue(&partition, records(&["a"]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    broker.elect("t", 0, OTHER, &[ME, OTHER]);
    broker.elect("t", 0, ME, &[ME, OTHER]);
    assert!(partition.is_leader() && partition.serves(Purpose::Replication).is_err());
    broker.disk.hold_writes(false);
    until(|| partition.serves(Purpose::Replication).is_ok()).await;
    assert!(being_written.await.unwrap().is_err());
}

#[tokio::test]
async fn a_broker_does_not_lead_the_partitions_of_another_process_with_its_id() {
    let (mut broker, partition) = broker(&[]).await;
    assert!(partition.is_leader());
    let another = RegisterBrokerRecord {
        broker_id: ME,
        incarnation_id: Uuid::from_u128(7),
        ..Default::default()
    };
    broker.take_over(vec![another.into()]);
    broker.elect("t", 0, ME, &[ME]);
    assert!(!partition.is_leader());
    let refused = enqueue(&partition, records(&["a"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotLeader)),
        "{refused:?}"
    );
}

#[tokio::test]
async fn no_producer_waits_for_the_lag_time_of_a_follower_that_stops_just_before_it_joins() {
    let mut broker = TestBroker::with_config("replica.lag.time.max.ms=3600000").await;
    broker.create("t", 1, &[]).await;
    let other = RegisterBrokerRecord {
        broker_id: OTHER,
        ..Default::default()
    };
    broker.take_over(vec![other.into()]);
    broker.elect("t", 0, ME, &[ME]);
    let _running = broker.run();
    let partition = broker.partition("t", 0);
    let epoch = partition.leader_epoch();
    let follower = FollowerIdentity {
        broker: BrokerId(OTHER),
        broker_epoch: None,
    };
    // Its second fetch has all that the first one has offered, but not all that is committed.
    for (end, is_awaited) in [(0, false), (1, true)] {
        append(&broker, "t", 0, "a").await;
        let log = FollowerLog { start: 0, end };
        let fetched =
            partition.update(|it| it.follower_fetched(epoch, follower, log, Instant::now()));
        assert_eq!(fetched, Ok(is_awaited));
    }
    let _reply = enqueue(&partition, records(&["b"]));
    until(|| partition.high_watermark() == 3).await;
}

#[tokio::test]
async fn records_fetched_in_an_ended_epoch_change_nothing() {
    let (mut broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    broker.elect("t", 0, OTHER, &[OTHER]);
    let old = partition.leader_epoch();
    let expired = permit(&partition, Cut::From(0));
    broker.elect("t", 0, ME, &[ME]);
    let told = LeaderOffsets {
        high_watermark: 0,
        log_start: 0,
    };
    let late = partition.append_fetched(old, fetched(1, old.0, "x"), told);
    assert!(matches!(late, Err(FollowError::EpochOver)), "{late:?}");
    assert!(matches!(
        partition.truncate(expired, None),
        Err(FollowError::EpochOver)
    ));
    assert_eq!(partition.high_watermark(), 1);
    assert_eq!(partition.view().log_end_offset(), 1);
}

#[tokio::test]
async fn a_request_to_delete_records_changes_nothing_after_the_leadership_has_moved() {
    let (mut broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    broker.elect("t", 0, OTHER, &[OTHER]);
    assert_eq!(partition.high_watermark(), 1);
    let deleted = partition.delete_records(DeleteBelow::HighWatermark);
    assert!(matches!(deleted, Err(DeleteRecordsError::NotLeader)));
    assert_eq!(partition.log_start(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_changes_while_the_creation_of_ten_thousand_logs_holds_every_disk_thread() {
    let config = format!("num.recovery.threads.per.data.dir={DISK_THREADS}");
    let mut broker = TestBroker::with_config(&config).await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    // The images pass through the loops of the manager, as in a real broker.
    let running = broker.run();
    broker.publish_to(&running);
    broker.disk.hold_directories(true);
    broker.create_in_memory("many", 10_000, &[]);
    until(|| broker.disk.waiting_syncs() == DISK_THREADS).await;

    broker.elect("t", 0, OTHER, &[OTHER]);
    until(|| !partition.is_leader()).await;
    broker.elect("t", 0, ME, &[ME]);
    until(|| partition.is_leader()).await;
    assert_eq!(partition.leader_epoch(), LeaderEpoch(2));
    assert_eq!(broker.disk.waiting_syncs(), DISK_THREADS);

    broker.disk.hold_directories(false);
    until(|| broker.replicas().partition("many", 9_999).is_ok()).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    assert_eq!(epoch_at(&partition, 0), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_appends_while_the_deletion_of_many_logs_waits_for_the_disk() {
    let (mut broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    partition.flush_in_background().unwrap();
    broker.create("many", 100, &[]).await;
    broker.disk.hold_directories(true);
    let topic_id = broker.image.topic("many").unwrap().id;
    broker.take_over(vec![RemoveTopicRecord { topic_id }.into()]);
    let applier = Arc::clone(&broker.manager.applier);
    let deleting = tokio::spawn(async move { applier.settle_logs(&BTreeMap::default()).await });
    until(|| 2 <= broker.disk.waiting_syncs()).await;

    broker.elect("t", 0, ME, &[ME]);
    let appended = timeout(
        Duration::from_secs(20),
        enqueue(&partition, records(&["b"])),
    )
    .await;
    broker.disk.hold_directories(false);
    appended.expect("a free disk thread").unwrap().unwrap();
    deleting.await.unwrap();
}

#[tokio::test]
async fn a_replica_that_comes_twice_before_its_log_is_created_is_opened_once() {
    let mut broker = TestBroker::new().await;
    broker.create_in_memory("t", 1, &[]);
    move_away(&mut broker);
    broker.elect("t", 0, OTHER, &[OTHER]);
    broker.settle_logs().await;
    let twice = broker.disk.segment_opens();
    broker.create("once", 1, &[]).await;
    assert_eq!(twice, broker.disk.segment_opens() - twice);
}

#[tokio::test]
async fn a_replica_whose_truncation_fails_gets_a_new_log_without_a_restart() {
    logged_errors::allow("partition is offline");
    // A synced log would first renew its mark, and meet the failure there.
    let (mut broker, partition) = broker(&[("write.caching", "true")]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    broker.elect("t", 0, OTHER, &[OTHER]);
    broker.disk.memory.fail(0, ErrorKind::StorageFull);
    partition
        .truncate(permit(&partition, Cut::RestartAt(5)), None)
        .unwrap_err();
    broker.look_for_unusable().await;
    broker.settle_logs().await;
    // The leader of this epoch may still count the old log.
    assert_eq!(broker.replicas().offline_of("t"), [0]);

    broker.elect("t", 0, OTHER, &[OTHER]);
    broker.settle_logs().await;
    let partition = broker.replicas().replica("t", 0).unwrap();
    assert_eq!(
        partition
            .truncate(permit(&partition, Cut::RestartAt(5)), None)
            .unwrap(),
        5
    );
}

#[tokio::test]
async fn a_replica_whose_truncation_changed_nothing_commits_its_whole_log_as_the_leader() {
    // Without a journal to leave, the truncation begins with a write of the index.
    let configs = [("index.interval.bytes", "1"), ("write.caching", "true")];
    let (mut broker, partition) = broker(&configs).await;
    for value in ["a", "b", "c"] {
        append(&broker, "t", 0, value).await;
    }
    broker.elect("t", 0, OTHER, &[OTHER]);
    broker.disk.memory.fail(0, ErrorKind::StorageFull);
    partition
        .truncate(permit(&partition, Cut::From(1)), None)
        .unwrap_err();
    assert!(partition.failure().is_none());

    broker.elect("t", 0, ME, &[ME]);
    until(|| partition.serves(Purpose::Replication).is_ok()).await;
    assert_eq!(partition.high_watermark(), 3);
    assert!(partition.serves(Purpose::LatestOffset).is_ok());
}

#[tokio::test]
async fn a_follower_syncs_the_batches_that_a_failed_append_has_left_in_its_log() {
    logged_errors::allow("the disk is nearly full");
    logged_errors::allow("no storage space");
    let value = "x".repeat(600_000);
    let told = LeaderOffsets {
        high_watermark: 0,
        log_start: 0,
    };
    let mut partial_appends = 0;
    for operations in 0..40 {
        let configs = [("segment.bytes", "1048576")];
        let (mut broker, partition) = broker(&configs).await;
        broker.elect("t", 0, OTHER, &[ME, OTHER]);
        // The second batch needs a new segment.
        let batches = [fetched(0, 1, &value), fetched(1, 1, &value)].concat();
        broker.disk.memory.fail(operations, ErrorKind::StorageFull);
        let _ = partition.append_fetched(partition.leader_epoch(), batches.into(), told);
        let is_online = broker.replicas().log_dir().health().offline().is_none();
        if is_online && partition.failure().is_none() && partition.sound_end() == 1 {
            partial_appends += 1;
            partition.start_syncs();
            until(|| partition.view().unflushed_bytes() == 0).await;
        }
    }
    assert!(0 < partial_appends);
}

#[tokio::test]
async fn a_replica_that_is_reassigned_goes_and_comes_back_empty() {
    let (mut broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    move_away(&mut broker);
    let refused = enqueue(&partition, records(&["b"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotLeader)),
        "{refused:?}"
    );
    broker.settle_logs().await;
    let left = broker.directories();
    assert!(
        matches!(&left[..], [name] if name.ends_with("-delete")),
        "{left:?}"
    );

    broker.elect("t", 0, OTHER, &[OTHER]);
    broker.settle_logs().await;
    assert!(broker.directories().contains(&"t-0".to_owned()));
    let online = broker.replicas().online();
    assert_eq!(online[0].view().log_end_offset(), 0);
    assert!(!online[0].is_leader());

    // A late request for the deleted replica must not take the place of the new one.
    let list = Worklist::default();
    online[0].add_to(&list);
    partition.add_to(&list);
    assert!(Arc::ptr_eq(&list.take()[0], &online[0]));
    assert_eq!(partition.following(), None);
}

/// A reassignment begins, is cancelled at once, and begins again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_is_reassigned_while_its_log_is_created_leaves_nothing() {
    for comes_back in [false, true] {
        let mut broker = TestBroker::new().await;
        let (release, held) = mpsc::channel::<()>();
        let held = Arc::new(Mutex::new(held));
        for _ in 0..DISK_THREADS {
            let held = Arc::clone(&held);
            broker.pool.spawn_as(Work::Upkeep, move || {
                let _ = held.lock().recv();
            });
        }
        until(|| broker.pool.queued_as(Work::Upkeep) == 0).await;
        broker.create_in_memory("t", 1, &[]);
        let applier = Arc::clone(&broker.manager.applier);
        let creating = tokio::spawn(async move { applier.settle_logs(&BTreeMap::default()).await });
        until(|| broker.pool.queued_as(Work::Upkeep) == 1).await;

        let mut record = broker.partition_record("t", 0);
        for replica in [OTHER, ME].into_iter().take(1 + usize::from(comes_back)) {
            record.replicas = vec![replica];
            record.isr = vec![replica];
            record.directories = Vec::new();
            record.leader = replica;
            record.leader_epoch += 1;
            record.partition_epoch += 1;
            broker.take_over(vec![record.clone().into()]);
        }
        drop(release);
        creating.await.unwrap();
        broker.settle_logs().await;
        let live = broker.directories().into_iter();
        let live: Vec<_> = live.filter(|name| !name.ends_with("-delete")).collect();
        if comes_back {
            assert_eq!(live, ["t-0"]);
            let partition = broker.partition("t", 0);
            enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
            partition.flush_in_background().unwrap();
        } else {
            assert_eq!((live.len(), broker.replicas().online().len()), (0, 0));
        }
    }
}

#[tokio::test]
async fn metadata_from_before_this_start_sets_nothing_aside() {
    let (broker, partition) = broker(&[]).await;
    enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    drop(partition);
    let before = broker.directories();
    let disk: ProbedDisk = broker.disk.clone();
    broker.manager.stop().await;
    broker.pool.stop();
    drop(broker);
    let old = Arc::default();
    let refused = TestBroker::try_start(disk.clone(), old, "").await;
    let reason = refused.err().unwrap().to_string();
    assert!(reason.contains("log directory"), "{reason}");
    assert_eq!(TestBroker::directories_on(&disk), before);
}
