#![allow(clippy::unwrap_used)]

use std::{
    io,
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering},
    task::{Context, Wake, Waker},
};

use odradek_logged_errors as logged_errors;
use odradek_replication::state::permits::Cut;
use odradek_storage::{
    error::AppendError as LogAppendError,
    producer_state::SequenceError,
    read::{Located, ReadRequest},
};

use super::*;
use crate::replica::test_support::{
    TestBroker, enqueue, idempotent_records, permit, records, until,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_producers_keep_their_order_and_offsets_are_dense() {
    const PRODUCERS: usize = 16;
    const APPENDS: usize = 50;
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    let producers = (0..PRODUCERS).map(|producer| {
        let partition = Arc::clone(&partition);
        tokio::spawn(async move {
            let replies: Vec<_> = (0..APPENDS)
                .map(|append| enqueue(&partition, records(&["a", &format!("{producer}/{append}")])))
                .collect();
            let mut offsets = Vec::new();
            for reply in replies {
                offsets.push(reply.await.unwrap().unwrap().appended.base_offset);
            }
            offsets
        })
    });
    let mut all = Vec::new();
    for producer in producers.collect::<Vec<_>>() {
        let offsets = producer.await.unwrap();
        assert!(
            offsets.is_sorted(),
            "one producer's appends changed places: {offsets:?}"
        );
        all.extend(offsets);
    }
    all.sort_unstable();
    let expected: Vec<_> = (0..(PRODUCERS * APPENDS) as i64)
        .map(|append| 2 * append)
        .collect();
    assert_eq!(all, expected);
    assert_eq!(partition.high_watermark(), 2 * (PRODUCERS * APPENDS) as i64);
    assert_eq!(
        partition.view().log_end_offset(),
        partition.high_watermark()
    );
}

#[tokio::test]
async fn a_repeated_idempotent_batch_gets_its_original_offset_and_a_gap_is_refused() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    for sequence in 0..5 {
        let appended = enqueue(&partition, idempotent_records(7, sequence, "x")).await;
        assert_eq!(
            appended.unwrap().unwrap().appended.base_offset,
            i64::from(sequence)
        );
    }
    for sequence in 0..5 {
        let repeated = enqueue(&partition, idempotent_records(7, sequence, "x")).await;
        let repeated = repeated.unwrap().unwrap().appended;
        assert_eq!(
            (repeated.base_offset, repeated.duplicate),
            (i64::from(sequence), true)
        );
    }
    let gap = enqueue(&partition, idempotent_records(7, 9, "x"))
        .await
        .unwrap();
    assert!(
        matches!(
            gap,
            Err(AppendError::Log(LogAppendError::Sequence(
                SequenceError::OutOfOrderSequence { .. }
            )))
        ),
        "{gap:?}"
    );
    assert_eq!(partition.view().log_end_offset(), 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn appends_that_wait_together_share_one_flush_and_none_is_acknowledged_before_it() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[("flush.messages", "1")]).await;
    let partition = broker.partition("t", 0);
    let before = broker.disk.segment_syncs();
    broker.disk.hold_syncs(true);
    let mut first = enqueue(&partition, records(&["first"]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    let mut replies: Vec<_> = (0..100)
        .map(|_| enqueue(&partition, records(&["more"])))
        .collect();
    until(|| partition.view().log_end_offset() == 101).await;
    assert!(first.try_recv().is_err());
    assert!(replies.iter_mut().all(|reply| reply.try_recv().is_err()));
    assert_eq!(
        partition.high_watermark(),
        0,
        "consumers see nothing that is not on the disk"
    );
    broker.disk.hold_syncs(false);
    first.await.unwrap().unwrap();
    for reply in replies {
        reply.await.unwrap().unwrap();
    }
    assert_eq!(partition.high_watermark(), 101);
    assert_eq!(broker.disk.segment_syncs() - before, 2);
}

#[tokio::test]
async fn a_failed_write_is_answered_and_publishes_nothing() {
    logged_errors::allow("the disk is nearly full");
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    enqueue(&partition, records(&["kept"]))
        .await
        .unwrap()
        .unwrap();
    broker.disk.memory.fail(0, io::ErrorKind::StorageFull);
    let refused = enqueue(&partition, records(&["lost"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::Log(LogAppendError::NoSpace))),
        "{refused:?}"
    );
    assert_eq!(
        (
            partition.view().log_end_offset(),
            partition.high_watermark()
        ),
        (1, 1)
    );
    broker.replicas().space().forget_failed_write();
    let appended = enqueue(&partition, records(&["next"]))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(appended.appended.base_offset, 1);
}

#[tokio::test]
async fn a_failed_flush_takes_the_directory_offline_and_commits_nothing() {
    logged_errors::allow("cannot flush");
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[("flush.messages", "1")]).await;
    let partition = broker.partition("t", 0);
    broker.disk.fail_syncs();
    for _ in 0..2 {
        let refused = enqueue(&partition, records(&["lost"])).await.unwrap();
        assert!(
            matches!(refused, Err(AppendError::Log(LogAppendError::Offline))),
            "{refused:?}"
        );
        assert_eq!(partition.high_watermark(), 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_partition_deleted_while_it_is_written_answers_every_append() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    let writer = tokio::spawn({
        let partition = Arc::clone(&partition);
        async move {
            let mut refusals = 0;
            while refusals < 100 {
                match enqueue(&partition, records(&["x"])).await.unwrap() {
                    Ok(_) => assert_eq!(refusals, 0, "an append after the deletion"),
                    Err(AppendError::Deleted) => refusals += 1,
                    Err(error) => panic!("{error}"),
                }
            }
        }
    });
    until(|| 10 < partition.view().log_end_offset()).await;
    broker.delete("t").await;
    writer.await.unwrap();
    assert!(partition.is_deleted());
}

#[derive(Debug, Default)]
struct Calls(AtomicUsize);

impl Watcher for Calls {
    fn partition_changed(&self, _token: usize) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_watcher_is_told_after_the_change_can_be_seen() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[("write.caching", "true")]).await;
    let partition = broker.partition("t", 0);
    let calls = Arc::new(Calls::default());
    let key = partition.watch(Arc::clone(&calls) as Arc<dyn Watcher>, 0);
    enqueue(&partition, records(&["x"])).await.unwrap().unwrap();
    assert_eq!(calls.0.load(Ordering::SeqCst), 1);
    let request = ReadRequest {
        offset: 0,
        upper_offset: partition.high_watermark(),
        max_bytes: 1 << 20,
        at_least_one: true,
    };
    assert!(matches!(
        partition.view().locate(&request),
        Located::Slice(_)
    ));
    broker.delete("t").await;
    assert_eq!(calls.0.load(Ordering::SeqCst), 2);
    partition.unwatch(key);
}

#[tokio::test]
async fn after_flush_ms_a_quiet_partition_is_flushed_in_the_background() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[("flush.ms", "20")]).await;
    let _running = broker.run();
    let partition = broker.partition("t", 0);
    enqueue(&partition, records(&["x"])).await.unwrap().unwrap();
    until(|| partition.view().recovery_point() == 1).await;
}

#[tokio::test]
async fn an_append_that_panics_takes_its_partition_offline_and_stays_without_a_clean_stop() {
    logged_errors::allow("an append panicked");
    logged_errors::allow("cannot close a log");
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    enqueue(&partition, records(&["kept"]))
        .await
        .unwrap()
        .unwrap();
    broker.disk.panic_on_write(true);
    assert!(enqueue(&partition, records(&["lost"])).await.is_err());
    broker.disk.panic_on_write(false);
    let refused = enqueue(&partition, records(&["late"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::Log(LogAppendError::Offline))),
        "{refused:?}"
    );
    assert_eq!(partition.high_watermark(), 1);
    drop(partition);
    let broker = broker.restart().await;
    let report = broker.replicas().start_report().unwrap();
    assert_ne!(
        report.recovery.bytes_scanned, 0,
        "the log was believed to be in order"
    );
    assert_eq!(broker.partition("t", 0).high_watermark(), 1);
}

#[cfg(debug_assertions)]
#[tokio::test]
#[should_panic(expected = "offsets out of order: [1, 0, 2]")]
async fn a_log_start_above_the_high_watermark_is_noticed() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    let appended = enqueue(&partition, records(&["a", "b"])).await;
    appended.unwrap().unwrap();
    let below = record_deletion::DeleteBelow::Offset(1);
    partition.delete_records(below).unwrap();
    broker.elect("t", 0, 2, &[2]);
    let permit = permit(&partition, Cut::From(1));
    partition.update(|state| {
        let truncation = state.begin_truncation(permit, partition.view()).unwrap();
        state.truncated(truncation, 0);
    });
    partition.clean_up(0, i64::MAX).unwrap();
}

/// Notes the high watermark at the moment at which a request is woken.
struct HighWatermarkAtWake(Arc<Partition>, AtomicI64);

impl Wake for HighWatermarkAtWake {
    fn wake(self: Arc<Self>) {
        self.1.store(self.0.high_watermark(), Ordering::SeqCst);
    }
}

#[tokio::test]
async fn records_are_visible_before_they_are_acknowledged() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    broker.elect("t", 0, 1, &[1, 2]);
    let partition = broker.partition("t", 0);
    let in_log = enqueue(&partition, records(&["a"])).await.unwrap().unwrap();
    let committed = pin!(partition.committed(&in_log).unwrap());
    let seen = Arc::new(HighWatermarkAtWake(partition, AtomicI64::new(-1)));
    let waker = Waker::from(Arc::clone(&seen));
    assert!(
        committed
            .poll(&mut Context::from_waker(&waker))
            .is_pending()
    );

    // The record is committed when the other replica leaves the in-sync set.
    let mut record = broker.partition_record("t", 0);
    record.isr = vec![1];
    record.partition_epoch += 1;
    broker.take_over(vec![record.into()]);
    assert_eq!(seen.1.load(Ordering::SeqCst), 1);
}

/// The drain has taken the append from the queue, so the new epoch cannot refuse it there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_that_waits_for_the_log_while_its_epoch_ends_is_not_written() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    until(|| partition.stuck_since().is_none()).await;
    let (unlock, is_unlocked) = std::sync::mpsc::channel::<()>();
    let holder = Arc::clone(&partition);
    broker.pool.spawn(move || {
        let _log = holder.log.lock();
        let _ = is_unlocked.recv();
    });
    until(|| partition.log.is_locked()).await;
    let late = enqueue(&partition, records(&["late"]));
    until(|| partition.queue.is_empty()).await;

    broker.elect("t", 0, 2, &[2]);
    broker.elect("t", 0, 1, &[1]);
    drop(unlock);
    assert!(matches!(late.await.unwrap(), Err(AppendError::NotLeader)));
    assert_eq!(partition.view().log_end_offset(), 0);
}

#[tokio::test]
async fn the_flush_of_one_partition_holds_up_no_other_partition_of_its_request() {
    let mut broker = TestBroker::new().await;
    broker.create("flushed", 1, &[]).await;
    broker.create("t", 2, &[("write.caching", "true")]).await;
    broker.disk.hold_syncs(true);
    let mut drains = Drains::default();
    let [mut flushed, plain @ ..] = [("flushed", 0), ("t", 0), ("t", 1)].map(|(topic, index)| {
        let partition = broker.partition(topic, index);
        let request = AppendRequest::new(records(&["a"]));
        partition.enqueue_append_with(request, RequiredAcks::Leader, &mut drains)
    });
    drop(drains);
    for mut reply in plain {
        until(|| reply.try_recv().is_ok_and(|it| it.is_ok())).await;
    }
    assert!(flushed.try_recv().is_err());
    broker.disk.hold_syncs(false);
    assert_eq!(flushed.await.unwrap().unwrap().appended.base_offset, 0);
}

#[tokio::test]
async fn the_bounds_of_a_fetch_are_in_order_while_a_follower_starts_its_log_again() {
    let mut broker = TestBroker::new().await;
    broker.create("t", 1, &[]).await;
    let partition = broker.partition("t", 0);
    broker.elect("t", 0, 2, &[2]);
    let permit = permit(&partition, Cut::RestartAt(100));
    let truncation = partition.update(|it| it.begin_truncation(permit, &partition.view));
    let mut log = partition.lock_log().unwrap();
    log.truncate(&truncation.unwrap(), None, 0).unwrap();
    assert_eq!(partition.high_watermark(), 0, "the state learns it later");
    let bounds = partition.read_bounds();
    let offsets = [bounds.log_start, bounds.last_stable, bounds.high_watermark];
    assert_eq!(offsets, [100; 3]);
}
