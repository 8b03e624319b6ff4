//! `Duty`: whether a broker gets new replicas, leads partitions, or leaves the cluster.
//!
//! Operators set it in the configuration of the broker, so a new controller knows it too. A drained
//! broker is also cordoned, and a leaving broker is also drained.

use std::sync::Arc;

use odradek_protocol::BrokerId;

use crate::image::{ConfigMap, ConfigResource, MetadataImage};

/// Kafka's key to give a broker no new replicas (KIP-1066). A broker has one log directory here, so
/// any value cordons the whole broker.
pub const CORDONED: &str = "cordoned.log.dirs";

/// Whether other brokers lead the partitions of this one, where they can.
pub const DRAINED: &str = "broker.drained";

/// Whether a broker leaves the cluster. `false` means that a removal was cancelled, and that the
/// controller has not yet made the broker a voter again.
pub const LEAVING: &str = "broker.leaving";

/// See the module's documentation. Each variant includes the restrictions of the earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// No restrictions.
    #[default]
    Full,
    /// It gets no new replicas.
    Cordoned,
    /// It also leads no partition that another in-sync replica can lead.
    Drained,
    /// It also gives away all replicas and its vote.
    Leaving,
}

impl Duty {
    /// The config keys that set the broker state.
    pub const KEYS: [&str; 3] = [CORDONED, DRAINED, LEAVING];

    /// The broker state that the configuration of one broker sets.
    pub(crate) fn in_configs(configs: &ConfigMap) -> Self {
        let is_true = |key| configs.get(key).is_some_and(|value| **value == *"true");
        if is_true(LEAVING) {
            Self::Leaving
        } else if is_true(DRAINED) {
            Self::Drained
        } else if configs.get(CORDONED).is_some_and(|dirs| !dirs.is_empty()) {
            Self::Cordoned
        } else {
            Self::Full
        }
    }
}

/// A change that an operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DutyChange {
    /// It gets no new replicas.
    Cordon,
    /// Other brokers take over its leaderships.
    Drain,
    /// It leaves the cluster.
    Remove,
    /// It returns to normal service.
    Undrain,
}

impl DutyChange {
    /// The change of that name: `cordon`, `drain`, `remove` or `undrain`.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "cordon" => Self::Cordon,
            "drain" => Self::Drain,
            "remove" => Self::Remove,
            "undrain" => Self::Undrain,
            _ => return None,
        })
    }

    /// The keys that change, with their new values. `None` removes the key.
    pub fn keys(self) -> Vec<(&'static str, Option<&'static str>)> {
        match self {
            Self::Cordon => vec![(CORDONED, Some("*"))],
            Self::Drain => vec![(DRAINED, Some("true"))],
            Self::Remove => vec![(LEAVING, Some("true"))],
            // The controller removes `LEAVING` when the broker is a voter again.
            Self::Undrain => vec![(CORDONED, None), (DRAINED, None), (LEAVING, Some("false"))],
        }
    }

    /// Whether a broker with `duty` already satisfies this change.
    pub fn has_come_true(self, duty: Duty) -> bool {
        match self {
            Self::Cordon => Duty::Cordoned <= duty,
            Self::Drain => Duty::Drained <= duty,
            Self::Remove => duty == Duty::Leaving,
            Self::Undrain => duty == Duty::Full,
        }
    }
}

impl MetadataImage {
    /// The state of that broker.
    pub fn duty(&self, broker: BrokerId) -> Duty {
        Duty::in_configs(&self.configs.of(&ConfigResource::broker(broker)))
    }

    /// The brokers with that state or a later one, sorted by id. They need not be registered.
    pub fn brokers_with(&self, duty: Duty) -> impl Iterator<Item = BrokerId> {
        let single = self.configs.of_single_brokers();
        let with = single.filter(move |(_, configs)| duty <= Duty::in_configs(configs));
        with.map(|(id, _)| id)
    }

    /// The brokers whose removal was cancelled, sorted by id.
    pub fn brokers_staying(&self) -> impl Iterator<Item = BrokerId> {
        let single = self.configs.of_single_brokers();
        let is_false = |value: &Arc<str>| **value == *"false";
        let staying = single.filter(move |(_, configs)| configs.get(LEAVING).is_some_and(is_false));
        staying.map(|(id, _)| id)
    }

    /// Whether any partition has a replica on that broker.
    pub fn has_replicas(&self, broker: BrokerId) -> bool {
        let mut partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| partition.replicas.contains(&broker))
    }
}
