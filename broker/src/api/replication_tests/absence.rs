//! Replicas of a compacted log tell the same story, although one of them was away or copies slowly.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use odradek_protocol::{
    LeaderEpoch,
    records::{
        BatchBuilder, BatchRecords, Batches,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_storage::{
    append::{Admission, AppendRequest},
    disk::read_file,
    producer_state::Confirmation,
};

use super::{
    cluster::{ALL, Cluster, bytes_of},
    in_sync,
};
use crate::replica::{DeleteBelow, Partition, RequiredAcks, test_support::until};

const CONFIG: &str = "log.cleaner.backoff.ms=5\nreplica.fetch.max.bytes=1";

/// Every batch begins a segment, and the second compaction purges a tombstone.
const COMPACTED: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "1"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "0"),
    ("min.insync.replicas", "1"),
];

const PRODUCER: i64 = 7;

/// A timestamp that begins a new segment.
fn later(leader: &Partition) -> i64 {
    1_000_000 + 10 * leader.view().log_end_offset()
}

fn batch(leader: &Partition, key: &str, value: Option<&str>) -> BatchBuilder {
    let value = value.map(str::as_bytes);
    BatchBuilder::new().record(later(leader), Some(key.as_bytes()), value)
}

/// Returns the offset of the batch when it is committed.
async fn append(leader: &Arc<Partition>, batch: BatchBuilder, admission: Admission) -> i64 {
    let request = AppendRequest {
        admission,
        ..AppendRequest::new(batch.build().to_bytes())
    };
    let reply = leader.enqueue_append(request, RequiredAcks::All);
    let offset = reply.await.unwrap().unwrap().appended.base_offset;
    until(|| offset < leader.high_watermark()).await;
    offset
}

async fn put(leader: &Arc<Partition>, key: &str, value: Option<&str>) -> i64 {
    append(leader, batch(leader, key, value), Admission::AsItSays).await
}

async fn begin_transaction(leader: &Arc<Partition>, key: &str, value: &str) {
    let batch = batch(leader, key, Some(value)).producer(PRODUCER, 0, 0);
    let asked_at = leader.view().log_end_offset();
    let confirmed = Admission::Transaction(Confirmation::at(asked_at));
    append(leader, batch.transactional(), confirmed).await;
}

async fn end_transaction(leader: &Arc<Partition>, outcome: TransactionOutcome) -> i64 {
    let marker = EndTransactionMarker {
        outcome,
        coordinator_epoch: 0,
    };
    let batch = BatchBuilder::end_transaction(PRODUCER, 0, marker, later(leader));
    let raises_epoch = false;
    append(leader, batch, Admission::Marker { raises_epoch }).await
}

/// Writes records until `replica` has purged the record at `offset`.
async fn purge(leader: &Arc<Partition>, replica: &Partition, offset: i64) {
    while replica.view().purge_point().offset <= offset {
        compact(leader, replica).await;
    }
}

/// Writes a record, and waits until `replica` has compacted everything before it.
async fn compact(leader: &Arc<Partition>, replica: &Partition) {
    let offset = put(leader, "filler", Some("")).await;
    until(|| offset <= replica.cleaned_to()).await;
}

/// The last value of each key, as a `read_committed` consumer finds it. No transaction is open.
fn story(replica: &Partition) -> BTreeMap<String, String> {
    // With `delete.retention.ms=0`, a reader has no time to get from a value to its tombstone. So a
    // reading counts only if the replica has purged nothing meanwhile.
    loop {
        let before = replica.view().purge_point();
        let values = last_values(replica);
        if before == replica.view().purge_point() {
            return values;
        }
    }
}

fn last_values(replica: &Partition) -> BTreeMap<String, String> {
    let end = replica.view().log_end_offset();
    assert_eq!(replica.last_stable(), end);
    let aborted = replica.view().aborted_transactions(&(0..end));
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let mut values = BTreeMap::new();
    for batch in Batches::new(bytes_of(replica).into()).map(Result::unwrap) {
        let header = batch.header();
        let mut aborted = aborted.iter().map(|it| it.first_offset..it.last_offset);
        let is_aborted = header.attributes.is_transactional()
            && aborted.any(|offsets| offsets.contains(&header.base_offset));
        if header.attributes.is_control() || is_aborted {
            continue;
        }
        for record in BatchRecords::read(&batch)
            .unwrap()
            .iter()
            .map(Result::unwrap)
        {
            let key = text(record.key.unwrap());
            match record.value {
                Some(value) => values.insert(key, text(value)),
                None => values.remove(&key),
            };
        }
    }
    values.remove("filler");
    values
}

fn leave(cluster: &Cluster, broker: i32) {
    cluster.network.isolate(broker, true);
    cluster.register(broker, false);
    cluster.fence(broker);
}

fn come_back(cluster: &Cluster, broker: i32) {
    cluster.register(broker, true);
    cluster.network.isolate(broker, false);
}

/// Waits until the replica on `broker` is in sync, and checks that only the key `kept` has a value.
async fn check_story(cluster: &Cluster, broker: i32) {
    until(|| in_sync(cluster).contains(&broker)).await;
    let leader = cluster.replica(cluster.partition("t").leader.unwrap().0, "t");
    let replica = cluster.replica(broker, "t");
    until(|| replica.high_watermark() == leader.view().log_end_offset()).await;
    let expected = BTreeMap::from([("kept".to_owned(), "good".to_owned())]);
    assert_eq!(story(&replica), expected);
}

async fn start(replicas: &[i32]) -> (Cluster, Arc<Partition>) {
    let cluster = Cluster::start(CONFIG).await;
    cluster.create("t", replicas, &COMPACTED).await;
    let leader = cluster.replica(1, "t");
    put(&leader, "kept", Some("good")).await;
    (cluster, leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_missed_a_purged_marker_is_copied_again() {
    for outcome in [TransactionOutcome::Abort, TransactionOutcome::Commit] {
        let (cluster, leader) = start(&ALL).await;
        begin_transaction(&leader, "kept", "bad").await;
        leave(&cluster, 3);
        let marker = end_transaction(&leader, outcome).await;
        if outcome == TransactionOutcome::Commit {
            put(&leader, "kept", Some("good")).await;
        }
        purge(&leader, &leader, marker).await;
        come_back(&cluster, 3);
        check_story(&cluster, 3).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missed_tombstone_is_noticed_by_a_leader_that_has_only_copied_the_purged_log() {
    let (cluster, leader) = start(&ALL).await;
    put(&leader, "deleted", Some("old")).await;
    leave(&cluster, 2);
    leave(&cluster, 3);
    let tombstone = put(&leader, "deleted", None).await;
    purge(&leader, &leader, tombstone).await;
    come_back(&cluster, 2);
    check_story(&cluster, 2).await;
    cluster.elect("t", 2);
    until(|| cluster.replica(2, "t").is_leader() && !leader.is_leader()).await;
    come_back(&cluster, 3);
    check_story(&cluster, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_missed_no_purged_record_keeps_its_log() {
    let (cluster, leader) = start(&ALL).await;
    let tombstone = put(&leader, "deleted", None).await;
    leave(&cluster, 3);
    purge(&leader, &leader, tombstone).await;
    come_back(&cluster, 3);
    check_story(&cluster, 3).await;
    let copied = cluster.replica(3, "t").view().purge_point();
    assert_ne!(copied, leader.view().purge_point());
}

/// Broker 3 gets a new replica, and copies its first two batches: `kept` and `deleted`.
async fn begin_slow_copy() -> (Cluster, Arc<Partition>) {
    let (cluster, leader) = start(&[1, 2]).await;
    put(&leader, "deleted", Some("old")).await;
    let tombstone = put(&leader, "earlier", None).await;
    purge(&leader, &leader, tombstone).await;
    cluster.network.limit_copy(3, 2);
    cluster.change("t", |partition| partition.replicas.push(3));
    let has_begun = |it: Arc<Partition>| it.view().log_end_offset() == 2;
    until(|| cluster.open(3, "t").is_some_and(has_begun)).await;
    (cluster, leader)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_purges_nothing_while_a_new_replica_makes_its_first_copy() {
    let (cluster, leader) = begin_slow_copy().await;
    let before = leader.view().purge_point();
    let tombstone = put(&leader, "deleted", None).await;
    for _ in 0..3 {
        compact(&leader, &leader).await;
    }
    assert_eq!(leader.view().purge_point(), before);
    cluster.network.limit_copy(3, i64::MAX);
    check_story(&cluster, 3).await;
    purge(&leader, &leader, tombstone).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_copy_starts_again_if_the_next_leader_has_purged_more() {
    let (cluster, leader) = begin_slow_copy().await;
    let next = cluster.replica(2, "t");
    let tombstone = put(&leader, "deleted", None).await;
    purge(&leader, &next, tombstone).await;
    cluster.elect("t", 2);
    until(|| cluster.replica(3, "t").leader_epoch() == LeaderEpoch(1)).await;
    cluster.network.limit_copy(3, i64::MAX);
    check_story(&cluster, 3).await;
}

/// A volume from a snapshot can bring back an old log while the metadata lists it as in sync.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_electable_replica_that_missed_a_purge_resigns_before_it_is_emptied() {
    let (cluster, leader) = start(&ALL).await;
    put(&leader, "deleted", Some("old")).await;
    leave(&cluster, 3);
    let tombstone = put(&leader, "deleted", None).await;
    purge(&leader, &leader, tombstone).await;
    cluster.change("t", |partition| partition.isr.push(3));
    come_back(&cluster, 3);
    until(|| LeaderEpoch(0) < cluster.partition("t").leader_epoch).await;
    check_story(&cluster, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_replica_learns_the_leader_epoch_of_a_gap_at_the_log_start() {
    let cluster = Cluster::start(CONFIG).await;
    let deleting = [("cleanup.policy", "compact,delete"), ("retention.ms", "-1")];
    let configs = [&deleting, &COMPACTED[1..]].concat();
    cluster.create("t", &[1], &configs).await;
    let leader = cluster.replica(1, "t");
    put(&leader, "kept", Some("good")).await;
    cluster.elect("t", 1);
    until(|| leader.leader_epoch() == LeaderEpoch(1)).await;
    for _ in 0..5 {
        compact(&leader, &leader).await;
    }
    // Epoch 1 begins at offset 1. Compaction has removed the batch at offset 2.
    let below = [(Arc::clone(&leader), DeleteBelow::Offset(2))];
    assert!(cluster.replicas(1).delete_records(&below)[0].is_ok());
    let first = Batches::new(bytes_of(&leader).into()).next().unwrap();
    assert!(2 < first.unwrap().header().base_offset);
    cluster.change("t", |partition| partition.replicas.push(3));
    until(|| in_sync(&cluster).contains(&3)).await;
    let view = cluster.replica(3, "t").view().clone();
    let end = view.end_offset_for_epoch(LeaderEpoch(0));
    assert_eq!(end.map(|end| end.end_offset), Some(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncation_lowers_the_end_of_the_compacted_part_also_in_its_file() {
    let (cluster, old) = start(&[1, 2]).await;
    leave(&cluster, 2);
    for _ in 0..5 {
        compact(&old, &old).await;
    }
    let stored = || {
        let path = Path::new("/data/cleaner-offset-checkpoint");
        String::from_utf8(read_file(cluster.disk(1), path).unwrap()).unwrap()
    };
    until(|| stored().contains("t 0 5\n")).await;
    cluster.change("t", |partition| {
        partition.isr = vec![2];
        partition.leader = 2;
        partition.leader_epoch += 1;
    });
    // Until then broker 2 could still copy the log that it is to replace.
    until(|| !old.is_leader()).await;
    come_back(&cluster, 2);
    until(|| old.view().log_end_offset() == 1 && old.cleaned_to() <= 1).await;
    assert!(!stored().contains("t 0 5\n"), "{}", stored());
}
