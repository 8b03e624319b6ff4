//! Topic configuration: the keys that a topic may override, their fallbacks, and the typed settings
//! of a partition's log.
//!
//! A topic's value is the first of: its own override, the matching broker key, the table's default.
//! `DescribeConfigs` reports which one applies. Overrides are stored and replicated as text.
//! [`check`] keeps bad ones out of the metadata log.

use std::collections::BTreeMap;

use odradek_metadata::{
    ConfigMap,
    decide::{
        election::ElectionRules,
        zone_configs::{BUCKET, DEFAULT_REPLICATION_PATH, LEADER_RACKS, REPLICATION_PATH},
    },
    redundancy::MinInSync,
    topic_name::is_internal,
};
use odradek_protocol::records::{Compression, TimestampType, recompress::TargetCompression};
use odradek_storage::config::{LogConfig, Retention, Tiering};

use crate::{
    settings::Settings,
    table::{Key, Kind, Status, split_list},
};

/// The key that moves the old segments of a topic to the bucket.
pub const IS_TIERED: &str = "remote.storage.enable";

/// The key with which a topic acknowledges records before they are synced.
pub const WRITE_CACHING: &str = "write.caching";

/// The key that stops all uploads of a topic.
pub const IS_COPY_DISABLED: &str = "remote.log.copy.disable";

/// The key with which a topic accepts the dead letters of share groups.
pub const TAKES_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";

/// One key a topic may set.
#[derive(Debug, Clone, Copy)]
pub struct TopicKey {
    /// Its name in the topic's configuration.
    pub name: &'static str,
    /// The source of the value if the topic does not set the key.
    pub fallback: Fallback,
}

/// The source of the value if a topic does not set a key.
#[derive(Debug, Clone, Copy)]
pub enum Fallback {
    /// The value of this broker key, which also defines the type, range and meaning.
    Broker(&'static str),
    /// No broker key exists. This is the type and the default value.
    Own(Kind, &'static str),
}

/// An invalid topic override. The client gets the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    /// No topic key has that name.
    #[error("Unknown topic config name: {name}.{hint}")]
    Unknown {
        /// The name.
        name: String,
        /// Empty, or a sentence with the name that was probably meant.
        hint: String,
    },
    /// The value does not fit the key.
    #[error("Invalid value {value:?} for {name}: it must be {expected}.")]
    Value {
        /// The key.
        name: &'static str,
        /// The value.
        value: String,
        /// A description of the legal values.
        expected: String,
    },
    /// The local retention of a tiered topic is above its whole retention.
    #[error("local.retention.{unit} ({local}) is above retention.{unit} ({whole}).")]
    LocalRetention {
        /// `ms` or `bytes`.
        unit: &'static str,
        /// The local limit; -1 for none.
        local: i64,
        /// The whole limit.
        whole: i64,
    },
    /// The minimum lag is above the maximum, so nothing would ever be compacted.
    #[error("min.compaction.lag.ms ({min_ms}) is above max.compaction.lag.ms ({max_ms}).")]
    CompactionLag {
        /// `min.compaction.lag.ms`.
        min_ms: i64,
        /// `max.compaction.lag.ms`.
        max_ms: i64,
    },
}

const fn key(name: &'static str, broker_key: &'static str) -> TopicKey {
    TopicKey {
        name,
        fallback: Fallback::Broker(broker_key),
    }
}

const fn own(name: &'static str, kind: Kind, default: &'static str) -> TopicKey {
    TopicKey {
        name,
        fallback: Fallback::Own(kind, default),
    }
}

/// Every topic key of Kafka 4.3, and those for dead letters, late uploads, zones and syncs.
pub const TOPIC_KEYS: &[TopicKey] = &[
    key("cleanup.policy", "log.cleanup.policy"),
    key("compression.gzip.level", "compression.gzip.level"),
    key("compression.lz4.level", "compression.lz4.level"),
    key("compression.type", "compression.type"),
    key("compression.zstd.level", "compression.zstd.level"),
    key("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    own(TAKES_DEAD_LETTERS, Kind::Boolean, "false"),
    key("file.delete.delay.ms", "log.segment.delete.delay.ms"),
    key("flush.messages", "log.flush.interval.messages"),
    key("flush.ms", "log.flush.interval.ms"),
    own("follower.replication.throttled.replicas", Kind::List, ""),
    key("index.interval.bytes", "log.index.interval.bytes"),
    own(LEADER_RACKS, Kind::List, ""),
    own("leader.replication.throttled.replicas", Kind::List, ""),
    key("local.retention.bytes", "log.local.retention.bytes"),
    key("local.retention.ms", "log.local.retention.ms"),
    key("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    key("max.message.bytes", "message.max.bytes"),
    key(
        "message.timestamp.after.max.ms",
        "log.message.timestamp.after.max.ms",
    ),
    key(
        "message.timestamp.before.max.ms",
        "log.message.timestamp.before.max.ms",
    ),
    key("message.timestamp.type", "log.message.timestamp.type"),
    key(
        "min.cleanable.dirty.ratio",
        "log.cleaner.min.cleanable.ratio",
    ),
    key("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    key("min.insync.replicas", "min.insync.replicas"),
    key("preallocate", "log.preallocate"),
    key("remote.copy.lag.bytes", "log.remote.copy.lag.bytes"),
    key("remote.copy.lag.ms", "log.remote.copy.lag.ms"),
    own(IS_COPY_DISABLED, Kind::Boolean, "false"),
    own("remote.log.delete.on.disable", Kind::Boolean, "false"),
    own(IS_TIERED, Kind::Boolean, "false"),
    key(REPLICATION_PATH, DEFAULT_REPLICATION_PATH),
    key("retention.bytes", "log.retention.bytes"),
    key("retention.ms", "log.retention.ms"),
    key("retention.timestamps.only", "log.retention.timestamps.only"),
    key("segment.bytes", "log.segment.bytes"),
    key("segment.index.bytes", "log.index.size.max.bytes"),
    key("segment.jitter.ms", "log.roll.jitter.ms"),
    key("segment.ms", "log.roll.ms"),
    key(
        "unclean.leader.election.enable",
        "unclean.leader.election.enable",
    ),
    key(WRITE_CACHING, "log.write.caching"),
];

impl TopicKey {
    /// Finds a topic key by its exact name.
    pub fn find(name: &str) -> Option<&'static Self> {
        TOPIC_KEYS.iter().find(|key| key.name == name)
    }

    /// The broker's key of the same meaning.
    pub fn broker_key(&self) -> Option<&'static Key> {
        match self.fallback {
            Fallback::Broker(name) => Key::find(name),
            Fallback::Own(..) => None,
        }
    }

    /// The meaning of the key, or the reason why it has no effect.
    pub fn documentation(&self) -> &'static str {
        match self.fallback {
            Fallback::Broker(name) => Key::find(name).map_or("", Key::meaning),
            Fallback::Own(..) if self.name == IS_TIERED => {
                "Whether old segments leave the local disks, and are read from the bucket. Needs \
                 tier.url. A compacted topic cannot be tiered."
            }
            Fallback::Own(..) if self.name == IS_COPY_DISABLED => {
                "Stops all uploads of the topic, also those for the backup. Tiered records stay \
                 readable, and no more segments leave the local disks."
            }
            Fallback::Own(..) if self.name.starts_with("remote.") => {
                "Allows turning remote.storage.enable off, which deletes the records that are only \
                 in the bucket."
            }
            Fallback::Own(..) if self.name == TAKES_DEAD_LETTERS => {
                "Whether share groups may write their dead letters to this topic."
            }
            Fallback::Own(..) if self.name == LEADER_RACKS => {
                "Odradek only: the racks in which the topic's leaders should be, the best first. \
                 If none has an in-sync replica, a replica in another rack leads."
            }
            Fallback::Own(..) => {
                "The throttled replicas, as partition:broker,…, or * for all. The broker key \
                 leader.replication.throttled.rate or follower.replication.throttled.rate sets the \
                 rate."
            }
        }
    }

    /// The reason why the key has no effect. `None` if it has one.
    pub fn why_ignored(&self) -> Option<&'static str> {
        match self.broker_key().map(|key| key.status) {
            Some(Status::Accepted(reason)) => Some(reason),
            _ => None,
        }
    }

    /// Type and range of its value.
    pub fn kind(&self) -> Kind {
        match self.fallback {
            Fallback::Broker(name) => Key::find(name).map_or(Kind::Text, |key| key.kind),
            Fallback::Own(kind, _) => kind,
        }
    }

    /// The default if neither the topic nor the broker sets the key.
    pub fn table_default(&self) -> Option<&'static str> {
        match self.fallback {
            Fallback::Own(_, value) => Some(value),
            Fallback::Broker(name) => Key::find(name)?.default,
        }
    }

    /// The value for a topic that does not set the key.
    pub fn default(&self, settings: &Settings) -> String {
        match self.fallback {
            Fallback::Own(_, value) => value.to_owned(),
            Fallback::Broker("log.retention.ms") => retention_ms(settings).to_string(),
            Fallback::Broker("log.roll.ms") => {
                in_hours(settings, "log.roll.ms", "log.roll.hours").to_string()
            }
            Fallback::Broker("log.roll.jitter.ms") => {
                in_hours(settings, "log.roll.jitter.ms", "log.roll.jitter.hours").to_string()
            }
            Fallback::Broker("log.flush.interval.ms") => settings
                .optional_number::<i64>("log.flush.interval.ms")
                .unwrap_or_else(|| settings.number("log.flush.scheduler.interval.ms"))
                .to_string(),
            Fallback::Broker(name) => settings.text(name).unwrap_or_default().to_owned(),
        }
    }

    /// Checks one value and puts it into the form in which it is stored.
    fn check(&'static self, value: &str) -> Result<String, TopicConfigError> {
        let refuse = |expected| TopicConfigError::Value {
            name: self.name,
            value: value.to_owned(),
            expected,
        };
        let written = split_list(value);
        let value = self.kind().canonical(value).map_err(refuse)?;
        // The order matters here, so a duplicate is a mistake.
        if self.name == LEADER_RACKS && split_list(&value).ne(written) {
            return Err(refuse("a list that names each rack once".to_owned()));
        }
        if self.name.ends_with(".replication.throttled.replicas") && !is_replica_list(&value) {
            return Err(refuse(
                "* or a list of replicas as partition:broker,partition:broker".to_owned(),
            ));
        }
        Ok(value)
    }
}

/// `*`, or replicas as `partition:broker`.
fn is_replica_list(list: &str) -> bool {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    list == "*"
        || split_list(list).all(|replica| {
            replica
                .split_once(':')
                .is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
        })
}

/// Milliseconds win over minutes, minutes over hours; every negative number means "for ever".
fn retention_ms(settings: &Settings) -> i64 {
    let minutes = || settings.optional_number::<i64>("log.retention.minutes");
    let scaled = |value: i64, unit_ms: i64| if value < 0 { -1 } else { value * unit_ms };
    settings
        .optional_number("log.retention.ms")
        .or_else(|| minutes().map(|minutes| scaled(minutes, 60_000)))
        .unwrap_or_else(|| scaled(settings.number("log.retention.hours"), 3_600_000))
}

fn in_hours(settings: &Settings, ms: &str, hours: &str) -> i64 {
    settings
        .optional_number(ms)
        .unwrap_or_else(|| settings.number::<i64>(hours) * 3_600_000)
}

/// Checks an override, and returns it in the form in which it is stored.
pub fn check(name: &str, value: &str) -> Result<String, TopicConfigError> {
    match TopicKey::find(name) {
        Some(key) => key.check(value),
        None => Err(TopicConfigError::Unknown {
            hint: nearest(name).map_or_else(String::new, |key| format!(" Did you mean {key}?")),
            name: name.to_owned(),
        }),
    }
}

/// Whether share groups may write dead letters to a topic with these overrides.
pub fn takes_dead_letters(overrides: &ConfigMap) -> bool {
    is_on(overrides, TAKES_DEAD_LETTERS)
}

/// Whether a topic with these overrides has turned on a key that no broker key can set.
pub fn is_on(overrides: &ConfigMap, key: &str) -> bool {
    overrides.get(key).is_some_and(|value| &**value == "true")
}

/// A warning, if this override asks for something that the broker does not do.
pub fn warning(name: &str, value: &str) -> Option<String> {
    let key = TopicKey::find(name)?;
    let reason = key.why_ignored()?;
    let value = key.check(value).ok()?;
    (key.table_default() != Some(value.as_str())).then(|| format!("{name} has no effect. {reason}"))
}

/// Suggests a topic key for `name`, which may have a typo or be the matching broker key.
fn nearest(name: &str) -> Option<&'static str> {
    const EDITS_MAX: usize = 2;
    let of_broker = |key: &&TopicKey| key.broker_key().is_some_and(|key| key.name == name);
    let is_near = |key: &&TopicKey| strsim::damerau_levenshtein(name, key.name) <= EDITS_MAX;
    let mut keys = TOPIC_KEYS.iter();
    let meant = keys.clone().find(of_broker).or_else(|| keys.find(is_near));
    meant.map(|key| key.name)
}

/// Suggests a broker key for `name`, which may have a typo or be the matching topic key.
pub(super) fn nearest_broker_key(name: &str) -> Option<&'static str> {
    match TopicKey::find(name) {
        Some(topic_key) => topic_key.broker_key().map(|key| key.name),
        None => Key::nearest(name),
    }
}

/// Checks that the overrides of one topic are consistent with each other.
pub fn check_together(overrides: &ConfigMap) -> Result<(), TopicConfigError> {
    let number = |name: &str| -> Option<i64> {
        let own = overrides.get(name).map(|value| &**value);
        own.or_else(|| TopicKey::find(name)?.table_default())?
            .parse()
            .ok()
    };
    for unit in ["ms", "bytes"]
        .into_iter()
        .filter(|_| is_on(overrides, IS_TIERED))
    {
        let own = |key: String| overrides.get(key.as_str())?.parse::<i64>().ok();
        let limits = own(format!("local.retention.{unit}")).zip(own(format!("retention.{unit}")));
        if let Some((local, whole @ 0..)) = limits
            && (local == -1 || whole < local)
        {
            return Err(TopicConfigError::LocalRetention { unit, local, whole });
        }
    }
    match (
        number("min.compaction.lag.ms"),
        number("max.compaction.lag.ms"),
    ) {
        (Some(min_ms), Some(max_ms)) if max_ms < min_ms => {
            Err(TopicConfigError::CompactionLag { min_ms, max_ms })
        }
        _ => Ok(()),
    }
}

/// The default values of all topic keys. They are recomputed when the broker's configuration
/// changes.
#[derive(Debug, Clone)]
pub struct TopicDefaults {
    values: BTreeMap<&'static str, String>,
    decompressed_bytes_max: u64,
}

impl TopicDefaults {
    pub(super) fn new(settings: &Settings) -> Self {
        let values = TOPIC_KEYS
            .iter()
            .map(|key| (key.name, key.default(settings)))
            .collect();
        Self {
            values,
            decompressed_bytes_max: crate::sizing::decompressed_bytes_max(settings),
        }
    }

    /// The default of a topic key; `None` when no topic key has that name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// The election rules that apply if neither the topic nor the cluster configures them.
    pub fn election_rules(&self) -> ElectionRules {
        let of_none = ConfigMap::new();
        ElectionRules {
            min_insync_replicas: self.min_insync_replicas(&of_none),
            allow_unclean: self.allows_unclean(&of_none),
        }
    }

    /// `unclean.leader.election.enable` of a topic with these overrides.
    pub fn allows_unclean(&self, overrides: &ConfigMap) -> bool {
        let merged = Merged {
            defaults: self,
            overrides,
        };
        merged.text("unclean.leader.election.enable") == "true"
    }

    /// The number of in-sync replicas that acks=all needs in a topic with these overrides.
    pub fn min_insync_replicas(&self, overrides: &ConfigMap) -> MinInSync {
        let merged = Merged {
            defaults: self,
            overrides,
        };
        merged.text("min.insync.replicas").parse().ok().into()
    }

    /// Whether a topic with these overrides asks for replication through the bucket. The caller
    /// checks that the topic is not internal, and that the cluster can relay.
    pub fn is_relayed(&self, overrides: &ConfigMap) -> bool {
        let own = overrides.get(REPLICATION_PATH).map(|value| &**value);
        own.or_else(|| self.get(REPLICATION_PATH)) == Some(BUCKET)
    }

    /// Like [`log_config`](Self::log_config), for the topic with this name. The state of
    /// transactions and groups gives the records of other topics their meaning, and a share group
    /// forgets a record once it is in a dead-letter topic. So those topics always sync.
    pub fn log_config_of(&self, name: &str, overrides: &ConfigMap) -> LogConfig {
        let topic = Merged {
            defaults: self,
            overrides,
        };
        let mut config = self.log_config(overrides);
        config.write_caching &= !is_internal(name) && topic.text(TAKES_DEAD_LETTERS) != "true";
        config
    }

    /// The log settings of a topic with these overrides. An invalid override, which [`check`] would
    /// have refused, is ignored, because a log must open with any stored values.
    pub fn log_config(&self, overrides: &ConfigMap) -> LogConfig {
        let topic = Merged {
            defaults: self,
            overrides,
        };
        let policies: Vec<_> = split_list(topic.text("cleanup.policy")).collect();
        let tiering = topic.tiering();
        LogConfig {
            segment_bytes: topic.number("segment.bytes"),
            segment_ms: topic.number("segment.ms"),
            segment_jitter_ms: topic.number("segment.jitter.ms"),
            segment_index_bytes: topic.number("segment.index.bytes"),
            index_interval_bytes: topic.number("index.interval.bytes"),
            max_message_bytes: topic.number("max.message.bytes"),
            decompressed_bytes_max: self.decompressed_bytes_max,
            compression: topic.compression(),
            timestamp_type: match topic.text("message.timestamp.type") {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max_ms: topic.number("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: topic.number("message.timestamp.after.max.ms"),
            cleanup_delete: policies.contains(&"delete"),
            // A default of the brokers must not remove tombstones whose values are in the bucket.
            cleanup_compact: policies.contains(&"compact") && !tiering.is_enabled,
            retention_ms: u64::try_from(topic.number::<i64>("retention.ms")).ok(),
            retention_bytes: u64::try_from(topic.number::<i64>("retention.bytes")).ok(),
            retention_timestamps_only: topic.text("retention.timestamps.only") == "true",
            min_cleanable_dirty_ratio: topic.number("min.cleanable.dirty.ratio"),
            min_compaction_lag_ms: topic.number("min.compaction.lag.ms"),
            max_compaction_lag_ms: topic.number("max.compaction.lag.ms"),
            delete_retention_ms: topic.number("delete.retention.ms"),
            file_delete_delay_ms: topic.number("file.delete.delay.ms"),
            write_caching: topic.text(WRITE_CACHING) == "true",
            flush_messages: topic.number("flush.messages"),
            flush_ms: topic.number("flush.ms"),
            tiering,
        }
    }
}

/// A topic's overrides merged with the broker's defaults.
struct Merged<'a> {
    defaults: &'a TopicDefaults,
    overrides: &'a ConfigMap,
}

impl Merged<'_> {
    fn tiering(&self) -> Tiering {
        // Each limit has a value that stands for the next wider limit.
        let limit = |key, wider_value: i64, wider: Option<u64>| match self.number::<i64>(key) {
            value if value == wider_value => wider,
            value => u64::try_from(value).ok(),
        };
        let whole = |key| limit(key, -1, None);
        let local_retention = Retention {
            ms: limit("local.retention.ms", -2, whole("retention.ms")),
            bytes: limit("local.retention.bytes", -2, whole("retention.bytes")),
            ignores_future: true,
            counts_from_arrival: false,
        };
        Tiering {
            is_enabled: self.text(IS_TIERED) == "true",
            is_copy_disabled: self.text(IS_COPY_DISABLED) == "true",
            local_retention,
            copy_lag: Retention {
                ms: limit("remote.copy.lag.ms", -1, local_retention.ms),
                bytes: limit("remote.copy.lag.bytes", -1, local_retention.bytes),
                ignores_future: true,
                counts_from_arrival: false,
            },
        }
    }

    fn compression(&self) -> Option<TargetCompression> {
        let (codec, level) = match self.text("compression.type") {
            "uncompressed" => (Compression::None, None),
            "gzip" => {
                let level: i32 = self.number("compression.gzip.level");
                (Compression::Gzip, (level != -1).then_some(level))
            }
            "snappy" => (Compression::Snappy, None),
            "lz4" => (Compression::Lz4, None),
            "zstd" => (
                Compression::Zstd,
                Some(self.number("compression.zstd.level")),
            ),
            _ => return None,
        };
        Some(TargetCompression { codec, level })
    }

    fn text(&self, name: &str) -> &str {
        let legal = |value: &&str| TopicKey::find(name).is_some_and(|key| key.check(value).is_ok());
        let overridden = self.overrides.get(name).map(|value| &**value).filter(legal);
        overridden
            .or_else(|| self.defaults.get(name))
            .expect("the code only asks for topic keys")
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> T {
        self.text(name)
            .parse()
            .ok()
            .expect("the range of the key fits the type")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use super::*;
    use crate::{check::Checked, raw};

    fn defaults(text: &str) -> TopicDefaults {
        let mut checked = Checked::strict();
        for entry in raw::parse_properties("f", text).unwrap() {
            checked.apply(entry);
        }
        assert_eq!(checked.problems, []);
        TopicDefaults::new(&checked.settings)
    }

    #[test]
    fn a_topic_takes_codec_and_level_from_itself_or_from_the_broker() {
        let broker = defaults("compression.type=gzip\ncompression.zstd.level=9");
        for (codec, expected) in [
            (None, Some((Compression::Gzip, None))),
            (Some("zstd"), Some((Compression::Zstd, Some(9)))),
            (Some("uncompressed"), Some((Compression::None, None))),
            (Some("producer"), None),
        ] {
            let overrides = codec.map(|codec| (Arc::from("compression.type"), Arc::from(codec)));
            let config = broker.log_config(&overrides.into_iter().collect());
            let found = config.compression.map(|it| (it.codec, it.level));
            assert_eq!(found, expected, "{codec:?}");
        }
    }

    #[test]
    fn a_broker_without_configuration_gives_topics_kafkas_defaults() {
        let config = defaults("").log_config(&ConfigMap::new());
        // The local retention is the whole one.
        let local = config.tiering.local_retention;
        let whole = config.retention();
        assert_eq!((local.ms, local.bytes), (whole.ms, whole.bytes));
        let tiering = Tiering::default();
        let kafkas = LogConfig {
            decompressed_bytes_max: config.decompressed_bytes_max,
            ..LogConfig::default()
        };
        assert_eq!(LogConfig { tiering, ..config }, kafkas);
    }

    #[test]
    fn a_topic_key_in_the_file_of_a_broker_finds_the_key_of_the_broker() {
        for (written, meant) in [
            ("retention.ms", Some("log.retention.ms")),
            ("max.message.bytes", Some("message.max.bytes")),
            ("num.partition", Some("num.partitions")),
        ] {
            assert_eq!(nearest_broker_key(written), meant, "{written}");
        }
    }

    #[test]
    fn the_finest_unit_of_retention_wins() {
        for (text, expected) in [
            ("log.retention.hours=1", Some(3_600_000)),
            (
                "log.retention.hours=1\nlog.retention.minutes=2",
                Some(120_000),
            ),
            (
                "log.retention.hours=1\nlog.retention.minutes=2\nlog.retention.ms=3",
                Some(3),
            ),
            ("log.retention.hours=-1", None),
            ("log.retention.hours=1\nlog.retention.ms=-1", None),
            ("log.retention.hours=1\nlog.retention.ms=", Some(3_600_000)),
        ] {
            let config = defaults(text).log_config(&ConfigMap::new());
            assert_eq!(config.retention_ms, expected, "{text}");
        }
        let config =
            defaults("log.roll.hours=2\nlog.roll.jitter.ms=7").log_config(&ConfigMap::new());
        assert_eq!(
            (config.segment_ms, config.segment_jitter_ms),
            (7_200_000, 7)
        );
    }

    #[test]
    fn a_topic_overrides_the_broker_and_a_stored_bad_value_counts_as_absent() {
        let overrides = [
            ("retention.ms", "5"),
            ("cleanup.policy", "compact,delete"),
            ("segment.bytes", "many"),
            ("min.insync.replicas", "2"),
        ];
        let overrides: ConfigMap = overrides
            .into_iter()
            .map(|(key, value)| (Arc::from(key), Arc::from(value)))
            .collect();
        let defaults = defaults("log.segment.bytes=2000000");
        let config = defaults.log_config(&overrides);
        assert_eq!(config.retention_ms, Some(5));
        assert_eq!(
            (config.cleanup_compact, config.cleanup_delete),
            (true, true)
        );
        assert_eq!(config.segment_bytes, 2_000_000);
        assert_eq!(defaults.min_insync_replicas(&overrides), MinInSync::Set(2));
    }

    #[test]
    fn a_topic_is_relayed_by_its_own_key_or_else_by_the_default() {
        for (file, own, expected) in [
            ("", None, false),
            ("", Some("bucket"), true),
            ("default.replication.path=bucket", None, true),
            ("default.replication.path=bucket", Some("direct"), false),
        ] {
            let overrides: ConfigMap = own.map(|it| (REPLICATION_PATH, it)).into_iter().collect();
            assert_eq!(defaults(file).is_relayed(&overrides), expected, "{own:?}");
        }
    }

    #[test]
    fn leader_racks_keep_their_order_and_have_no_duplicates() {
        assert_eq!(check(LEADER_RACKS, " b , a,").unwrap(), "b,a");
        assert_eq!(check(LEADER_RACKS, "").unwrap(), "");
        assert!(check(LEADER_RACKS, "a,b, a").is_err());
    }

    #[test]
    fn bad_overrides_are_named() {
        for (name, value, message) in [
            ("retention.ms", "1", ""),
            (
                "retentoin.ms",
                "1",
                "Unknown topic config name: retentoin.ms. Did you mean retention.ms?",
            ),
            ("log.retention.ms", "1", "Did you mean retention.ms?"),
            ("entirely.else", "1", "entirely.else."),
            ("max.message.bytes", "-1", "0 or more"),
            ("leader.replication.throttled.replicas", "0:1,1:2", ""),
            ("leader.replication.throttled.replicas", "*", ""),
            (
                "leader.replication.throttled.replicas",
                "abc",
                "partition:broker",
            ),
            ("compression.gzip.level", "0", "-1, or 1 to 9"),
            ("cleanup.policy", "", ""),
            ("remote.storage.enable", "TRUE", ""),
            ("cleanup.policy", "shred", "compact, delete"),
        ] {
            match check(name, value) {
                Ok(_) => assert_eq!(message, "", "{name}"),
                Err(error) => assert!(error.to_string().contains(message), "{error}"),
            }
        }
    }

    #[test]
    fn every_topic_key_falls_back_to_a_key_of_the_table() {
        for key in TOPIC_KEYS {
            let missing =
                matches!(key.fallback, Fallback::Broker(name) if Key::find(name).is_none());
            assert!(!missing, "{}", key.name);
        }
    }

    #[test]
    fn an_override_without_effect_warns_unless_it_is_the_default() {
        for (name, value, warns) in [
            ("preallocate", "true", true),
            ("preallocate", " FALSE", false),
            ("compression.lz4.level", "17", true),
            ("local.retention.ms", "5", false),
            ("remote.log.copy.disable", "true", false),
            ("leader.replication.throttled.replicas", "*", false),
            ("retention.ms", "5", false),
        ] {
            assert_eq!(warning(name, value).is_some(), warns, "{name}={value}");
        }
    }
}
