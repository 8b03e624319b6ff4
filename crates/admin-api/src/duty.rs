//! The JSON documents of `/v1/brokers/{id}` and `/v1/brokers/{id}/recovery`.

use serde::{Deserialize, Serialize};

use crate::cluster::BrokerState;

/// The whole document of `/v1/brokers/{id}`, as the answering broker knows the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerDuty {
    /// `node.id`.
    pub id: i32,
    /// Whether it runs.
    pub state: BrokerState,
    /// The work that it takes.
    pub duty: DutyName,
    /// True if there is nothing to wait for: a drained broker leads only partitions that no other
    /// broker could lead, and a leaving broker can be stopped.
    pub is_done: bool,
    /// A sentence for people: the state, and the reason to wait.
    pub message: String,
    /// Partitions that it leads.
    pub leaders: usize,
    /// Partitions that have a replica on it.
    pub replicas: usize,
    /// Whether it votes on the metadata.
    pub is_voter: bool,
    /// The first partitions that still need the broker.
    pub left: Vec<LeftPartition>,
    /// A sentence for people, with the remedy, if the metadata quorum has too few voters.
    pub quorum_warning: Option<String>,
}

impl BrokerDuty {
    /// Whether the broker has neither replicas nor a vote.
    pub const fn has_nothing(&self) -> bool {
        self.replicas == 0 && !self.is_voter
    }
}

words! {
    /// The work that a broker takes.
    DutyName {
        /// It leads partitions and gets new replicas.
        Full = "full",
        /// It gets no new replicas.
        Cordoned = "cordoned",
        /// It leads no partition that another replica in sync can lead.
        Drained = "drained",
        /// It gives away its replicas and its vote.
        Leaving = "leaving",
    }
}

/// A partition that still needs a drained or leaving broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeftPartition {
    /// Its name, as in `orders-2`.
    pub partition: String,
    /// The reason, and the remedy if it does not help to wait.
    pub reason: String,
    /// Whether the problem is temporary, so that waiting helps.
    pub passes: bool,
}

/// The whole document of `/v1/brokers/{id}/recovery`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerRecovery {
    /// `node.id`.
    pub id: i32,
    /// Whether every replica on the broker is in sync.
    pub is_done: bool,
    /// Partitions whose replica on the broker is not in sync.
    pub partitions_behind: usize,
    /// The missing bytes: the difference between the log sizes of the leaders and of this broker.
    /// `None` if one of them did not answer.
    pub bytes_behind: Option<u64>,
    /// The copy speed of the broker.
    pub bytes_per_second: Option<u64>,
    /// The remaining time at this speed.
    pub seconds_left: Option<u64>,
}
