//! Partitions with the default config, which share the syncs of the journal.

#![allow(clippy::unwrap_used)]

use std::{io::ErrorKind, sync::Arc};

use futures_util::{FutureExt, future::join_all};
use odradek_protocol::records::BatchBuilder;
use odradek_replication::leader::RequiredAcks;
use odradek_storage::{append::AppendRequest, disk::memory::crash::Kept};

use crate::replica::{
    AppendError,
    partition::writer::Drains,
    test_support::{
        ProbedDisk, TestBroker, append, copy_as_committed, enqueue, idempotent_records, records,
        until,
    },
};

/// Each partition of the topic `t` has one record, and the journal has room.
async fn started(config: &str, partitions: i32) -> TestBroker {
    let mut broker = TestBroker::with_config(config).await;
    broker.replicas().enable_journal();
    broker.create("t", partitions, &[]).await;
    let syncs = &broker.replicas().services.syncs;
    let is_idle = || syncs.busy_since().is_none() && !syncs.journal.has_work();
    for index in 0..partitions {
        append(&broker, "t", index, "first").await;
    }
    until(is_idle).await;
    broker
}

#[tokio::test]
async fn a_request_for_many_partitions_costs_few_syncs_and_survives_a_power_loss() {
    let broker = started("", 40).await;
    let before = broker.disk.syncs();
    // A slow machine splits the request into several jobs.
    broker.disk.hold_journal(true);
    let mut drains = Drains::default();
    let mut replies = Vec::new();
    for index in 0..40 {
        let partition = broker.partition("t", index);
        let request = records(&["second"]);
        let request = AppendRequest::new(request);
        replies.push(partition.enqueue_append_with(request, RequiredAcks::All, &mut drains));
    }
    drop(drains);
    until(|| (0..40).all(|it| broker.partition("t", it).view().log_end_offset() == 2)).await;
    broker.disk.hold_journal(false);
    for reply in join_all(replies).await {
        reply.unwrap().unwrap();
    }
    assert!(broker.disk.syncs() - before <= 2);

    let left = broker.disk.memory.crash_point();
    let disk = ProbedDisk::over(left.after_power_loss(|_| Kept::Nothing));
    let next = TestBroker::start(disk, Arc::clone(&broker.image), "").await;
    for index in 0..40 {
        let partition = next.partition("t", index);
        assert_eq!(partition.high_watermark(), 2);
        assert!(partition.state(odradek_replication::ReplicaState::is_synced));
    }
}

#[tokio::test]
async fn nothing_is_acknowledged_or_committed_before_the_sync_and_nobody_else_waits() {
    let mut broker = started("", 1).await;
    broker
        .create("plain", 1, &[("write.caching", "true")])
        .await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_journal(true);
    let mut original = enqueue(&partition, idempotent_records(7, 0, "a"));
    until(|| broker.disk.waiting_syncs() == 1).await;
    let mut duplicate = enqueue(&partition, idempotent_records(7, 0, "a"));
    until(|| partition.queue.stuck_since().is_none()).await;
    append(&broker, "plain", 0, "x").await;
    assert!(original.try_recv().is_err() && duplicate.try_recv().is_err());
    assert_eq!(partition.high_watermark(), 1);
    assert!(partition.stuck_since().is_some());
    broker.disk.hold_journal(false);
    assert!(duplicate.await.unwrap().unwrap().appended.duplicate);
    original.await.unwrap().unwrap();
    assert_eq!(partition.high_watermark(), 2);
}

#[tokio::test]
async fn a_deposed_leader_acknowledges_nothing_and_a_new_one_commits_only_synced_records() {
    let mut broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_journal(true);
    let reply = enqueue(&partition, records(&["a"]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    broker.elect("t", 0, 2, &[1, 2]);
    // The client need not wait for a disk that may hang.
    assert!(matches!(reply.await.unwrap(), Err(AppendError::NotLeader)));
    let synced = || {
        partition
            .services
            .syncs
            .until_synced(vec![Arc::clone(&partition)])
    };
    assert_eq!(synced().now_or_never(), None);
    broker.elect("t", 0, 1, &[1]);
    assert_eq!(partition.high_watermark(), 1);
    broker.disk.hold_journal(false);
    synced().await;
    assert_eq!(partition.high_watermark(), 2);
}

#[tokio::test]
async fn a_deposed_leader_answers_the_append_that_hangs_in_its_write() {
    let mut broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_writes(true);
    let mut reply = enqueue(&partition, records(&["a"]));
    until(|| partition.queue.is_empty()).await;
    broker.elect("t", 0, 2, &[1, 2]);
    let answer = reply.try_recv();
    broker.disk.hold_writes(false);
    assert!(matches!(answer, Ok(Err(AppendError::NotLeader))));
}

#[tokio::test]
async fn appends_go_on_during_the_sync_of_a_large_one_and_return_to_the_journal() {
    let broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_syncs(true);
    let mut large = enqueue(&partition, records(&[&"x".repeat(300_000)]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    let request = || AppendRequest::new(records(&["small"]));
    let mut of_leader = partition.enqueue_append(request(), RequiredAcks::Leader);
    let unanswered = partition.enqueue_append(request(), RequiredAcks::None);
    unanswered.await.unwrap().unwrap();
    assert_eq!(
        (
            partition.high_watermark(),
            partition.view().log_end_offset()
        ),
        (1, 4)
    );
    assert!(large.try_recv().is_err() && of_leader.try_recv().is_err());
    broker.disk.hold_syncs(false);
    large.await.unwrap().unwrap();
    of_leader.await.unwrap().unwrap();
    until(|| partition.high_watermark() == 4).await;
    assert_eq!(broker.disk.segment_syncs(), 1);
}

#[tokio::test]
async fn a_wait_for_a_sync_ends_although_later_appends_keep_the_partition_busy() {
    let broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    broker.disk.hold_syncs(true);
    let _large = enqueue(&partition, records(&[&"x".repeat(300_000)]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    let syncs = &partition.services.syncs;
    let mut synced = Box::pin(syncs.until_synced(vec![Arc::clone(&partition)]));
    assert_eq!(synced.as_mut().now_or_never(), None);
    let later = AppendRequest::new(records(&["later"]));
    let later = partition.enqueue_append(later, RequiredAcks::None);
    later.await.unwrap().unwrap();
    broker.disk.hold_journal(true);
    broker.disk.hold_syncs(false);
    until(|| synced.as_mut().now_or_never().is_some()).await;
    assert_eq!(partition.high_watermark(), 2);
    broker.disk.hold_journal(false);
}

#[tokio::test]
async fn a_restart_after_a_crash_serves_all_records_without_a_sync_of_their_logs() {
    let broker = started("", 40).await;
    let broker = broker.crash().await;
    assert!((0..40).all(|it| broker.partition("t", it).high_watermark() == 1));
    assert!((0..40).all(|it| broker.partition("t", it).needs_flush()));
    let _running = broker.run();
    until(|| (0..40).all(|it| !broker.partition("t", it).needs_flush())).await;
}

#[tokio::test]
async fn internal_topics_and_dead_letters_ignore_write_caching() {
    let mut broker = TestBroker::with_config("log.write.caching=true").await;
    let opted_out = ("write.caching", "true");
    let dead_letters = ("errors.deadletterqueue.group.enable", "true");
    for (topic, configs, syncs) in [
        ("inherits", &[][..], false),
        ("own", &[("write.caching", "false")], true),
        ("__consumer_offsets", &[opted_out], true),
        ("__transaction_state", &[], true),
        ("__share_group_state", &[], true),
        ("dlq.jobs", &[opted_out, dead_letters], true),
    ] {
        broker.create(topic, 1, configs).await;
        let config = broker.partition(topic, 0).config();
        assert_eq!(config.syncs_each_append(), syncs, "{topic}");
    }
}

#[tokio::test]
async fn a_follower_checkpoints_no_high_watermark_beyond_its_synced_records() {
    let mut broker = started("", 1).await;
    let partition = broker.partition("t", 0);
    broker.elect("t", 0, 2, &[1, 2]);
    broker.disk.hold_journal(true);
    let mut batch = BatchBuilder::new().record(1, None, None).build();
    batch.assign(1, 0);
    copy_as_committed(&partition, batch.to_bytes());
    let stored = || partition.offsets_to_store().high_watermark;
    assert_eq!((partition.high_watermark(), stored()), (2, 1));
    broker.disk.hold_journal(false);
    until(|| stored() == 2).await;
}

#[tokio::test]
async fn a_failed_sync_refuses_its_appends_and_commits_nothing() {
    let broker = started("", 1).await;
    odradek_logged_errors::allow("cannot sync the journal");
    let partition = broker.partition("t", 0);
    broker.disk.hold_journal(true);
    let reply = enqueue(&partition, records(&["a"]));
    until(|| broker.disk.waiting_syncs() == 1).await;
    broker.disk.memory.fail(0, ErrorKind::Other);
    broker.disk.hold_journal(false);
    assert!(reply.await.unwrap().is_err());
    assert_eq!(partition.view().unsynced_from(), Some(1));
    assert_eq!(partition.high_watermark(), 1);
}

#[tokio::test]
async fn the_flusher_frees_a_full_journal_that_an_idle_partition_pins() {
    let config = "log.journal.bytes=65536\nlog.recovery.flush.interval.ms=3600000";
    let broker = started(config, 2).await;
    let _running = broker.run();
    let idle = broker.partition("t", 0);
    for _ in 0..40 {
        append(&broker, "t", 1, "x").await;
    }
    until(|| !idle.needs_flush() && !idle.services.syncs.journal.needs_checkpoint()).await;
}

#[tokio::test]
async fn an_idle_journal_is_sealed() {
    let broker = started("", 1).await;
    let _running = broker.run();
    let activity = &broker.replicas().services.syncs.ended;
    until(|| activity.receiver_count() == 1).await;
    let syncs = broker.disk.journal_syncs();
    append(&broker, "t", 0, "x").await;
    until(|| syncs + 2 <= broker.disk.journal_syncs()).await;
}

#[tokio::test]
async fn a_second_crash_does_not_hide_records_that_the_first_start_has_cut() {
    let mut broker = started("", 1).await;
    let position = broker.partition("t", 0).view().size_bytes() + 100;
    for _ in 0..2 {
        append(&broker, "t", 0, &"x".repeat(300_000)).await;
    }
    broker.elect("t", 0, -1, &[]);
    let segment = std::path::Path::new("/data/t-0/00000000000000000000.log");
    broker.disk.memory.corrupt(segment, position, 4).unwrap();
    broker
        .disk
        .memory
        .corrupt("/data/.boot-identity".as_ref(), 0, 1)
        .unwrap();
    for _ in 0..2 {
        broker = broker.crash().await;
        let replica = broker.replicas().replica("t", 0).unwrap();
        assert!(replica.view().size_bytes() < position);
        assert!(!replica.state(odradek_replication::ReplicaState::is_synced));
    }
}

#[test]
fn a_round_waits_briefly_for_the_fetchers_that_the_last_one_has_released() {
    let now = super::Instant::now();
    let mut fetchers = super::Fetchers::default();
    let took = super::GATHER_MAX;
    fetchers.release(0, took, now);
    assert_eq!(
        fetchers.time_left(now),
        None,
        "a broker that follows nobody"
    );
    assert_eq!([(); 2].map(|()| fetchers.arrive()), [false, false]);
    fetchers.release(2, took, now);
    assert_eq!(fetchers.time_left(now), Some(took / 2));
    assert_eq!(fetchers.time_left(now + took / 2), None);
    assert_eq!([(); 2].map(|()| fetchers.arrive()), [false, true]);
    assert_eq!(fetchers.time_left(now), None);
}

#[test]
fn a_topic_with_many_syncs_of_its_own_files_delays_another_by_one_of_them() {
    let mut state = super::State::default();
    for (number, topic) in (0..).zip([2, 2, 2, 2, 1, 3]) {
        let key = (uuid::Uuid::from_u128(topic), number);
        state.own_waiting.insert(key, std::sync::Weak::new());
    }
    let turns: Vec<_> = std::iter::from_fn(|| Some(state.next_own()?.0)).collect();
    assert_eq!(turns, [4, 0, 5, 1, 2, 3]);
}
