//! Configuration that changes while brokers run (KIP-226): its keys, and the requests that read and
//! write it.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error,
    admin::configs::{ConfigChange, ConfigDetail, ConfigResource, ConfigSource},
};

use crate::crd::scalar::Scalar;

/// Each broker derives this default from its machine. Such a key only sizes a resource, so after
/// its removal a broker may keep the value of its last start.
const AUTO: &str = "auto";

/// The keys of `spec.config` that the operator changes without a restart, with their defaults.
const DYNAMIC_KEYS: &[(&str, &str)] = &[
    (THROTTLED_RATES[0], "9223372036854775807"),
    (THROTTLED_RATES[1], "9223372036854775807"),
    ("audit.events", "login,change,denial"),
    ("broker.traffic.weight", "100"),
    ("default.replication.path", "direct"),
    ("errors.deadletterqueue.auto.create.topics.enable", "false"),
    ("errors.deadletterqueue.topic.name.prefix", "dlq."),
    ("log.cleaner.backoff.ms", "15000"),
    ("log.cleaner.dedupe.buffer.size", AUTO),
    ("log.cleaner.delete.retention.ms", "86400000"),
    ("log.cleaner.io.buffer.load.factor", "0.9"),
    (
        "log.cleaner.io.max.bytes.per.second",
        "1.7976931348623157E308",
    ),
    ("log.cleaner.max.compaction.lag.ms", "9223372036854775807"),
    ("log.cleaner.min.cleanable.ratio", "0.5"),
    ("log.cleaner.min.compaction.lag.ms", "0"),
    ("log.cleanup.policy", "delete"),
    ("log.flush.interval.messages", "9223372036854775807"),
    ("log.flush.interval.ms", "9223372036854775807"),
    ("log.index.interval.bytes", "4096"),
    ("log.index.size.max.bytes", "10485760"),
    ("log.message.timestamp.after.max.ms", "3600000"),
    ("log.message.timestamp.before.max.ms", "9223372036854775807"),
    ("log.message.timestamp.type", "CreateTime"),
    ("log.read.verify.enable", "true"),
    ("log.remote.copy.lag.bytes", "-1"),
    ("log.remote.copy.lag.ms", "0"),
    ("log.retention.bytes", "-1"),
    ("log.retention.ms", "604800000"),
    ("log.retention.timestamps.only", "false"),
    ("log.roll.jitter.ms", "0"),
    ("log.roll.ms", "604800000"),
    ("log.scrub.interval.ms", "604800000"),
    ("log.scrub.max.bytes.per.second", "8388608"),
    ("log.segment.bytes", "1073741824"),
    ("log.segment.delete.delay.ms", "60000"),
    ("log.write.caching", "false"),
    ("max.connection.creation.rate", "2147483647"),
    ("max.connections", "2147483647"),
    ("max.connections.per.ip", "2147483647"),
    ("message.max.bytes", "1048588"),
    ("num.recovery.threads.per.data.dir", AUTO),
    ("tier.backup.retention.ms", "-2"),
    ("tier.delete.paused", "false"),
    ("tier.restore.hold.ms", "86400000"),
    // Policies are unset by default. These values allow everything.
    ("topic.policy.min.insync.replicas.min", "1"),
    ("topic.policy.name.pattern", ""),
    ("topic.policy.partitions.max", "2147483647"),
    ("topic.policy.replication.factor.min", "1"),
    ("topic.policy.retention.ms.max", "9223372036854775807"),
    ("unclean.leader.election.enable", "false"),
];

/// A dynamic key, a synonym that applies while the key is unset, and the synonym's unit in
/// milliseconds. An earlier row wins.
const SYNONYMS: [(&str, &str, i64); 5] = [
    (
        "log.flush.interval.ms",
        "log.flush.scheduler.interval.ms",
        1,
    ),
    ("log.retention.ms", "log.retention.minutes", 60_000),
    ("log.retention.ms", "log.retention.hours", 3_600_000),
    ("log.roll.jitter.ms", "log.roll.jitter.hours", 3_600_000),
    ("log.roll.ms", "log.roll.hours", 3_600_000),
];

/// The keys of a topic that name its throttled replicas.
pub(crate) const THROTTLED_REPLICAS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The keys of the brokers that limit the speed of throttled replicas.
pub(crate) const THROTTLED_RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

/// The most resources in one request.
const RESOURCES_PER_REQUEST: usize = 500;

/// Whether the operator sets this key as a cluster-wide default, without a restart.
pub(crate) fn is_dynamic(key: &str) -> bool {
    DYNAMIC_KEYS.iter().any(|(name, _)| *name == key)
}

/// The value that a dynamic key has on a broker that starts with `config`, which lacks the key.
pub(crate) fn value_when_unset(key: &str, config: &BTreeMap<String, Scalar>) -> Option<String> {
    let (_, default) = DYNAMIC_KEYS.iter().find(|(name, _)| *name == key)?;
    let mut synonyms = SYNONYMS.iter().filter(|(name, ..)| *name == key);
    let derived = synonyms.find_map(|(_, synonym, unit_ms)| {
        let number: i64 = config.get(*synonym)?.to_string().trim().parse().ok()?;
        // -1 means for ever in every unit.
        Some(number.saturating_mul(*unit_ms).max(-1).to_string())
    });
    derived.or_else(|| (*default != AUTO).then(|| (*default).to_owned()))
}

/// Whether two values are equal for the brokers, which store them in another form: `compact,
/// delete` as `compact,delete`, `True` as `true`, `+5` as `5`.
pub(crate) fn means_the_same(one: &str, other: &str) -> bool {
    let words = |text: &str| -> BTreeSet<String> {
        let words = text
            .split(',')
            .map(str::trim)
            .filter(|word| !word.is_empty());
        let word = |word: &str| match word.parse::<i64>() {
            Ok(number) => number.to_string(),
            Err(_) if word.eq_ignore_ascii_case("true") => "true".to_owned(),
            Err(_) if word.eq_ignore_ascii_case("false") => "false".to_owned(),
            Err(_) => word.to_owned(),
        };
        words.map(word).collect()
    };
    one == other || words(one) == words(other)
}

/// The dynamic configuration that all brokers share.
pub(crate) async fn defaults(admin: &Admin) -> Result<BTreeMap<String, String>, Error> {
    let source = ConfigSource::DynamicDefaultBroker;
    let values = read(admin, ConfigResource::BrokerDefaults, source).await?;
    let shown = |(key, value): (String, Option<String>)| Some((key, value?));
    Ok(values.into_iter().filter_map(shown).collect())
}

/// The keys of a resource whose values come from `source`. The value of a secret is `None`.
pub(crate) async fn read(
    admin: &Admin,
    resource: ConfigResource,
    source: ConfigSource,
) -> Result<BTreeMap<String, Option<String>>, Error> {
    let resources = [resource];
    let described = admin.describe_configs(&resources, ConfigDetail::default());
    let mut found = BTreeMap::new();
    for values in described.await.into_values() {
        let set = values?.into_iter().filter(|it| it.source == source);
        found.extend(set.map(|it| (it.name, it.value)));
    }
    Ok(found)
}

/// Makes the same changes to each resource. `None` removes a key.
pub(crate) async fn alter(
    admin: &Admin,
    resources: Vec<ConfigResource>,
    changes: BTreeMap<String, Option<String>>,
) -> Result<(), Error> {
    let changes: BTreeMap<_, _> = changes
        .into_iter()
        .map(|(key, value)| (key, value.map_or(ConfigChange::Delete, ConfigChange::Set)))
        .collect();
    for batch in resources.chunks(RESOURCES_PER_REQUEST) {
        let batch = batch
            .iter()
            .map(|it| (it.clone(), changes.clone()))
            .collect();
        for outcome in admin.alter_configs(&batch).await.into_values() {
            outcome?;
        }
    }
    Ok(())
}

/// Sets or removes the throttle of all topics, in bytes per second. The rate is written last, so it
/// shows that the topics are done.
pub(crate) async fn throttle(admin: &Admin, rate: Option<u64>) -> Result<(), Error> {
    let rate = rate.map(|rate| rate.to_string());
    if defaults(admin).await?.get(THROTTLED_RATES[0]) == rate.as_ref() {
        return Ok(());
    }
    let topics = admin.list_topics().await?.into_keys();
    let topics = topics
        .map(|name| ConfigResource::Topic(name.to_string()))
        .collect();
    let all = rate.as_ref().map(|_| "*".to_owned());
    let replicas = THROTTLED_REPLICAS.map(|key| (key.to_owned(), all.clone()));
    alter(admin, topics, replicas.into()).await?;
    let rates = THROTTLED_RATES.map(|key| (key.to_owned(), rate.clone()));
    alter(admin, vec![ConfigResource::BrokerDefaults], rates.into()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The document is generated from the broker's table of keys.
    #[test]
    fn every_dynamic_key_is_dynamic_in_the_broker_and_has_the_same_default() {
        let document = include_str!("../../../docs/reference/configuration.md");
        let says = |key: &str, text: &str| {
            let start = format!("| `{key}` |");
            document
                .lines()
                .any(|row| row.starts_with(&start) && row.contains(text))
        };
        for (key, default) in DYNAMIC_KEYS {
            assert!(says(key, "*dynamic*"), "{key}");
            let (key, default) = match SYNONYMS.iter().rfind(|(name, ..)| name == key) {
                Some((_, synonym, unit_ms)) => (
                    synonym,
                    (default.parse::<i64>().unwrap() / unit_ms).to_string(),
                ),
                None => (key, (*default).to_owned()),
            };
            if default == AUTO {
                assert!(says(key, "| auto;"), "{key}");
                assert_eq!(value_when_unset(key, &BTreeMap::new()), None);
            } else if key.starts_with("topic.policy.") {
                assert!(says(key, "| unset"), "{key}");
            } else {
                assert!(says(key, &format!("| `{default}`")), "{key}");
            }
        }
    }

    #[test]
    fn every_dynamic_key_of_the_broker_is_known_unless_config_must_not_set_it() {
        let rows = include_str!("../../../docs/reference/configuration.md").lines();
        let rows = rows.filter(|row| row.contains("; *dynamic*"));
        let keys = rows.filter_map(|row| row.split('`').nth(1));
        let others: Vec<_> = keys.filter(|key| !is_dynamic(key)).collect();
        let managed = [
            "listeners",
            "advertised.listeners",
            "listener.security.protocol.map",
            "min.insync.replicas",
        ];
        // Released pods have these keys in their files. Without them, an upgrade of the operator
        // would restart the brokers.
        let in_files = [
            "compression.type",
            "compression.gzip.level",
            "compression.zstd.level",
            "tier.delete.delay.ms",
            "log.local.retention.ms",
            "log.local.retention.bytes",
            "num.replica.fetchers",
        ];
        assert_eq!(others, [&managed[..], &in_files].concat());
    }

    #[test]
    fn an_unset_retention_follows_the_minutes_and_then_the_hours() {
        for (config, expected) in [
            ("log.retention.hours: -1", "-1"),
            ("log.retention.hours: 2", "7200000"),
            (
                "{log.retention.hours: 2, log.retention.minutes: 1}",
                "60000",
            ),
        ] {
            let config = serde_yaml::from_str(config).unwrap();
            assert_eq!(
                value_when_unset("log.retention.ms", &config).unwrap(),
                expected
            );
        }
    }
}
