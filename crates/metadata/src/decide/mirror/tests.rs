use odradek_protocol::ErrorCode;

use super::*;
use crate::{
    EntryId,
    decide::{
        create_partitions::{Growth, create_partitions},
        producer_ids::{FIRST_UNIQUE_ID, allocate_producer_ids},
        sample_cluster::{Cluster, TOPIC},
        sample_schema::SampleSchema,
        tier::restore::{Backup, next_entry},
    },
    mirror::{
        ConfigValue, Promoted, PromotedTopic, PromotionMode, Settings, SourceTopic, TopicState,
    },
    records::RemoveTopicRecord,
    tier_records::{BucketRecord, Restore},
};

const STALE: Result<(), ErrorCode> = Err(ErrorCode::InvalidUpdateVersion);
const INVALID: Result<(), ErrorCode> = Err(ErrorCode::InvalidRequest);

pub(super) fn name() -> String {
    "move".to_owned()
}

fn create(mirror: &str, address: &str) -> Change {
    let settings = Settings {
        bootstrap_servers: address.to_owned(),
        ..Settings::default()
    };
    Change::Create {
        mirror: mirror.to_owned(),
        settings,
    }
}

pub(super) fn identify(id: &str) -> Change {
    Change::Identify {
        mirror: name(),
        source_cluster_id: id.to_owned(),
    }
}

pub(super) fn add(topic: &str) -> Change {
    let topic = SourceTopic {
        name: topic.to_owned(),
        source_epochs: vec![7],
        replication_factor: 3,
        ..SourceTopic::default()
    };
    Change::AddTopic {
        mirror: name(),
        topic,
    }
}

fn fence(topic_id: Uuid, cluster: &str) -> Change {
    Change::Fence {
        topic_ids: vec![topic_id],
        cluster_id: cluster.to_owned(),
    }
}

/// A cluster with the ordinary topic `t`, and the mirror topics `a` and `b`.
fn mirrored() -> (Cluster, Uuid, Uuid) {
    let mut cluster = Cluster::new(2, &[&[1, 2]]);
    for change in [
        create("move", "old:9092"),
        identify("old"),
        add("a"),
        add("b"),
    ] {
        cluster.change(change).unwrap();
    }
    let [a, b] = ["a", "b"].map(|it| cluster.image.topic(it).unwrap().id);
    (cluster, a, b)
}

impl Cluster {
    /// Also checks that a repetition changes nothing, and that a snapshot loses nothing.
    pub(super) fn change(&mut self, change: Change) -> Result<(), ErrorCode> {
        let id = Uuid::from_u128(1000 + u128::from(self.image.applied_index));
        let twice = [change.clone(), change];
        let mut results = change_mirrors(&self.image, &twice, &SampleSchema, || id);
        self.commit(results.remove(0).map_err(|it| it.code)?);
        assert_eq!(results.remove(0).unwrap_or_default(), []);
        let again =
            MetadataImage::default().after_entry(EntryId::default(), self.image.to_records());
        assert_eq!(again.unwrap().mirrors, self.image.mirrors);
        Ok(())
    }

    fn epochs(&self, id: Uuid) -> Vec<i32> {
        let topic = self.image.topic_by_id(id).unwrap();
        topic
            .partitions
            .iter()
            .map(|it| it.leader_epoch.0)
            .collect()
    }

    fn start(&mut self, ids: &[Uuid], mode: PromotionMode) -> Uuid {
        let mirror = name();
        let topic_ids = ids.to_vec();
        self.change(Change::StartPromotion {
            mirror,
            topic_ids,
            mode,
            now_ms: 1,
        })
        .unwrap();
        self.image
            .mirrors
            .topic(ids[0])
            .unwrap()
            .promotion
            .as_ref()
            .unwrap()
            .id
    }

    fn stop(&mut self, promotion_id: Uuid) {
        self.change(Change::Stop {
            promotion_id,
            is_stopped: true,
        })
        .unwrap();
    }

    /// The coordinator has seen these topics end at 10.
    fn seen(&self, promotion_id: Uuid, ids: &[Uuid], source_end: i64) -> Change {
        let end = |leader_epoch| Promoted {
            end: 10,
            source_end,
            leader_epoch,
            ..Default::default()
        };
        let topics = ids.iter().map(|&topic_id| PromotedTopic {
            topic_id,
            partitions: self.epochs(topic_id).into_iter().map(end).collect(),
        });
        Change::Promote {
            promotion_id,
            topics: topics.collect(),
            now_ms: 2,
        }
    }

    fn force(&mut self, ids: &[Uuid]) {
        let id = self.start(ids, PromotionMode::Forced);
        self.change(self.seen(id, ids, 15)).unwrap();
    }
}

#[test]
fn a_mirror_needs_a_file_name_a_source_and_the_level() {
    let (mut cluster, ..) = mirrored();
    for bad in ["", "../x", "a/b", ".a", &"a".repeat(201)] {
        assert_eq!(cluster.change(create(bad, "old:9092")), INVALID);
    }
    for bad in [" ", &"a".repeat(40_000)] {
        assert_eq!(cluster.change(create("other", bad)), INVALID);
    }
    assert_eq!(
        cluster.change(create("move", "x:1")),
        Err(ErrorCode::DuplicateResource)
    );
    for other in ["cluster", "re-created"] {
        assert_eq!(
            cluster.change(identify(other)),
            Err(ErrorCode::InconsistentClusterId)
        );
    }
}

#[test]
fn a_forced_promotion_notes_a_divergence_unless_the_copy_has_grown_since() {
    for (end, diverged_at) in [(10, 4), (9, -1)] {
        let (mut cluster, topic_id, _) = mirrored();
        let diverge = Change::Diverge {
            topic_id,
            partition: 0,
            leader_epoch: -1,
            offsets: crate::mirror::OffsetRange { start: 4, end },
        };
        cluster.change(diverge).unwrap();
        cluster.force(&[topic_id]);
        let promoted = cluster.image.mirrors.promoted(topic_id, 0).unwrap();
        assert_eq!((promoted.end, promoted.diverged_at), (10, diverged_at));
    }
}

#[test]
fn only_the_first_mirror_moves_the_producer_ids() {
    let (mut cluster, ..) = mirrored();
    let (block, _) = allocate_producer_ids(&cluster.image, None).unwrap();
    assert!((FIRST_UNIQUE_ID..1 << 53).contains(&block.start));
    cluster.change(create("other", "x:1")).unwrap();
    assert_eq!(cluster.image.next_producer_id, block.start);
}

#[test]
fn an_existing_or_internal_topic_is_not_taken() {
    let (mut cluster, ..) = mirrored();
    assert_eq!(cluster.change(add("t")), Err(ErrorCode::TopicAlreadyExists));
    assert_eq!(cluster.change(add("__consumer_offsets")), INVALID);
}

#[test]
fn leader_epochs_stay_above_those_of_the_source() {
    let (mut cluster, topic_id, _) = mirrored();
    let raise = |source_epoch| Change::RaiseEpoch {
        topic_id,
        partition: 0,
        source_epoch,
    };
    cluster.change(raise(106)).unwrap();
    assert_eq!(cluster.epochs(topic_id), [107]);
    cluster.change(raise(107)).unwrap();
    cluster
        .change(Change::AddPartitions {
            topic_id,
            source_epochs: vec![0, 3],
        })
        .unwrap();
    assert_eq!(cluster.epochs(topic_id), [207, 103]);
    assert_eq!(cluster.change(raise(i32::MAX)), INVALID);
}

#[test]
fn partitions_and_configs_follow_the_source_until_the_promotion() {
    let (mut cluster, topic_id, _) = mirrored();
    let growth = [Growth {
        topic: "a".to_owned(),
        partitions: 2,
        assignments: None,
    }];
    let configure = |value: &str| Change::SetConfigs {
        topic_id,
        configs: vec![ConfigValue {
            key: "retention.ms".to_owned(),
            value: Some(value.into()),
        }],
    };
    assert!(create_partitions(&cluster.image, &growth)[0].is_err());
    cluster.change(configure("5")).unwrap();
    cluster.force(&[topic_id]);
    assert!(create_partitions(&cluster.image, &growth)[0].is_ok());
    assert_eq!(cluster.change(configure("6")), INVALID);
    assert_eq!(&*cluster.image.configs.of_topic("a")["retention.ms"], "5");
}

#[test]
fn a_failure_stops_one_partition_until_the_mirror_is_resumed() {
    let (mut cluster, topic_id, other) = mirrored();
    let fail = |leader_epoch| Change::Fail {
        topic_id,
        partition: 0,
        leader_epoch,
        cause: name(),
    };
    cluster
        .change(Change::Verify {
            topic_id,
            partition: 0,
            leader_epoch: 107,
        })
        .unwrap();
    assert_eq!(cluster.change(fail(106)), Err(ErrorCode::FencedLeaderEpoch));
    cluster.change(fail(107)).unwrap();
    assert_eq!(
        [topic_id, other].map(|it| cluster.image.mirrors.is_fetching(it, 0)),
        [false, true]
    );
    cluster.change(Change::Resume { mirror: name() }).unwrap();
    assert!(cluster.image.mirrors.is_fetching(topic_id, 0));
    assert!(
        !cluster
            .image
            .mirrors
            .partition(topic_id, 0)
            .unwrap()
            .is_verified
    );
}

#[test]
fn a_planned_promotion_opens_all_its_topics_at_the_ends_of_the_source() {
    let (mut cluster, a, b) = mirrored();
    let id = cluster.start(&[a, b], PromotionMode::Confirmed);
    let while_copying = cluster.seen(id, &[a, b], 10);
    assert_eq!(cluster.change(while_copying.clone()), STALE);
    cluster.stop(id);
    assert_eq!(cluster.change(while_copying), STALE);
    assert_eq!(cluster.change(cluster.seen(id, &[a], 10)), STALE);
    assert_eq!(cluster.change(cluster.seen(id, &[a, b], 11)), INVALID);
    cluster.change(cluster.seen(id, &[a, b], 10)).unwrap();
    for topic in [a, b] {
        assert_eq!(cluster.image.mirrors.state(topic), TopicState::Writable);
        assert_eq!(
            cluster
                .image
                .mirrors
                .promoted(topic, 0)
                .unwrap()
                .leader_epoch,
            109
        );
        assert_eq!(cluster.epochs(topic), [109]);
    }
}

#[test]
fn a_cancelled_promotion_cannot_finish_and_remembers_its_fence() {
    let (mut cluster, a, b) = mirrored();
    let id = cluster.start(&[a, b], PromotionMode::Fenced);
    cluster.stop(id);
    assert_eq!(cluster.change(Change::FenceRemoved { topic_id: b }), STALE);
    cluster
        .change(Change::CancelPromotion {
            mirror: name(),
            topic_ids: vec![a],
        })
        .unwrap();
    assert_eq!(cluster.change(cluster.seen(id, &[a, b], 10)), STALE);
    assert!(cluster.image.mirrors.is_fetching(b, 0));
    assert!(cluster.image.mirrors.topic(b).unwrap().fences_source);
    cluster
        .change(Change::FenceRemoved { topic_id: b })
        .unwrap();
    assert!(!cluster.image.mirrors.topic(b).unwrap().fences_source);
}

#[test]
fn force_concerns_only_the_named_topics_and_notes_the_loss() {
    let (mut cluster, a, b) = mirrored();
    cluster.start(&[a, b], PromotionMode::Confirmed);
    cluster.force(&[a]);
    let promoted = cluster.image.mirrors.promoted(a, 0).unwrap();
    assert_eq!(promoted.end..promoted.source_end, 10..15);
    assert!(cluster.image.mirrors.is_fetching(b, 0));
}

#[test]
fn deleting_a_mirror_deletes_no_topic_and_opens_none() {
    let (mut cluster, a, b) = mirrored();
    assert_eq!(cluster.change(Change::Delete { mirror: name() }), INVALID);
    cluster.force(&[a, b]);
    cluster.change(Change::Delete { mirror: name() }).unwrap();
    assert!(cluster.image.mirrors.is_empty() && cluster.image.mirrors.promoted(a, 0).is_some());
    assert_eq!(cluster.image.topics.len(), 3);
}

#[test]
fn a_promoted_topic_is_copied_again_only_on_request() {
    let (mut cluster, a, b) = mirrored();
    cluster.force(&[a, b]);
    cluster.commit(vec![RemoveTopicRecord { topic_id: a }.into()]);
    assert_eq!(cluster.change(add("a")), INVALID);
    let again = Change::CopyAgain {
        mirror: name(),
        topic_id: b,
    };
    for change in [again.clone(), add("b"), again] {
        cluster.change(change).unwrap();
    }
    assert_ne!(cluster.image.topic("b").unwrap().id, b);
}

#[test]
fn a_fenced_topic_becomes_a_copy_only_of_the_cluster_that_fenced_it() {
    let (mut cluster, copy, _) = mirrored();
    let reverse = Change::Reverse {
        mirror: name(),
        topic_id: TOPIC,
        source_topic_id: Uuid::max(),
    };
    let unfence = |id: &str| Change::Unfence {
        topic_ids: vec![TOPIC],
        cluster_id: id.to_owned(),
    };
    assert_eq!(cluster.change(fence(copy, "old")), INVALID);
    assert_eq!(cluster.change(reverse.clone()), STALE);
    cluster.change(fence(TOPIC, "third")).unwrap();
    cluster.change(unfence("old")).unwrap();
    assert_eq!(cluster.change(fence(TOPIC, "old")), INVALID);
    assert_eq!(cluster.change(reverse.clone()), STALE);
    for change in [unfence(""), fence(TOPIC, "old"), reverse, unfence("old")] {
        cluster.change(change).unwrap();
    }
    assert_eq!(cluster.change(unfence("")), INVALID);
    assert_eq!(cluster.image.mirrors.state(TOPIC), TopicState::Copying);
    assert_eq!(cluster.epochs(TOPIC), [4]);
}

#[test]
fn a_promotion_does_not_put_back_a_fence_that_a_person_removed() {
    let (mut cluster, ..) = mirrored();
    let unfence = |id: &str| Change::Unfence {
        topic_ids: vec![TOPIC],
        cluster_id: id.to_owned(),
    };
    cluster.change(fence(TOPIC, "standby")).unwrap();
    cluster.change(unfence("")).unwrap();
    assert_eq!(cluster.change(fence(TOPIC, "standby")), INVALID);
    assert_eq!(cluster.image.mirrors.state(TOPIC), TopicState::Writable);
    // The promotion is cancelled and started again.
    cluster.change(unfence("standby")).unwrap();
    cluster.change(fence(TOPIC, "standby")).unwrap();
    assert_eq!(cluster.image.mirrors.state(TOPIC), TopicState::Fenced);
}

#[test]
fn a_restored_standby_is_paused_and_read_only() {
    let (mut old, a, b) = mirrored();
    old.start(&[a], PromotionMode::Fenced);
    old.force(&[b]);
    old.change(fence(TOPIC, "old")).unwrap();
    let backup = Backup {
        image: old.image,
        ..Backup::default()
    };
    let [first, second] = [1, 2].map(|random| {
        let mut new = Cluster::new(1, &[]);
        let phase = Phase::Restoring as i8;
        let restore = Some(Restore::default());
        let bucket = BucketRecord {
            phase,
            restore,
            ..BucketRecord::default()
        };
        new.commit(vec![
            RemoveTopicRecord { topic_id: TOPIC }.into(),
            bucket.into(),
        ]);
        while new.image.tier.phase() == Some(Phase::Restoring) {
            new.commit(next_entry(&new.image, &backup, &[], Uuid::from_u128(random)).unwrap());
            let states = [a, b, TOPIC].map(|it| new.image.mirrors.state(it));
            assert_eq!(
                states,
                [
                    TopicState::Copying,
                    TopicState::Writable,
                    TopicState::Fenced
                ]
            );
            assert!(new.image.mirrors.get("move").unwrap().is_paused);
        }
        assert!(!new.image.mirrors.topic(a).unwrap().fences_source);
        new.image.next_producer_id
    });
    assert!(backup.image.next_producer_id < first && first != second);
}

#[test]
fn a_client_changes_the_cleanup_of_a_copy_only_after_its_promotion() {
    let (mut cluster, a, _) = mirrored();
    let resource = crate::ConfigResource::topic(&*cluster.image.topic_by_id(a).unwrap().name);
    let is_allowed = |cluster: &Cluster, key: &str| {
        let record = crate::records::ConfigRecord {
            key: key.to_owned(),
            ..Default::default()
        };
        super::check_client_configs(&cluster.image, &resource, &[record.into()]).is_ok()
    };
    assert!(is_allowed(&cluster, "min.insync.replicas"));
    assert!(!is_allowed(&cluster, "cleanup.policy"));
    cluster.force(&[a]);
    assert!(is_allowed(&cluster, "cleanup.policy"));
}
