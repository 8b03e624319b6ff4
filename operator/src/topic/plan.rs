//! Decides the next steps for topics. Pure.
//!
//! A topic belongs to a resource when the resource's status has the topic's id. The operator takes
//! over an existing topic of the same name only if it is already as specified. It never changes a
//! topic that somebody else has created.

use std::collections::{BTreeMap, btree_map::Entry};

use kube::ResourceExt;
use odradek_client::{TopicPartition, Uuid, cluster::image::Topic, uuid_text};
use odradek_placement::{
    Broker, NewPartitions, Placement, TooFewBrokers,
    moves::{self, Goal, Host, Partition},
};

use crate::{
    crd::topic::{KafkaTopic, KafkaTopicSpec},
    dynamic_configs::{THROTTLED_REPLICAS, means_the_same},
    step::{Existing, MOVES_AT_ONCE, Step},
};

/// The size of the cluster, and the defaults for new topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Defaults {
    /// The number of brokers, including stopped ones.
    pub brokers: usize,
    /// Number of partitions.
    pub partitions: i32,
    /// Replicas of each.
    pub replication_factor: i32,
}

/// The name of a resource's topic.
pub fn topic_name(topic: &KafkaTopic) -> String {
    let name = topic.spec.topic_name.clone();
    name.unwrap_or_else(|| topic.name_any())
}

/// The next step for each resource of one cluster, by the resource's name.
pub fn plan(
    resources: &[&KafkaTopic],
    existing: &Existing,
    defaults: Defaults,
) -> BTreeMap<String, Step> {
    let mut by_age = resources.to_vec();
    by_age.sort_by_key(|topic| (topic.creation_timestamp(), topic.name_any()));
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    let mut placement = placement(existing);
    let mut steps = BTreeMap::new();
    for resource in by_age {
        let step = match owners.entry(topic_name(resource)) {
            Entry::Occupied(owner) => Step::Stall {
                reason: "Conflict",
                message: format!(
                    "the topic {} belongs to the older KafkaTopic {}: delete one of the two",
                    owner.key(),
                    owner.get()
                ),
            },
            Entry::Vacant(free) => {
                let name = free.key().clone();
                free.insert(resource.name_any());
                step(resource, &name, existing, defaults, &mut placement)
            }
        };
        steps.insert(resource.name_any(), step);
    }
    steps
}

fn step(
    resource: &KafkaTopic,
    name: &str,
    existing: &Existing,
    defaults: Defaults,
    placement: &mut Placement,
) -> Step {
    let spec = &resource.spec;
    let config = config(spec);
    let Some(topic) = existing.topics.get(name) else {
        return create(spec, config, defaults, placement);
    };
    let set = existing.configs.get(name).cloned().unwrap_or_default();
    let changes = changes(&config, &set);
    let (present, replicas) = (topic.partitions.len(), replicas(topic));
    let wanted = spec.partitions.map_or(present, count);
    let replicas_wanted = spec.replication_factor.map(count);
    let mut partitions = topic.partitions.values();
    let other_replicas = replicas_wanted
        .filter(|wanted| partitions.any(|partition| partition.replicas.len() != *wanted));
    let is_as_described = wanted == present && other_replicas.is_none() && changes.is_empty();
    if is_as_described {
        return Step::Nothing;
    }
    if !is_ours(resource, topic.id) {
        let differences = differences(spec, present, replicas, &changes);
        return Step::Stall {
            reason: "TopicDiffers",
            message: format!(
                "the topic {name} existed before this resource and differs in {differences}: first \
                 make the spec match the topic, then change the spec"
            ),
        };
    }
    if wanted < present {
        return Step::Stall {
            reason: "TooManyPartitions",
            message: format!(
                "the topic has {present} partitions, and Kafka cannot remove any: set \
                 spec.partitions to {present}"
            ),
        };
    }
    if let Some(replicas) = other_replicas {
        return change_replicas(name, replicas, existing, defaults);
    }
    if present < wanted {
        return grow(topic, wanted, defaults, placement);
    }
    Step::Configure { changes }
}

fn create(
    spec: &KafkaTopicSpec,
    config: BTreeMap<String, String>,
    defaults: Defaults,
    placement: &mut Placement,
) -> Step {
    let replication_factor = spec.replication_factor;
    let new = NewPartitions {
        count: count(spec.partitions.unwrap_or(defaults.partitions)),
        replication_factor: count(replication_factor.unwrap_or(defaults.replication_factor)),
        existing: &[],
    };
    match placement.place(new) {
        Ok(assignments) => Step::Create {
            assignments,
            config,
        },
        Err(error) => too_few_brokers(error, defaults),
    }
}

/// Adds partitions with as many replicas as the others have.
fn grow(topic: &Topic, wanted: usize, defaults: Defaults, placement: &mut Placement) -> Step {
    let partitions = topic.partitions.values();
    let existing: Vec<_> = partitions.map(|it| it.replicas.clone()).collect();
    let new = NewPartitions {
        count: wanted - existing.len(),
        replication_factor: replicas(topic),
        existing: &existing,
    };
    match placement.place(new) {
        Ok(assignments) => Step::Grow {
            total: i32::try_from(wanted).unwrap_or(i32::MAX),
            assignments,
        },
        Err(error) => too_few_brokers(error, defaults),
    }
}

/// Gives the partitions of a topic more replicas or fewer, some partitions at a time.
fn change_replicas(topic: &str, replicas: usize, existing: &Existing, defaults: Defaults) -> Step {
    let hosts = existing.brokers.iter().map(|(id, rack)| Host {
        id: *id,
        rack: rack.clone(),
        is_open: true,
    });
    let partitions = existing.topics.iter().flat_map(|(name, other)| {
        let partitions = other.partitions.iter();
        partitions.map(move |(index, partition)| Partition {
            topic: name,
            index: *index,
            replicas: partition.replicas.clone(),
            bytes: 0,
            wanted: (name == topic).then_some(replicas),
        })
    });
    let (hosts, partitions): (Vec<_>, Vec<_>) = (hosts.collect(), partitions.collect());
    match moves::plan(&hosts, &partitions, Goal::Complete) {
        Ok(moves) => {
            let is_free = |index: i32| {
                let at = TopicPartition::new(topic, index);
                !existing.moving.contains(&at)
            };
            let room = MOVES_AT_ONCE.saturating_sub(existing.moving.len());
            let next = moves.into_iter().filter(|it| is_free(it.index)).take(room);
            let targets: BTreeMap<_, _> = next.map(|it| (it.index, it.to)).collect();
            if targets.is_empty() {
                let message = "partitions are moving to other brokers".to_owned();
                return Step::Wait { message };
            }
            Step::Move { targets }
        }
        Err(error) => {
            let error = TooFewBrokers {
                replication_factor: replicas,
                brokers: error.brokers,
            };
            too_few_brokers(error, defaults)
        }
    }
}

fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}

/// The number of replicas, taken from the first partition.
pub fn replicas(topic: &Topic) -> usize {
    topic
        .partitions
        .values()
        .next()
        .map_or(0, |first| first.replicas.len())
}

/// If there are enough brokers but some are stopped, waits for them, and does not create fewer
/// replicas.
fn too_few_brokers(error: TooFewBrokers, defaults: Defaults) -> Step {
    let all = defaults.brokers;
    if error.replication_factor <= all {
        return Step::Wait {
            message: format!(
                "the replication factor is {}, but only {} of {all} brokers are ready",
                error.replication_factor, error.brokers
            ),
        };
    }
    Step::Stall {
        reason: "TooFewBrokers",
        message: format!("{error}: lower spec.replicationFactor, or add brokers to the cluster"),
    }
}

fn is_ours(resource: &KafkaTopic, id: Uuid) -> bool {
    let status = resource.status.as_ref();
    let known = status.and_then(|status| status.topic_id.as_deref());
    known == Some(uuid_text(id).as_str())
}

/// The configs that a resource asks for.
fn config(spec: &KafkaTopicSpec) -> BTreeMap<String, String> {
    let mut config: BTreeMap<String, String> = spec
        .config
        .iter()
        .map(|(key, value)| (key.clone(), value.to_string().trim().to_owned()))
        .collect();
    if let Some(replicas) = spec.min_in_sync_replicas {
        config.insert("min.insync.replicas".to_owned(), replicas.to_string());
    }
    config
}

fn changes(
    wanted: &BTreeMap<String, String>,
    set: &BTreeMap<String, String>,
) -> BTreeMap<String, Option<String>> {
    let new = wanted
        .iter()
        .filter(|(key, value)| set.get(*key).is_none_or(|set| !means_the_same(value, set)))
        .map(|(key, value)| (key.clone(), Some(value.clone())));
    let gone = set
        .keys()
        .filter(|key| !wanted.contains_key(*key))
        // A throttle belongs to the move that has set it.
        .filter(|key| !THROTTLED_REPLICAS.contains(&key.as_str()))
        .map(|key| (key.clone(), None));
    new.chain(gone).collect()
}

fn differences(
    spec: &KafkaTopicSpec,
    partitions: usize,
    replicas: usize,
    changes: &BTreeMap<String, Option<String>>,
) -> String {
    let mut differences = Vec::new();
    if spec
        .partitions
        .is_some_and(|wanted| count(wanted) != partitions)
    {
        differences.push(format!("partitions (it has {partitions})"));
    }
    if spec
        .replication_factor
        .is_some_and(|wanted| count(wanted) != replicas)
    {
        differences.push(format!("replicationFactor (it has {replicas})"));
    }
    differences.extend(changes.keys().map(|key| format!("config {key}")));
    differences.join(", ")
}

/// The current placement of partitions, for the running brokers.
fn placement(existing: &Existing) -> Placement {
    let mut brokers: BTreeMap<i32, Broker> = existing
        .brokers
        .iter()
        .map(|(id, rack)| {
            let broker = Broker {
                id: *id,
                rack: rack.clone(),
                ..Broker::default()
            };
            (*id, broker)
        })
        .collect();
    let partitions = existing
        .topics
        .values()
        .flat_map(|topic| topic.partitions.values());
    for partition in partitions {
        for (nth, id) in partition.replicas.iter().enumerate() {
            if let Some(broker) = brokers.get_mut(id) {
                broker.replicas += 1;
                broker.leaders += usize::from(nth == 0);
            }
        }
    }
    Placement::new(brokers.into_values())
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
