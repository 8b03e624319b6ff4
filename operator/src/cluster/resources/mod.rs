//! The Kubernetes objects of a cluster.
//!
//! - [`deletion_policy`]: keeps the PVCs free of owners, even if the cluster is invalid or paused
//! - `retention`: lets the generated Secrets stay with the volumes
//! - `copies`: holds a cluster that was restored from another namespace
//! - `disruption_budget`: how many brokers may be evicted now
//! - [`revision`]: the settings that brokers start with, and requests for a restart
//! - `rollout`: keeps a change away from all brokers but the canary
//! - `maintenance`: keeps a new CA away from all brokers until a maintenance window
//! - `late_revocation`: lets running brokers get CRLs with a roll that happens anyway
//! - `vintage`: whether the cluster is older than the present defaults
//! - `firewall`: how much its NetworkPolicy may close and open
//! - `plugin_policies`: the policies of network plugins that it would override
//! - `ephemeral`: keeps ephemeral and persistent storage apart
//! - `restore`: the settings of a restore, and the pods that lack them
//! - [`build`]: the objects that the specification asks for
//! - [`volumes`], `sizes`: how the volumes that exist differ from the specification
//! - [`placement`]: the zones of a new cluster, and whether new volumes can be there
//! - `claim_metadata`: the labels and annotations of the PVCs that exist
//! - `relocation`: the zone and the class of each volume, and the zones of each StatefulSet
//! - `recreate`: gives a StatefulSet another class for its PVCs
//! - `members`: the nodes that have pods, and the StatefulSets that exist
//! - `ownership`: whether an object belongs to the cluster
//! - [`plan`]: chooses the objects to write now
//! - `drift`, `selection`: edits that an apply would keep, and pods with wrong labels
//! - `entrances`: the writes of Services that keep their settings, or ask for their node ports
//! - `allocations`: the fields of Services that an apply cannot change
//! - `optional`: routes and Certificates, which only some listeners need
//! - `checks`: mistakes that only the existing objects or the broker's program can show
//! - [`mod@write`], [`apply`]: the writes

mod allocations;
pub mod apply;
pub mod build;
pub(crate) mod checks;
pub(crate) mod claim_metadata;
pub(crate) mod copies;
pub mod deletion_policy;
pub(crate) mod disruption_budget;
mod drift;
mod entrances;
pub(crate) mod ephemeral;
pub(crate) mod firewall;
pub(crate) mod late_revocation;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod optional;
pub(crate) mod ownership;
pub mod placement;
pub mod plan;
mod plugin_policies;
pub(crate) mod recreate;
pub(crate) mod relocation;
pub(crate) mod restore;
pub(crate) mod retention;
pub mod revision;
pub(crate) mod rollout;
mod selection;
pub(crate) mod sizes;
pub(crate) mod vintage;
pub mod volumes;
pub mod write;
