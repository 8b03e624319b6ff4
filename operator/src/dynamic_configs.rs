//! Configuration that changes while brokers run (KIP-226): its keys, and the requests that read and
//! write it.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    Admin, Error,
    admin::configs::{ConfigChange, ConfigDetail, ConfigResource, ConfigSource},
};

/// The keys of `spec.config` that the operator changes without a restart.
const DYNAMIC_KEYS: &[&str] = &[
    "log.cleaner.backoff.ms",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.min.cleanable.ratio",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.index.interval.bytes",
    "log.index.size.max.bytes",
    "log.message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.ms",
    "log.roll.jitter.ms",
    "log.roll.ms",
    "log.segment.bytes",
    "log.segment.delete.delay.ms",
    "max.connections",
    "max.connections.per.ip",
    "message.max.bytes",
    "num.recovery.threads.per.data.dir",
];

/// The keys of a topic that name its throttled replicas.
pub(crate) const THROTTLED_REPLICAS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

const THROTTLED_RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

/// The most resources in one request.
const RESOURCES_PER_REQUEST: usize = 500;

/// Whether the operator changes this key of the brokers without a restart.
pub(crate) fn is_dynamic(key: &str) -> bool {
    DYNAMIC_KEYS.contains(&key)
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
    let resources = [ConfigResource::BrokerDefaults];
    let mut defaults = BTreeMap::new();
    for values in admin
        .describe_configs(&resources, ConfigDetail::default())
        .await
        .into_values()
    {
        let set = values?
            .into_iter()
            .filter(|it| it.source == ConfigSource::DynamicDefaultBroker);
        defaults.extend(set.filter_map(|it| Some((it.name, it.value?))));
    }
    Ok(defaults)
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
    fn the_broker_can_change_every_dynamic_key_while_it_runs() {
        let document = include_str!("../../docs/configuration.md");
        for key in DYNAMIC_KEYS {
            let start = format!("| `{key}` |");
            let mut rows = document.lines().filter(|row| row.starts_with(&start));
            assert!(rows.any(|row| row.contains("*running*")), "{key}");
        }
    }
}
