//! The desired state of a cluster, as values. Pure.
//!
//! - [`validate`]: finds errors in a specification that the API server's rules cannot find
//! - `quantities`, `reserved_keys`: the checks of single fields
//! - [`additions`], [`metadata`]: what users add to pods, claims and Services
//! - [`names`], [`zones`]: the names of objects, and the zone of each broker
//! - [`scheduling`], [`storage_class`], [`zone_choice`]: where pods and volumes can be
//! - [`network`], `listener_keys`: the listeners, and their keys in `spec.config`
//! - `listener_checks`: mistakes in the listeners
//! - [`pod_revision`]: the settings that brokers start with
//! - [`restore`]: the settings and the stage of a restore from a backup
//! - [`isolation`]: keeps a copy of a cluster away from its original
//! - [`voters`]: the brokers that vote on the metadata
//! - [`discard`]: the volumes that a person has given up
//! - [`task`]: the current task of each broker, stored in its volume claim
//! - [`activity`]: the progress of work on the brokers
//! - [`obstacle`]: why something is not done

pub mod activity;
pub mod additions;
pub mod discard;
pub mod isolation;
mod listener_checks;
pub(crate) mod listener_keys;
pub mod metadata;
pub mod names;
pub mod network;
pub mod obstacle;
pub mod pod_revision;
mod quantities;
mod reserved_keys;
pub mod restore;
pub(crate) mod rollout;
pub mod scheduling;
pub mod storage_class;
pub mod task;
pub mod validate;
pub mod voters;
pub mod zone_choice;
pub mod zones;
