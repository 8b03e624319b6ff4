//! Reconciles the KafkaMirrors of one cluster. The brokers copy and promote; the operator gives
//! them settings and credentials, and reports their state.
//!
//! - `reconcile`: the steps, in their order
//! - `files`: brings the client properties file of each mirror to the brokers
//! - `plan`, `promotion`: how a mirror differs from its KafkaMirror
//! - `owner`: the operator's note in each of its mirrors
//! - `status`, `error`: the status of a KafkaMirror
//!
//! Invariants: the operator deletes no mirror and no topic. It promotes only when `spec.promote`
//! changes. It leaves a mirror alone that never had a KafkaMirror.

mod error;
mod files;
mod owner;
mod plan;
mod promotion;
mod reconcile;
mod status;

pub use self::{
    error::MirrorError,
    reconcile::{Reconciled, reconcile},
};
