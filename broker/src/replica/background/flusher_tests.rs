#![allow(clippy::unwrap_used)]

use std::path::Path;

use odradek_logged_errors as logged_errors;
use odradek_storage::disk::read_file;

use super::*;
use crate::replica::test_support::{ProbedDisk, TestBroker, enqueue, records, until};

/// The appends to `t` end in the page cache, so only the flusher syncs them.
async fn started(config: &str) -> TestBroker {
    let empty = TestBroker::new().await;
    let image = Arc::clone(&empty.image);
    let mut broker = TestBroker::start(ProbedDisk::default(), image, config).await;
    broker.create("t", 2, &[("write.caching", "true")]).await;
    broker
}

fn checkpoint(broker: &TestBroker, file: &str) -> String {
    let bytes = read_file(&broker.disk, &Path::new("/data").join(file)).unwrap_or_default();
    String::from_utf8(bytes).unwrap()
}

async fn append(broker: &TestBroker, index: i32) {
    enqueue(&broker.partition("t", index), records(&["x"]))
        .await
        .unwrap()
        .unwrap();
}

#[tokio::test]
async fn appended_records_are_flushed_and_checkpointed_after_the_interval() {
    let config = "log.recovery.flush.interval.ms=20\n\
                  replica.high.watermark.checkpoint.interval.ms=20";
    let broker = started(config).await;
    let _running = broker.run();
    for round in 1..=3 {
        append(&broker, 0).await;
        for file in [
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
        ] {
            until(|| checkpoint(&broker, file).contains(&format!("t 0 {round}\n"))).await;
        }
    }
    assert_eq!(broker.partition("t", 0).view().unflushed_bytes(), 0);
}

#[tokio::test]
async fn many_unflushed_bytes_do_not_wait_for_the_interval() {
    let broker = started("log.recovery.flush.bytes=100").await;
    let _running = broker.run();
    append(&broker, 0).await;
    append(&broker, 1).await;
    let flushed = || {
        let recovery_point = |index| broker.partition("t", index).view().recovery_point();
        (recovery_point(0), recovery_point(1)) == (1, 1)
    };
    until(flushed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_appended_during_a_flush_get_another_flush() {
    // All tasks are due at once, so that some of them run after the blocked flush.
    let config = "log.recovery.flush.interval.ms=20\n\
                  replica.high.watermark.checkpoint.interval.ms=20\n\
                  log.flush.start.offset.checkpoint.interval.ms=20";
    let broker = started(config).await;
    let _running = broker.run();
    broker.disk.hold_syncs(true);
    append(&broker, 0).await;
    until(|| broker.disk.waiting_syncs() == 1).await;
    append(&broker, 0).await;
    append(&broker, 1).await;
    broker.disk.hold_syncs(false);
    for checkpointed in ["t 0 2\n", "t 1 1\n"] {
        until(|| checkpoint(&broker, "recovery-point-offset-checkpoint").contains(checkpointed))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_recovery_point_reaches_the_end_although_a_batch_came_just_as_a_sync_began() {
    let broker = started("").await;
    let partition = broker.partition("t", 0);
    append(&broker, 0).await;
    // The flush has seen one batch, and syncs the directory first. The next batch arrives before
    // the segment's sync. So all bytes get synced, but the flush has not counted that batch.
    broker.disk.hold_directories(true);
    let flushing = tokio::spawn({
        let replicas = Arc::clone(broker.replicas());
        let partition = Arc::clone(&partition);
        async move { flush(&replicas, partition).await }
    });
    until(|| broker.disk.waiting_syncs() == 1).await;
    append(&broker, 0).await;
    broker.disk.hold_directories(false);
    flushing.await.unwrap();
    let view = partition.view();
    assert_eq!((view.recovery_point(), view.unflushed_bytes()), (1, 0));
    assert!(view.has_unflushed());
    // No more appends come. The next round must still flush the partition.
    flush(broker.replicas(), Arc::clone(&partition)).await;
    assert_eq!(view.recovery_point(), 2);
    flush(broker.replicas(), partition).await;
    assert_eq!(broker.replicas().unflushed_bytes(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_the_disk_takes_its_time_unflushed_bytes_are_bounded_and_appends_wait() {
    const FLUSH_BYTES: u64 = 10_000;
    let broker = started(&format!("log.recovery.flush.bytes={FLUSH_BYTES}")).await;
    let _running = broker.run();
    broker.disk.hold_syncs(true);
    let value = "x".repeat(1000);
    let services = &broker.replicas().services;
    // The only busy topic leaves a sixteenth of the room to others. It may be one batch ahead.
    let bound = 2 * FLUSH_BYTES - FLUSH_BYTES / 8;
    let mut waiting = None;
    for number in 0..100 {
        let mut reply = enqueue(&broker.partition("t", number % 2), records(&[&value]));
        // Append one at a time while appends are answered, so each group commit has a single batch.
        let mut answered = false;
        until(|| {
            answered = reply.try_recv().is_ok_and(|appended| appended.is_ok());
            answered || bound <= services.flow.unflushed_bytes() && services.parked.count() == 1
        })
        .await;
        if !answered {
            waiting = Some(reply);
            break;
        }
    }
    let bytes = services.flow.unflushed_bytes();
    assert!((bound..bound + 2 * 1100).contains(&bytes), "{bytes}");
    let more = (0..100).map(|number| {
        let partition = broker.partition("t", number % 2);
        enqueue(&partition, records(&[&value]))
    });
    let replies: Vec<_> = waiting.into_iter().chain(more).collect();
    until(|| services.parked.count() == 2).await;
    assert_eq!(
        services.flow.unflushed_bytes(),
        bytes,
        "those that wait are not written"
    );
    // Waiting appends hold no disk thread.
    broker.pool.run(|| ()).await.unwrap();
    broker.disk.hold_syncs(false);
    for reply in replies {
        reply.await.unwrap().unwrap();
    }
    until(|| broker.replicas().unflushed_bytes() < FLUSH_BYTES).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_that_wait_for_a_flush_that_fails_are_refused() {
    logged_errors::allow("cannot flush");
    let broker = started("log.recovery.flush.bytes=100").await;
    let _running = broker.run();
    broker.disk.hold_syncs(true);
    // After so many bytes, every later append waits for the flush.
    let large = enqueue(&broker.partition("t", 0), records(&[&"x".repeat(200)]));
    large.await.unwrap().unwrap();
    until(|| broker.disk.waiting_syncs() == 1).await;
    let replies: Vec<_> = (0..10)
        .map(|_| enqueue(&broker.partition("t", 0), records(&["x"])))
        .collect();
    broker.disk.fail_syncs();
    broker.disk.hold_syncs(false);
    let mut last = None;
    for reply in replies {
        last = Some(reply.await.unwrap());
    }
    assert!(last.unwrap().is_err());
}

#[tokio::test]
async fn only_a_partition_with_new_records_costs_the_flusher_a_job() {
    let broker = started("").await;
    let needs = || [0, 1].map(|index| broker.partition("t", index).needs_flush());
    append(&broker, 0).await;
    assert_eq!(needs(), [true, false]);
    flush_largest(broker.replicas(), 0, &CancellationToken::new()).await;
    assert_eq!(needs(), [false, false]);
}

#[tokio::test]
async fn an_early_flush_takes_the_large_partitions_and_spares_the_small_ones() {
    let broker = started("").await;
    append(&broker, 0).await;
    let large = enqueue(&broker.partition("t", 1), records(&[&"x".repeat(5000)]));
    large.await.unwrap().unwrap();
    flush_largest(broker.replicas(), 1000, &CancellationToken::new()).await;
    let needs = [0, 1].map(|index| broker.partition("t", index).needs_flush());
    assert_eq!(needs, [true, false]);
}

#[tokio::test]
async fn flushes_run_in_parallel_and_delay_no_checkpoint() {
    let config =
        "log.recovery.flush.interval.ms=1\nreplica.high.watermark.checkpoint.interval.ms=1";
    let mut broker = started(config).await;
    broker.grow("t", 20).await;
    broker.pool.allow_flushes(16);
    for index in 0..20 {
        append(&broker, index).await;
    }
    broker.disk.hold_syncs(true);
    let _running = broker.run();
    until(|| broker.disk.waiting_syncs() == 16).await;
    append(&broker, 0).await;
    until(|| checkpoint(&broker, "replication-offset-checkpoint").contains("t 0 2\n")).await;
    broker.disk.hold_syncs(false);
}
