//! The size of a cluster, and the defaults for its new topics. Pure.
//!
//! Invariant: the number of brokers never comes from `spec.replicas` alone. A scale-down may be
//! refused, and a topic keeps the replicas that it was created with.

use std::collections::BTreeSet;

use crate::{
    brokers::topics::Existing,
    cluster::model::{pools::Pools, zones::Layout},
    crd::{cluster::KafkaCluster, topic_numbers::TopicNumbers},
};

/// A new topic gets this many replicas, unless the cluster is smaller.
const REPLICAS: usize = 3;

/// The size of the cluster, and the defaults for new topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Defaults {
    /// The number of brokers, including stopped ones and those that have not left yet.
    pub brokers: usize,
    /// The number of brokers after a scale-down.
    pub staying: usize,
    /// The registered brokers that the specification does not ask for.
    pub leaving: BTreeSet<i32>,
    /// Number of partitions.
    pub partitions: usize,
    /// Replicas of each.
    pub replication_factor: usize,
}

impl Defaults {
    /// The defaults of a cluster whose brokers have reported `existing`.
    pub fn new(cluster: &KafkaCluster, existing: &Existing) -> Self {
        let topics = existing.topics.values();
        let partitions = topics.flat_map(|topic| topic.partitions.values());
        // A broker whose pod is being replaced shows only in its replicas.
        let holders = partitions.flat_map(|partition| &partition.replicas);
        let known: BTreeSet<&i32> = holders.chain(existing.brokers.keys()).collect();
        let pods = cluster.status.as_ref().map_or(0, |status| status.replicas);
        let pools = Pools::of(&cluster.spec);
        let layout = cluster.status.as_ref().map_or_default(Layout::of_status);
        let ids = existing.brokers.keys().copied();
        let leaving = ids.filter(|id| !layout.stays(&pools, count(*id))).collect();
        let staying = pools.brokers();
        let brokers = staying.max(known.len()).max(count(pods));
        let specified = TopicNumbers::of(&cluster.spec);
        let replicas = specified.replication_factor;
        Self {
            brokers,
            staying,
            leaving,
            partitions: count(specified.partitions),
            replication_factor: replicas.map_or_else(|| brokers.clamp(1, REPLICAS), count),
        }
    }

    /// Whether this broker stays after a scale-down.
    pub fn stays(&self, broker: i32) -> bool {
        !self.leaving.contains(&broker)
    }
}

/// A number of a resource, which its schema keeps positive.
pub(super) fn count(number: i32) -> usize {
    usize::try_from(number).unwrap_or(0)
}
