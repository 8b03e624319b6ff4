//! The configuration of consumer groups and share groups.
//!
//! - `kinds`: the broker's settings for all groups of a kind.
//! - [`keys`]: the keys that one group may set, and their checks.
//! - [`dead_letters`]: the conditions and permissions for a dead-letter topic.
//! - `offset_reset`: the values of `share.auto.offset.reset`.
//! - `values`: the typed configuration of one group.
//!
//! **Invariant:** every file and every stored value gives a configuration that works. The brokers
//! of a cluster may have different bounds, so each broker limits a stored value again.

pub mod dead_letters;
pub mod keys;
mod kinds;
mod offset_reset;
mod values;

pub(super) use kinds::warnings;
pub use kinds::{ConsumerGroups, MigrationPolicy, ShareGroups};
pub use offset_reset::OffsetReset;
pub use values::{GroupConfig, QueueConfig, Timing};

#[cfg(test)]
#[path = "mod_tests.rs"]
mod tests;
