//! The Kubernetes operator: turns `KafkaCluster` and `KafkaTopic` resources into brokers and
//! topics.
//!
//! # Layout, in the order of a change
//! - [`crd`]: the custom resources
//! - [`run`]: takes part in the leader election, watches resources, and starts reconciliations
//! - [`cluster`]: reconciles one cluster
//! - [`topic`]: reconciles the topics of one cluster
//!
//! and beside them [`kubernetes`]: objects, their differences, the Lease; [`brokers`]: what brokers
//! are asked, and [`kafka_brokers`]: how; [`telemetry`]: metrics.
//!
//! Invariant: the operator may be killed after any write. It keeps its state in Kubernetes and in
//! the brokers; only the list of topics that wait for their deletion is in memory. It uses no
//! finalizers, so resources can be deleted without it.

pub mod brokers;
pub mod cluster;
pub mod crd;
mod dynamic_configs;
pub mod kafka_brokers;
pub mod kubernetes;
pub mod run;
pub mod step;
pub mod telemetry;
pub mod topic;
