//! The document of `/v1/cluster`: the brokers, the controller, and partitions with problems.

use serde::{Deserialize, Serialize};

/// The document, according to the metadata of this broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The active controller, if this broker knows it.
    pub controller: Option<i32>,
    /// The epoch of the metadata quorum; each has at most one controller.
    #[serde(default)]
    pub controller_epoch: u64,
    /// The last entry of the metadata log that this document contains.
    #[serde(default)]
    pub metadata_index: u64,
    /// The registered brokers.
    #[serde(default)]
    pub brokers: Vec<BrokerSummary>,
    /// The registered controller-only nodes.
    #[serde(default)]
    pub controllers: Vec<ControllerSummary>,
    /// The numbers of partitions by problem.
    pub partitions: PartitionCounts,
    /// The first partitions with problems, the worst ones first.
    pub troubled_partitions: Vec<TroubledPartition>,
    /// With the first reports only.
    #[serde(default)]
    pub lost_records: crate::lost_records::LostRecords,
}

/// One registered broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerSummary {
    /// `node.id`.
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The epoch of its registration. Each start has another one.
    pub epoch: u64,
    /// Whether it runs.
    pub state: BrokerState,
    /// Partitions that it leads.
    pub leaders: usize,
}

/// One registered controller-only node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ControllerSummary {
    /// `node.id`.
    pub id: i32,
    /// Whether it votes on the metadata.
    pub is_voter: bool,
    /// Whether it runs.
    pub state: BrokerState,
}

words! {
    /// The state of a broker.
    BrokerState {
        /// It runs, and has the metadata.
        Serving = "serving",
        /// It hands over its partitions, and then stops.
        Stopping = "stopping",
        /// It is down, or has started and does not have the newest metadata yet.
        Fenced = "fenced",
    }
}

/// The numbers of partitions with problems. Each partition is counted once, with its worst problem.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionCounts {
    /// All partitions, also the healthy ones.
    pub total: usize,
    /// Partitions without a leader.
    pub offline: usize,
    /// Partitions with too few replicas in sync for writes with `acks=all`.
    pub under_min_isr: usize,
    /// Partitions with replicas that are not in sync.
    pub under_replicated: usize,
}

words! {
    /// The problem of a partition, the worst ones first.
    Trouble {
        /// It has no leader. Clients cannot read or write.
        Offline = "offline",
        /// Writes with `acks=all` are refused.
        UnderMinIsr = "under-min-isr",
        /// Clients can read and write, but some replicas lack records.
        UnderReplicated = "under-replicated",
    }
}

/// A partition with a problem.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TroubledPartition {
    /// Its topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// Its worst problem.
    pub trouble: Trouble,
    /// The broker that leads it.
    pub leader: Option<i32>,
    /// The brokers that have a replica.
    pub replicas: Vec<i32>,
    /// The ISR.
    pub in_sync: Vec<i32>,
    /// The reasons, one for each replica.
    pub reasons: Vec<String>,
    /// `None` if the partition has a leader.
    pub election: Option<PendingElection>,
}

/// Why a partition has no leader, and the choices of a person.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PendingElection {
    /// The brokers whose replicas could have more records than the others.
    pub waits_for: Vec<i32>,
    /// Whether the return of a broker would not help.
    pub needs_person: bool,
    /// The reason, with the brokers that the partition waits for.
    pub cause: String,
    /// The replicas that have reported their logs, the most complete one first.
    pub choices: Vec<LeaderChoice>,
}

/// A replica that an unclean election could make the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaderChoice {
    /// The broker that has the replica.
    pub broker: i32,
    /// The leader epoch of its last record.
    pub last_leader_epoch: Option<i32>,
    /// The offset after its last record.
    pub log_end: i64,
    /// The records of the other choices that this replica lacks.
    pub loses: Vec<LostOffsets>,
    /// The loss in words, also the loss of replicas that have not reported.
    pub summary: String,
}

/// Records of one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LostOffsets {
    /// The broker that has the replica.
    pub broker: i32,
    /// The offset of the first record.
    pub first_offset: i64,
    /// The offset of the last record.
    pub last_offset: i64,
    /// How many of these offsets the replica knows as committed.
    pub committed: i64,
}
