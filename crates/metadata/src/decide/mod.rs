//! The controller's decisions: each takes a request and an image, and returns records, or an error
//! code with a message.
//!
//! Everything here is pure. The caller commits the records, and then applies them to the image.
//! Random topic ids and the broker's configuration are arguments.
//!
//! - [`alter_configs`]: changes the configuration of topics and brokers
//! - [`create_topics`], [`create_partitions`], [`delete_topics`]: create, extend and delete topics
//! - [`topic_policy`]: the limits that an operator sets for topics; [`policy_rules`]: their keys
//! - [`zone_configs`]: refuses a replication path or leader racks that the cluster cannot obey
//! - `placement`: chooses the brokers of new partitions
//! - [`producer_ids`]: blocks of ids for idempotent producers
//! - [`acls`], [`scram`]: ACLs and SCRAM credentials
//! - [`quotas`]: the limits of users, client ids and addresses
//! - [`controllers`]: registers and fences controller-only nodes
//! - [`update_features`]: the feature levels of the cluster
//! - `founding`: the first node creates the cluster, and later ones must fit it
//! - [`tier`]: the claim on a bucket, the objects in it, and restores
//! - [`topic_restore`]: brings one topic back into the running cluster
//! - [`mirror`]: the copies of another cluster's topics, and their promotion
//!
//! The lifecycle of a broker:
//! - [`registration`]: a broker starts
//! - [`internal_topics`]: a new broker gets the replicas that internal topics lack
//! - [`fencing`]: fences a broker that seems dead, and unfences it when it is alive
//! - [`controlled_shutdown`]: a broker wants to stop
//! - [`duties`]: an operator cordons, drains or removes a broker
//! - [`removal`]: moves all replicas away from a leaving broker
//! - [`unregistration`]: removes a broker from the metadata
//! - `broker_change`: the code that these modules share
//!
//! Leaders and in-sync sets:
//! - [`election`]: the rules, for every change of a partition
//! - [`leaderless`], [`log_comparison`]: the election when no replica is in sync
//! - [`losses`]: the reports of records that are gone; [`log_starts`]: of those that are deleted
//! - [`quorum_recovery`]: takes all leaders away after the loss of the quorum
//! - [`alter_partition`]: a leader proposes an in-sync set
//! - [`elect_leaders`], [`reassign_partitions`]: an operator asks for another leader, or for other
//!   replicas
//! - [`slow_leaders`]: replaces the leaders on brokers with a slow disk
//! - [`unreachable_leaders`]: replaces a leader that none of its followers can reach
//! - [`election_configs`]: updates partitions when the configuration of elections changes
//! - [`shortage`]: finds the partitions that fall below `min.insync.replicas`

pub mod acls;
pub mod alter_configs;
pub mod alter_partition;
mod broker_change;
pub mod controlled_shutdown;
pub mod controllers;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
pub mod duties;
pub mod elect_leaders;
pub mod election;
pub mod election_configs;
pub mod fencing;
mod founding;
pub mod internal_topics;
pub mod leaderless;
pub mod log_comparison;
pub mod log_starts;
pub mod losses;
pub mod mirror;
mod partition_edits;
mod placement;
pub mod policy_rules;
pub mod producer_ids;
pub mod quorum_recovery;
pub mod quotas;
pub mod reassign_partitions;
pub mod registration;
pub mod removal;
#[cfg(test)]
pub(crate) mod sample_cluster;
#[cfg(test)]
pub(crate) mod sample_schema;
pub mod scram;
pub mod shortage;
pub mod slow_leaders;
pub mod tier;
pub mod topic_policy;
pub mod topic_restore;
pub mod unreachable_leaders;
pub mod unregistration;
pub mod update_features;
pub mod zone_configs;

use odradek_protocol::ErrorCode;
use thiserror::Error;

/// Why a request, or one part of it, is refused. The client gets it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct Refusal {
    /// Kafka's error code.
    pub code: ErrorCode,
    /// A message for people.
    pub message: String,
}

impl Refusal {
    /// A refusal with this code and message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}
