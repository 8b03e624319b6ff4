//! Tiered storage and the backup in an object store (the *bucket*): the formats of the objects, the
//! clients of the stores, and the decisions. `docs/internals/bucket-format.md` shows the layout.
//!
//! The cluster metadata decides which objects are live. Each partition has a *pointer* there, a
//! record that names its objects. A *checkpoint* is a snapshot of that metadata in the bucket. This
//! crate reads and checks the objects, and finds unused ones. The broker carries out its plans.
//!
//! - [`plan`]: what a broker uploads, expires and evicts; the permits to remove records
//! - [`store`]: the few operations that a store must have; [`memory`] and `cloud` implement them
//! - [`settings`]: the URL and the credentials of the store
//! - [`names`], [`formats`]: the keys and the binary formats of objects, without I/O
//! - [`bucket`]: reads and writes whole objects, and finds the object with an offset
//! - [`rebuild`]: replaces a lost manifest
//! - [`owners`]: which cluster may write
//! - [`restore_points`]: the checkpoint for a time; [`thinning`]: keeps fewer of the older ones
//! - [`sweep`]: garbage collection of the objects that no checkpoint needs
//! - [`audit`]: compares listings with the objects that the metadata names
//! - [`cut`]: makes the transactions and the group offsets of a restore consistent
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
