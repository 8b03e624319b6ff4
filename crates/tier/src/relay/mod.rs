//! The logic of the *relay* that concerns object storage. With `replication.path=bucket`, a leader
//! uploads new records as temporary objects, and followers in other racks download them, which
//! avoids the cost of cross-zone traffic. No I/O.
//!
//! An object is `relay/<32 hex digits>.relay`, and holds record batches of many partitions, without
//! an index. The fetch response gives the follower their byte ranges. It is no part of tiered
//! storage or of a backup, and may have records that are never committed.
//!
//! - [`breaker`]: the circuit breaker for a store that fails
//! - [`download`]: plans range reads, and extracts the records
//! - [`garbage`]: tracks the objects to delete
//!
//! **Invariant:** a relay object is never the only copy of anything, so any broker may delete any
//! of them at any time.

pub mod breaker;
pub mod download;
pub mod garbage;

use uuid::Uuid;

/// The key prefix of the objects.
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
