//! The present state of a cluster.
//!
//! - [`resource`]: the KafkaCluster itself
//! - [`stored_defaults`]: its values that nobody has written
//! - [`objects`], [`pods`], [`claim_size`]: read the existing objects
//! - [`members`]: which pods are brokers
//! - [`nodes`], [`storage_class`]: where pods and volumes can be
//! - `namespace`: the user and group ids that it assigns
//! - `bucket_secrets`: the keys and the CAs of the bucket
//! - [`addresses`]: how brokers are reached
//! - `services`: a Service that is edited or deleted during a reconciliation
//! - `broker_admin`: requests about single brokers
//! - `location`: the namespace that the volumes come from
//! - `lost_quorum`: whether the quorum may need a recovery

pub mod addresses;
pub(crate) mod broker_admin;
pub(crate) mod bucket_secrets;
pub mod claim_size;
pub(crate) mod location;
pub(crate) mod lost_quorum;
pub mod members;
pub(crate) mod namespace;
pub mod nodes;
pub mod objects;
pub mod pods;
pub mod resource;
pub(crate) mod services;
pub mod storage_class;
pub mod stored_defaults;
pub mod votes;
