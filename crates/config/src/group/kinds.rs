//! The broker's settings for all consumer groups, and for all share groups.
//!
//! Kafka does not start with an unknown assignor or with keys that contradict each other. Released
//! versions of this broker do, so these findings are warnings.

use std::time::Duration;

use odradek_protocol::records::Compression;

use super::keys::{GROUP_KEYS, GroupKey, HEARTBEATS_AND_SESSIONS};
use crate::{
    problem::{Warning, place},
    settings::Settings,
};

const PROTOCOLS: &str = "group.coordinator.rebalance.protocols";
const ASSIGNORS: &str = "group.consumer.assignors";
const MIGRATION: &str = "group.consumer.migration.policy";

/// Groups with the consumer protocol.
#[derive(Debug, Clone)]
pub struct ConsumerGroups {
    /// Whether `group.coordinator.rebalance.protocols` has `consumer`.
    pub enabled: bool,
    /// `group.consumer.max.size`.
    pub members_max: usize,
    /// `group.consumer.assignors`: `uniform`, `range` or both. The first one is the default.
    pub assignors: Vec<String>,
    /// `group.consumer.migration.policy`.
    pub migration: MigrationPolicy,
}

/// How a group with members may change its protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// In both directions.
    #[default]
    Bidirectional,
    /// Only from classic to consumer.
    Upgrade,
    /// Only from consumer to classic.
    Downgrade,
    /// Not at all.
    Disabled,
}

/// Share groups and the topic that keeps their state.
#[derive(Debug, Clone)]
pub struct ShareGroups {
    /// `group.share.max.size`.
    pub members_max: usize,
    /// `group.share.max.share.sessions`.
    pub sessions_max: usize,
    /// `share.coordinator.state.topic.num.partitions`.
    pub topic_partitions: i32,
    /// `share.coordinator.state.topic.replication.factor`.
    pub topic_replication_factor: i16,
    /// `share.coordinator.state.topic.min.isr`.
    pub topic_min_in_sync: i32,
    /// `share.coordinator.state.topic.segment.bytes`.
    pub topic_segment_bytes: u32,
    /// `share.coordinator.state.topic.compression.codec`.
    pub compression: Compression,
    /// `share.coordinator.write.timeout.ms`.
    pub write_timeout: Duration,
    /// `share.coordinator.load.buffer.size`.
    pub load_bytes: u32,
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: u32,
    /// `share.coordinator.state.topic.prune.interval.ms`.
    pub prune_interval: Duration,
    /// `errors.deadletterqueue.topic.name.prefix`.
    pub dead_letter_prefix: String,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub dead_letter_auto_create: bool,
}

impl ConsumerGroups {
    pub(crate) fn new(settings: &Settings) -> Self {
        let mut assignors = Vec::new();
        for name in settings.list(ASSIGNORS).filter_map(assignor) {
            if !assignors.contains(&name) {
                assignors.push(name);
            }
        }
        if assignors.is_empty() {
            assignors = vec!["uniform", "range"];
        }
        Self {
            enabled: has_protocol(settings, "consumer"),
            members_max: settings.number("group.consumer.max.size"),
            assignors: assignors.into_iter().map(str::to_owned).collect(),
            migration: MigrationPolicy::read(settings).unwrap_or_default(),
        }
    }
}

fn has_protocol(settings: &Settings, name: &str) -> bool {
    settings
        .list(PROTOCOLS)
        .any(|it| it.eq_ignore_ascii_case(name))
}

/// The short name of an assignor that this broker has.
fn assignor(name: &str) -> Option<&'static str> {
    match name {
        "uniform" | "org.apache.kafka.coordinator.group.assignor.UniformAssignor" => {
            Some("uniform")
        }
        "range" | "org.apache.kafka.coordinator.group.assignor.RangeAssignor" => Some("range"),
        _ => None,
    }
}

impl MigrationPolicy {
    fn read(settings: &Settings) -> Option<Self> {
        match settings.text(MIGRATION)?.to_ascii_lowercase().as_str() {
            "bidirectional" => Some(Self::Bidirectional),
            "upgrade" => Some(Self::Upgrade),
            "downgrade" => Some(Self::Downgrade),
            "disabled" => Some(Self::Disabled),
            _ => None,
        }
    }

    /// Whether a classic group may become a consumer group.
    pub const fn allows_upgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    /// Whether a consumer group may become a classic group.
    pub const fn allows_downgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

impl ShareGroups {
    pub(crate) fn new(settings: &Settings) -> Self {
        let codec = settings.number("share.coordinator.state.topic.compression.codec");
        let prefix = settings.text("errors.deadletterqueue.topic.name.prefix");
        Self {
            members_max: settings.number("group.share.max.size"),
            sessions_max: settings.number("group.share.max.share.sessions"),
            topic_partitions: settings.number("share.coordinator.state.topic.num.partitions"),
            topic_replication_factor: settings
                .number("share.coordinator.state.topic.replication.factor"),
            topic_min_in_sync: settings.number("share.coordinator.state.topic.min.isr"),
            topic_segment_bytes: settings.number("share.coordinator.state.topic.segment.bytes"),
            compression: Compression::from_code(codec).unwrap_or(Compression::None),
            write_timeout: settings.milliseconds("share.coordinator.write.timeout.ms"),
            load_bytes: settings.number("share.coordinator.load.buffer.size"),
            updates_per_snapshot: settings
                .number("share.coordinator.snapshot.update.records.per.snapshot"),
            prune_interval: settings
                .milliseconds("share.coordinator.state.topic.prune.interval.ms"),
            dead_letter_prefix: prefix.unwrap_or_default().to_owned(),
            dead_letter_auto_create: settings
                .boolean("errors.deadletterqueue.auto.create.topics.enable"),
        }
    }
}

/// The values that the broker cannot obey, or that contradict each other.
pub(crate) fn warnings(settings: &Settings) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut warn = |key: &str, what: &str| {
        let place = place(settings.origin(key), key);
        let what = what.to_owned();
        warnings.push(Warning { place, what });
    };
    if settings.is_written(PROTOCOLS) && has_protocol(settings, "streams") {
        warn(
            PROTOCOLS,
            "streams has no effect. Streams groups are not supported.",
        );
    }
    if settings.list(ASSIGNORS).any(|it| assignor(it).is_none()) {
        warn(
            ASSIGNORS,
            "other assignors than uniform and range are ignored",
        );
    }
    if MigrationPolicy::read(settings).is_none() {
        warn(
            MIGRATION,
            "the value is ignored; it must be bidirectional, upgrade, downgrade or disabled",
        );
    }
    for key in GROUP_KEYS {
        if let (Some(name), Some([min, max])) = (key.broker_key(), key.bound_keys())
            && !key.bounds(settings).contains(&settings.number(name))
        {
            warn(
                name,
                &format!("the value is used, but is not between {min} and {max}"),
            );
        }
    }
    for pair in HEARTBEATS_AND_SESSIONS {
        if let [Some(heartbeat), Some(session)] = pair.map(GroupKey::broker_key)
            && settings.milliseconds(session) <= settings.milliseconds(heartbeat)
        {
            warn(
                heartbeat,
                &format!("the value is not below {session}, so a third of that is used"),
            );
        }
    }
    warnings
}
