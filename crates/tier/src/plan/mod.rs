//! Decides what a broker uploads, expires and deletes from its disk. Each function takes a snapshot
//! of one partition, and returns a plan. Nothing here does I/O, or reads a clock.
//!
//! - [`change`]: the changes of a *pointer*, the metadata record that names a partition's objects
//! - [`draft`]: the next manifest, which may replace objects only by others with their offsets
//! - [`upload`]: which change and which upload is due
//! - [`expiry`]: retention over remote and local segments together
//! - [`eviction`]: which local segments a replica may try to delete
//!
//! **Invariant:** a record leaves the bucket only for retention, for a user's request, or for a
//! verified replacement. A log that lacks the record is none of these.

pub mod change;
pub mod draft;
pub mod eviction;
pub mod expiry;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
pub mod upload;

use std::sync::Arc;

use odradek_metadata::tier_records::Pointer;
use odradek_protocol::LeaderEpoch;

use crate::{bucket::folder_of, names::Folder};

/// A partition of which a broker is the elected leader. Its pointer and its configs are from one
/// metadata image: with older configs, a new leader would turn the tiering of its predecessor off.
#[derive(Debug, Clone)]
pub struct Leadership {
    /// The epoch in which the broker leads.
    pub epoch: LeaderEpoch,
    /// The committed state in the bucket.
    pub pointer: Arc<Pointer>,
    /// Which records go there.
    pub uploads: Uploads,
    /// `remote.storage.enable`.
    pub wants_tiering: bool,
    /// Whether the leader must download records from the bucket before it serves.
    pub is_catching_up: bool,
}

/// Which records of a partition go to the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Uploads {
    /// All committed records, for the backup.
    All,
    /// Closed segments, if the topic is tiered.
    OnlyTiered,
    /// None, because of `remote.log.copy.disable`.
    Disabled,
}

impl Leadership {
    /// The folder of the partition's objects.
    pub fn folder(&self) -> Folder {
        folder_of(&self.pointer)
    }
}
