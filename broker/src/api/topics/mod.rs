//! Topics, and the replicas and leaders of their partitions.
//!
//! Beside the handlers:
//! - [`reachability`]: finds the leader of a partition at an address that the client can reach.
//! - [`election_wait`]: delays a Metadata response until a dead leader has a successor.

pub(super) mod alter_mirror;
pub(super) mod alter_partition_reassignments;
pub(super) mod create_partitions;
pub(super) mod create_topics;
pub(super) mod delete_topics;
pub(super) mod describe_topic_partitions;
pub(super) mod elect_leaders;
pub(super) mod election_wait;
pub(super) mod list_partition_reassignments;
pub(super) mod metadata;
pub(super) mod reachability;
mod restore_topic;
