//! A disk is full, slow, or hangs.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_delays_no_commit_and_leads_nothing() {
    logged_errors::allow("the disk is nearly full");
    logged_errors::allow("no storage space");
    let cluster = Cluster::start("replica.lag.time.max.ms=3600000").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.disk(3).memory.fill();
    produce_soon(&leader, "b").await;
    assert_eq!(in_sync(&cluster), [1, 2]);

    cluster.disk(1).memory.fill();
    // The free disk space is checked once a second.
    until(|| cluster.replicas(1).space().report().produces_refused).await;
    let refused = enqueue(&leader, records(&["c"])).await.unwrap();
    assert!(refused.is_err(), "{refused:?}");
    let next = cluster.replica(2, "t");
    until(|| next.is_leader()).await;
    produce_soon(&next, "c").await;
    assert_eq!(in_sync(&cluster), [2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_disk_is_behind_delays_only_the_commits_of_the_heavy_topic() {
    const FLUSH_BYTES: u64 = 8_000_000;
    let config = format!(
        "log.recovery.flush.bytes={FLUSH_BYTES}\nreplica.lag.time.max.ms=3600000\n\
         log.write.caching=true"
    );
    let cluster = Cluster::start(&config).await;
    cluster.create("t", &ALL, &[]).await;
    let others = [("light", 1), ("led", 3), ("__consumer_offsets", 1)];
    for (topic, leader) in others {
        cluster.create(topic, &[leader, 2, 4 - leader], &[]).await;
    }
    // An internal topic syncs, and needs the journal for that while the segments' syncs hang.
    for id in ALL {
        cluster.replicas(id).enable_journal();
    }
    produce_soon(&cluster.replica(1, "__consumer_offsets"), "first").await;
    cluster.disk(3).hold_syncs(true);
    let heavy = cluster.replica(1, "t");
    let value = "x".repeat(100_000);
    for _ in 0..200 {
        enqueue(&heavy, records(&[&value])).await.unwrap().unwrap();
    }
    let unflushed = || cluster.replica(3, "t").view().unflushed_bytes();
    until(|| 2 * FLUSH_BYTES - FLUSH_BYTES / 8 <= unflushed()).await;
    for (topic, leader) in others {
        for _ in 0..10 {
            produce_soon(&cluster.replica(leader, topic), "a").await;
        }
    }
    assert!(unflushed() < 2 * FLUSH_BYTES && heavy.high_watermark() < 200);

    cluster.disk(3).hold_syncs(false);
    assert_eq!(produce_soon(&heavy, "last").await, 200);
    assert_eq!(in_sync(&cluster), ALL);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_sync_on_a_follower_delays_no_commit_of_another_topic() {
    let cluster = Cluster::start("replica.lag.time.max.ms=3600000\nlog.journal.bytes=0").await;
    cluster.create("t", &ALL, &[]).await;
    cluster
        .create("other", &ALL, &[("write.caching", "true")])
        .await;
    let synced = cluster.replica(1, "t");
    produce_soon(&synced, "a").await;
    cluster.disk(3).hold_syncs(true);
    enqueue(&synced, records(&["b"])).await.unwrap().unwrap();
    until(|| cluster.disk(3).waiting_syncs() == 1).await;
    for _ in 0..3 {
        produce_soon(&cluster.replica(1, "other"), "a").await;
    }
    // A change of the metadata may hand the partition to a fetcher at any time.
    cluster.replica(3, "t").follow();
    for _ in 0..3 {
        produce_soon(&cluster.replica(1, "other"), "a").await;
    }
    assert_eq!(synced.high_watermark(), 1, "3 has not synced the record");

    cluster.disk(3).hold_syncs(false);
    assert_eq!(produce_soon(&synced, "c").await, 2);
    assert_eq!(in_sync(&cluster), ALL);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_syncs_of_a_first_append_on_a_follower_delay_no_commit_of_another_topic() {
    let cluster = Cluster::start("replica.lag.time.max.ms=3600000").await;
    cluster.create("t", &ALL, &[]).await;
    cluster.create("other", &ALL, &[]).await;
    let other = cluster.replica(1, "other");
    produce_soon(&other, "a").await;
    cluster.disk(3).hold_directories(true);
    let new = cluster.replica(1, "t");
    enqueue(&new, records(&["a"])).await.unwrap().unwrap();
    until(|| cluster.replica(2, "t").view().log_end_offset() == 1).await;
    for _ in 0..3 {
        produce_soon(&other, "b").await;
    }
    assert_eq!(new.high_watermark(), 0);

    cluster.disk(3).hold_directories(false);
    assert_eq!(produce_soon(&new, "b").await, 1);
}

/// A hanging disk reports no error. Writes to it just block.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_hangs_leads_nothing_until_it_answers_again() {
    logged_errors::allow("the disk has not answered");
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.disk(1).hold_syncs(true);
    let hanging = enqueue(&leader, records(&["b"]));
    // On a busy machine, either follower may be out of sync at the election.
    until(|| !in_sync(&cluster).contains(&1)).await;
    let next = cluster.replica(cluster.partition("t").leader.unwrap().0, "t");
    until(|| next.is_leader()).await;
    produce_soon(&next, "c").await;
    assert!(!in_sync(&cluster).contains(&1));
    // Each broker applies the election in its own task.
    until(|| !leader.is_leader()).await;

    cluster.disk(1).hold_syncs(false);
    assert!(hanging.await.unwrap().is_err(), "another one leads");
    until(|| in_sync(&cluster).len() == 3).await;
    cluster.agree("t", &ALL).await;
}

/// All brokers share the one thread of this test, so a write on that thread would stop the test.
#[tokio::test]
async fn a_hanging_write_of_a_follower_commits_nothing_and_stops_no_network_thread() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    cluster.create("u", &[1, 3], &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.disk(2).hold_writes(true);
    let in_log = enqueue(&leader, records(&["b"])).await.unwrap().unwrap();
    let committed = leader.committed(&in_log).unwrap();
    until(|| 0 < cluster.disk(2).waiting_syncs()).await;
    assert_eq!(produce_soon(&cluster.replica(1, "u"), "c").await, 0);
    assert_eq!(leader.high_watermark(), 1);
    cluster.disk(2).hold_writes(false);
    timeout(SOON, committed).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_only_follows_notices_that_its_disk_hangs() {
    logged_errors::allow("the disk has not answered");
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.disk(2).hold_writes(true);
    enqueue(&leader, records(&["b"])).await.unwrap().unwrap();
    until(|| cluster.replicas(2).hung_disk.is_hung()).await;
    cluster.disk(2).hold_writes(false);
    until(|| !cluster.replicas(2).hung_disk.is_hung()).await;
}
