//! The objects through which leaders pass records to followers in other racks. No I/O.
//!
//! An object is `relay/<32 hex digits>.relay`, and has only batches. The fetch response says where
//! they are. No restore reads it, and it may have records that are never committed.
//!
//! - [`breaker`]: when to stop using a store that fails
//! - [`download`]: the ranges to read, and the records in them
//! - [`garbage`]: the objects to delete
//!
//! **Invariant:** a relay object is never the only copy of anything, so any broker may delete any
//! of them at any time.

pub mod breaker;
pub mod download;
pub mod garbage;

use uuid::Uuid;

/// The folder of the objects.
pub const FOLDER: &str = "relay";

/// The key of an object.
pub fn key(id: Uuid) -> String {
    format!("{FOLDER}/{}.relay", id.simple())
}

/// The id in the name of an object, if [`key`] would write it in exactly that way.
fn parse(name: &str) -> Option<Uuid> {
    let id = name.strip_suffix(".relay")?.parse().ok()?;
    (key(id) == format!("{FOLDER}/{name}")).then_some(id)
}
