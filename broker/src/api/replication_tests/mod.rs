//! Replication tests: followers copy their leader, and the leader tracks them. Three brokers run
//! without sockets.

mod absence;
mod cluster;
mod damage;
mod disks;
mod hand_over;
mod log_start;
mod messages;
mod mirror;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use odradek_logged_errors as logged_errors;
use odradek_protocol::{BrokerId, records::Batches};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use crate::replica::{
    AppendError, DeleteBelow, Partition,
    test_support::{enqueue, idempotent_records, records, until},
};
use cluster::{ALL, Cluster};

/// Long enough for a busy machine, and far below any wait that a commit must not depend on.
const SOON: Duration = Duration::from_secs(20);

/// Appends a record with `acks=all`. Returns its offset once it is committed.
async fn produce(partition: &Arc<Partition>, value: &str) -> Option<i64> {
    let in_log = enqueue(partition, records(&[value])).await.ok()?.ok()?;
    if let Some(committed) = partition.committed(&in_log) {
        committed.await.ok()?;
    }
    Some(in_log.appended.base_offset)
}

/// Like `produce`, but must succeed within `SOON`.
async fn produce_soon(partition: &Arc<Partition>, value: &str) -> i64 {
    let offset = timeout(SOON, produce(partition, value)).await;
    offset.expect("committed in time").expect("acknowledged")
}

fn in_sync(cluster: &Cluster) -> Vec<i32> {
    BrokerId::list_to_wire(&cluster.partition("t").isr)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_all_waits_for_every_follower_and_followers_learn_what_is_committed() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    assert_eq!(produce_soon(&leader, "a").await, 0);

    cluster.network.isolate(3, true);
    let waiting = tokio::spawn({
        let leader = Arc::clone(&leader);
        async move { produce(&leader, "b").await }
    });
    until(|| cluster.replica(2, "t").view().log_end_offset() == 2).await;
    assert!(!waiting.is_finished(), "3 does not have it");
    assert_eq!(leader.high_watermark(), 1);
    cluster.network.isolate(3, false);
    assert_eq!(timeout(SOON, waiting).await.unwrap().unwrap(), Some(1));
    assert!(!cluster.agree("t", &ALL).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_commits_nor_new_partitions_wait_for_the_end_of_a_long_poll() {
    let cluster = Cluster::start("replica.fetch.wait.max.ms=3600000").await;
    cluster.create("t", &ALL, &[]).await;
    produce_soon(&cluster.replica(1, "t"), "a").await;
    cluster.agree("t", &ALL).await;
    // Now every follower has a fetch for "t" waiting at the leader.
    for topic in ["u", "v", "w"] {
        cluster.create(topic, &ALL, &[]).await;
        produce_soon(&cluster.replica(1, topic), "a").await;
        cluster.agree(topic, &ALL).await;
    }
    cluster.elect("t", 2);
    until(|| cluster.replica(2, "t").is_leader()).await;
    produce_soon(&cluster.replica(2, "t"), "b").await;
    cluster.agree("t", &ALL).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_lags_leaves_the_in_sync_set_and_comes_back_when_it_has_caught_up() {
    let cluster = Cluster::start("replica.lag.time.max.ms=1500").await;
    cluster
        .create("t", &ALL, &[("min.insync.replicas", "2")])
        .await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.network.isolate(3, true);
    produce_soon(&leader, "b").await;
    until(|| in_sync(&cluster) == [1, 2]).await;
    assert_eq!(cluster.replica(3, "t").view().log_end_offset(), 1);

    cluster.network.isolate(2, true);
    let unacknowledged = enqueue(&leader, records(&["c"])).await.unwrap().unwrap();
    until(|| leader.is_under_min_isr()).await;
    assert_eq!(in_sync(&cluster), [1]);
    let refused = enqueue(&leader, records(&["d"])).await.unwrap();
    assert!(
        matches!(refused, Err(AppendError::NotEnoughReplicas(_))),
        "{refused:?}"
    );
    assert_eq!(
        leader.high_watermark(),
        2,
        "one replica is too few to commit"
    );
    let committed = leader.committed(&unacknowledged).unwrap();

    cluster.network.isolate(2, false);
    cluster.network.isolate(3, false);
    timeout(SOON, committed).await.unwrap().unwrap();
    until(|| in_sync(&cluster).len() == 3).await;
    cluster.agree("t", &ALL).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_drops_exactly_what_was_not_committed() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let old = cluster.replica(1, "t");
    let new = cluster.replica(2, "t");
    for value in ["a", "b", "c"] {
        produce_soon(&old, value).await;
    }
    cluster.network.isolate(1, true);
    let lost = enqueue(&old, records(&["x", "y"])).await.unwrap().unwrap();
    let never = old.committed(&lost).unwrap();
    cluster.change("t", |partition| {
        partition.isr = vec![2, 3];
        partition.leader = 2;
        partition.leader_epoch += 1;
    });
    until(|| new.is_leader()).await;
    assert_eq!(produce_soon(&new, "d").await, 3);
    assert_eq!(old.view().log_end_offset(), 5);

    cluster.network.isolate(1, false);
    assert!(never.await.is_err(), "the new leader does not have it");
    cluster.agree("t", &ALL).await;
    assert_eq!(old.view().log_end_offset(), 4);
    until(|| in_sync(&cluster).len() == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_learns_the_high_watermark_after_a_truncation_without_a_new_record() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let old = cluster.replica(1, "t");
    let new = cluster.replica(2, "t");
    cluster.network.isolate(3, true);
    enqueue(&old, records(&["a"])).await.unwrap().unwrap();
    until(|| new.view().log_end_offset() == 1).await;
    cluster.network.isolate(1, true);
    enqueue(&old, records(&["lost"])).await.unwrap().unwrap();
    cluster.change("t", |partition| {
        partition.isr = vec![2];
        partition.leader = 2;
        partition.leader_epoch += 1;
    });
    until(|| new.high_watermark() == 1).await;
    assert_eq!(old.high_watermark(), 0);
    cluster.network.isolate(1, false);
    until(|| old.high_watermark() == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_starts_empty_catches_up_under_load() {
    let config = "replica.fetch.max.bytes=2000\nreplica.fetch.response.max.bytes=4000";
    let cluster = Cluster::start(config).await;
    cluster.create("t", &[1, 2], &[]).await;
    cluster.create("u", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    let other = cluster.replica(1, "u");
    let value = "x".repeat(1000);
    for _ in 0..500 {
        enqueue(&leader, records(&[&value])).await.unwrap().unwrap();
    }
    cluster.change("t", |partition| partition.replicas.push(3));
    until(|| cluster.open(3, "t").is_some()).await;
    let newcomer = cluster.replica(3, "t");
    while newcomer.view().log_end_offset() < 500 {
        produce_soon(&other, "y").await;
    }
    until(|| in_sync(&cluster).len() == 3).await;
    cluster.agree("t", &ALL).await;
    cluster.agree("u", &ALL).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_is_behind_knows_its_lag_and_has_a_connection_of_its_own() {
    let cluster = Cluster::start("replica.fetch.max.bytes=2000").await;
    cluster.create("t", &[1, 2], &[]).await;
    cluster.create("u", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    let other = cluster.replica(1, "u");
    for _ in 0..10 {
        produce_soon(&leader, &"x".repeat(1000)).await;
    }
    cluster.network.holds_catch_up.send_replace(true);
    cluster.change("t", |partition| partition.replicas.push(3));
    until(|| cluster.open(3, "t").is_some()).await;
    let newcomer = cluster.replica(3, "t");
    until(|| newcomer.replica_lag() + newcomer.view().log_end_offset() == 10).await;
    for _ in 0..30 {
        produce_soon(&other, "y").await;
    }
    assert!(0 < newcomer.replica_lag());
    cluster.network.holds_catch_up.send_replace(false);
    until(|| newcomer.replica_lag() == 0).await;
    cluster.agree("t", &ALL).await;
}

/// The leader and the follower each have their own throttle rate (KIP-73).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_limited_copy_takes_its_time_and_no_commit_waits_for_it() {
    for side in ["leader", "follower"] {
        let rate = format!("{side}.replication.throttled.rate=100000");
        let config = format!("replica.fetch.max.bytes=20000\n{rate}");
        let cluster = Cluster::start(&config).await;
        let named = format!("{side}.replication.throttled.replicas");
        cluster.create("t", &[1, 2], &[(&named, "*")]).await;
        let leader = cluster.replica(1, "t");
        let value = "x".repeat(1000);
        for _ in 0..200 {
            enqueue(&leader, records(&[&value])).await.unwrap().unwrap();
        }
        // Only the copy of committed records is throttled.
        until(|| leader.high_watermark() == 200).await;
        let began = Instant::now();
        cluster.change("t", |partition| partition.replicas.push(3));
        until(|| cluster.open(3, "t").is_some()).await;
        let newcomer = cluster.replica(3, "t");
        until(|| 0 < newcomer.view().log_end_offset()).await;
        let mut commits_during_copy = 0;
        while newcomer.view().log_end_offset() < 200 {
            produce_soon(&leader, "y").await;
            commits_during_copy += usize::from(newcomer.view().log_end_offset() < 200);
            sleep(Duration::from_millis(5)).await;
        }
        // 200 kB at 100 kB a second. The first response and the last two need not wait.
        let took = began.elapsed();
        assert!(Duration::from_secs(1) < took, "{side}: {took:?}");
        // A commit that waits for the new replica ends after the copy.
        assert!(0 < commits_during_copy, "{side}");
        until(|| in_sync(&cluster).len() == 3).await;
        cluster.agree("t", &ALL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_records_go_on_every_replica_and_an_empty_one_begins_where_the_leader_does() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    for value in ["a", "b", "c"] {
        produce_soon(&leader, value).await;
    }
    let below = [(Arc::clone(&leader), DeleteBelow::Offset(2))];
    assert_eq!(
        cluster.replicas(1).delete_records(&below)[0]
            .as_ref()
            .unwrap(),
        &2
    );
    until(|| leader.low_watermark() == Some(2)).await;
    assert_eq!(cluster.replica(2, "t").log_start(), 2);
    cluster.change("t", |partition| partition.replicas.push(3));
    until(|| cluster.open(3, "t").is_some()).await;
    until(|| cluster.replica(3, "t").view().log_end_offset() == 3).await;
    assert_eq!(cluster.replica(3, "t").log_start(), 2);
    cluster.agree("t", &ALL).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_replica_copies_a_log_that_starts_inside_a_batch() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    let appended = enqueue(&leader, records(&["b", "c", "d"])).await;
    appended.unwrap().unwrap();
    produce_soon(&leader, "e").await;
    let below = [(Arc::clone(&leader), DeleteBelow::Offset(2))];
    assert!(cluster.replicas(1).delete_records(&below)[0].is_ok());
    cluster.change("t", |partition| partition.replicas.push(3));
    until(|| cluster.open(3, "t").is_some()).await;
    cluster.agree("t", &ALL).await;
    assert_eq!(cluster.replica(3, "t").log_start(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_is_on_the_disk_of_every_replica_where_the_topic_asks_for_it() {
    let cluster = Cluster::start("").await;
    cluster
        .create("t", &[1, 2], &[("flush.messages", "1")])
        .await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.disk(2).hold_syncs(true);
    let in_log = enqueue(&leader, records(&["b"])).await.unwrap().unwrap();
    let committed = leader.committed(&in_log).unwrap();
    until(|| 0 < cluster.disk(2).waiting_syncs()).await;
    assert_eq!(leader.high_watermark(), 1);
    cluster.disk(2).hold_syncs(false);
    timeout(SOON, committed).await.unwrap().unwrap();
}

/// Appends numbered records at the current leader, and retries each until it is acknowledged.
/// Returns the offsets.
async fn produce_numbers(cluster: Arc<Cluster>, producer: i64, stop: Arc<AtomicBool>) -> Vec<i64> {
    let mut offsets = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let sequence = offsets.len() as i32;
        let value = format!("<{producer}:{sequence}>");
        let mut replicas = ALL.iter().map(|id| cluster.replica(*id, "t"));
        // This may be an old leader that does not know about the election yet.
        let Some(leader) = replicas.find(|replica| replica.is_leader()) else {
            sleep(Duration::from_millis(1)).await;
            continue;
        };
        let batch = idempotent_records(producer, sequence, &value);
        let attempt = async {
            let in_log = enqueue(&leader, batch).await.ok()?.ok()?;
            if let Some(committed) = leader.committed(&in_log) {
                committed.await.ok()?;
            }
            Some(in_log.appended.base_offset)
        };
        match timeout(SOON, attempt).await.expect("an outcome in time") {
            Some(offset) => offsets.push(offset),
            None => sleep(Duration::from_millis(1)).await,
        }
    }
    offsets
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_goes_round_under_load_and_no_acknowledged_record_is_lost() {
    let cluster = Arc::new(Cluster::start("").await);
    cluster.create("t", &ALL, &[]).await;
    let stop = Arc::new(AtomicBool::new(false));
    let producers: Vec<_> = (0..4)
        .map(|producer| produce_numbers(Arc::clone(&cluster), producer, Arc::clone(&stop)))
        .map(tokio::spawn)
        .collect();
    let end = Instant::now() + Duration::from_secs(4);
    for round in 0.. {
        if end < Instant::now() {
            break;
        }
        // Some elections come before the previous leader has sent anything.
        sleep(Duration::from_millis([40, 7, 1, 90, 0][round % 5])).await;
        cluster.elect("t", ALL[(round * 2 + round / 7) % 3]);
    }
    stop.store(true, Ordering::Relaxed);
    check_acknowledged(&cluster, producers).await;
}

/// Waits for the producers. Checks that the replicas have the same log, and that it contains every
/// acknowledged record.
async fn check_acknowledged(cluster: &Cluster, producers: Vec<JoinHandle<Vec<i64>>>) {
    let mut acknowledged = Vec::new();
    for (producer, offsets) in (0..).zip(producers) {
        let offsets = offsets.await.unwrap();
        assert!(!offsets.is_empty());
        let numbered = (0..).zip(offsets);
        acknowledged.extend(numbered.map(|(n, offset)| (offset, format!("<{producer}:{n}>"))));
    }
    let log = cluster.agree("t", &ALL).await;
    let mut values = std::collections::BTreeMap::new();
    for batch in Batches::new(log.into()) {
        let batch = batch.unwrap();
        let value = batch.body().clone();
        values.insert(batch.header().base_offset, value);
    }
    for (offset, value) in acknowledged {
        let found = &values[&offset];
        let is_there = found
            .windows(value.len())
            .any(|part| part == value.as_bytes());
        assert!(is_there, "{value} is not at {offset}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn brokers_come_and_go_and_answers_are_lost_but_no_acknowledged_record_is() {
    // On a busy machine, a disk thread may stall for longer than the lag limit.
    logged_errors::allow("the disk has not answered");
    let config = "replica.lag.time.max.ms=300\nreplica.fetch.backoff.ms=50";
    let cluster = Arc::new(Cluster::start(config).await);
    cluster
        .create("t", &ALL, &[("min.insync.replicas", "2")])
        .await;
    cluster.network.lose_answers(true);
    let stop = Arc::new(AtomicBool::new(false));
    let producers: Vec<_> = (0..3)
        .map(|producer| produce_numbers(Arc::clone(&cluster), producer, Arc::clone(&stop)))
        .map(tokio::spawn)
        .collect();
    for round in 0..24 {
        let victim = ALL[(round * 2 + round / 5) % 3];
        cluster.network.isolate(victim, true);
        // Sometimes the broker is back before its failure is noticed.
        sleep(Duration::from_millis([5, 150, 600][round % 3])).await;
        if round % 3 != 0 {
            cluster.fence(victim);
        }
        sleep(Duration::from_millis(60)).await;
        cluster.network.isolate(victim, false);
        sleep(Duration::from_millis([200, 0, 90][round % 3])).await;
    }
    cluster.network.lose_answers(false);
    stop.store(true, Ordering::Relaxed);
    check_acknowledged(&cluster, producers).await;
}

/// The empty fetch that ends the wait is lost. `grey_failures` silences both real connections.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_partition_does_not_wait_for_ever_behind_a_dropped_connection() {
    let cluster = Cluster::start("replica.fetch.wait.max.ms=3600000").await;
    cluster.create("t", &[1, 2], &[]).await;
    produce_soon(&cluster.replica(1, "t"), "a").await;
    cluster.agree("t", &[1, 2]).await;
    cluster
        .network
        .drops_catch_up
        .store(true, std::sync::atomic::Ordering::Relaxed);
    cluster.create("u", &[1, 2], &[]).await;
    produce_soon(&cluster.replica(1, "u"), "a").await;
}
