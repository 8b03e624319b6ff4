//! The objects of a cluster in a bucket. `docs/internals/bucket-format.md` shows their layout.
//!
//! The metadata decides which objects count. This crate reads and checks them, and finds those that
//! no longer count. The broker carries out its plans.
//!
//! - [`plan`]: what a broker uploads, expires and evicts; the permits to remove records
//! - [`store`]: the few operations that a store must have; [`memory`] and `cloud` implement them
//! - [`settings`]: where the store is, and how to log in
//! - [`names`], [`formats`]: the names and the bytes of objects, without I/O
//! - [`bucket`]: reads and writes whole objects, and finds the object with an offset
//! - [`rebuild`]: replaces a lost manifest
//! - [`owners`]: which cluster may write
//! - [`restore_points`]: the checkpoint for a time; [`thinning`]: keeps fewer of the older ones
//! - [`sweep`]: deletes the objects that no checkpoint needs
//! - [`audit`]: compares listings with the objects that the metadata names
//! - [`cut`]: makes the transactions and the offsets of a restore fit together
//! - [`relay`]: the short-lived objects of replication between racks
//! - [`verify`]: checks that a checkpoint can be restored
//!
//! **Invariant:** no object is overwritten. Each name is new, or is written create-only.

pub mod audit;
pub mod bucket;
#[cfg(feature = "cloud")]
pub mod cloud;
pub mod cut;
pub mod formats;
pub mod memory;
pub mod names;
pub mod owners;
pub mod plan;
pub mod rebuild;
pub mod relay;
pub mod restore_points;
pub mod settings;
pub mod store;
pub mod sweep;
pub mod thinning;
pub mod verify;

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod test_support;
