//! The cluster's metadata, without I/O: its records, the image that they make, and the decisions of
//! the controller.
//!
//! # Layout, in the order of a change
//! - [`decide`]: makes records from a request and an image, or returns a Kafka error with a message
//! - [`records`]: the committed records, and their bytes; [`tier_records`]: those about the bucket
//! - [`image`]: the state that all committed records make, as one immutable value
//! - [`delta`]: the differences between two images
//!
//! Other modules:
//! - [`authorization`]: authorizes operations by ACLs
//! - [`completeness`]: up to when a backup is complete
//! - [`duty`]: whether a broker is cordoned, drained or leaving
//! - [`epoch_skip`]: leader epochs after a restore or a recovery of the quorum
//! - [`features`]: which records all brokers of a cluster can read
//! - [`forwarded`]: a client's request on its way to the controller
//! - [`log_start`]: the records that a leader has deleted
//! - [`loss`]: committed records that are gone, or may be
//! - [`mirror`]: the records and the changes of mirrors
//! - [`origin`]: where a restored topic came from
//! - `preferred_leaders`: which replica should lead, with and without `leader.racks`
//! - [`redundancy`]: the default replication factor and `min.insync.replicas`
//! - [`topic_name`]: which names are legal, and which belong to the broker itself
//! - `wire_enum`: declares the enums inside records
//!
//! This crate uses no files, sockets, clocks or randomness. `odradek-quorum` stores the bytes, and
//! the broker connects the two crates.

pub mod authorization;
pub mod completeness;
pub mod decide;
pub mod delta;
pub mod duty;
pub mod epoch_skip;
pub mod features;
pub mod forwarded;
pub mod image;
pub mod log_start;
pub mod loss;
pub mod mirror;
pub mod origin;
mod preferred_leaders;
pub mod records;
pub mod redundancy;
pub mod relay;
pub mod tier_records;
pub mod topic_name;
mod wire_enum;

pub use delta::{Delta, TopicChange};
pub use duty::Duty;
pub use image::{
    AccessRule, AclsImage, ApplyError, BrokerImage, ConfigMap, ConfigResource, ConfigsImage,
    Endpoint, EntryId, MetadataImage, MirrorsImage, Move, PartitionImage, Phase, Recovery,
    ResourceKind, ResourcePattern, ScramCredential, ScramImage, TierImage, TopicImage,
};
