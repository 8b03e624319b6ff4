//! The defaults for topics, which `topicDefaults` or Kafka's keys in `config` may set. Pure.

use serde::{Deserialize, Serialize};

use super::{cluster::KafkaClusterSpec, warnings::Warning};

/// Kafka's keys, each with its field of `topicDefaults` and its highest value.
const KEYS: [(&str, &str, i32); 3] = [
    ("num.partitions", "partitions", 10_000),
    ("default.replication.factor", "replicationFactor", 9),
    ("min.insync.replicas", "minInSyncReplicas", 9),
];

/// The specified defaults. They do not show where they were written, so moving one changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TopicNumbers {
    pub(crate) partitions: i32,
    pub(crate) replication_factor: Option<i32>,
    pub(crate) min_in_sync_replicas: Option<i32>,
}

impl TopicNumbers {
    /// Ignores the values of `config` that are no valid numbers, or that contradict a field.
    pub(crate) fn of(spec: &KafkaClusterSpec) -> Self {
        let mut numbers = fields(spec);
        for (number, (key, _, max)) in numbers.iter_mut().zip(KEYS) {
            *number = number.or_else(|| configured(spec, key, max));
        }
        let [partitions, replication_factor, min_in_sync_replicas] = numbers;
        Self {
            partitions: partitions.unwrap_or(1),
            replication_factor,
            min_in_sync_replicas,
        }
    }
}

/// Whether a key of `config` is one of these defaults.
pub(crate) fn is_key(key: &str) -> bool {
    KEYS.iter().any(|(known, ..)| *known == key)
}

/// Checks the keys in `config`, which no rule of the API server can read.
pub(crate) fn check(spec: &KafkaClusterSpec, brokers: usize) -> Result<Option<Warning>, String> {
    let brokers = i32::try_from(brokers).unwrap_or(i32::MAX);
    for (specified, (key, field, max)) in fields(spec).into_iter().zip(KEYS) {
        if !spec.config.contains_key(key) {
            continue;
        }
        let Some(number) = configured(spec, key, max) else {
            return Err(format!(
                "{key} in spec.config must be a whole number from 1 to {max}"
            ));
        };
        if let Some(other) = specified.filter(|it| *it != number) {
            return Err(format!(
                "spec.config sets {key} to {number}, but spec.topicDefaults.{field} is {other}: \
                 remove one of them"
            ));
        }
    }
    let [_, factor, least] = KEYS.map(|(key, _, max)| configured(spec, key, max));
    if let Some(factor) = factor.filter(|it| brokers < *it) {
        return Err(format!(
            "default.replication.factor in spec.config is {factor}, but each replica needs its own \
             broker: lower it to {brokers}, or add brokers"
        ));
    }
    Ok(factor
        .or(least)
        .and_then(|_| no_spare_replica(TopicNumbers::of(spec), brokers)))
}

fn no_spare_replica(numbers: TopicNumbers, brokers: i32) -> Option<Warning> {
    let least = numbers.min_in_sync_replicas?;
    let factor = numbers.replication_factor.unwrap_or_else(|| brokers.min(3));
    let message = format!(
        "new topics get {factor} replicas and min.insync.replicas={least}, so every restart of a \
         broker stops producers with acks=all, and with acks=1 unless the topic has write caching: \
         raise default.replication.factor, or lower min.insync.replicas"
    );
    (1 < least && factor <= least).then(|| Warning::new("NoSpareReplica", message))
}

/// The fields in the order of [`KEYS`]. The API server fills in `partitions: 1`, so that value
/// counts as unset.
fn fields(spec: &KafkaClusterSpec) -> [Option<i32>; 3] {
    spec.topic_defaults.as_ref().map_or([None; 3], |it| {
        let partitions = (it.partitions != 1).then_some(it.partitions);
        [partitions, it.replication_factor, it.min_in_sync_replicas]
    })
}

fn configured(spec: &KafkaClusterSpec, key: &str, max: i32) -> Option<i32> {
    let number = spec.config.get(key)?.to_string().trim().parse().ok()?;
    (1..=max).contains(&number).then_some(number)
}
