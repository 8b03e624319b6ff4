//! Decides the next steps for topics. Pure.
//!
//! A resource changes a topic only if its namespace owns the topic, and its status has the topic's
//! id. It adopts an existing topic of its namespace only if the topic is already as specified,
//! or if it has restored the topic and would delete none of its records.

use std::collections::BTreeMap;

use kube::ResourceExt;
use odradek_client::{TopicPartition, cluster::image::Topic};
use odradek_placement::{
    Broker, LeaderRacks, NewPartitions, Placement, TooFewBrokers,
    moves::{self, Goal, Host, Partition},
};
use serde_json::Value;

use super::{
    budget::{Budgets, OVER_BUDGET, Shape},
    claims::Claims,
    declared::{Declared, Key},
    defaults::{Defaults, count},
    owners::Owners,
    refusal, restore_rules, zones,
};
use crate::{
    brokers::{
        dynamic_configs::THROTTLED_REPLICAS,
        topics::{Existing, MIN_IN_SYNC, MOVES_AT_ONCE, TopicStep},
    },
    cluster::model::names::Names,
    crd::cluster::KafkaCluster,
};

/// One pass plans no further topic once it has this many new partitions. Their assignments take
/// memory, also if the brokers refuse them.
const PARTITIONS_PER_PASS: usize = 50_000;

/// The next step for one resource.
#[derive(Debug, Clone, PartialEq)]
pub struct Planned {
    /// The step.
    pub step: TopicStep,
    /// Whether the resource manages the topic. If not, its status must not describe the topic.
    pub manages: bool,
}

/// The next step for each resource of one cluster.
pub fn plan(
    resources: &[&Declared],
    cluster: &KafkaCluster,
    owners: &Owners,
    existing: &Existing,
    defaults: &Defaults,
) -> BTreeMap<Key, Planned> {
    let home = cluster.namespace().unwrap_or_default();
    let names = Names::new(&cluster.name_any(), &home);
    let allowed = cluster.spec.allowed_namespaces.as_ref();
    let mut claims = Claims::new(&names, allowed, owners, existing);
    let mut planner = Planner {
        existing,
        defaults,
        staying: placement(existing, |id| defaults.stays(id)),
        running: placement(existing, |_| true),
        placed: 0,
        budgets: Budgets::new(cluster, owners, existing),
    };
    let mut plan = BTreeMap::new();
    let mut turns = Vec::new();
    let mut asked = BTreeMap::new();
    for declared in claims.in_order(resources) {
        let claim = claims.claim(declared);
        let is_refused = refusal::is_refused(declared);
        let sum: &mut usize = asked.entry((declared.namespace(), is_refused)).or_default();
        if claim.is_ok() {
            *sum += planner.missing_partitions(declared);
        }
        turns.push(((is_refused, *sum), declared, claim));
    }
    // The namespaces share the partitions of a pass evenly. Refused changes get what is left.
    turns.sort_by_key(|(turn, ..)| *turn);
    for (_, declared, claim) in turns {
        let step = claim.and_then(|()| planner.step(declared));
        let manages = step.is_ok();
        let (Ok(step) | Err(step)) = step;
        plan.insert(declared.key(), Planned { step, manages });
    }
    plan
}

/// Whether the topic of a resource exists, and is exactly as the resource describes it.
pub fn is_as_described(declared: &Declared, existing: &Existing) -> bool {
    let spec = &declared.resource.spec;
    existing.topics.get(declared.topic()).is_some_and(|topic| {
        let partitions = spec.partitions.map(count);
        declared.mistake.is_none()
            && partitions.is_none_or(|wanted| wanted == topic.partitions.len())
            && other_replicas(declared, topic).is_none()
            && changes(declared, existing).is_empty()
    })
}

/// Plans the topics of one cluster. Later topics see the partitions of earlier ones.
struct Planner<'a> {
    existing: &'a Existing,
    defaults: &'a Defaults,
    /// The running brokers that stay after a scale-down.
    staying: Placement,
    /// All running brokers.
    running: Placement,
    /// The number of new partitions so far.
    placed: usize,
    budgets: Budgets<'a>,
}

impl Planner<'_> {
    /// The next step for a resource that has claimed its topic. The error is the reason why it does
    /// not adopt the topic.
    fn step(&mut self, declared: &Declared) -> Result<TopicStep, TopicStep> {
        let name = declared.topic();
        let existing = self.existing;
        let topic = existing.topics.get(name);
        let is_known = topic.is_some_and(|topic| declared.knows(topic));
        if let Some(mistake) = &declared.mistake {
            let stall = TopicStep::stall("InvalidSpecification", mistake.clone());
            return if is_known { Ok(stall) } else { Err(stall) };
        }
        if restore_rules::is_pending(declared, existing) {
            return if is_known {
                Ok(TopicStep::Restore)
            } else {
                Err(TopicStep::Restore)
            };
        }
        if let Some(message) = existing.mirrored.get(name).cloned() {
            return Err(TopicStep::Mirrored { message });
        }
        let Some(topic) = topic else {
            return Ok(self.within_budget(declared, |it| it.create(declared)));
        };
        if is_as_described(declared, existing) {
            return Ok(TopicStep::Nothing);
        }
        if is_known {
            return Ok(self.within_budget(declared, |it| it.change(declared, topic)));
        }
        if declared.is_restored() && declared.topic_id().is_none() {
            check_restored(declared, existing)?;
            return Ok(self.within_budget(declared, |it| it.change(declared, topic)));
        }
        let message = format!(
            "the topic {name} exists with other settings, so it is not adopted: first write \
             exactly these into the spec, and change them when the KafkaTopic is ready: {}",
            settings(topic, existing)
        );
        Err(TopicStep::stall("TopicDiffers", message))
    }

    /// The `step`, if the namespace has room for the whole specification.
    fn within_budget(
        &mut self,
        declared: &Declared,
        step: impl FnOnce(&mut Self) -> TopicStep,
    ) -> TopicStep {
        let topic = self.existing.topics.get(declared.topic());
        let partitions =
            topic.map_or(0, |it| it.partitions.len()) + self.missing_partitions(declared);
        let factor = declared.resource.spec.replication_factor.map(count);
        // New configs apply before surplus replicas are gone.
        let factor = factor.max(topic.map(replicas));
        let wanted = Shape {
            partitions,
            replicas: partitions * factor.unwrap_or(self.defaults.replication_factor),
            config: &declared.config(),
        };
        match (self.budgets).take(declared.namespace(), declared.topic(), wanted) {
            Ok(()) => step(self),
            Err(message) => TopicStep::stall(OVER_BUDGET, message),
        }
    }

    fn missing_partitions(&self, declared: &Declared) -> usize {
        let wanted = declared.resource.spec.partitions.map(count);
        match self.existing.topics.get(declared.topic()) {
            Some(topic) => wanted.unwrap_or(0).saturating_sub(topic.partitions.len()),
            None => wanted.unwrap_or(self.defaults.partitions),
        }
    }

    fn create(&mut self, declared: &Declared) -> TopicStep {
        let spec = &declared.resource.spec;
        let defaults = self.defaults;
        let replicas = spec.replication_factor;
        let config = declared.config();
        let new = NewPartitions {
            count: spec.partitions.map_or(defaults.partitions, count),
            replication_factor: replicas.map_or(defaults.replication_factor, count),
            existing: &[],
            leader_racks: LeaderRacks::of(config.get(LeaderRacks::KEY)),
        };
        match self.place(declared, new) {
            Ok(assignments) => TopicStep::Create {
                assignments,
                config,
            },
            Err(step) => step,
        }
    }

    fn change(&mut self, declared: &Declared, topic: &Topic) -> TopicStep {
        let present = topic.partitions.len();
        let wanted = declared.resource.spec.partitions.map_or(present, count);
        if wanted < present {
            let message = format!(
                "the topic has {present} partitions, and Kafka cannot remove any: set \
                 spec.partitions to {present}"
            );
            return TopicStep::stall("TooManyPartitions", message);
        }
        let changes = changes(declared, self.existing);
        if let Some(wanted) = other_replicas(declared, topic) {
            // Brokers never remove replicas below `min.insync.replicas`, so that changes first.
            if replicas(topic) < wanted || changes.is_empty() {
                let config = declared.config();
                let racks = LeaderRacks::of(config.get(LeaderRacks::KEY));
                return self.change_replicas(topic, wanted, racks);
            }
        } else if present < wanted {
            return self.grow(declared, topic, wanted);
        }
        TopicStep::Configure { changes }
    }

    /// Adds partitions with as many replicas as the others have.
    fn grow(&mut self, declared: &Declared, topic: &Topic, wanted: usize) -> TopicStep {
        let partitions = topic.partitions.values();
        let existing: Vec<_> = partitions.map(|it| it.replicas.clone()).collect();
        let config = declared.config();
        let new = NewPartitions {
            count: wanted - existing.len(),
            replication_factor: replicas(topic),
            existing: &existing,
            leader_racks: LeaderRacks::of(config.get(LeaderRacks::KEY)),
        };
        match self.place(declared, new) {
            Ok(assignments) => TopicStep::Grow {
                total: i32::try_from(wanted).unwrap_or(i32::MAX),
                assignments,
            },
            Err(step) => step,
        }
    }

    /// Leaving brokers get new partitions only if the others can never hold all replicas.
    fn place(
        &mut self,
        declared: &Declared,
        new: NewPartitions<'_>,
    ) -> Result<Vec<Vec<i32>>, TopicStep> {
        if PARTITIONS_PER_PASS <= self.placed {
            return Err(postponed(declared));
        }
        let (placement, all) = if new.replication_factor <= self.defaults.staying {
            (&mut self.staying, self.defaults.staying)
        } else {
            (&mut self.running, self.defaults.brokers)
        };
        let assignments = placement
            .place(new)
            .map_err(|error| too_few_brokers(error, all))?;
        self.placed += assignments.len();
        Ok(assignments)
    }

    /// Gives the partitions of a topic more replicas or fewer, some partitions at a time.
    fn change_replicas(&self, topic: &Topic, wanted: usize, racks: LeaderRacks<'_>) -> TopicStep {
        let name = &*topic.name;
        let existing = self.existing;
        let least = existing.min_in_sync.get(name).copied().unwrap_or(1);
        if wanted < least.min(replicas(topic)) {
            let message = format!(
                "the topic inherits {MIN_IN_SYNC}={least}, and cannot have fewer replicas: set \
                 spec.minInSyncReplicas to {}",
                wanted.saturating_sub(1).max(1)
            );
            return TopicStep::stall("BelowMinInSyncReplicas", message);
        }
        // The plan would move the replicas of a restarting broker, perhaps out of a listed rack.
        let mut holders = topic.partitions.values().flat_map(|it| &it.replicas);
        let is_away = |id: &&i32| self.defaults.stays(**id) && !existing.brokers.contains_key(*id);
        if !racks.is_empty()
            && let Some(id) = holders.find(is_away)
        {
            let message = format!("the broker {id} has replicas of this topic, and is not ready");
            return TopicStep::Wait { message };
        }
        let staying = existing.brokers.iter();
        let staying = staying.filter(|(id, _)| self.defaults.stays(**id));
        let hosts = staying.map(|(id, rack)| Host {
            id: *id,
            rack: rack.clone(),
            is_open: true,
        });
        let partitions = existing.topics.iter().flat_map(|(other, topic)| {
            let partitions = topic.partitions.iter();
            partitions.map(move |(index, partition)| Partition {
                topic: other,
                index: *index,
                replicas: partition.replicas.clone(),
                bytes: 0,
                wanted: (other == name).then_some(wanted),
                leader_racks: if other == name {
                    racks
                } else {
                    existing.leader_racks(other)
                },
            })
        });
        let hosts: Vec<_> = hosts.collect();
        let partitions: Vec<_> = partitions.collect();
        let moves = match moves::plan(&hosts, &partitions, Goal::Complete) {
            Ok(moves) => moves,
            Err(error) => {
                let error = TooFewBrokers {
                    replication_factor: wanted,
                    brokers: error.brokers,
                };
                return too_few_brokers(error, self.defaults.staying);
            }
        };
        let is_free = |index| !existing.moving.contains(&TopicPartition::new(name, index));
        let room = MOVES_AT_ONCE.saturating_sub(existing.moving.len());
        let next = moves.into_iter().filter(|it| is_free(it.index)).take(room);
        let targets: BTreeMap<_, _> = next.map(|it| (it.index, it.to)).collect();
        if targets.is_empty() {
            return wait_for_moves(existing);
        }
        TopicStep::Move { targets }
    }
}

/// Refuses to adopt a restored topic whose records the specification could delete.
fn check_restored(declared: &Declared, existing: &Existing) -> Result<(), TopicStep> {
    let present = existing.configs.get(declared.topic());
    let corrections = restore_rules::corrections(&changes(declared, existing), present);
    if corrections.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the topic is restored and serves clients, but spec.config could delete its records, and \
         is not applied: {}. You can change that when the KafkaTopic is ready",
        corrections.join(", ")
    );
    Err(TopicStep::stall("TopicDiffers", message))
}

/// The step of a topic for which the pass has no partitions left. A refusal stays in its status.
fn postponed(declared: &Declared) -> TopicStep {
    match refusal::message(declared) {
        Some(message) => TopicStep::stall(refusal::REFUSED, message.to_owned()),
        None => TopicStep::Wait {
            message: format!(
                "the brokers get about {PARTITIONS_PER_PASS} new partitions at a time, and other \
                 topics come first"
            ),
        },
    }
}

/// A reassignment ends by itself only while its brokers run.
fn wait_for_moves(existing: &Existing) -> TopicStep {
    let partition = |at: &TopicPartition| {
        let topic = existing.topics.get(&*at.topic)?;
        topic.partitions.get(&at.partition)
    };
    let moving = existing.moving.iter().filter_map(partition);
    let mut targets = moving.flat_map(|partition| &partition.replicas);
    match targets.find(|id| !existing.brokers.contains_key(id)) {
        Some(id) => TopicStep::Wait {
            message: format!("partitions are moving to the broker {id}, which is not ready"),
        },
        None => TopicStep::Move {
            targets: BTreeMap::new(),
        },
    }
}

/// The number of replicas, taken from the first partition.
pub fn replicas(topic: &Topic) -> usize {
    topic
        .partitions
        .values()
        .next()
        .map_or(0, |first| first.replicas.len())
}

/// The specified number of replicas, if a partition has another one.
fn other_replicas(declared: &Declared, topic: &Topic) -> Option<usize> {
    let wanted = count(declared.resource.spec.replication_factor?);
    (!has_replicas(topic, wanted)).then_some(wanted)
}

fn has_replicas(topic: &Topic, replicas: usize) -> bool {
    let mut partitions = topic.partitions.values();
    partitions.all(|partition| partition.replicas.len() == replicas)
}

/// If `all` brokers are enough but some are stopped, waits for them, and does not create fewer
/// replicas.
fn too_few_brokers(error: TooFewBrokers, all: usize) -> TopicStep {
    let wanted = error.replication_factor;
    if wanted <= all {
        return TopicStep::Wait {
            message: format!(
                "the replication factor is {wanted}, but only {} of {all} brokers are ready",
                error.brokers
            ),
        };
    }
    let message = format!(
        "the replication factor is {wanted}, but the cluster is set to {all} broker(s): lower \
         spec.replicationFactor, or add brokers to the cluster"
    );
    TopicStep::stall("TooFewBrokers", message)
}

/// The configs of a topic that its resource defines. A throttle belongs to the reassignment that
/// set it.
fn own_config<'a>(
    name: &str,
    existing: &'a Existing,
) -> impl Iterator<Item = (&'a String, &'a String)> + use<'a> {
    let set = existing.configs.get(name).into_iter().flatten();
    set.filter(|(key, _)| !THROTTLED_REPLICAS.contains(&key.as_str()))
}

/// The changes that make the configs of a topic match its resource.
fn changes(declared: &Declared, existing: &Existing) -> BTreeMap<String, Option<String>> {
    let wanted = declared.config();
    let set = existing.configs.get(declared.topic());
    let differs = |(key, value): &(&String, &String)| {
        let present = set.and_then(|set| set.get(*key));
        present.is_none_or(|present| !zones::is_same(key, value, present))
    };
    let new = wanted.iter().filter(differs);
    let new = new.map(|(key, value)| (key.clone(), Some(value.clone())));
    let gone = own_config(declared.topic(), existing)
        .filter(|(key, _)| !wanted.contains_key(*key))
        .map(|(key, _)| (key.clone(), None));
    new.chain(gone).collect()
}

/// The fields of a specification that describes a topic as it is, as one line of YAML.
fn settings(topic: &Topic, existing: &Existing) -> String {
    let (min_in_sync, config): (Vec<_>, Vec<_>) =
        own_config(&topic.name, existing).partition(|(key, _)| *key == MIN_IN_SYNC);
    let min_in_sync = min_in_sync.first().map(|(_, value)| value.as_str());
    let mut fields = vec![format!("partitions: {}", topic.partitions.len())];
    // Without this field the topic keeps replicas that no valid specification describes.
    let least = min_in_sync.and_then(|it| it.parse().ok()).unwrap_or(1);
    if has_replicas(topic, replicas(topic)) && least <= replicas(topic) {
        fields.push(format!("replicationFactor: {}", replicas(topic)));
    }
    fields.extend(min_in_sync.map(|it| format!("minInSyncReplicas: {it}")));
    let entry = |(key, value): (_, &String)| format!("{key}: {}", Value::from(value.as_str()));
    let config: Vec<String> = config.into_iter().map(entry).collect();
    fields.push(format!("config: {{{}}}", config.join(", ")));
    format!("{{{}}}", fields.join(", "))
}

/// The current placement of partitions, for some of the running brokers.
fn placement(existing: &Existing, is_usable: impl Fn(i32) -> bool) -> Placement {
    let mut brokers: BTreeMap<i32, Broker> = existing
        .brokers
        .iter()
        .filter(|(id, _)| is_usable(**id))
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
