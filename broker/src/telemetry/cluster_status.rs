//! The document of `/v1/cluster`: the brokers, the controller, and partitions with problems. Fields
//! are never removed.

use serde::Serialize;

/// The document, according to the metadata of this broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ClusterStatus {
    pub(crate) cluster_id: Option<String>,
    /// The active controller, if this broker knows it.
    pub(crate) controller: Option<i32>,
    /// The epoch of the metadata quorum; each has at most one controller.
    pub(crate) controller_epoch: u64,
    /// The last entry of the metadata log that this document contains.
    pub(crate) metadata_index: u64,
    pub(crate) brokers: Vec<BrokerSummary>,
    pub(crate) controllers: Vec<ControllerSummary>,
    pub(crate) partitions: PartitionCounts,
    /// The first partitions with problems, the worst ones first.
    pub(crate) troubled_partitions: Vec<TroubledPartition>,
    /// With the first reports only.
    pub(crate) lost_records: super::lost_records::LostRecords,
}

/// One registered broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct BrokerSummary {
    pub(crate) id: i32,
    pub(crate) rack: Option<String>,
    /// The epoch of its registration. Each start has another one.
    pub(crate) epoch: u64,
    pub(crate) state: BrokerState,
    /// Partitions that it leads.
    pub(crate) leaders: usize,
}

/// One registered controller-only node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ControllerSummary {
    pub(crate) id: i32,
    pub(crate) is_voter: bool,
    pub(crate) state: BrokerState,
}

/// The state of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum BrokerState {
    Serving,
    /// It hands over its partitions, and then stops.
    Stopping,
    /// It is down, or has started and does not have the newest metadata yet.
    Fenced,
}

/// The numbers of partitions with problems. Each partition is counted once, with its worst problem.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct PartitionCounts {
    pub(crate) total: usize,
    pub(crate) offline: usize,
    pub(crate) under_min_isr: usize,
    pub(crate) under_replicated: usize,
}

/// The problem of a partition, the worst ones first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Trouble {
    /// It has no leader. Clients cannot read or write.
    Offline,
    /// Writes with `acks=all` are refused.
    UnderMinIsr,
    /// Clients can read and write, but some replicas lack records.
    UnderReplicated,
}

/// A partition with a problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TroubledPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) trouble: Trouble,
    pub(crate) leader: Option<i32>,
    pub(crate) replicas: Vec<i32>,
    pub(crate) in_sync: Vec<i32>,
    /// The reasons, one for each replica.
    pub(crate) reasons: Vec<String>,
    /// `None` if the partition has a leader.
    pub(crate) election: Option<PendingElection>,
}

/// Why a partition has no leader, and the choices of a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct PendingElection {
    /// The brokers whose replicas could have more records than the others.
    pub(crate) waits_for: Vec<i32>,
    /// Whether the return of a broker would not help.
    pub(crate) needs_person: bool,
    pub(crate) cause: String,
    /// The replicas that have reported their logs, the most complete one first.
    pub(crate) choices: Vec<LeaderChoice>,
}

/// A replica that an unclean election could make the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LeaderChoice {
    pub(crate) broker: i32,
    /// The leader epoch of its last record.
    pub(crate) last_leader_epoch: Option<i32>,
    pub(crate) log_end: i64,
    /// The records of the other choices that this replica lacks.
    pub(crate) loses: Vec<LostRecords>,
    /// The loss in words, also the loss of replicas that have not reported.
    pub(crate) summary: String,
}

/// Records of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LostRecords {
    pub(crate) broker: i32,
    pub(crate) first_offset: i64,
    pub(crate) last_offset: i64,
    /// How many of these offsets the replica knows as committed.
    pub(crate) committed: i64,
}
