//! Background work on the partitions: loops over [`Replicas`].
//!
//! - [`flusher`]: limits how much a start after a crash has to read.
//! - [`housekeeping`]: applies retention, and removes the files that wait for their deletion.
//! - [`cleaner`]: chooses the next log to compact, limits the speed, and reports failures.
//! - [`space_watch`]: checks the free space while the disk is nearly full.
//! - [`stall_watch`]: notices a disk that does not answer.

pub(super) mod cleaner;
pub(super) mod flusher;
pub(super) mod housekeeping;
mod space_watch;
mod stall_watch;

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::replicas::Replicas;

/// Runs all loops until `shutdown`.
pub(super) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    tokio::join!(
        flusher::run(replicas, shutdown),
        housekeeping::run(replicas, shutdown),
        space_watch::run(replicas, shutdown),
        stall_watch::run(replicas, shutdown),
        cleaner::run(replicas, shutdown),
    );
}
