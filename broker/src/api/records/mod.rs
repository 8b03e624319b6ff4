//! The records of partitions: writing, reading, and their offsets.
//!
//! Beside the handlers:
//! - [`transactional_produce`]: asks the coordinator before a batch begins a transaction.
//! - [`produce_head`]: what a request may wait for, from its first bytes.
//! - [`relay_observer`]: notices producers for which the relay is too slow.
//! - [`leader_hint`]: names the current leader in an error response.
//! - [`remote_ends`]: asks leaders for their high watermarks, for the lag of groups.

pub(super) mod delete_records;
pub(super) mod describe_producers;
pub(super) mod fetch;
pub(super) mod leader_hint;
pub(super) mod list_offsets;
pub(super) mod offset_for_leader_epoch;
pub(super) mod produce;
pub(super) mod produce_head;
mod relay_observer;
pub(crate) mod remote_ends;
pub(super) mod transactional_produce;
