//! Tests that retention is the decision of the leader, and that it delays no append.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use bytes::Bytes;
use odradek_logged_errors as logged_errors;
use odradek_protocol::records::BatchBuilder;
use odradek_replication::{Purpose, state::follow::LeaderOffsets};

use crate::replica::{
    Partition,
    test_support::{TestBroker, append, copy_as_committed, until},
};

/// A batch that is much older than `retention.ms`, and that begins a new segment.
fn old_batch(offset: i64) -> Bytes {
    let batch = BatchBuilder::new().base_offset(offset);
    let batch = batch.record(1000 * offset, None, Some(b"old"));
    batch.build().to_bytes()
}

/// A follower with three segments, which its own clock and its own `retention.bytes` would delete.
async fn follower() -> (TestBroker, Arc<Partition>) {
    let mut broker = TestBroker::new().await;
    let configs = [
        ("retention.ms", "1"),
        ("retention.bytes", "1"),
        ("segment.ms", "1"),
        ("write.caching", "true"),
    ];
    broker.create("t", 1, &configs).await;
    let partition = broker.partition("t", 0);
    broker.elect("t", 0, 2, &[1, 2]);
    for offset in 0..3 {
        copy_as_committed(&partition, old_batch(offset));
    }
    (broker, partition)
}

const fn starting_at(log_start: i64) -> LeaderOffsets {
    LeaderOffsets {
        high_watermark: 3,
        log_start,
    }
}

#[tokio::test]
async fn a_follower_deletes_exactly_the_segments_below_the_log_start_of_its_leader() {
    let (_broker, partition) = follower().await;
    let segment_bytes = partition.view().size_bytes() / 3;
    for log_start in 0..=3 {
        let epoch = partition.leader_epoch();
        let told = starting_at(log_start);
        partition.append_fetched(epoch, Bytes::new(), told).unwrap();
        partition.clean_up(0, i64::MAX).unwrap();
        assert_eq!(partition.log_start(), log_start);
        let left = (3 - log_start) as u64;
        assert_eq!(partition.view().size_bytes(), left * segment_bytes);
    }
    assert!(partition.clean_up(0, i64::MAX).unwrap().is_none());
}

#[tokio::test]
async fn a_follower_applies_retention_when_it_leads() {
    let (mut broker, partition) = follower().await;
    broker.elect("t", 0, 1, &[1]);
    until(|| partition.serves(Purpose::Replication).is_ok()).await;
    partition.clean_up(0, i64::MAX).unwrap();
    assert_eq!(partition.log_start(), 3);
}

#[tokio::test]
async fn a_follower_with_a_full_disk_learns_the_log_start_of_its_leader() {
    logged_errors::allow("the disk is nearly full");
    logged_errors::allow("no storage space");
    let (broker, partition) = follower().await;
    broker.disk.memory.fill();
    until(|| broker.replicas().space().report().produces_refused).await;
    let copied = partition.append_fetched(partition.leader_epoch(), old_batch(3), starting_at(2));
    assert!(copied.is_err());
    assert_eq!(partition.log_start(), 2);
}

#[tokio::test]
async fn appends_go_on_while_retention_waits_for_the_disk() {
    let (mut broker, partition) = follower().await;
    broker.elect("t", 0, 1, &[1]);
    until(|| partition.serves(Purpose::Replication).is_ok()).await;
    broker.disk.hold_syncs(true);
    let replicas = Arc::clone(broker.replicas());
    let cleaned = Arc::clone(&partition);
    let retention = tokio::spawn(async move { replicas.clean_up(cleaned).await });
    let old_bytes = partition.view().size_bytes();
    until(|| partition.log_start() == 3 && 0 < broker.disk.waiting_syncs()).await;
    until(|| !partition.append_may_wait()).await;
    assert_eq!(append(&broker, "t", 0, "new").await, 3);
    assert!(!retention.is_finished());
    broker.disk.hold_syncs(false);
    retention.await.unwrap();
    assert!(partition.view().size_bytes() < old_bytes);
    assert_eq!(partition.view().log_end_offset(), 4);
}
