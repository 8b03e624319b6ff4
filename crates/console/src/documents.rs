//! The fields that the console reads from the documents of the admin port.
//!
//! `docs/reference/admin-api.md` describes them. They are released, so a broker of another version
//! has them too.

use serde::Deserialize;

/// `/v1/cluster`.
#[derive(Debug, Deserialize)]
pub(crate) struct Cluster {
    pub(crate) controller: Option<i32>,
    #[serde(default)]
    pub(crate) controllers: Vec<Controller>,
    pub(crate) partitions: PartitionCounts,
    pub(crate) troubled_partitions: Vec<TroubledPartition>,
    #[serde(default)]
    pub(crate) lost_records: LostRecords,
}

impl Cluster {
    pub(crate) fn controller_name(&self) -> Option<String> {
        let id = self.controller?;
        let is_broker = self.controllers.iter().all(|it| it.id != id);
        Some(format!(
            "{} {id}",
            if is_broker { "Broker" } else { "Node" }
        ))
    }
}

/// The reports that nobody has dismissed.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct LostRecords {
    pub(crate) records: usize,
    pub(crate) total: usize,
    pub(crate) reports: Vec<LossReport>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct LossReport {
    pub(crate) topic: String,
    pub(crate) message: String,
}

/// A controller-only node.
#[derive(Debug, Deserialize)]
pub(crate) struct Controller {
    pub(crate) id: i32,
    pub(crate) is_voter: bool,
    pub(crate) state: String,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct PartitionCounts {
    pub(crate) offline: usize,
    pub(crate) under_min_isr: usize,
    pub(crate) under_replicated: usize,
}

#[derive(Debug, Deserialize)]
pub(crate) struct TroubledPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) trouble: String,
    pub(crate) reasons: Vec<String>,
    pub(crate) election: Option<Election>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Election {
    pub(crate) cause: String,
}

/// `/v1/broker`.
#[derive(Debug, Deserialize)]
pub(crate) struct Status {
    pub(crate) version: String,
    pub(crate) uptime_ms: f64,
    pub(crate) offline_partitions: Vec<FailedPartition>,
    pub(crate) uncleanable_partitions: Vec<FailedPartition>,
    pub(crate) held_back_partitions: Vec<HeldBackPartition>,
    pub(crate) recovery: Option<Start>,
    pub(crate) storage: Storage,
    pub(crate) metadata_log_failure: Option<String>,
    pub(crate) deletion_by_age_suspended: Option<String>,
    /// `None` without a bucket, and from a broker of an earlier version.
    pub(crate) tier: Option<Tier>,
    /// A broker of an earlier version reports none.
    #[serde(default)]
    pub(crate) stalls: Vec<Stall>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Stall {
    pub(crate) message: String,
    pub(crate) duration_ms: f64,
}

/// The busiest topics and clients of one broker. A broker of an earlier version has no such
/// document.
#[derive(Debug, Deserialize)]
pub(crate) struct Traffic {
    pub(crate) topics: Vec<Rates<String>>,
    pub(crate) clients: Vec<Rates<Client>>,
}

/// All numbers are per second.
#[derive(Debug, Deserialize)]
pub(crate) struct Rates<K> {
    pub(crate) key: K,
    pub(crate) bytes_in: f64,
    pub(crate) bytes_out: f64,
    pub(crate) messages_in: f64,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct Client {
    pub(crate) user: String,
    #[serde(rename = "client_id")]
    pub(crate) id: String,
}

/// The sizes are those of the partitions that the broker leads.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Tier {
    pub(crate) url: String,
    pub(crate) state: String,
    pub(crate) problem: Option<TierProblem>,
    pub(crate) backup_enabled: bool,
    pub(crate) backup_age_ms: Option<f64>,
    pub(crate) backup_interval_ms: f64,
    pub(crate) checkpoint: i64,
    pub(crate) local_bytes: i64,
    pub(crate) tiered_bytes: i64,
    pub(crate) bucket_bytes: i64,
    pub(crate) upload_lag_bytes: i64,
    pub(crate) partitions_restoring: usize,
    pub(crate) restore: Option<Restore>,
    #[serde(default)]
    pub(crate) deletion: Deletion,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct Deletion {
    pub(crate) paused: bool,
    pub(crate) holds: Vec<Hold>,
}

/// Without a topic it covers the cluster. It has no end while its restore runs.
#[derive(Debug, Deserialize)]
pub(crate) struct Hold {
    pub(crate) topic: Option<String>,
    pub(crate) until_ms: Option<i64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct TierProblem {
    pub(crate) reason: String,
    pub(crate) message: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Restore {
    pub(crate) cluster_id: String,
    pub(crate) checkpoint: i64,
    pub(crate) created_ms: i64,
    pub(crate) topics: i64,
    pub(crate) partitions: i64,
    pub(crate) notes: Vec<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct FailedPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) reason: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct HeldBackPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) age_ms: Option<f64>,
    pub(crate) idle_ms: f64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Start {
    pub(crate) previous_stop: String,
    pub(crate) bytes_scanned: i64,
    pub(crate) bytes_truncated: i64,
    pub(crate) duration_ms: f64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Storage {
    pub(crate) free_bytes: f64,
    pub(crate) reserve_bytes: f64,
    pub(crate) produces_refused: bool,
    pub(crate) failure: Option<String>,
}

/// `/v1/brokers/{id}`.
#[derive(Debug, Deserialize)]
pub(crate) struct Duty {
    pub(crate) state: String,
    #[serde(rename = "duty")]
    pub(crate) name: String,
    pub(crate) leaders: usize,
    pub(crate) replicas: usize,
    pub(crate) is_voter: bool,
    pub(crate) left: Vec<LeftPartition>,
    pub(crate) quorum_warning: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct LeftPartition {
    pub(crate) partition: String,
    pub(crate) reason: String,
}

/// `/v1/brokers/{id}/recovery`.
#[derive(Debug, Deserialize)]
pub(crate) struct Recovery {
    pub(crate) partitions_behind: usize,
    pub(crate) bytes_behind: Option<f64>,
    pub(crate) seconds_left: Option<f64>,
}

/// `/v1/restart-safety`.
#[derive(Debug, Deserialize)]
pub(crate) struct RestartSafety {
    pub(crate) is_safe: bool,
    pub(crate) offline: Vec<String>,
    pub(crate) under_min_isr: Vec<String>,
    pub(crate) never_safe: Vec<String>,
    pub(crate) single_replica: Vec<String>,
    pub(crate) quorum_goes_on: bool,
}

/// `/v1/groups/{id}`.
#[derive(Debug, Deserialize)]
pub(crate) struct Group {
    pub(crate) protocol: String,
    pub(crate) rebalance_reason: Option<String>,
    pub(crate) members_total: usize,
    pub(crate) members: Vec<Member>,
    pub(crate) rebalances: Vec<Rebalance>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Member {
    #[serde(rename = "member_id")]
    pub(crate) id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) assignment: Option<std::collections::BTreeMap<String, Vec<i32>>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Rebalance {
    pub(crate) began_ms: i64,
    pub(crate) reason: String,
    pub(crate) changes: MemberChanges,
    pub(crate) outcome: String,
    pub(crate) generation: i32,
    pub(crate) members: usize,
    pub(crate) joining_ms: f64,
    pub(crate) assigning_ms: f64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct MemberChanges {
    pub(crate) members: Vec<MemberChange>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct MemberChange {
    pub(crate) what: String,
    pub(crate) member_id: String,
    pub(crate) client_host: String,
    pub(crate) why: String,
}

/// `/v1/why-denied`.
#[derive(Debug, Deserialize)]
pub(crate) struct Explanation {
    pub(crate) allowed: bool,
    pub(crate) reason: String,
}
