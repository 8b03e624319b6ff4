//! The Kubernetes operator: turns custom resources into brokers, topics, users, mirrors, and the
//! workers and connectors of Kafka Connect.
//!
//! # Layout, in the order of a change
//! - [`crd`]: the custom resources
//! - [`run`]: takes part in the leader election, watches resources, and starts reconciliations
//! - [`cluster`]: reconciles one cluster
//! - [`topic`]: reconciles the topics of one cluster
//! - [`user`]: reconciles the users of one cluster
//! - [`mirror`]: reconciles the mirrors of one cluster
//! - [`connect`], [`connector`]: reconcile the workers of one KafkaConnect, and its connectors
//!
//! # Shared parts
//! - [`kubernetes`]: objects, their differences, the Lease
//! - [`brokers`]: the requests to brokers, as traits, and their implementation for real brokers
//! - [`credentials`]: the credentials of the operator, of users and of mirrors
//! - [`pki`]: the certificates that the operator issues
//!
//! Invariant: the operator may be killed after any write. It keeps its state in Kubernetes and in
//! the brokers; only the list of topics that wait for their deletion is in memory. It uses no
//! finalizers, so resources can be deleted without it.

pub mod brokers;
pub mod cluster;
pub mod connect;
pub mod connector;
pub mod crd;
pub mod credentials;
pub mod kubernetes;
pub mod mirror;
pub mod pki;
pub mod run;
pub mod topic;
pub mod user;
