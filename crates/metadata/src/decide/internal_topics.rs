//! Gives internal topics the replicas that they lack because the cluster was too small, and
//! guards their cleanup.
//!
//! A single broker creates `__consumer_offsets` with one replica. Without this, a cluster that has
//! grown to three would lose all committed offsets with the disk of its first broker.
//!
//! Only the first registration of a broker adds replicas. So an administrator can still lower the
//! number of replicas, for example to shrink the cluster. A broker that is cordoned when it
//! registers gets its replicas when the cordon ends.

use odradek_protocol::{BrokerId, ErrorCode};

use super::{
    Refusal,
    election::{Brokers, ElectionRules, assign},
    placement::is_cordoned,
    reassign_partitions::on_the_way,
};
use crate::{
    duty::Duty,
    image::{ConfigMap, ConfigResource, MetadataImage, config_record, partition_record},
    records::Record,
    topic_name::INTERNAL,
};

const MIN_IN_SYNC: &str = "min.insync.replicas";

/// An internal topic and its configured number of replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InternalTopic {
    /// The topic's name.
    pub name: &'static str,
    /// The value of its `replication.factor` key, at least 1.
    pub replicas: usize,
    /// The value of its `min.isr` key, if it has one.
    pub min_in_sync: Option<usize>,
}

impl InternalTopic {
    /// Its `min.insync.replicas` while it has this many replicas. A cluster that is too small for
    /// the factor must still survive the stop of one broker. For one replica any value means 1.
    pub fn min_in_sync_with(&self, replicas: usize) -> Option<usize> {
        let is_short = (2..self.replicas).contains(&replicas);
        let limit = if is_short { replicas - 1 } else { usize::MAX };
        Some(self.min_in_sync?.min(limit))
    }

    /// The change of that config for one more than `replicas`, unless a person has set another.
    fn grow_min_in_sync(&self, image: &MetadataImage, replicas: usize) -> Option<Record> {
        let before = self.min_in_sync_with(replicas)?.to_string();
        let after = self.min_in_sync_with(replicas + 1)?.to_string();
        let resource = ConfigResource::topic(self.name);
        let is_ours = **image.configs.of(&resource).get(MIN_IN_SYNC)? == before;
        (is_ours && before != after)
            .then(|| config_record(&resource, MIN_IN_SYNC, Some(&after)).into())
    }
}

/// Adds a replica on `broker` to each partition that has too few replicas although it is on all
/// other brokers. `image` is the metadata before the registration. Commit the returned records
/// after those of the registration.
pub fn extend_to(
    image: &MetadataImage,
    broker: BrokerId,
    topics: &[InternalTopic],
    rules: ElectionRules,
) -> Vec<Record> {
    if image.brokers.contains_key(&broker) || is_cordoned(image, broker) {
        return Vec::new();
    }
    moves_to(image, broker, topics, rules)
}

/// Like `extend_to`, for each broker without replicas whose cordon `changes` end. `image` is the
/// metadata before `changes`.
pub fn extend_after_cordon(
    image: &MetadataImage,
    changes: &[Record],
    topics: &[InternalTopic],
    rules: ElectionRules,
) -> Vec<Record> {
    let apply = |image: &mut MetadataImage, records: &[Record]| {
        for record in records {
            let applied = image.apply(record.clone(), image.applied_index);
            applied.expect("the record was decided for this image");
        }
    };
    let mut records = Vec::new();
    for &broker in image.brokers.keys().filter(|id| is_waiting(image, **id)) {
        let mut after = image.clone();
        apply(&mut after, changes);
        apply(&mut after, &records);
        if !is_cordoned(&after, broker) {
            records.extend(moves_to(&after, broker, topics, rules));
        }
    }
    records
}

/// The number of partitions of internal topics that have one replica, in a cluster of several
/// brokers.
pub fn unreplicated(image: &MetadataImage) -> usize {
    if image.brokers.len() < 2 {
        return 0;
    }
    let topics = INTERNAL.iter().filter_map(|name| image.topic(name));
    let partitions = topics.flat_map(|it| &it.partitions);
    partitions
        .filter(|it| it.replicas_to_be().len() == 1)
        .count()
}

fn is_waiting(image: &MetadataImage, broker: BrokerId) -> bool {
    image.duty(broker) == Duty::Cordoned && !image.has_replicas(broker)
}

fn moves_to(
    image: &MetadataImage,
    broker: BrokerId,
    topics: &[InternalTopic],
    rules: ElectionRules,
) -> Vec<Record> {
    let others = image.brokers.keys().filter(|id| **id != broker);
    let others = others.filter(|id| !is_waiting(image, **id)).count();
    let mut records = Vec::new();
    for internal in topics {
        let Some(topic) = image.topic(internal.name) else {
            continue;
        };
        let rules = rules.of_topic(image, internal.name);
        for (index, present) in (0..).zip(&topic.partitions) {
            let replicas = present.replicas_to_be();
            if replicas.len() < others || internal.replicas <= replicas.len() {
                continue;
            }
            if index == 0 {
                records.extend(internal.grow_min_in_sync(image, replicas.len()));
            }
            let moving = present.moving.as_deref();
            let from = moving.map_or(&present.replicas, |moving| &moving.from);
            let assigned = on_the_way(present, from, &[replicas, &[broker]].concat());
            let next = assign(present, &assigned, &Brokers::of(image), rules);
            records.extend(next.map(|next| Record::from(partition_record(topic.id, index, &next))));
        }
    }
    records
}

/// Refuses a change of the configs that would delete records which a coordinator still needs. A
/// change back to the right value is allowed.
pub(super) fn check_configs(
    topic: &str,
    before: &ConfigMap,
    after: &ConfigMap,
) -> Result<(), Refusal> {
    let needed: &[_] = match topic {
        // Its updates share a key, and its coordinator deletes the old ones.
        "__share_group_state" => &[
            ("cleanup.policy", "delete"),
            ("retention.bytes", "-1"),
            ("retention.ms", "-1"),
        ],
        _ if INTERNAL.contains(&topic) => &[("cleanup.policy", "compact")],
        _ => &[],
    };
    for (key, value) in needed {
        let new = after.get(*key);
        if new != before.get(*key) && new.is_none_or(|it| &**it != *value) {
            let message = format!("{topic} needs {key}={value}, or its coordinator loses state.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        decide::sample_cluster::{Cluster, RULES},
        duty::CORDONED,
    };

    /// Registers a broker, and returns the current or target replicas of partition 0.
    fn register(cluster: &mut Cluster, broker: i32) -> Vec<i32> {
        let topics = [InternalTopic {
            name: "t",
            replicas: 3,
            min_in_sync: Some(2),
        }];
        let moves = extend_to(&cluster.image, BrokerId(broker), &topics, RULES);
        cluster.register(cluster.registration(broker));
        cluster.commit(moves);
        BrokerId::list_to_wire(cluster.partition(0).replicas_to_be())
    }

    #[test]
    fn new_brokers_get_replicas_until_there_are_enough() {
        let mut cluster = Cluster::new(1, &[&[1]]);
        assert_eq!(register(&mut cluster, 2), [1, 2]);
        assert_eq!(register(&mut cluster, 2), [1, 2]);
        assert_eq!(register(&mut cluster, 3), [1, 2, 3]);
        assert_eq!(register(&mut cluster, 4), [1, 2, 3]);
        assert_eq!(cluster.state(0), (Some(1), vec![1], vec![]));
    }

    #[test]
    fn two_brokers_do_not_depend_on_each_other_and_the_third_brings_the_minimum_back() {
        let resource = ConfigResource::topic("t");
        for (first, expected) in [("2", ["1", "2"]), ("3", ["3", "3"])] {
            let mut cluster = Cluster::new(1, &[&[1]]);
            cluster.commit(vec![
                config_record(&resource, MIN_IN_SYNC, Some(first)).into(),
            ]);
            for (broker, expected) in (2..).zip(expected) {
                register(&mut cluster, broker);
                assert_eq!(&*cluster.image.configs.of(&resource)[MIN_IN_SYNC], expected);
            }
        }
    }

    #[test]
    fn a_cordoned_broker_gets_its_replicas_when_the_cordon_ends() {
        let mut cluster = Cluster::new(1, &[&[1]]);
        let cordon = |id, value| -> Vec<Record> {
            vec![config_record(&ConfigResource::broker(BrokerId(id)), CORDONED, value).into()]
        };
        for id in [2, 3] {
            cluster.commit(cordon(id, Some("*")));
            assert_eq!(register(&mut cluster, id), [1]);
        }
        let topics = [InternalTopic {
            name: "t",
            replicas: 3,
            min_in_sync: Some(2),
        }];
        for id in [2, 3] {
            let moves = extend_after_cordon(&cluster.image, &cordon(id, None), &topics, RULES);
            cluster.commit([cordon(id, None), moves].concat());
        }
        let replicas = BrokerId::list_to_wire(cluster.partition(0).replicas_to_be());
        assert_eq!(replicas, [1, 2, 3]);
    }

    #[test]
    fn a_number_of_replicas_that_was_chosen_stays() {
        let mut cluster = Cluster::new(3, &[&[1, 2]]);
        assert_eq!(register(&mut cluster, 4), [1, 2]);
    }

    #[test]
    fn the_cleanup_of_an_internal_topic_can_only_change_to_what_its_coordinator_needs() {
        let is_allowed = |topic, before: Option<&str>, after: Option<&str>| {
            let [before, after] = [before, after].map(|policy| {
                let entry = policy.map(|it| (Arc::from("cleanup.policy"), Arc::from(it)));
                entry.into_iter().collect::<ConfigMap>()
            });
            check_configs(topic, &before, &after).is_ok()
        };
        let [compact, delete] = ["compact", "delete"].map(Some);
        assert!(!is_allowed("__share_group_state", delete, compact));
        assert!(!is_allowed("__consumer_offsets", compact, delete));
        assert!(!is_allowed("__transaction_state", compact, None));
        assert!(is_allowed("__consumer_offsets", delete, compact));
        assert!(is_allowed("__consumer_offsets", delete, delete));
        assert!(is_allowed("orders", compact, delete));
    }
}
