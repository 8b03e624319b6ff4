use odradek_protocol::{
    ErrorCode,
    messages::alter_tier::{
        AlterTierRequest, DISABLE, ENABLE, FORGET, ObjectId, PointerChange, RAISE_START, TailChunk,
        TailObject, UPLOAD, Upload,
    },
};
use uuid::Uuid;

use super::{
    claim::{ClaimChange, ClaimStep, change_claim},
    configs, holds,
    pointers::{TAIL_CHECKPOINTS_MAX, alter_tier},
    restore::{Backup, checkpoint_records, next_entry},
};
use crate::{
    EntryId, MetadataImage, Phase,
    decide::sample_cluster::{Cluster, TOPIC},
    image::{ConfigResource, config_record},
    tier_records::{Hold, Pointer, Restore},
};

const CLAIM: Uuid = Uuid::from_u128(0xc1);

fn begin(cluster: &mut Cluster) {
    step(cluster, ClaimStep::Begin);
}

/// Broker 1 leads both partitions of the tiered topic `t`.
fn owner() -> Cluster {
    let mut cluster = Cluster::new(2, &[&[1, 2], &[1, 2]]);
    begin(&mut cluster);
    step(&mut cluster, ClaimStep::Own(1));
    set_tiered(&mut cluster, "true");
    let enable = change(&cluster, ENABLE, 0);
    assert!(alter(&mut cluster, enable));
    cluster
}

fn set_tiered(cluster: &mut Cluster, value: &str) {
    let record = config_record(
        &ConfigResource::topic("t"),
        "remote.storage.enable",
        Some(value),
    );
    cluster.commit(vec![record.into()]);
}

fn step(cluster: &mut Cluster, step: ClaimStep) {
    let checkpoint = cluster.image.tier.bucket().map_or(0, |it| it.checkpoint);
    let change = ClaimChange {
        claim: CLAIM,
        checkpoint,
        step,
    };
    cluster.commit(change_claim(&cluster.image, change).unwrap());
}

fn write_checkpoint(cluster: &mut Cluster) {
    let revision = cluster.image.tier.revision();
    step(cluster, ClaimStep::Attempt(Uuid::max()));
    step(
        cluster,
        ClaimStep::Written {
            revision,
            created_ms: 1,
            complete_ms: 0,
        },
    );
}

fn pointer(cluster: &Cluster) -> Pointer {
    cluster.image.tier.pointer_or_new(TOPIC, 0)
}

fn change(cluster: &Cluster, kind: i8, offset: i64) -> PointerChange {
    let leader_epoch = cluster.partition(0).leader_epoch.0;
    let sequence = pointer(cluster).sequence;
    let manifest = ObjectId {
        generation: 1,
        leader_epoch,
        sequence: sequence + 1,
        unique: Uuid::from_u128(offset as u128),
        ..Default::default()
    };
    let upload = (kind == UPLOAD).then(|| Upload {
        manifest,
        ..Default::default()
    });
    PointerChange {
        topic_id: TOPIC,
        leader_epoch,
        kind,
        sequence,
        offset,
        upload,
        ..Default::default()
    }
}

fn send(cluster: &mut Cluster, request: AlterTierRequest) -> bool {
    let request = AlterTierRequest {
        broker_id: 1,
        claim: CLAIM,
        ..request
    };
    let (response, records) = alter_tier(&cluster.image, &request);
    cluster.commit(records);
    response.results.iter().all(|it| *it == ErrorCode::None)
}

fn alter(cluster: &mut Cluster, change: PointerChange) -> bool {
    send(
        cluster,
        AlterTierRequest {
            changes: vec![change],
            ..Default::default()
        },
    )
}

fn apply(cluster: &mut Cluster, kind: i8, offset: i64) -> bool {
    let change = change(cluster, kind, offset);
    alter(cluster, change)
}

/// A tail with these offsets of partition 0, of partition 1, and so on.
fn add_tail(cluster: &mut Cluster, offsets: &[(i64, i64)]) -> bool {
    let chunks = (0..)
        .zip(offsets)
        .map(|(partition, &(start, end))| TailChunk {
            topic_id: TOPIC,
            partition,
            leader_epoch: cluster.partition(partition).leader_epoch.0,
            start,
            end,
            last_epoch: 0,
        });
    let id = ObjectId {
        generation: 1,
        ..Default::default()
    };
    let tail = Some(TailObject {
        id,
        ..Default::default()
    });
    let chunks = chunks.collect();
    send(
        cluster,
        AlterTierRequest {
            tail,
            chunks,
            ..Default::default()
        },
    )
}

#[test]
fn an_upload_counts_once_and_changes_no_partition_epoch() {
    let mut cluster = owner();
    let before = cluster.partition(0).clone();
    let first = change(&cluster, UPLOAD, 10);
    let rival = change(&cluster, UPLOAD, 12);
    assert!(alter(&mut cluster, first.clone()));
    assert!(alter(&mut cluster, first), "its answer was lost");
    assert!(!alter(&mut cluster, rival));
    assert!(!apply(&mut cluster, UPLOAD, 9));
    assert_eq!(
        (pointer(&cluster).history(), pointer(&cluster).sequence),
        (Some(0..10), 1)
    );
    assert_eq!(cluster.partition(0), &before);
}

#[test]
fn an_old_leader_changes_nothing() {
    let mut cluster = owner();
    assert!(apply(&mut cluster, UPLOAD, 10));
    let late = [UPLOAD, RAISE_START].map(|kind| change(&cluster, kind, 20));
    cluster.fence(1);
    let before = pointer(&cluster);
    for change in late {
        assert!(!alter(&mut cluster, change));
    }
    assert_eq!(pointer(&cluster), before);
}

#[test]
fn a_fenced_cluster_adds_no_object() {
    let mut cluster = owner();
    step(&mut cluster, ClaimStep::Fence(Phase::Superseded));
    assert!(!apply(&mut cluster, UPLOAD, 10));
    assert!(!add_tail(&mut cluster, &[(0, 5)]));
}

#[test]
fn the_start_never_goes_back_and_frees_the_manifest_at_the_end() {
    let mut cluster = owner();
    assert!(apply(&mut cluster, UPLOAD, 10));
    for (offset, history) in [(4, Some(4..10)), (2, Some(4..10)), (15, None)] {
        assert!(apply(&mut cluster, RAISE_START, offset));
        assert_eq!(pointer(&cluster).history(), history);
        assert_eq!(pointer(&cluster).manifest.is_some(), history.is_some());
    }
    assert_eq!(pointer(&cluster).end, 15);
}

#[test]
fn a_history_is_given_up_only_if_the_newest_keys_say_so() {
    let mut cluster = owner();
    assert!(apply(&mut cluster, UPLOAD, 10));
    assert!(!apply(&mut cluster, DISABLE, 10) && !apply(&mut cluster, FORGET, 0));
    set_tiered(&mut cluster, "false");
    assert!(!apply(&mut cluster, ENABLE, 0) && apply(&mut cluster, DISABLE, 6));
    assert_eq!(pointer(&cluster).history(), Some(6..10));
    set_tiered(&mut cluster, "true");
    assert!(
        apply(&mut cluster, ENABLE, 10),
        "from a leader that began at the tiered end"
    );
    assert_eq!(pointer(&cluster).history(), Some(6..10));
}

#[test]
fn a_tail_counts_whole_or_not_at_all() {
    let mut cluster = owner();
    assert!(
        !add_tail(&mut cluster, &[(0, 5), (1, 5)]),
        "partition 1 would have a hole"
    );
    assert_eq!(pointer(&cluster).backup_end(), 0);
    assert!(apply(&mut cluster, UPLOAD, 10));
    assert!(
        add_tail(&mut cluster, &[(0, 5), (0, 5)]),
        "an upload has overtaken one chunk"
    );
    let other = cluster.image.tier.pointer_or_new(TOPIC, 1);
    assert_eq!(
        (pointer(&cluster).backup_end(), other.backup_end()),
        (10, 5)
    );
}

#[test]
fn a_tail_is_needed_until_objects_have_its_records_and_a_late_one_is_refused() {
    let mut cluster = owner();
    for end in 1..=9 {
        assert!(add_tail(&mut cluster, &[(end - 1, end)]));
    }
    let tails_after_upload = |cluster: &mut Cluster, end| {
        assert!(apply(cluster, UPLOAD, end));
        write_checkpoint(cluster);
        cluster.image.tier.tails_from(0).count()
    };
    assert_eq!(
        [2, 8, 9].map(|end| tails_after_upload(&mut cluster, end)),
        [9, 1, 0]
    );
    for _ in 0..TAIL_CHECKPOINTS_MAX {
        write_checkpoint(&mut cluster);
    }
    assert!(!add_tail(&mut cluster, &[(9, 10)]));
}

#[test]
fn a_checkpoint_is_no_change_and_a_snapshot_keeps_everything() {
    let mut cluster = owner();
    assert!(apply(&mut cluster, UPLOAD, 10) && add_tail(&mut cluster, &[(10, 12), (0, 3)]));
    write_checkpoint(&mut cluster);
    let tier = &cluster.image.tier;
    assert_eq!(tier.bucket().unwrap().checkpoint_revision, tier.revision());
    let again =
        MetadataImage::default().after_entry(EntryId::default(), cluster.image.to_records());
    assert_eq!(&again.unwrap().tier, tier);
}

#[test]
fn a_restore_keeps_ids_and_pointers_and_limits_old_positions() {
    let mut old = owner();
    assert!(apply(&mut old, UPLOAD, 10) && add_tail(&mut old, &[(10, 12), (0, 3)]));
    let image =
        MetadataImage::default().after_entry(EntryId::default(), checkpoint_records(&old.image));
    let backup = Backup {
        cut: super::restore::Cut::default(),
        image: image.unwrap(),
        is_complete: true,
        old_defaults: Vec::new(),
    };
    assert!(backup.image.brokers.is_empty());

    let mut new = Cluster::new(1, &[]);
    new.commit(vec![
        crate::records::RemoveTopicRecord { topic_id: TOPIC }.into(),
    ]);
    begin(&mut new);
    step(
        &mut new,
        ClaimStep::Restore(
            2,
            Restore {
                number: 1,
                ..Restore::default()
            },
        ),
    );
    while new.image.tier.phase() == Some(Phase::Restoring) {
        new.commit(next_entry(&new.image, &backup, &[], Uuid::nil()).unwrap());
    }
    assert_eq!(new.state(0), (Some(1), vec![1], vec![]));
    assert!(old.partition(0).leader_epoch < new.partition(0).leader_epoch);
    assert_eq!(
        (pointer(&new).history(), pointer(&new).backup_end()),
        (Some(0..10), 12)
    );
    assert_eq!(new.image.tier.tails_from(0).count(), 1);
    let limit = |position| {
        new.image
            .tier
            .restored_limit((TOPIC, 1), position, (TOPIC, 0))
    };
    assert_eq!([limit(2), limit(3)], [Some(12), None]);
    assert!(holds::covers_partition(&new.image, TOPIC, 0));
    assert!(!holds::covers_partition(&new.image, Uuid::max(), 0));
}

#[test]
fn a_restore_takes_the_longer_of_two_default_retentions() {
    for (old, new, keeps) in [
        ("-1", "5", true),
        ("10", "5", true),
        ("5", "-1", false),
        ("5", "5", false),
    ] {
        assert_eq!(
            super::restore::keeps_old_default("retention.ms", old, new, false),
            keeps
        );
    }
}

fn hold(checkpoint: i64) -> Hold {
    Hold {
        topic_id: TOPIC,
        generation: 1,
        checkpoint,
        since_ms: 0,
    }
}

#[test]
fn of_a_sweep_and_a_hold_the_later_one_is_refused() {
    let mut cluster = owner();
    step(&mut cluster, ClaimStep::Sweep(5));
    assert!(holds::add(&cluster.image, hold(4)).is_err());
    cluster.commit(vec![holds::add(&cluster.image, hold(6)).unwrap()]);
    let may_sweep = |base| {
        let change = ClaimChange {
            claim: CLAIM,
            checkpoint: 0,
            step: ClaimStep::Sweep(base),
        };
        change_claim(&cluster.image, change).is_ok()
    };
    assert_eq!([6, 7].map(may_sweep), [true, false]);
}

#[test]
fn a_hold_covers_its_topic_for_the_stated_time() {
    let mut cluster = owner();
    cluster.commit(vec![holds::add(&cluster.image, hold(1)).unwrap()]);
    assert!(!holds::covers_offsets(&cluster.image, "other"));
    // The first controller's clock is ahead.
    let ticks = [
        (5000, true),
        (1000, true),
        (1099, true),
        (1100, false),
        (1000, false),
    ];
    for (now_ms, is_held) in ticks {
        step(
            &mut cluster,
            ClaimStep::AgeHolds {
                now_ms,
                hold_ms: 100,
            },
        );
        assert_eq!(holds::covers_partition(&cluster.image, TOPIC, 1), is_held);
        assert_eq!(holds::covers_offsets(&cluster.image, "t"), is_held);
    }
}

#[test]
fn a_pause_is_refused_for_a_single_broker() {
    let mut paused = crate::ConfigMap::new();
    paused.insert(configs::DELETE_PAUSED.into(), "true".into());
    let check = |of| configs::check_brokers(&owner().image, &of, &paused);
    let one = ConfigResource::broker(odradek_protocol::BrokerId(1));
    assert!(check(one).unwrap_err().message.contains("all brokers"));
    assert!(check(ConfigResource::all_brokers()).is_ok());
}

#[test]
fn a_restore_deletes_no_compacted_topic_for_the_default_of_a_dedicated_controller() {
    let keeps = |old, new, is_dedicated| {
        super::restore::keeps_old_default("cleanup.policy", old, new, is_dedicated)
    };
    assert!(!keeps("delete", "compact", true));
    assert!(keeps("delete", "compact", false));
    assert!(keeps("compact", "delete", true));
}
