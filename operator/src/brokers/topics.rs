//! The state of a cluster's topics, and the next step for each topic. Planning, brokers and status
//! use these types.

use std::collections::{BTreeMap, BTreeSet};

use odradek_client::{
    TopicPartition,
    admin::restores::TopicRestore,
    cluster::image::{Partition, Topic},
};
use odradek_placement::LeaderRacks;

/// The maximum number of partitions of a cluster that move at the same time. Each reassignment
/// takes disk and network capacity from clients.
pub const MOVES_AT_ONCE: usize = 20;

/// The key of the number of replicas that must have a record before it is acknowledged.
pub const MIN_IN_SYNC: &str = "min.insync.replicas";

/// The topic configs that decide which records stay.
pub const RETENTION_KEYS: [&str; 7] = [
    "cleanup.policy",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "retention.timestamps.only",
];

/// The values of [`RETENTION_KEYS`] for one topic.
pub type Retention = BTreeMap<&'static str, String>;

/// The brokers and topics of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Existing {
    /// The running brokers, with their racks.
    pub brokers: BTreeMap<i32, Option<String>>,
    /// Their advertised hosts.
    pub hosts: BTreeMap<i32, String>,
    /// Its topics, by name. A moving partition is listed with its target replicas.
    pub topics: BTreeMap<String, Topic>,
    /// Partitions that move.
    pub moving: BTreeSet<TopicPartition>,
    /// The `leader.racks` of all topics that have it. Empty if no broker has a rack.
    pub pinned: BTreeMap<String, String>,
    /// The configs of topics by name; only for the topics that were asked for.
    pub configs: BTreeMap<String, BTreeMap<String, String>>,
    /// [`MIN_IN_SYNC`] of the same topics, whether they set it or inherit it. The brokers' default
    /// follows the replication factor, so it allows any factor, and counts as 1.
    pub min_in_sync: BTreeMap<String, usize>,
    /// Their retention, also whether they set it or inherit it.
    pub retention: BTreeMap<String, Retention>,
    /// The bytes of one replica of all partitions, by topic; only if a budget limits storage.
    pub sizes: BTreeMap<String, u64>,
    /// The topics that come from the backup; only while a resource waits for a restore.
    pub restores: Vec<TopicRestore>,
    /// The topics that a mirror copies or may copy, each with the message for its KafkaTopic.
    pub mirrored: BTreeMap<String, String>,
    /// Whether the KafkaCluster has a `bucket`, and no `relayBucket`.
    pub relays_through_backup: bool,
}

impl Existing {
    /// The partitions of all topics.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &Partition)> {
        self.topics.iter().flat_map(|(name, topic)| {
            let partitions = topic.partitions.iter();
            partitions.map(|(index, it)| (TopicPartition::new(name.as_str(), *index), it))
        })
    }

    /// The racks that should lead a topic.
    pub fn leader_racks(&self, topic: &str) -> LeaderRacks<'_> {
        LeaderRacks::of(self.pinned.get(topic))
    }

    /// The preferred leader of a partition. `None` if it depends on the rack of an absent broker:
    /// the controller restores the leaders of pinned topics by itself.
    pub fn preferred_leader(&self, topic: &str, partition: &Partition) -> Option<i32> {
        let racks = self.leader_racks(topic);
        let replicas = &partition.replicas;
        if !racks.is_empty() && replicas.iter().any(|id| !self.brokers.contains_key(id)) {
            return None;
        }
        racks.preferred(replicas.iter().copied(), |id| {
            self.brokers.get(&id)?.as_deref()
        })
    }

    /// Leaves out the brokers that are leaving: they must get no replica.
    #[must_use]
    pub fn with_brokers(mut self, staying: &BTreeSet<i32>) -> Self {
        self.brokers.retain(|id, _| staying.contains(id));
        self
    }
}

/// The next step for the topic of one resource.
#[derive(Debug, Clone, PartialEq)]
pub enum TopicStep {
    /// The topic is as specified.
    Nothing,
    /// Create the topic.
    Create {
        /// The brokers of each partition, preferred leader first.
        assignments: Vec<Vec<i32>>,
        /// The configs of the topic.
        config: BTreeMap<String, String>,
    },
    /// Add partitions.
    Grow {
        /// The new total number of partitions.
        total: i32,
        /// The brokers of each new partition, preferred leader first.
        assignments: Vec<Vec<i32>>,
    },
    /// Its partitions have too many replicas or too few.
    Move {
        /// The brokers of each partition that moves next, preferred leader first. Empty while
        /// enough partitions move.
        targets: BTreeMap<i32, Vec<i32>>,
    },
    /// The topic's configs differ from the resource.
    Configure {
        /// New values; `None` removes a config.
        changes: BTreeMap<String, Option<String>>,
    },
    /// The topic must come from the backup first.
    Restore,
    /// The topic belongs to a mirror until its promotion.
    Mirrored {
        /// Names the mirror.
        message: String,
    },
    /// Wait for brokers.
    Wait {
        /// The reason for the wait.
        message: String,
    },
    /// A person must solve a problem first.
    Stall {
        /// One word for programs.
        reason: &'static str,
        /// The explanation for people, with the change that is needed.
        message: String,
    },
}

impl TopicStep {
    /// A problem that a person must solve.
    pub fn stall(reason: &'static str, message: String) -> Self {
        Self::Stall { reason, message }
    }

    /// Whether this step is a request to the brokers.
    pub fn is_change(&self) -> bool {
        match self {
            Self::Create { .. } | Self::Grow { .. } | Self::Configure { .. } => true,
            Self::Move { targets } => !targets.is_empty(),
            Self::Nothing
            | Self::Restore
            | Self::Mirrored { .. }
            | Self::Wait { .. }
            | Self::Stall { .. } => false,
        }
    }
}
