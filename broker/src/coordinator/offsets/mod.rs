//! The operations that change committed offsets, in the log and in [`GroupOffsets`].
//!
//! The modules, in the order of an offset's life:
//! - [`commit`]: from a request to the log and into memory
//! - [`delete`]: deletion on request, or because the topic was deleted
//! - [`expiration`]: deletion after a long time without use
//! - [`lowered`]: offsets that a restore moves back
//! - [`copied`]: offsets from the source of a mirror

pub(crate) mod commit;
pub(crate) mod copied;
pub(crate) mod delete;
pub(crate) mod expiration;
pub(crate) mod lowered;

pub(crate) use super::group_offsets::{CommittedOffset, GroupOffsets};
use super::group_offsets::{origin::Origin, tombstone};
