//! A disk changes or loses records, and other replicas repair them.

use std::path::Path;

use odradek_logged_errors as logged_errors;
use odradek_protocol::{LeaderEpoch, records::BatchBuilder};
use tokio::time::timeout;

use super::{
    SOON,
    cluster::{ALL, Cluster},
    in_sync, produce, produce_soon,
};
use crate::replica::test_support::{copy_as_committed, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_has_changed_a_record_yields_and_copies_it_from_another_replica() {
    let in_value = 65;
    let magic = 16;
    let base_offset = 7;
    let leader_epoch = 13;
    for byte in [in_value, magic, base_offset, leader_epoch] {
        check_repair_of_byte(byte, 0xff).await;
    }
    // Offset 2 becomes 0, so a search for offset 2 does not find this batch.
    check_repair_of_byte(base_offset, 0x02).await;
}

/// Flips the bits of `mask` in this byte of a batch on the leader's disk.
async fn check_repair_of_byte(byte: u64, mask: u8) {
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.agree("t", &ALL).await;
    cluster.network.isolate(3, true);
    produce_soon(&leader, "b").await;
    let sound = leader.view().size_bytes();
    produce_soon(&leader, "c").await;
    produce_soon(&leader, "d").await;
    until(|| in_sync(&cluster) == [1, 2]).await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    cluster
        .disk(1)
        .memory
        .corrupt(segment, sound + byte, mask)
        .unwrap();

    // Broker 3 refuses the corrupt batch again and again.
    cluster.network.isolate(3, false);
    until(|| cluster.replica(2, "t").is_leader()).await;
    until(|| in_sync(&cluster).len() == 3).await;
    cluster.agree("t", &ALL).await;
    assert_eq!(produce_soon(&cluster.replica(2, "t"), "e").await, 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_at_which_a_consumer_is_stuck_is_repaired() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.agree("t", &ALL).await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    cluster.disk(1).memory.corrupt(segment, 65, 1).unwrap();
    until(|| {
        leader.scrub().consumer_reads(0);
        !leader.is_leader()
    })
    .await;
    until(|| in_sync(&cluster).len() == 3).await;
    cluster.agree("t", &ALL).await;
}

/// No checksum covers the leader epoch of a batch.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_epoch_that_the_disk_has_lowered_does_not_stop_a_follower() {
    // The batch is the first of its epoch, in the middle, or the last of the log. A response has
    // one batch, or all batches.
    for (damaged, bytes_max) in (0..3).flat_map(|damaged| [(damaged, 1), (damaged, 10_000)]) {
        let config = format!("replica.lag.time.max.ms=1000\nreplica.fetch.max.bytes={bytes_max}");
        let cluster = Cluster::start(&config).await;
        cluster.create("t", &ALL, &[]).await;
        let leader = cluster.replica(1, "t");
        produce_soon(&leader, "epoch 0").await;
        cluster.agree("t", &ALL).await;
        cluster.network.isolate(3, true);
        cluster.elect("t", 1);
        until(|| leader.leader_epoch().0 == 1).await;
        let mut positions = Vec::new();
        for _ in 0..3 {
            positions.push(leader.view().size_bytes());
            produce_soon(&leader, "epoch 1").await;
        }
        until(|| in_sync(&cluster) == [1, 2]).await;
        let segment = Path::new("/data/t-0/00000000000000000000.log");
        let disk = &cluster.disk(1).memory;
        disk.corrupt(segment, positions[damaged] + 15, 1).unwrap();

        cluster.network.isolate(3, false);
        until(|| in_sync(&cluster).len() == 3).await;
        let follower = cluster.replica(3, "t");
        let end = follower.view().end_offset_for_epoch(LeaderEpoch(0));
        assert_eq!(
            end.map(|end| end.end_offset),
            Some(1),
            "{damaged}, {bytes_max}"
        );
        assert_eq!(follower.view().log_end_offset(), 4);
    }
}

/// Broker 1 writes batches in epochs 0 and 2, while only the brokers of `isr` copy them. Then its
/// disk changes the epoch of one batch from 0 to 1.
async fn raise_epoch_of_a_batch(cluster: &Cluster, isr: &[i32]) {
    let leader = cluster.replica(1, "t");
    let position = leader.view().size_bytes();
    produce_soon(&leader, "raised").await;
    produce_soon(&leader, "d").await;
    until(|| in_sync(cluster) == isr).await;
    cluster.elect("t", 1);
    cluster.elect("t", 1);
    until(|| leader.leader_epoch().0 == 2).await;
    produce_soon(&leader, "epoch 2").await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    let disk = &cluster.disk(1).memory;
    disk.corrupt(segment, position + 15, 1).unwrap();
}

/// Another replica may have uncommitted records of that epoch. They would look like these records.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_does_not_adopt_a_raised_epoch_that_its_leader_has_no_records_of() {
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster.create("t", &ALL, &[]).await;
    let leader = cluster.replica(1, "t");
    produce_soon(&leader, "a").await;
    cluster.agree("t", &ALL).await;
    cluster.network.isolate(3, true);
    produce_soon(&leader, "b").await;
    raise_epoch_of_a_batch(&cluster, &[1, 2]).await;

    cluster.network.isolate(3, false);
    until(|| in_sync(&cluster).len() == 3 && !leader.is_leader()).await;
    cluster.agree("t", &ALL).await;
    let follower = cluster.replica(3, "t");
    let end = follower.view().end_offset_for_epoch(LeaderEpoch(0));
    assert_eq!(end.map(|end| end.end_offset), Some(4));
}

/// Broker 3 lacks three batches of epoch 0 and one of epoch 1. The leader's disk changes the last
/// batch of epoch 0, and broker 3 fetches one batch at a time, so that no neighbour serves as a
/// cross-check.
async fn check_that_a_changed_header_is_not_copied(replicas: &[i32], byte: u64, mask: u8) {
    let cluster = Cluster::start("replica.lag.time.max.ms=500\nreplica.fetch.max.bytes=1").await;
    cluster.create("t", replicas, &[]).await;
    let leader = cluster.replica(1, "t");
    cluster.network.isolate(3, true);
    produce_soon(&leader, "a").await;
    produce_soon(&leader, "b").await;
    let position = leader.view().size_bytes();
    produce_soon(&leader, "c").await;
    cluster.elect("t", 1);
    until(|| leader.leader_epoch().0 == 1).await;
    produce_soon(&leader, "d").await;
    let sound = cluster.agree("t", &[1]).await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    let disk = &cluster.disk(1).memory;
    disk.corrupt(segment, position + byte, mask).unwrap();

    cluster.network.isolate(3, false);
    until(|| in_sync(&cluster).len() == replicas.len() && leader.sound_end() == 4).await;
    assert!(cluster.agree("t", replicas).await == sound, "{byte}");
    let follower = cluster.replica(3, "t");
    let end = follower.view().end_offset_for_epoch(LeaderEpoch(0));
    assert_eq!(end.map(|end| end.end_offset), Some(3));
}

/// A gap, and a later epoch of the same log.
const PLAUSIBLE_CHANGES: [(u64, u8); 2] = [(7, 8), (15, 1)];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plausible_offset_or_epoch_is_repaired_from_another_replica() {
    for (byte, mask) in PLAUSIBLE_CHANGES {
        check_that_a_changed_header_is_not_copied(&ALL, byte, mask).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_replica_in_sync_restores_a_changed_offset_or_epoch() {
    for (byte, mask) in PLAUSIBLE_CHANGES {
        check_that_a_changed_header_is_not_copied(&[1, 3], byte, mask).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_in_sync_keeps_committed_records_that_its_leader_disputes() {
    let cluster = Cluster::start("replica.fetch.backoff.ms=50").await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    let follower = cluster.replica(2, "t");
    produce_soon(&leader, "a").await;
    cluster.elect("t", 1);
    until(|| leader.leader_epoch().0 == 1 && follower.leader_epoch().0 == 1).await;
    let before = cluster.partition("t").partition_epoch;
    // For the leader, epoch 0 ends before this record.
    let mut batch = BatchBuilder::new().record(0, None, None).build();
    batch.assign(1, 0);
    // No response may arrive between the append and the new high watermark.
    cluster.network.isolate(2, true);
    copy_as_committed(&follower, batch.to_bytes());
    cluster.network.isolate(2, false);

    let attempts = async { while produce(&leader, "c").await.is_none() {} };
    timeout(SOON, attempts).await.expect("committed in time");
    // Both logs have the same length before the follower has replaced its record, too.
    until(|| Some(LeaderEpoch(0)) < follower.view().epoch_of_last_record()).await;
    cluster.agree("t", &[1, 2]).await;
    let after = cluster.partition("t").partition_epoch;
    assert!(before < after, "it truncated within the in-sync set");
}

/// The leader's fetch session has the old log end of the follower, and no new record replaces it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_has_lost_its_log_does_not_join_with_its_old_fetch() {
    logged_errors::allow("partition is offline");
    for is_in_sync in [true, false] {
        let cluster = Cluster::start("replica.lag.time.max.ms=3600000").await;
        cluster.create("t", &ALL, &[("flush.messages", "1")]).await;
        let leader = cluster.replica(1, "t");
        produce_soon(&leader, "a").await;
        cluster.agree("t", &ALL).await;
        // The new log cannot finish its first append.
        cluster.disk(3).hold_syncs(true);
        if !is_in_sync {
            // The leader is about to propose the follower, but does not reach the controller.
            cluster.network.isolate(1, true);
            cluster.change("t", |partition| partition.isr = vec![1, 2]);
        }
        cluster.delete_folder(3, "t").await;
        until(|| cluster.open(3, "t").is_some()).await;
        assert_eq!(cluster.partition("t").leader_epoch.0, 1);
        cluster.network.isolate(1, false);
        until(|| leader.leader_epoch().0 == 1).await;
        until(|| 0 < cluster.disk(3).waiting_syncs()).await;
        produce_soon(&leader, "b").await;
        assert_eq!(in_sync(&cluster), [1, 2]);

        cluster.disk(3).hold_syncs(false);
        until(|| in_sync(&cluster).len() == 3).await;
        cluster.agree("t", &ALL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_follower_drops_nothing_while_it_could_be_elected() {
    let cluster = Cluster::start("replica.fetch.backoff.ms=50").await;
    cluster.create("t", &[1, 2], &[]).await;
    let leader = cluster.replica(1, "t");
    let follower = cluster.replica(2, "t");
    produce_soon(&leader, "a").await;
    let before = cluster.partition("t").partition_epoch;
    follower.update(|it| it.doubt_from(0, follower.view()));
    // The report of the corruption ends the leader epoch, so the first attempt may fail.
    let attempts = async { while produce(&leader, "b").await.is_none() {} };
    timeout(SOON, attempts).await.expect("committed in time");
    cluster.agree("t", &[1, 2]).await;
    assert_eq!(follower.sound_end(), leader.view().log_end_offset());
    let after = cluster.partition("t").partition_epoch;
    assert!(
        before < after,
        "it truncated its log within the in-sync set"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_copy_of_a_record_stays_whatever_the_disk_has_made_of_it() {
    logged_errors::allow("records are damaged");
    let cluster = Cluster::start("replica.lag.time.max.ms=1000").await;
    cluster
        .create("t", &[1, 2], &[("min.insync.replicas", "1")])
        .await;
    let leader = cluster.replica(1, "t");
    cluster.network.isolate(2, true);
    let value = "a";
    produce_soon(&leader, value).await;
    let segment = Path::new("/data/t-0/00000000000000000000.log");
    cluster.disk(1).memory.corrupt(segment, 65, 0xff).unwrap();
    cluster.network.isolate(2, false);
    until(|| leader.sound_end() == 0).await;
    assert!(leader.is_leader());
    assert_eq!(leader.view().log_end_offset(), 1);
    assert_eq!(in_sync(&cluster), [1]);
}
