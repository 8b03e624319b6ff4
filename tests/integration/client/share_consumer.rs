//! This project's own share consumer (KIP-932).

use std::time::{Duration, Instant};

use odradek_client::{
    Admin, ErrorCode, ShareConsumer, TopicPartition,
    admin::topics::NewPartitions,
    share::{
        config::{AcknowledgementMode, AcquireMode, ShareConsumerConfig},
        record::{
            Acknowledgement::{Accept, Reject, Release, Renew},
            ShareRecord,
        },
    },
};
use odradek_harness::{broker::Broker, wait::PATIENCE};

use super::{group_members::broker_with_quick_heartbeats, groups::fill, transactions::cluster};
use crate::librdkafka::client::{create_topic, producer, send_all, values};

fn jobs() -> TopicPartition {
    TopicPartition::new("jobs", 0)
}

/// A broker on which `count` jobs wait for the group `workers`.
async fn queue(count: usize) -> Broker {
    let broker = broker_with_quick_heartbeats();
    create_topic(&broker, "jobs", 1, &[]).await;
    fill(&broker, "jobs", "job", count).await;
    start_at_zero(&broker).await;
    broker
}

/// Resets only partition 0.
async fn start_at_zero(broker: &Broker) {
    let admin = Admin::new(cluster(broker));
    let start = [(jobs(), 0)].into();
    let results = admin.alter_share_group_offsets("workers", &start).await;
    results.unwrap()[&jobs()].as_ref().unwrap();
}

/// A member that gets one job from each poll.
fn worker(broker: &Broker, mode: AcknowledgementMode) -> ShareConsumer {
    let mut config = ShareConsumerConfig::new(cluster(broker), "workers");
    config.acknowledgement = mode;
    config.acquire = AcquireMode::RecordLimit;
    config.max_poll_records = 1;
    let mut worker = ShareConsumer::new(config);
    worker.subscribe(&["jobs".to_owned()]);
    worker
}

async fn expect_job(worker: &mut ShareConsumer, offset: i64) -> ShareRecord {
    let mut records = worker.poll(PATIENCE).await.unwrap();
    let offsets: Vec<_> = records.iter().map(|it| it.record.offset).collect();
    assert_eq!(offsets, [offset]);
    records.remove(0)
}

async fn confirm(worker: &mut ShareConsumer) {
    worker.commit().await[&jobs()].as_ref().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn two_workers_share_a_partition_and_only_a_released_job_returns() {
    let broker = queue(4).await;
    let [mut one, mut two] = [(); 2].map(|()| worker(&broker, AcknowledgementMode::Explicit));
    let held = expect_job(&mut one, 0).await;
    one.acknowledge(&held, Renew);
    confirm(&mut one).await;
    for (offset, deliveries, answer) in [(1, 1, Release), (1, 2, Reject), (2, 1, Accept)] {
        let job = expect_job(&mut two, offset).await;
        assert_eq!(job.delivery_count, deliveries);
        two.acknowledge(&job, answer);
        confirm(&mut two).await;
    }
    one.acknowledge(&held, Accept);
    confirm(&mut one).await;
    let admin = Admin::new(cluster(&broker));
    let progress = admin.share_group_offsets("workers").await.unwrap()[&jobs()];
    assert_eq!(progress.lag, Some(1));

    // A later success does not hide the failure of an acknowledgement that a poll has sent.
    two.acknowledge(&expect_job(&mut one, 3).await, Accept);
    fill(&broker, "jobs", "late", 1).await;
    let last = expect_job(&mut two, 4).await;
    two.acknowledge(&last, Accept);
    let refused = two.commit().await[&jobs()].clone().unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::InvalidRecordState));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_poll_accepts_implicitly_and_closing_releases() {
    let broker = queue(2).await;
    let mut first = worker(&broker, AcknowledgementMode::Implicit);
    expect_job(&mut first, 0).await;
    expect_job(&mut first, 1).await;
    first.close().await.unwrap();
    let admin = Admin::new(cluster(&broker));
    let described = admin.describe_share_groups(&["workers".to_owned()]).await;
    assert_eq!(described["workers"].as_ref().unwrap().members, []);
    expect_job(&mut worker(&broker, AcknowledgementMode::Implicit), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_crash_the_commit_fails_and_only_the_unconfirmed_job_returns() {
    let mut broker = queue(2).await;
    let mut worker = worker(&broker, AcknowledgementMode::Implicit);
    expect_job(&mut worker, 0).await;
    confirm(&mut worker).await;
    expect_job(&mut worker, 1).await;
    broker.kill();
    assert!(worker.commit().await[&jobs()].is_err());
    broker.start_again();
    expect_job(&mut worker, 1).await;
    confirm(&mut worker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_partition_is_delivered_from_its_first_record() {
    let broker = queue(0).await;
    let more = NewPartitions {
        topic: "jobs".to_owned(),
        total: 2,
        assignments: Vec::new(),
    };
    let added = Admin::new(cluster(&broker))
        .create_partitions(vec![more])
        .await;
    added.unwrap().remove(0).1.unwrap();
    start_at_zero(&broker).await;
    send_all(&producer(&broker, &[]), "jobs", Some(1), &values("job", 1)).await;
    expect_job(&mut worker(&broker, AcknowledgementMode::Explicit), 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_that_a_reset_does_not_name_starts_by_the_config_of_the_group() {
    let broker = broker_with_quick_heartbeats();
    create_topic(&broker, "jobs", 2, &[]).await;
    send_all(&producer(&broker, &[]), "jobs", Some(1), &values("old", 3)).await;
    start_at_zero(&broker).await;
    let mut worker = worker(&broker, AcknowledgementMode::Explicit);
    let admin = Admin::new(cluster(&broker));
    let began = Instant::now();
    let mut start = None;
    while start.is_none() && began.elapsed() < PATIENCE {
        worker.poll(Duration::from_millis(50)).await.unwrap();
        let offsets = admin.share_group_offsets("workers").await.unwrap();
        start = offsets[&TopicPartition::new("jobs", 1)].start_offset;
    }
    assert_eq!(start, Some(3));
}
