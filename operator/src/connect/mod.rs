//! Runs the workers of one KafkaConnect. They are Apache Kafka's own, from the user's image.
//!
//! - `reconcile`: the steps, in their order
//! - [`names`]: the names of its objects, topics and groups
//! - `access`: its KafkaUser and KafkaTopics, and so the credentials for Kafka
//! - [`config`]: the workers' properties
//! - `identity`: the certificates of the REST API
//! - `objects`: the StatefulSet, the Service and the PodDisruptionBudget
//! - [`store`]: reads and writes all these objects
//! - [`workers`]: the pods, and whether they serve; `roll`: which one restarts next
//! - [`rest`]: the requests to a worker
//! - `status`, [`error`]: the status of a KafkaConnect
//!
//! Invariants:
//! - The REST API admits only holders of a certificate from the KafkaConnect's own CA.
//! - At most one serving worker is down for a restart.
//! - Progress is in Kafka, and the operator deletes no topic and no offset.

mod access;
mod canary;
pub mod config;
pub mod error;
mod identity;
pub mod names;
mod objects;
mod reconcile;
pub mod rest;
mod roll;
mod status;
pub mod store;
pub mod workers;

pub use self::{
    objects::CONTAINER,
    reconcile::{Pass, Reconciled},
};
