use odradek_protocol::messages::{
    alter_tier::{BrokerReport, RestoreReport},
    topic_restore::TopicSelector,
};

use super::*;
use crate::{
    decide::{
        sample_cluster::{Cluster, TOPIC},
        sample_schema::SampleSchema,
        tier::origins::{interrupt, reported},
    },
    tier_records::BucketRecord,
};

const NEW: Uuid = Uuid::from_u128(0x4e);

/// The backup of `t` has the offsets 5 to 19.
fn cluster(phase: Phase) -> Cluster {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    let bucket = BucketRecord {
        phase: phase as i8,
        generation: 1,
        checkpoint: 3,
        ..Default::default()
    };
    let pointer = Pointer {
        topic_id: TOPIC,
        start: 5,
        end: 20,
        last_epoch: 0,
        ..Default::default()
    };
    cluster.commit(vec![bucket.into(), pointer.into()]);
    cluster
}

fn restore(cluster: &Cluster, name: &str, time_ms: i64) -> Result<Vec<Record>, ErrorCode> {
    let image = &cluster.image;
    let request = NewRestore {
        source: TopicSelector {
            name: "t".to_owned(),
            time_ms,
            ..Default::default()
        },
        name: name.to_owned(),
        configs: Vec::new(),
    };
    let source = Source {
        generation: 1,
        checkpoint: 3,
        time_ms: 900,
        is_complete: true,
        cut: Cut::default(),
        image: image.clone(),
        topic: TopicImage::clone(image.topic("t").unwrap()),
        first: None,
        unfinished: Vec::new(),
        local_bytes: vec![60],
        free_bytes: [(1, 100), (2, 100)].into(),
    };
    let id = if name == "second" {
        Uuid::from_u128(0x5ec)
    } else {
        NEW
    };
    start(image, &request, &source, &SampleSchema, || id).map_err(|it| it.code)
}

fn started() -> (Cluster, Pointer) {
    let mut cluster = cluster(Phase::Owner);
    cluster.commit(restore(&cluster, "new", 1000).unwrap());
    let pointer = cluster.image.tier.pointer_or_new(NEW, 0);
    (cluster, pointer)
}

#[test]
fn only_the_same_request_may_find_its_name_taken() {
    let (cluster, _) = started();
    assert_eq!(restore(&cluster, "new", 1000), Ok(Vec::new()));
    for (name, time_ms, code) in [
        ("new", 2000, ErrorCode::TopicAlreadyExists),
        ("t", 1000, ErrorCode::TopicAlreadyExists),
        ("a/b", 1000, ErrorCode::InvalidTopicException),
        ("__consumer_offsets", 1000, ErrorCode::InvalidTopicException),
    ] {
        assert_eq!(restore(&cluster, name, time_ms), Err(code), "{name}");
    }
}

#[test]
fn running_restores_count_against_the_free_space() {
    let mut cluster = cluster(Phase::Owner);
    cluster.commit(restore(&cluster, "new", 1000).unwrap());
    assert_eq!(
        restore(&cluster, "second", 1000),
        Err(ErrorCode::PolicyViolation)
    );
}

#[test]
fn a_restore_needs_a_bucket_that_the_cluster_owns() {
    let refused = restore(&cluster(Phase::Rehearsal), "new", -1);
    assert_eq!(refused, Err(ErrorCode::InvalidConfig));
}

#[test]
fn lost_offsets_stay_taken_and_a_late_report_takes_no_stage_back() {
    let (mut cluster, pointer) = started();
    let report = |is_copied, is_done| RestoreReport {
        is_copied,
        is_done,
        loss: "gone".to_owned(),
        ..Default::default()
    };
    let pointer = reported(pointer, &report(false, true), 7);
    assert_eq!((pointer.is_copying(), pointer.backup_end()), (true, 5));
    let pointer = reported(pointer, &report(true, false), 7);
    let pointer = reported(pointer, &report(false, false), 8);
    assert_eq!((pointer.is_copying(), pointer.backup_end()), (false, 20));
    cluster.commit(vec![reported(pointer, &report(false, true), 8).into()]);
    let done = progress(&cluster.image, cluster.image.topic("new").unwrap()).unwrap();
    assert_eq!((done.copied_offsets, done.done_partitions), (15, 1));
    assert_eq!(done.losses, ["new-0: gone"]);
}

#[test]
fn an_interrupted_copy_names_its_loss_and_waits_no_more() {
    let (_, mut pointer) = started();
    interrupt(&mut pointer);
    assert_eq!((pointer.is_copying(), pointer.inherited_end()), (false, 5));
    assert_eq!(pointer.origin.unwrap().losses.len(), 1);
}

#[test]
fn a_partition_without_a_leader_is_a_problem() {
    let (mut cluster, _) = started();
    cluster.fence_all(&[1, 2]);
    let stuck = progress(&cluster.image, cluster.image.topic("new").unwrap()).unwrap();
    assert_eq!(stuck.problems, ["new-0: it has no leader"]);
}

#[test]
fn a_backup_is_incomplete_while_a_topic_is_copied() {
    let (mut cluster, _) = started();
    let mut claim = BucketRecord::clone(cluster.image.tier.bucket().unwrap());
    claim.reports.push(BrokerReport::default());
    cluster.commit(vec![claim.into()]);
    let lagging = crate::completeness::Completeness::of(&cluster.image, 0).lagging;
    assert!(
        lagging
            .iter()
            .any(|it| it.to_string().contains("new-0 ends at offset 5")),
        "{lagging:?}"
    );
}
