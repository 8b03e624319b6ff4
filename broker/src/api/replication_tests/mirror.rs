//! The three replicas of a mirror topic. The tests play its source.

use std::{ops::Range, sync::Arc};

use odradek_metadata::mirror::{MirrorPartitionRecord, MirrorTopicRecord, Promoted, TopicState};
use odradek_protocol::{
    LeaderEpoch,
    records::{
        BatchBuilder,
        control::{EndTransactionMarker, TransactionOutcome},
    },
};
use odradek_replication::Purpose;
use odradek_storage::{
    append::{Admission, AppendRequest},
    producer_state::Confirmation,
};

use super::cluster::{ALL, Cluster};
use crate::replica::{
    AppendError, MirrorError, Mirrored, Partition, RequiredAcks, cuts::empty_mirror,
    test_support::until,
};

const PRODUCER: i64 = 7;
const MARKER: Admission = Admission::Marker {
    raises_epoch: false,
};
const CONFIRMED: Admission = Admission::Transaction(Confirmation::at(i64::MAX));

/// Broker 1 leads the mirror topic `t`.
async fn start() -> (Cluster, Arc<Partition>) {
    let cluster = Cluster::start("").await;
    cluster.create("t", &[3, 1, 2], &[]).await;
    let leader = enter(&cluster, TopicState::Copying, 1, None).await;
    (cluster, leader)
}

/// Elects `leader` for the topic in `state`, and waits for its epoch.
async fn enter(
    cluster: &Cluster,
    state: TopicState,
    leader: i32,
    promoted_at: Option<i64>,
) -> Arc<Partition> {
    let replica = cluster.replica(leader, "t");
    let topic_id = replica.identity().topic_id;
    let leader_epoch = cluster.partition("t").leader_epoch.0 + 100;
    let topic = MirrorTopicRecord {
        topic_id,
        state,
        ..Default::default()
    };
    let mut records = vec![topic.into()];
    if let Some(end) = promoted_at {
        let promoted = Some(Promoted {
            end,
            leader_epoch,
            ..Default::default()
        });
        records.push(
            MirrorPartitionRecord {
                topic_id,
                promoted,
                ..Default::default()
            }
            .into(),
        );
    }
    cluster.change_with("t", records, |it| {
        it.leader = leader;
        it.leader_epoch = leader_epoch;
    });
    until(|| replica.serves(Purpose::Replication) == Ok(LeaderEpoch(leader_epoch))).await;
    replica
}

fn batch(offsets: Range<i64>, epoch: i32) -> BatchBuilder {
    let empty = BatchBuilder::new()
        .base_offset(offsets.start)
        .leader_epoch(epoch);
    offsets.fold(empty, |it, _| it.record(1_000_000, None, Some(b"x")))
}

fn in_transaction(offset: i64, producer_epoch: i16, sequence: i32) -> BatchBuilder {
    batch(offset..offset + 1, 0)
        .producer(PRODUCER, producer_epoch, sequence)
        .transactional()
}

fn commit(producer_epoch: i16, coordinator_epoch: i32) -> BatchBuilder {
    let marker = EndTransactionMarker {
        outcome: TransactionOutcome::Commit,
        coordinator_epoch,
    };
    BatchBuilder::end_transaction(PRODUCER, producer_epoch, marker, 1_000_000).leader_epoch(0)
}

fn copy(
    leader: &Arc<Partition>,
    log_start: i64,
    batches: Vec<BatchBuilder>,
) -> Result<i64, MirrorError> {
    let response = Mirrored {
        records: batches
            .into_iter()
            .flat_map(|it| it.build().to_bytes())
            .collect(),
        log_start,
        high_watermark: i64::MAX,
        ..Mirrored::default()
    };
    leader
        .mirror()
        .append_mirrored(leader.mirror().mirror_position().unwrap(), &response)
}

async fn write(
    leader: &Arc<Partition>,
    batch: BatchBuilder,
    admission: Admission,
) -> Result<i64, AppendError> {
    let request = AppendRequest {
        admission,
        ..AppendRequest::new(batch.build().to_bytes())
    };
    let reply = leader.enqueue_append(request, RequiredAcks::All);
    Ok(reply.await.unwrap()?.appended.base_offset)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_copy_a_start_inside_a_batch_and_huge_and_final_gaps() {
    let (cluster, leader) = start().await;
    let first = 1 << 40;
    let far = (1 << 40) + (5 << 30);
    let batches = vec![batch(first..first + 3, 4), batch(far..far + 1, 6)];
    assert_eq!(copy(&leader, first + 1, batches).unwrap(), far + 1);
    let at = leader.mirror().mirror_position().unwrap();
    let bridge = || {
        leader
            .mirror()
            .append_mirrored(at, &Mirrored::gap(far + 50, LeaderEpoch(6)))
    };
    assert_eq!(bridge().unwrap(), far + 50);
    assert!(matches!(bridge(), Err(MirrorError::Outdated)));
    until(|| leader.mirror().mirror_position().unwrap().is_settled).await;
    copy(&leader, first + 1, Vec::new()).unwrap();
    cluster.agree("t", &ALL).await;
    assert_eq!(cluster.replica(2, "t").log_start(), first + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_later_epoch_than_the_leaders_log_truncates() {
    for committed in [0, 2] {
        let (cluster, old) = start().await;
        copy(
            &old,
            0,
            (0..committed).map(|it| batch(it..it + 1, 4)).collect(),
        )
        .unwrap();
        cluster.agree("t", &ALL).await;
        cluster.network.isolate(1, true);
        copy(&old, 0, vec![batch(committed..5, 6)]).unwrap();
        let new = enter(&cluster, TopicState::Copying, 2, None).await;
        cluster.network.isolate(1, false);
        until(|| old.view().log_end_offset() == committed).await;
        copy(&new, 0, vec![batch(committed..5, 6)]).unwrap();
        cluster.agree("t", &ALL).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_emptied_log_skips_records_and_it_forgets_their_transactions() {
    let (cluster, leader) = start().await;
    copy(&leader, 0, vec![in_transaction(0, 0, 0)]).unwrap();
    cluster.agree("t", &ALL).await;
    let skip = || copy(&leader, 9, vec![batch(9..10, 0)]);
    assert!(matches!(skip(), Err(MirrorError::BehindStart { .. })));
    let at = leader.mirror().mirror_position().unwrap();
    assert!(
        empty_mirror(cluster.replicas(1), &leader, at, 1)
            .await
            .is_err()
    );
    empty_mirror(cluster.replicas(1), &leader, at, 9)
        .await
        .unwrap();
    skip().unwrap();
    cluster.agree("t", &ALL).await;
    assert_eq!(
        ALL.map(|it| cluster.replica(it, "t").last_stable()),
        [10; 3]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promotion_aborts_copied_transactions_and_never_our_own() {
    let (cluster, leader) = start().await;
    let copied = vec![
        in_transaction(0, 5, 0),
        commit(5, 90).base_offset(1),
        in_transaction(2, 5, 1),
    ];
    copy(&leader, 0, copied).unwrap();
    write(&leader, commit(5, 91), MARKER).await.unwrap();
    cluster.agree("t", &ALL).await;
    assert_eq!((leader.last_stable(), leader.high_watermark()), (2, 3));

    // The leader that reported its end had more records than this one.
    let leader = enter(&cluster, TopicState::Writable, 2, Some(8)).await;
    assert_eq!(
        write(&leader, in_transaction(0, 0, 0), CONFIRMED)
            .await
            .unwrap(),
        4
    );
    cluster.agree("t", &ALL).await;
    let leader = enter(&cluster, TopicState::Writable, 3, None).await;
    assert_eq!(write(&leader, commit(0, 0), MARKER).await.unwrap(), 5);
    let aborted = leader.view().aborted_transactions(&(0..6));
    assert_eq!(
        aborted.iter().map(|it| it.first_offset).collect::<Vec<_>>(),
        [2]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sources_producer_and_coordinator_fence_nobody_after_a_failover() {
    let (cluster, leader) = start().await;
    copy(
        &leader,
        0,
        vec![in_transaction(0, 0, 0), commit(0, 90).base_offset(1)],
    )
    .unwrap();
    let leader = enter(&cluster, TopicState::Writable, 1, Some(2)).await;
    assert_eq!(
        write(&leader, in_transaction(0, 0, 0), CONFIRMED)
            .await
            .unwrap(),
        2
    );
    cluster.agree("t", &ALL).await;
    let leader = enter(&cluster, TopicState::Writable, 2, None).await;
    assert_eq!(
        write(&leader, in_transaction(0, 0, 0), CONFIRMED)
            .await
            .unwrap(),
        2
    );
    assert_eq!(write(&leader, commit(0, 1), MARKER).await.unwrap(), 3);
    assert!(write(&leader, commit(0, 0), MARKER).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_source_ends_its_transactions_and_turns_into_a_mirror() {
    let cluster = Cluster::start("").await;
    cluster.create("t", &ALL, &[]).await;
    let send = async |sequence| {
        write(
            &cluster.replica(1, "t"),
            in_transaction(0, 0, sequence),
            CONFIRMED,
        )
        .await
    };
    send(0).await.unwrap();
    let leader = enter(&cluster, TopicState::Fenced, 1, None).await;
    assert_eq!(send(0).await.unwrap(), 0);
    assert!(matches!(send(1).await, Err(AppendError::ReadOnly)));
    for _ in 0..2 {
        assert_eq!(write(&leader, commit(0, 0), MARKER).await.unwrap(), 1);
    }
    // This epoch gets no record, and is above the next one of the other cluster.
    enter(&cluster, TopicState::Fenced, 1, None).await;

    enter(&cluster, TopicState::Copying, 1, None).await;
    assert_eq!(
        leader.mirror().mirror_position().unwrap().last_epoch,
        Some(LeaderEpoch(100))
    );
    copy(&leader, 0, vec![batch(2..4, 150)]).unwrap();
    assert!(matches!(send(1).await, Err(AppendError::Mirror)));
    enter(&cluster, TopicState::Draining, 1, None).await;
    assert!(matches!(send(1).await, Err(AppendError::Promoting)));
    enter(&cluster, TopicState::Writable, 1, Some(4)).await;
    assert_eq!(send(1).await.unwrap(), 4);
    cluster.agree("t", &ALL).await;
    assert_eq!(leader.view().epoch_at(3), Some(LeaderEpoch(150)));
}
