use odradek_protocol::messages::alter_tier::TailChunk;

use super::*;
use crate::{
    completeness::{Cause, Completeness},
    decide::sample_cluster::{Cluster, TOPIC},
    image::{ConfigResource, config_record},
    tier_records::TailRecord,
};

fn owner(partitions: &[&[i32]]) -> Cluster {
    let mut cluster = Cluster::new(2, partitions);
    let claim = BucketRecord {
        phase: Phase::Owner as i8,
        ..Default::default()
    };
    cluster.commit(vec![claim.into()]);
    cluster
}

/// Each partition comes with its end. The time 0 stands for the report of a broker that stops.
fn send(cluster: &mut Cluster, broker_id: i32, time_ms: i64, partitions: &[(i32, i64)]) {
    let partitions = partitions
        .iter()
        .map(|&(partition, end)| PartitionProgress {
            topic_id: TOPIC,
            partition,
            leader_epoch: cluster.partition(partition).leader_epoch.0,
            end,
            complete_ms: time_ms,
        });
    let sent = ProgressReport {
        broker: BrokerReport {
            broker_id,
            time_ms,
            ..Default::default()
        },
        is_stopping: time_ms == 0,
        partitions: partitions.collect(),
    };
    let bucket = cluster.image.tier.bucket_record().unwrap();
    cluster.commit(report(&cluster.image, bucket, &sent));
}

fn at(cluster: &Cluster, now_ms: i64) -> (Option<i64>, Vec<Cause>) {
    let found = Completeness::of(&cluster.image, now_ms);
    (
        found.complete_ms,
        found.lagging.iter().map(|it| it.cause).collect(),
    )
}

#[test]
fn the_slowest_leader_decides_and_a_silent_one_is_named() {
    let mut cluster = owner(&[&[1], &[2]]);
    send(&mut cluster, 1, 10, &[(0, 0)]);
    assert_eq!(at(&cluster, 10), (None, vec![Cause::FirstBackup]));
    send(&mut cluster, 2, 20, &[(1, 0)]);
    assert_eq!(at(&cluster, 20), (Some(10), vec![]));
    let before = cluster.image.tier.clone();
    send(&mut cluster, 1, 40_000, &[(0, 0)]);
    assert_eq!(cluster.image.tier.changed_since(&before).count(), 0);
    assert_eq!(at(&cluster, 40_000), (Some(20), vec![Cause::Late]));
}

#[test]
fn a_report_counts_only_from_the_leader_and_for_records_in_the_bucket() {
    let mut cluster = owner(&[&[1, 2]]);
    send(&mut cluster, 1, 10, &[(0, 0)]);
    send(&mut cluster, 1, 20, &[(0, 5)]);
    send(&mut cluster, 2, 30, &[(0, 0)]);
    assert_eq!(at(&cluster, 30).0, Some(10));
    cluster.fence(1);
    send(&mut cluster, 1, 40, &[(0, 0)]);
    assert_eq!(at(&cluster, 40).0, Some(10));
    send(&mut cluster, 2, 50, &[(0, 0)]);
    assert_eq!(at(&cluster, 50).0, Some(50));
}

#[test]
fn an_offline_partition_ages_the_backup_unless_its_leader_had_uploaded_everything() {
    let mut cluster = owner(&[&[1]]);
    send(&mut cluster, 1, 10, &[(0, 0)]);
    cluster.fence(1);
    send(&mut cluster, 1, 0, &[(0, 5)]);
    send(&mut cluster, 2, 20, &[]);
    assert_eq!(at(&cluster, 20), (Some(10), vec![Cause::Offline]));
    send(&mut cluster, 1, 0, &[(0, 0)]);
    send(&mut cluster, 2, 30, &[]);
    assert_eq!(at(&cluster, 30), (Some(30), vec![]));
    cluster.unfence(1);
    send(&mut cluster, 2, 40, &[]);
    assert_eq!(at(&cluster, 40), (Some(30), vec![]));
}

#[test]
fn a_topic_that_returns_to_the_backup_needs_a_first_upload() {
    let mut cluster = owner(&[&[1]]);
    let disable = |value| {
        vec![
            config_record(
                &ConfigResource::topic("t"),
                "remote.log.copy.disable",
                value,
            )
            .into(),
        ]
    };
    send(&mut cluster, 1, 10, &[(0, 0)]);
    cluster.commit(disable(Some("true")));
    send(&mut cluster, 1, 20, &[]);
    assert_eq!(at(&cluster, 20), (Some(20), vec![]));
    cluster.commit(disable(None));
    assert_eq!(at(&cluster, 20), (None, vec![Cause::FirstBackup]));
}

#[test]
fn a_partition_keeps_only_the_tails_that_may_have_its_records() {
    let mut cluster = owner(&[&[1]]);
    for number in 0..10 {
        let chunk = TailChunk {
            topic_id: TOPIC,
            end: number,
            ..Default::default()
        };
        let chunks = [1, 2, 3, 5, 7]
            .contains(&number)
            .then_some(chunk)
            .into_iter()
            .collect();
        cluster.commit(vec![
            TailRecord {
                number,
                chunks,
                ..Default::default()
            }
            .into(),
        ]);
    }
    let mut bucket = cluster.image.tier.bucket_record().unwrap();
    bucket.checkpoint = 1;
    bucket.next_tail = 10;
    cluster.commit(vec![bucket.into()]);
    let kept: Vec<_> = cluster.image.tier.tails_from(0).map(|it| it.0).collect();
    assert_eq!(
        (kept, cluster.image.tier.next_tail()),
        (vec![1, 2, 3, 5, 7], 10)
    );
}
