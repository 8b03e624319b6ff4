//! Background work on the partitions: loops over [`Replicas`].
//!
//! - [`flusher`]: limits how much a start after a crash has to read.
//! - [`checkpointer`]: writes the checkpoint files.
//! - [`journal_seals`]: notes in the journal which of its frames are synced.
//! - [`synced_marks`]: notes in idle logs that they sync each append.
//! - [`producer_eviction`]: limits the memory of the producer state.
//! - [`housekeeping`]: applies [`retention`], and removes the files that wait for their deletion.
//! - [`cleaner`]: chooses the next log to compact, limits the speed, and reports failures.
//! - [`metering`]: forgets the old traffic of each replica.
//! - [`space_watch`]: checks the free space while the disk is nearly full.
//! - [`slow_disk_watch`], [`stall_watch`]: notice a disk that is too slow, or does not answer.

mod checkpointer;
pub(super) mod cleaner;
pub(super) mod flusher;
pub(super) mod housekeeping;
mod journal_seals;
mod metering;
mod producer_eviction;
mod retention;
mod slow_disk_watch;
mod space_watch;
mod stall_watch;
mod synced_marks;

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::{replicas::Replicas, replication::endpoints::ControllerEndpoint};

/// Runs all loops until `shutdown`.
pub(super) async fn run(
    replicas: &Arc<Replicas>,
    controller: &dyn ControllerEndpoint,
    shutdown: &CancellationToken,
) {
    let retention = retention::Retention {
        replicas,
        controller,
    };
    let services = &replicas.services;
    tokio::join!(
        shutdown.run_until_cancelled(services.parked.run(&services.flow)),
        shutdown.run_until_cancelled(slow_disk_watch::run(replicas)),
        shutdown.run_until_cancelled(replicas.slow_disks.probe(&replicas.logs, &services.pool)),
        flusher::run(replicas, shutdown),
        checkpointer::run(replicas, shutdown),
        shutdown.run_until_cancelled(producer_eviction::run(replicas)),
        shutdown.run_until_cancelled(journal_seals::run(replicas)),
        shutdown.run_until_cancelled(services.retry_syncs()),
        shutdown.run_until_cancelled(synced_marks::run(replicas)),
        shutdown.run_until_cancelled(metering::run(replicas)),
        housekeeping::run(&retention, shutdown),
        space_watch::run(replicas, shutdown),
        stall_watch::run(replicas, shutdown),
        cleaner::run(replicas, shutdown),
    );
}

#[cfg(test)]
mod load_tests;
