//! The rules of real brokers for topics, for the brokers in memory. `topic_mistakes` runs the same
//! cases on both.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use odradek_client::{Error, ErrorCode, Uuid, cluster::image::Topic};
use odradek_operator::brokers::topics::{Existing, MIN_IN_SYNC, TopicStep};

use super::brokers::partitions;

/// Moves replicas from brokers that leave to others.
pub(crate) fn take_replicas(existing: &mut Existing, leaving: &[i32]) {
    let staying = existing.brokers.keys().filter(|id| !leaving.contains(id));
    let staying: Vec<i32> = staying.copied().collect();
    let topics = existing.topics.values_mut();
    for partition in topics.flat_map(|topic| topic.partitions.values_mut()) {
        let replicas = &mut partition.replicas;
        while let Some(place) = replicas.iter().position(|id| leaving.contains(id)) {
            let next = staying.iter().find(|id| !replicas.contains(id));
            let Some(next) = next.copied() else { break };
            replicas[place] = next;
        }
    }
}

/// All topics, with the configs of only the named ones.
pub(crate) fn read(stored: &Existing, names: &[String], inherited: usize) -> Existing {
    let ids = stored.brokers.keys();
    let mut existing = Existing {
        hosts: ids.map(|id| (*id, format!("broker-{id}"))).collect(),
        configs: BTreeMap::new(),
        ..stored.clone()
    };
    for name in names.iter().filter(|it| stored.topics.contains_key(*it)) {
        let config = stored.configs.get(name).cloned().unwrap_or_default();
        let time = config
            .get("retention.ms")
            .map_or("604800000", String::as_str);
        existing
            .retention
            .insert(name.clone(), [("retention.ms", time.to_owned())].into());
        existing.configs.insert(name.clone(), config);
        let least = min_in_sync(stored, name, inherited);
        existing.min_in_sync.insert(name.clone(), least);
    }
    existing
}

/// Changes one topic. `inherited` is the brokers' `min.insync.replicas`.
pub(crate) fn carry_out(
    existing: &mut Existing,
    name: &str,
    step: TopicStep,
    inherited: usize,
) -> Result<(), Error> {
    let least = min_in_sync(existing, name, inherited);
    match step {
        TopicStep::Create {
            assignments,
            config,
        } => return create(existing, name, assignments, config),
        TopicStep::Grow { assignments, .. } => {
            let topic = existing.topics.get_mut(name).expect("it exists");
            let first = topic.partitions.len();
            topic.partitions.extend(partitions(assignments, first));
        }
        TopicStep::Move { targets } => {
            let topic = existing.topics.get_mut(name).expect("it exists");
            for (index, brokers) in targets {
                let partition = topic.partitions.get_mut(&index).expect("it exists");
                if brokers.len() < least.min(partition.replicas.len()) {
                    let message = "lower min.insync.replicas first";
                    return refuse(name, ErrorCode::InvalidReplicaAssignment, message);
                }
                partition.replicas = brokers;
            }
        }
        TopicStep::Configure { changes } => {
            let mut config = existing.configs.get(name).cloned().unwrap_or_default();
            for (key, value) in changes {
                match value {
                    Some(value) => config.insert(key, value),
                    None => config.remove(&key),
                };
            }
            check_config(existing, name, &config)?;
            existing.configs.insert(name.to_owned(), config);
        }
        other => panic!("{name}: {other:?} is nothing to carry out"),
    }
    Ok(())
}

fn create(
    existing: &mut Existing,
    name: &str,
    assignments: Vec<Vec<i32>>,
    config: BTreeMap<String, String>,
) -> Result<(), Error> {
    // No two topics ever have the same id.
    static LAST_ID: AtomicU64 = AtomicU64::new(1_000);
    if existing.topics.contains_key(name) {
        return refuse(name, ErrorCode::TopicAlreadyExists, "it exists already");
    }
    let collides = |other: &String| other.replace('.', "_") == name.replace('.', "_");
    if 249 < name.len() || existing.topics.keys().any(collides) {
        let message = "the name is illegal, or collides";
        return refuse(name, ErrorCode::InvalidTopicException, message);
    }
    check_config(existing, name, &config)?;
    let topic = Topic {
        name: Arc::from(name),
        id: Uuid::from_u128(LAST_ID.fetch_add(1, Ordering::Relaxed).into()),
        internal: name.starts_with("__"),
        partitions: partitions(assignments, 0),
    };
    existing.topics.insert(name.to_owned(), topic);
    existing.configs.insert(name.to_owned(), config);
    Ok(())
}

fn check_config(
    existing: &Existing,
    name: &str,
    config: &BTreeMap<String, String>,
) -> Result<(), Error> {
    for (key, value) in config {
        let is_valid = match key.as_str() {
            "retention.ms" | "retention.bytes" | "segment.bytes" | MIN_IN_SYNC => {
                value.parse::<i64>().is_ok()
            }
            "min.cleanable.dirty.ratio" => value.parse::<f64>().is_ok(),
            "unclean.leader.election.enable" => value.parse::<bool>().is_ok(),
            "leader.racks" => true,
            "replication.path" => {
                value == "direct" || existing.brokers.values().any(Option::is_some)
            }
            "cleanup.policy" => value
                .split(',')
                .all(|it| ["compact", "delete"].contains(&it)),
            _ => return refuse(name, ErrorCode::InvalidConfig, &format!("{key} is unknown")),
        };
        if !is_valid {
            let message = format!("{value} is no value for {key}");
            return refuse(name, ErrorCode::InvalidConfig, &message);
        }
    }
    Ok(())
}

pub(crate) fn min_in_sync(existing: &Existing, name: &str, inherited: usize) -> usize {
    let own = existing.configs.get(name);
    let own = own.and_then(|config| config.get(MIN_IN_SYNC)?.parse().ok());
    own.unwrap_or(inherited)
}

fn refuse(name: &str, code: ErrorCode, message: &str) -> Result<(), Error> {
    Err(Error::Refused {
        what: name.to_owned(),
        code,
        message: Some(message.to_owned()),
    })
}
