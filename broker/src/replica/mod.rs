//! The partitions of this broker.
//!
//! A record passes these modules in this order:
//! - [`replicas`]: finds the partition for a request. [`catalog`]: the table of all partitions.
//! - [`partition`]: one partition: its writer, its role, its offsets.
//!
//! The other modules:
//! - [`manager`]: starts, runs and stops the other modules.
//! - [`apply`]: creates, deletes and configures partitions as the metadata says.
//! - [`background`]: flushes, compaction, retention. [`flow`]: shares the disk among its writers.
//! - [`replication`]: copies partitions that other brokers lead, and keeps the in-sync sets up to
//!   date.
//! - [`checkpoints`]: the offsets that the next start reads. [`log_dirs`]: the directory of the
//!   logs.
//! - [`deletions`]: files that are removed later.
//! - [`compaction_debt`]: how much there is to compact.
//! - [`cuts`]: prepares the checkpoint files for truncations.
//! - [`unrecovered`]: the logs whose recovery the next start must continue.
//! - [`cold_cache`]: tiered records in memory.
//! - [`gauges`](mod@gauges): values for `/metrics`.
//! - [`hand_over`]: waits for the followers before a planned election.
//! - [`hung_disk`]: whether the disk answers; [`slow_disk`]: whether it is as fast as the others.
//! - [`lost_leaders`]: the leaders that have just stopped answering.
//! - [`loss_reports`]: tells the controller which committed records are gone.
//!
//! Each module may use those to its right: `manager` -> `apply`, `background` -> `replication` ->
//! `replicas` -> `checkpoints` -> `catalog` -> `partition`. `cargo xtask tidy` checks this.

mod apply;
mod background;
mod catalog;
mod checkpoints;
pub(crate) mod cold_cache;
mod compaction_debt;
pub(crate) mod cuts;
mod deletions;
#[cfg(test)]
mod fault_tests;
mod flow;
mod gauges;
mod hand_over;
mod hung_disk;
#[cfg(test)]
mod leadership_tests;
mod log_dirs;
mod loss_reports;
mod lost_leaders;
mod manager;
#[cfg(test)]
mod offline_tests;
mod partition;
#[cfg(test)]
mod probed_disk;
mod replicas;
mod replication;
#[cfg(test)]
pub(crate) mod retention_race;
pub(crate) mod slow_disk;
#[cfg(test)]
mod stray_tests;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
pub(crate) mod test_support;
mod unrecovered;

pub(crate) use odradek_replication::{
    bucket::has_backup,
    follower::{FollowerIdentity, FollowerLog},
    leader::{FollowerRefused, RequiredAcks},
    mirrored::{MirrorPosition, Mirrored},
    state::follow::{LeaderOffsets, Source},
};

pub(crate) use apply::inventory::Incarnation;
pub(crate) use apply::tiered_strays::tiered_strays;
pub(crate) use catalog::PartitionError;
pub(crate) use deletions::DeletedTopic;
pub(crate) use flow::WriterKind;
pub(crate) use gauges::gauges;
pub(crate) use log_dirs::Logs;
pub(crate) use loss_reports::report_losses;
pub(crate) use manager::Manager;
pub(crate) use partition::{
    Partition,
    append_queue::{AppendError, AppendReply, InLog},
    examination::RepairOutcome,
    following::FollowError,
    mirroring::MirrorError,
    record_deletion::{DeleteBelow, DeleteRecordsError},
    space::SpaceReport,
    watcher::{Watcher, WatcherKey},
    writer::Drains,
};
pub(crate) use replicas::Replicas;
#[cfg(test)]
pub(crate) use replication::endpoints::{
    Asking, ControllerEndpoint, FetcherKind, LeaderEndpoint, Route, Unreachable,
};
pub(crate) use replication::endpoints::{Endpoints, RelayEndpoint, SCRUB_REPLICA_ID};
