//! The project's own Rust client, `crates/client`, against the real broker.

mod consumer_protocol;
pub(crate) mod group_members;
mod groups;
mod interop;
mod mixed_groups;
mod share_consumer;
pub(crate) mod transactions;
