//! The status of a cluster, for people and tools.
//!
//! - [`outcome`]: the results of the stages
//! - [`unready`]: why brokers do not serve
//! - [`elections`]: why partitions have no leader
//! - [`losses`]: the records that the brokers report as lost
//! - [`stalls`]: why requests make no progress, or wait for a slow disk
//! - `tiering`, with [`bucket`] and [`restore`]: the bucket, the age of the backup, and a restore
//! - [`relay`]: the bucket of the relay
//! - `settings`: the configs that do not work as they are written
//! - `failures`: the obstacle for each error
//! - [`patience`]: when a wait has lasted too long
//! - `pools`: the pools, zones and node ids
//! - [`conditions`]: makes the status
//! - `publish`: writes it

pub mod bucket;
pub mod conditions;
pub mod elections;
mod failures;
pub mod losses;
pub mod outcome;
pub mod patience;
mod pools;
pub(crate) mod publish;
pub mod relay;
pub mod restore;
mod settings;
pub mod stalls;
mod tiering;
pub mod unready;
