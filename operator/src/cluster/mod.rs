//! Reconciles a KafkaCluster: reads the existing objects, decides, writes, and updates the status.
//!
//! [`reconcile()`] runs the stages. Each stage is a folder, and uses only the folders before it:
//!
//! 1. [`model`]: what the cluster should be
//! 2. [`observe`]: what it is now
//! 3. [`resources`]: its Kubernetes objects
//! 4. [`tls`]: its certificates
//! 5. `protection`: its PVs and its generated Secrets, after an accidental deletion
//! 6. [`quorum`]: the voters of its metadata
//! 7. [`operate`]: repairs, restarts, scaling and upgrades
//! 8. [`upkeep`]: rebalancing by load, and volume growth
//! 9. [`status`]: the status for people and tools
//!
//! It calls them in three steps before it applies a plan: `gather` completes the observed state,
//! `survey` asks the brokers and the nodes, and `decide` is a pure function of both.
//!
//! Invariant: `model`, `plan` and `build` are pure. Between two reconciliations, only credentials
//! and [`Lifetimes`] stay in memory. If nothing has changed, a reconciliation writes nothing,
//! except secrets of listeners: brokers do not show them, and ignore an unchanged value.

mod confine;
mod context;
mod decide;
mod error;
mod gather;
mod input;
pub mod model;
pub mod observe;
pub mod operate;
pub(crate) mod protection;
pub mod quorum;
mod reconcile;
pub mod resources;
pub mod status;
mod survey;
pub mod tls;
pub mod upkeep;

pub use self::{
    context::{Context, Lifetimes},
    error::ReconcileError,
    reconcile::reconcile,
};
