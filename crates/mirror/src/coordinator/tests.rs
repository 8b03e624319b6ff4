//! The pure parts of the coordinator, on a topic `t` with one partition and ten records.

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use crate::{ConfigRule, config_rule};
use odradek_config::{Config, topic::TOPIC_KEYS};
use odradek_metadata::{
    ConfigMap, MetadataImage,
    decide::mirror::access::fence,
    loss::{Cause, Loss},
    mirror::{MirrorPartitionRecord, MirrorRecord, MirrorTopicRecord, Promotion, TopicState},
    records::{PartitionRecord, Record, TopicRecord},
};
use odradek_protocol::{
    acl::{ALLOW, PREFIXED},
    messages::{
        create_acls::AclCreation,
        describe_configs::DescribeConfigsResourceResult,
        mirror::{MirrorTopicStatus, promotion as mode, state},
        mirror_progress::{OpenTransaction, PartitionProgress},
    },
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    configs::{SET_ON_TOPIC, compare},
    discovery::{TopicAction, topic_action},
    fence::acl_for,
    findings::{Findings, problem},
    lag::Lags,
    observation::{Observation, SourcePartition, SourceTopic, Standing, StoredMirror},
    promotion::{PromotionStep, QUIET_TIME, QuietTimer, finish, planned},
    status,
};

const OURS: Uuid = Uuid::from_u128(7);
const THEIRS: Uuid = Uuid::from_u128(8);

/// The reason of the blocker, and the accident.
type Accident = (&'static str, fn(&mut Observation));

const NOT_IN_SYNC: [Accident; 13] = [
    ("Down", |it| it.source = Err(problem("Down", ""))),
    ("SourceTopicMissing", |it| {
        it.source.as_mut().unwrap().clear();
    }),
    ("SourceTopicRecreated", |it| source(it).id = Uuid::max()),
    ("PartitionCount", |it| {
        source(it).partitions.push(ending_at(0));
    }),
    ("SourceLeaderUnavailable", |it| {
        there(it).high_watermark = None;
    }),
    ("Lagging", |it| *there(it) = ending_at(11)),
    ("AheadOfSource", |it| *there(it) = ending_at(9)),
    ("LeaderUnavailable", |it| it.reports.clear()),
    ("LeaderUnavailable", |it| here(it).leader_epoch -= 1),
    ("FetchFailed", |it| here(it).problem.push_str("refused")),
    ("Verifying", |it| here(it).is_verified = false),
    ("PartitionFailed", |it| {
        let loss = Loss {
            cause: Cause::Corruption,
            ..Default::default()
        };
        let losses = vec![loss];
        apply(
            it,
            PartitionRecord {
                losses,
                ..partition()
            },
        );
    }),
    ("PartitionFailed", |it| {
        let failure = Some("diverged".to_owned());
        apply(
            it,
            MirrorPartitionRecord {
                topic_id: OURS,
                failure,
                ..Default::default()
            },
        );
    }),
];

const NOT_FINAL: [Accident; 4] = [
    ("SourceUnderReplicated", |it| there(it).is_isr_full = false),
    ("SourceUncommitted", |it| there(it).log_end = Some(11)),
    ("SourceUncommitted", |it| there(it).log_end = None),
    ("OpenTransaction", |it| {
        here(it).open_transactions.push(OpenTransaction::default());
    }),
];

fn in_sync() -> Observation {
    let mirror = MirrorRecord {
        name: "m".into(),
        source_cluster_id: "source".into(),
        ..Default::default()
    };
    let source = SourceTopic {
        id: THEIRS,
        partitions: vec![ending_at(10)],
        ..Default::default()
    };
    let report = PartitionProgress {
        leader_epoch: 100,
        high_watermark: 10,
        source_end: 10,
        is_verified: true,
        is_settled: true,
        ..Default::default()
    };
    let mut seen = Observation {
        stored: StoredMirror {
            image: Arc::new(MetadataImage::default()),
            mirror: Arc::new(mirror.clone()),
        },
        source: Ok([("t".to_owned(), source)].into()),
        reports: [((OURS, 0), report)].into(),
        asked_again: BTreeSet::new(),
    };
    apply(&mut seen, mirror);
    apply(
        &mut seen,
        TopicRecord {
            name: "t".into(),
            topic_id: OURS,
        },
    );
    apply(&mut seen, partition());
    apply(&mut seen, record(TopicState::Copying));
    seen
}

fn partition() -> PartitionRecord {
    PartitionRecord {
        topic_id: OURS,
        replicas: vec![0],
        directories: vec![Uuid::nil()],
        isr: vec![0],
        leader_epoch: 100,
        ..Default::default()
    }
}

fn stopped() -> Observation {
    let mut seen = in_sync();
    let mut topic = record(TopicState::Draining);
    topic.promotion = Some(Promotion {
        is_stopped: true,
        ..Default::default()
    });
    apply(&mut seen, topic);
    seen
}

fn record(state: TopicState) -> MirrorTopicRecord {
    MirrorTopicRecord {
        topic_id: OURS,
        state,
        mirror: "m".into(),
        source_topic_id: THEIRS,
        ..Default::default()
    }
}

fn ending_at(end: i64) -> SourcePartition {
    SourcePartition {
        is_isr_full: true,
        high_watermark: Some(end),
        log_end: Some(end),
        ..Default::default()
    }
}

fn apply(seen: &mut Observation, record: impl Into<Record>) {
    Arc::make_mut(&mut seen.stored.image)
        .apply(record.into(), 1)
        .unwrap();
}

fn source(seen: &mut Observation) -> &mut SourceTopic {
    seen.source.as_mut().unwrap().get_mut("t").unwrap()
}

fn there(seen: &mut Observation) -> &mut SourcePartition {
    &mut source(seen).partitions[0]
}

fn here(seen: &mut Observation) -> &mut PartitionProgress {
    seen.reports.get_mut(&(OURS, 0)).unwrap()
}

/// The step at the second of two observations.
fn step(first: &Observation, second: &Observation) -> PromotionStep {
    let mut quiet = QuietTimer::default();
    let now = Instant::now();
    planned(first, &first.stored.topics(), &mut quiet, now);
    planned(
        second,
        &second.stored.topics(),
        &mut quiet,
        now + QUIET_TIME,
    )
}

fn reasons(step: PromotionStep) -> Vec<String> {
    let PromotionStep::Wait(blockers) = step else {
        panic!("{step:?}")
    };
    blockers
        .into_values()
        .flatten()
        .map(|it| it.reason)
        .collect()
}

#[test]
fn in_sync_needs_evidence_for_every_partition_and_topic() {
    let without_offsets = status::observed(&in_sync(), &[], &Lags::default(), Instant::now());
    assert_eq!(without_offsets.state, state::COPYING);
    let groups = Findings {
        with_offsets: [OURS].into(),
        ..Default::default()
    };
    let state_of = |seen: &Observation| {
        status::observed(seen, &[&groups], &Lags::default(), Instant::now()).state
    };
    assert_eq!(state_of(&in_sync()), state::IN_SYNC);
    assert_eq!(status::stored(&in_sync().stored).state, state::UNKNOWN);
    let no_fetch: Accident = ("no fetch yet", |it| here(it).source_end = -1);
    let new_topic: Accident = ("a new topic", |it| {
        it.source
            .as_mut()
            .unwrap()
            .insert("u".into(), SourceTopic::default());
    });
    for (name, accident) in NOT_IN_SYNC.into_iter().chain([new_topic, no_fetch]) {
        let mut seen = in_sync();
        accident(&mut seen);
        assert_ne!(state_of(&seen), state::IN_SYNC, "{name}");
    }
}

#[test]
fn each_accident_blocks_a_planned_promotion_before_and_after_the_stop() {
    assert_eq!(step(&in_sync(), &in_sync()), PromotionStep::Stop);
    assert!(matches!(
        step(&stopped(), &stopped()),
        PromotionStep::Promote(_)
    ));
    for (reason, accident) in NOT_IN_SYNC.into_iter().chain(NOT_FINAL) {
        let mut before = in_sync();
        let mut after = stopped();
        accident(&mut before);
        accident(&mut after);
        assert_eq!(reasons(step(&before, &before)), [reason]);
        match reason {
            "Lagging" | "Verifying" => assert_eq!(step(&after, &after), PromotionStep::Resume),
            _ => assert_eq!(reasons(step(&after, &after)), [reason]),
        }
    }
}

#[test]
fn a_copy_that_keeps_up_with_a_running_producer_is_not_promoted() {
    let mut later = in_sync();
    *there(&mut later) = ending_at(11);
    here(&mut later).high_watermark = 11;
    assert_eq!(reasons(step(&in_sync(), &later)), ["SourceNotQuiet"]);
}

#[test]
fn a_forced_promotion_needs_only_our_leaders_and_names_its_losses() {
    let mut seen = stopped();
    seen.source = Err(problem("Down", ""));
    here(&mut seen).source_end = 15;
    here(&mut seen).open_transactions.push(OpenTransaction {
        producer_id: 3,
        first_offset: 8,
    });
    let PromotionStep::Promote(topics) = finish(&seen, &seen.stored.topics()) else {
        panic!("blocked")
    };
    let noted = &topics[0].partitions[0];
    assert_eq!(
        (noted.end, noted.source_end, noted.aborted[0].first_offset),
        (10, 15, 8)
    );
    here(&mut seen).is_settled = false;
    assert_eq!(
        reasons(finish(&seen, &seen.stored.topics())),
        ["Replicating"]
    );
}

#[test]
fn the_lag_in_time_is_the_age_of_the_last_reached_end_and_grows_in_an_outage() {
    let mut seen = in_sync();
    let mut lags = Lags::default();
    let start = Instant::now();
    let looks = [
        (Some(20), 10),
        (Some(30), 20),
        (Some(40), 25),
        (Some(40), 40),
        (None, 40),
    ];
    let seconds = (0..).zip(looks).map(|(second, (source_end, end))| {
        let now = start + Duration::from_secs(second);
        there(&mut seen).high_watermark = source_end;
        here(&mut seen).high_watermark = end;
        lags.note(&seen, now);
        lags.of(OURS, now).map(|it| it.as_secs())
    });
    assert_eq!(
        seconds.collect::<Vec<_>>(),
        [None, Some(1), Some(2), Some(0), Some(1)]
    );
}

#[test]
fn an_outage_is_a_problem_while_a_topic_waits_to_become_a_copy_again() {
    for (topic_state, problems) in [(TopicState::Writable, 0), (TopicState::Fenced, 1)] {
        let mut seen = in_sync();
        let mut mirror = MirrorRecord::clone(&seen.stored.mirror);
        mirror.settings.topics = vec!["t".to_owned()];
        apply(&mut seen, mirror);
        let mut topic = record(topic_state);
        topic.fenced_by = seen.stored.mirror.source_cluster_id.clone();
        apply(&mut seen, topic);
        seen.source = Err(problem("Down", ""));
        let status = status::observed(&seen, &[], &Lags::default(), Instant::now());
        assert_eq!(status.problems.len(), problems);
        assert_eq!(status.state == state::PROMOTED, problems == 0);
    }
}

#[test]
fn only_a_planned_switch_turns_our_topic_into_a_copy() {
    let fate_of = |fenced_by: &str, state, promotion, source_topic_id| {
        let mut seen = in_sync();
        let mut topic = record(TopicState::Fenced);
        topic.mirror = String::new();
        topic.fenced_by = fenced_by.into();
        apply(&mut seen, topic);
        let as_copy = Some(MirrorTopicStatus {
            source_topic_id,
            state,
            promotion,
            ..Default::default()
        });
        topic_action(
            &seen.stored,
            "t",
            &SourceTopic {
                as_copy,
                ..Default::default()
            },
        )
    };
    assert_eq!(
        fate_of("source", state::PROMOTED, mode::FENCED, OURS),
        TopicAction::Reverse(OURS)
    );
    assert_eq!(
        fate_of("source", state::PROMOTING, mode::FENCED, OURS),
        TopicAction::Outgoing
    );
    for (by, mode, id) in [
        ("third", mode::FENCED, OURS),
        ("source", mode::FORCED, OURS),
        ("source", mode::FENCED, THEIRS),
    ] {
        assert!(
            matches!(fate_of(by, state::PROMOTED, mode, id), TopicAction::Skip(_)),
            "{by} {mode}"
        );
    }
}

#[test]
fn a_fence_is_never_the_first_acl_of_a_topic() {
    let present = [AclCreation {
        resource_pattern_type: PREFIXED,
        permission_type: ALLOW,
        ..fence("ord")
    }];
    assert_eq!(acl_for("orders", Some(&present)), Ok(fence("orders")));
    assert!(
        acl_for("pay", Some(&present))
            .unwrap_err()
            .message
            .contains("lock out")
    );
    assert!(
        acl_for("pay", None)
            .unwrap_err()
            .message
            .contains("no authorizer")
    );
}

#[test]
fn configs_follow_the_source_except_those_about_our_brokers() {
    const DEFAULT: i8 = 5;
    let source = [
        ("cleanup.policy", "delete", DEFAULT),
        ("leader.racks", "", DEFAULT),
        ("local.retention.ms", "-2", DEFAULT),
        ("message.downconversion.enable", "false", SET_ON_TOPIC),
        ("message.format.version", "2.8-IV1", DEFAULT),
        ("min.insync.replicas", "3", SET_ON_TOPIC),
        ("replication.path", "bucket", SET_ON_TOPIC),
        ("retention.ms", "-1", DEFAULT),
        ("segment.bytes", "14", SET_ON_TOPIC),
        ("segment.ms", "9", DEFAULT),
    ];
    let source = source.map(
        |(name, value, config_source)| DescribeConfigsResourceResult {
            name: name.into(),
            value: Some(value.into()),
            config_source,
            ..Default::default()
        },
    );
    let here = ConfigMap::from_iter(
        [
            "leader.racks",
            "local.retention.ms",
            "min.insync.replicas",
            "segment.ms",
        ]
        .map(|it| (it, "2")),
    );
    let found = compare(
        &source,
        &here,
        &Config::for_test(Path::new("/data"), "").topic_defaults,
    );
    let changes: Vec<_> = found
        .changes
        .iter()
        .map(|it| (&*it.key, it.value.as_deref()))
        .collect();
    assert_eq!(
        changes,
        [("retention.ms", Some("-1")), ("segment.ms", None)]
    );
    assert_eq!(
        found.unsupported,
        ["message.downconversion.enable=false", "segment.bytes=14"]
    );
}

#[test]
fn a_local_config_stays_if_it_agrees_with_the_source() {
    let source = [
        ("compression.type", "zstd", 5),
        ("local.retention.ms", "100", SET_ON_TOPIC),
        ("retention.ms", "300", SET_ON_TOPIC),
    ];
    let source = source.map(|(name, value, from)| DescribeConfigsResourceResult {
        name: name.into(),
        value: Some(value.into()),
        config_source: from,
        ..Default::default()
    });
    let defaults = Config::for_test(Path::new("/data"), "").topic_defaults;
    for (local, changed) in [("200", None), ("700", Some("local.retention.ms"))] {
        let here = ConfigMap::from_iter([
            ("compression.type", "zstd"),
            ("local.retention.ms", local),
            ("retention.ms", "300"),
        ]);
        let found = compare(&source, &here, &defaults).changes;
        let keys: Vec<_> = found.iter().map(|it| it.key.as_str()).collect();
        assert_eq!(keys, changed.as_slice());
    }
}

#[test]
fn every_topic_key_has_a_rule() {
    for key in TOPIC_KEYS {
        assert_ne!(
            config_rule(key.name, true),
            ConfigRule::Unsupported,
            "{}",
            key.name
        );
    }
}

#[test]
fn in_sync_needs_recent_rounds_that_have_copied_the_configs_and_the_acls() {
    let mut seen = in_sync();
    let now = Instant::now();
    Arc::make_mut(&mut seen.stored.mirror).settings.copies_acls = true;
    let state_after = |accident: fn(&mut Findings), seconds| {
        let mut round = Findings {
            with_offsets: [OURS].into(),
            with_access: true,
            valid_until: Some(now),
            ..Default::default()
        };
        accident(&mut round);
        status::observed(
            &seen,
            &[&round],
            &Lags::default(),
            now + Duration::from_secs(seconds),
        )
        .state
    };
    assert_eq!(state_after(|_| {}, 0), state::IN_SYNC);
    assert_eq!(state_after(|_| {}, 1), state::COPYING);
    assert_eq!(state_after(|it| it.with_access = false, 0), state::COPYING);
    assert_eq!(
        state_after(|it| it.add("t", problem("Refused", "a config")), 0),
        state::COPYING
    );
}

#[test]
fn the_active_cluster_copies_a_topic_of_its_standby_only_if_it_has_records() {
    let mut active = in_sync();
    let mut original = record(TopicState::Writable);
    original.mirror = String::new();
    apply(&mut active, original);
    let is_copied = |stored, standing, end| {
        let source = SourceTopic {
            standing,
            partitions: vec![ending_at(end)],
            ..SourceTopic::default()
        };
        topic_action(stored, "new", &source) == TopicAction::Create
    };
    assert!(!is_copied(&active.stored, Standing::Active, 0));
    assert!(is_copied(&active.stored, Standing::Active, 1));
    assert!(!is_copied(&active.stored, Standing::Arriving, 1));
    assert!(is_copied(&active.stored, Standing::Unpaired, 0));
}

#[test]
fn a_topic_that_the_source_has_taken_over_must_be_selected() {
    for (pattern, is_problem) in [("t", false), ("other", true)] {
        let mut seen = in_sync();
        let mut mirror = MirrorRecord::clone(&seen.stored.mirror);
        mirror.settings.topics = vec![pattern.to_owned()];
        apply(&mut seen, mirror);
        let mut topic = record(TopicState::Fenced);
        topic.fenced_by = seen.stored.mirror.source_cluster_id.clone();
        apply(&mut seen, topic);
        let status = status::observed(&seen, &[], &Lags::default(), Instant::now());
        let mut reasons = status.problems.iter().map(|it| it.reason.as_str());
        assert_eq!(reasons.any(|it| it == "FencedTopicNotSelected"), is_problem);
    }
}
