//! Many partitions on a slow disk, with few descriptors and little memory.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use odradek_protocol::records::{
    BatchBuilder,
    control::{EndTransactionMarker, TransactionOutcome},
};
use odradek_storage::{
    append::{Admission, AppendRequest},
    read::{Located, LogSlice, ReadRequest},
};

use super::producer_eviction::sweep;
use crate::replica::{
    RequiredAcks,
    cold_cache::bytes_of,
    test_support::{FILES_MAX, NODE_ID, TestBroker, enqueue, records, until},
};

const MANY: i32 = 3 * FILES_MAX as i32;

/// Appends end in the page cache, so only the background work syncs them.
async fn started(config: &str, partitions: i32) -> TestBroker {
    let mut broker = TestBroker::with_config(&format!("log.write.caching=true\n{config}")).await;
    broker.create("t", partitions, &[]).await;
    broker
}

async fn append(broker: &TestBroker, index: i32, value: &str) {
    let reply = enqueue(&broker.partition("t", index), records(&[value]));
    reply.await.unwrap().unwrap();
}

fn slice(broker: &TestBroker, index: i32) -> LogSlice {
    let request = ReadRequest {
        offset: 0,
        upper_offset: 1,
        max_bytes: 1000,
        at_least_one: true,
    };
    match broker.partition("t", index).view().locate_on_disk(&request) {
        Ok(Located::Slice(slice)) => slice,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_flush_costs_one_sync_until_a_producer_snapshot_is_due() {
    let broker = started("", 1).await;
    let mut syncs = Vec::new();
    for (count, bytes) in [(1, 1), (1, 1), (9, 1_000_000), (9, 1_000_000), (1, 1)] {
        for _ in 0..count {
            append(&broker, 0, &"x".repeat(bytes)).await;
        }
        let count = || broker.disk.syncs() - broker.disk.cache_flushes();
        let before = count();
        broker.partition("t", 0).flush_in_background().unwrap();
        syncs.push(count() - before);
    }
    assert_eq!(syncs[1..], [1, 1, 3, 1]);
}

#[tokio::test]
async fn a_log_that_syncs_its_own_file_still_gets_producer_snapshots() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    for _ in 0..17 {
        append(&broker, 0, &"x".repeat(1_000_000)).await;
    }
    assert!(!partition.view().has_unflushed() && partition.needs_flush());
    partition.flush_in_background().unwrap();
    assert!(!partition.needs_flush());
}

#[tokio::test]
async fn logs_are_created_and_closed_in_parallel() {
    let mut broker = started("", 20).await;
    broker.pool.allow_flushes(16);
    for index in 0..20 {
        append(&broker, index, "x").await;
    }
    let disk = broker.disk.clone();
    let release_at = async |count| {
        until(|| disk.waiting_syncs() == count).await;
        disk.hold_directories(false);
    };
    disk.hold_directories(true);
    tokio::join!(broker.create("u", 20, &[]), release_at(16));
    broker.delete("u").await;
    disk.hold_directories(true);
    tokio::join!(broker.manager.stop(), release_at(16));
}

#[tokio::test]
async fn unflushed_segments_and_unsent_slices_keep_few_files_open() {
    let mut broker = started("", MANY).await;
    for index in 0..MANY {
        append(&broker, index, &index.to_string()).await;
    }
    // No file was closed before its sync.
    assert_eq!(
        broker.disk.segment_syncs(),
        MANY as usize - FILES_MAX / 4 * 3
    );
    let slices: Vec<_> = (0..MANY).rev().map(|it| (it, slice(&broker, it))).collect();
    for (index, slice) in &slices {
        assert!(
            bytes_of(slice)
                .unwrap()
                .ends_with(format!("{index}\0").as_bytes())
        );
        assert!(broker.disk.open_files() <= FILES_MAX + 4);
    }

    broker.delete("t").await;
    assert!(!broker.replicas().logs.context.files.needs_flush());
    broker.create("t", 1, &[]).await;
    append(&broker, 0, "another topic").await;
    assert!(
        bytes_of(&slices[0].1).is_ok(),
        "this slice has pinned its file"
    );
    assert!(bytes_of(&slices.last().unwrap().1).is_err());
}

#[tokio::test]
async fn many_unflushed_files_do_not_wait_for_the_interval() {
    let broker = started("log.recovery.flush.interval.ms=3600000", 70).await;
    let _running = broker.run();
    for index in 0..70 {
        append(&broker, index, "x").await;
    }
    until(|| !broker.partition("t", 0).needs_flush()).await;
}

#[tokio::test]
async fn markers_coordinators_and_role_changes_pass_clients_that_wait_for_a_flush() {
    let mut broker = started("log.recovery.flush.bytes=100", 1).await;
    broker.create("__consumer_offsets", 1, &[]).await;
    append(&broker, 0, &"x".repeat(200)).await;
    let partition = broker.partition("t", 0);
    let mut waiting = enqueue(&partition, records(&["x"]));
    until(|| broker.replicas().services.parked.count() == 1).await;

    let marker = EndTransactionMarker {
        outcome: TransactionOutcome::Abort,
        coordinator_epoch: 0,
    };
    let marker = BatchBuilder::end_transaction(7, 0, marker, 1_000_000);
    let request = AppendRequest {
        admission: Admission::Marker {
            raises_epoch: false,
        },
        ..AppendRequest::new(marker.build().to_bytes())
    };
    let marked = partition.enqueue_append(request, RequiredAcks::All);
    let committed = enqueue(&broker.partition("__consumer_offsets", 0), records(&["x"]));
    for mut reply in [marked, committed] {
        until(|| reply.try_recv().is_ok_and(|it| it.is_ok())).await;
    }
    assert!(waiting.try_recv().is_err());
    broker.elect("t", 0, NODE_ID, &[NODE_ID]);
    until(|| partition.view().latest_epoch() == partition.leads_in()).await;
}

#[tokio::test]
async fn only_idle_producers_of_large_states_are_evicted() {
    let broker = started("", 2).await;
    let is_duplicate = async |index, producer_id, sequence| {
        let batch = BatchBuilder::new().producer(producer_id, 0, sequence);
        let batch = batch.record(1_000_000, None, Some(b"x")).build();
        let reply = enqueue(&broker.partition("t", index), batch.to_bytes());
        reply.await.unwrap().unwrap().appended.duplicate
    };
    assert!(!is_duplicate(1, 0, 0).await);
    for producer_id in 0..100 {
        assert!(!is_duplicate(0, producer_id, 0).await);
    }
    let partitions = broker.replicas().online();
    assert!(20_000 < sweep(&partitions, 5000), "all producers are new");
    assert!(!is_duplicate(0, 0, 1).await);
    assert!((4000..=5000).contains(&sweep(&partitions, 5000)));
    assert!(is_duplicate(0, 0, 1).await);
    assert!(is_duplicate(1, 0, 0).await);
    assert!(is_duplicate(0, 1, 0).await, "an evicted producer");
}

#[tokio::test]
async fn appends_reach_the_disk_without_a_sync_and_a_failure_there_is_not_forgotten() {
    let broker = started("", 1).await;
    let value = "x".repeat(1_000_000);
    let health = broker.replicas().log_dir().health();
    for _ in 0..20 {
        append(&broker, 0, &value).await;
    }
    until(|| 15_000_000 < broker.disk.written_back()).await;
    assert_eq!(broker.disk.segment_syncs(), 0);

    odradek_logged_errors::allow("cannot write a segment to the disk");
    broker.disk.fail_syncs();
    for _ in 0..10 {
        let _ = enqueue(&broker.partition("t", 0), records(&[&value])).await;
    }
    until(|| health.offline().is_some()).await;
    broker.disk.let_syncs_recover();
    assert!(broker.partition("t", 0).flush_in_background().is_err());
}

#[tokio::test]
async fn a_slow_disk_holds_back_the_busy_topic_and_not_the_quiet_one() {
    let mut broker = started("", 1).await;
    broker.create("quiet", 1, &[]).await;
    let _running = broker.run();
    let value = "x".repeat(1_000_000);
    let services = &broker.replicas().services;
    // The first step of the writeback takes so long that the disk counts as slow.
    broker.disk.hold_writeback(true);
    append(&broker, 0, &value).await;
    until(|| broker.disk.waiting_syncs() == 1).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    broker.disk.hold_writeback(false);
    until(|| services.flow.rate().is_some()).await;
    broker.disk.hold_writeback(true);

    let parked = loop {
        let mut reply = enqueue(&broker.partition("t", 0), records(&[&value]));
        tokio::select! {
            _ = &mut reply => {}
            () = until(|| services.parked.count() == 1) => break reply,
        }
    };
    assert!(services.flow.unflushed_bytes() < 20_000_000);
    let quiet = enqueue(&broker.partition("quiet", 0), records(&["x"]));
    quiet.await.unwrap().unwrap();
    broker.disk.hold_writeback(false);
    parked.await.unwrap().unwrap();
    assert_eq!(broker.disk.segment_syncs(), 0);
}

#[tokio::test]
async fn the_disk_empties_its_cache_as_the_bytes_come() {
    let broker = started("", 1).await;
    let value = "x".repeat(1_000_000);
    for flushes in 1..=2 {
        for _ in 0..30 {
            append(&broker, 0, &value).await;
        }
        until(|| flushes <= broker.disk.cache_flushes()).await;
    }
    assert!(broker.disk.cache_flushes() <= 3);
    assert_eq!(broker.disk.segment_syncs(), 0);
}

#[tokio::test]
async fn a_slow_disk_does_not_work_for_a_client_that_has_given_up() {
    let mut broker = started("log.recovery.flush.bytes=100", 1).await;
    broker.create("quiet", 1, &[]).await;
    append(&broker, 0, &"x".repeat(200)).await;
    let [busy, quiet] = ["t", "quiet"].map(|topic| broker.partition(topic, 0));
    let abandoned = enqueue(&busy, records(&["abandoned"]));
    until(|| busy.topic_waits_for_disk()).await;
    assert!(!quiet.topic_waits_for_disk());
    drop(abandoned);
    let unanswered = AppendRequest::new(records(&["acks=0"]));
    drop(busy.enqueue_append(unanswered, RequiredAcks::None));
    let last = enqueue(&busy, records(&["last"]));

    let _running = broker.run();
    assert_eq!(last.await.unwrap().unwrap().appended.base_offset, 2);
}

#[tokio::test]
async fn a_nearly_full_disk_takes_markers() {
    odradek_logged_errors::allow("the disk is nearly full");
    let broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    append(&broker, 0, "kept").await;
    broker.disk.memory.fail(0, std::io::ErrorKind::StorageFull);
    for _ in 0..2 {
        assert!(enqueue(&partition, records(&["x"])).await.unwrap().is_err());
    }
    let marker = EndTransactionMarker {
        outcome: TransactionOutcome::Abort,
        coordinator_epoch: 0,
    };
    let marker = BatchBuilder::end_transaction(7, 0, marker, 1_000_000);
    let request = AppendRequest {
        admission: Admission::Marker {
            raises_epoch: false,
        },
        ..AppendRequest::new(marker.build().to_bytes())
    };
    let marked = partition.enqueue_append(request, RequiredAcks::All);
    marked.await.unwrap().unwrap();
}
