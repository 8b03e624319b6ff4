//! The desired state of a cluster, as values. Pure.
//!
//! - [`validate`]: finds errors in a specification that the API server's rules cannot find
//! - `cipher_suites`, `quantities`, `reserved_keys`, `storage_checks`: the checks of single fields
//! - [`additions`], [`metadata`]: what users add to pods, PVCs and Services
//! - [`names`], [`zones`]: the names of objects, and the zone of each broker
//! - [`pools`], `pool_checks`: the node pools, and their mistakes
//! - [`id_range`], [`roster`]: the ids of pods, and the nodes that have pods
//! - [`scheduling`], [`storage_class`], [`zone_choice`]: where pods and volumes can be
//! - [`endpoint`], `endpoint_checks`: one address of a listener, and the mistakes in its settings
//! - [`firewall`]: how much the NetworkPolicy closes
//! - `selectors`: whether the selector of another policy may select a broker
//! - [`network`], `listener_keys`: the listeners, and their keys in `spec.config`
//! - [`transition`]: the step from the running listeners towards the wanted ones
//! - `listener_checks`: mistakes in the listeners
//! - [`pod_revision`]: the settings that brokers start with
//! - `field_keys`: the broker configs for the audit log and the topic policy
//! - `relay`: the relay's bucket, and reads from a consumer's own zone
//! - [`windows`]: the maintenance windows
//! - [`restore`]: the settings and the stage of a restore from a backup
//! - [`isolation`]: keeps a copy of a cluster away from its original
//! - [`voters`]: the brokers that vote on the metadata
//! - [`discard`]: the volumes that a person has given up
//! - [`task`]: the current task of each broker, stored in its PVC
//! - [`activity`]: the progress of work on the brokers
//! - [`obstacle`]: why something is not done

pub mod activity;
pub mod additions;
mod cipher_suites;
pub mod discard;
pub mod endpoint;
pub mod endpoint_checks;
mod field_keys;
pub mod firewall;
pub mod id_range;
pub mod isolation;
mod listener_checks;
pub(crate) mod listener_keys;
pub mod metadata;
pub mod names;
pub mod network;
pub mod obstacle;
pub mod pod_revision;
pub(crate) mod pool_checks;
pub mod pools;
mod quantities;
pub(crate) mod relay;
mod reserved_keys;
pub mod restore;
pub(crate) mod rollout;
pub mod roster;
pub mod scheduling;
pub(crate) mod selectors;
mod storage_checks;
pub mod storage_class;
pub mod task;
pub mod transition;
pub mod validate;
pub mod voters;
pub mod windows;
pub mod zone_choice;
pub mod zones;
