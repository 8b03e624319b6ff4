//! The controller's decisions: each takes a request and an image, and returns records, or an error
//! code with a message.
//!
//! Everything here is pure. The caller commits the records, and then applies them to the image.
//! Random topic ids and the broker's configuration are arguments.
//!
//! - [`alter_configs`]: changes the configuration of topics and brokers
//! - [`create_topics`], [`create_partitions`], [`delete_topics`]: create, extend and delete topics
//! - `placement`: chooses the brokers of new partitions
//! - [`producer_ids`]: blocks of ids for idempotent producers
//! - [`acls`], [`scram`]: access rules, and what users log in with
//! - [`quotas`]: the limits of users, client ids and addresses
//! - [`update_features`]: what the whole cluster agrees to use
//!
//! A broker's life:
//! - [`registration`]: it starts
//! - [`internal_topics`]: a new broker gets the replicas that internal topics lack
//! - [`fencing`]: it is taken for dead, or shows that it lives
//! - [`controlled_shutdown`]: it wants to stop
//! - [`duties`]: an operator takes new replicas, leaders or everything from it
//! - [`removal`]: its replicas move away for good
//! - [`unregistration`]: it is gone for good
//! - `broker_change`: what these have in common
//!
//! Leaders and in-sync sets:
//! - [`election`]: the rules, for every change of a partition
//! - [`alter_partition`]: a leader proposes an in-sync set
//! - [`elect_leaders`], [`reassign_partitions`]: an operator asks for another leader, or for other
//!   replicas
//! - [`election_configs`]: the configuration that elections depend on changes
//! - [`shortage`]: which partitions are left with too few replicas in sync

pub mod acls;
pub mod alter_configs;
pub mod alter_partition;
mod broker_change;
pub mod controlled_shutdown;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
pub mod duties;
pub mod elect_leaders;
pub mod election;
pub mod election_configs;
pub mod fencing;
pub mod internal_topics;
mod placement;
pub mod producer_ids;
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
pub mod unregistration;
pub mod update_features;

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
