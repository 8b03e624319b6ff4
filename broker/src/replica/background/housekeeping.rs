//! Housekeeping: applies retention, forgets inactive producers, and removes deleted files.
//!
//! When the disk is nearly full, this work starts immediately, without waiting for a timer: see
//! [`make_room`].
//!
//! One timer (`log.retention.check.interval.ms`) goes through the partitions. The work runs on the
//! disk pool's threads for maintenance, so the other threads are free for appends. A second timer
//! runs only while there are files to remove.

use std::{sync::Arc, time::Duration};

use odradek_storage::retention::PendingDeletion;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use tokio_util::sync::CancellationToken;

use super::retention::Retention;
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{partition::Partition, replicas::Replicas},
};

/// The first check comes at most this long after the start. The clock may have jumped before the
/// start, and NTP gets as long to correct that as to correct a later jump.
const FIRST_CHECK_AFTER_MAX: Duration = Duration::from_mins(5);

/// Checks retention and removes files until `shutdown`.
pub(super) async fn run(retention: &Retention<'_>, shutdown: &CancellationToken) {
    let replicas = retention.replicas;
    let every = replicas.config.storage.retention_check_interval;
    let mut low = replicas.space().watch_low();
    low.mark_changed();
    let mut check = interval_at(Instant::now() + every.min(FIRST_CHECK_AFTER_MAX), every);
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            // Shutdown first. The next start removes the remaining files.
            biased;
            () = shutdown.cancelled() => return,
            () = removal_is_due(replicas) => remove_due(replicas).await,
            // Never fails: the replicas have the sender.
            _ = low.changed() => {
                if *low.borrow_and_update() {
                    make_room(retention, shutdown).await;
                }
            }
            _ = check.tick() => retention.check_all(shutdown).await,
        }
    }
}

/// The disk is nearly full. Gives back preallocated space, applies retention, and removes deleted
/// files at once, even if a slow reader still needs them.
async fn make_room(retention: &Retention<'_>, shutdown: &CancellationToken) {
    let replicas = retention.replicas;
    remove_due(replicas).await;
    for partition in replicas.online() {
        if shutdown.is_cancelled() {
            return;
        }
        give_back_preallocated(replicas, partition).await;
    }
    retention.check_all(shutdown).await;
}

/// Resolves when the next files may be removed. Cancellation safe: the files stay in the list.
async fn removal_is_due(replicas: &Replicas) {
    let deletions = &replicas.deletions;
    loop {
        let Some(due_ms) = deletions.first_due_ms() else {
            deletions.added().await;
            continue;
        };
        if replicas.space().is_low() {
            return;
        }
        let Ok(wait_ms) = u64::try_from(due_ms.saturating_sub(replicas.clock().monotonic_ms()))
        else {
            return;
        };
        if wait_ms == 0 {
            return;
        }
        tokio::select! {
            () = sleep(Duration::from_millis(wait_ms)) => {}
            () = deletions.added() => {}
        }
    }
}

async fn remove_due(replicas: &Replicas) {
    let due_ms = if replicas.space().is_low() {
        i64::MAX
    } else {
        replicas.clock().monotonic_ms()
    };
    for deletion in replicas.deletions.take_due(due_ms) {
        remove(replicas, deletion).await;
    }
}

/// Gives back disk space that one partition does not use yet.
async fn give_back_preallocated(replicas: &Replicas, partition: Arc<Partition>) {
    let trimmed = Arc::clone(&partition);
    let pool = &replicas.services.pool;
    if let Ok(Err(error)) = pool.upkeep(move || trimmed.give_back_preallocated()).await {
        tracing::warn!(
            partition = %partition.identity(),
            error = %ErrorChain(&error),
            "cannot release preallocated space"
        );
    }
}

/// Removes files that are due.
pub(in crate::replica) async fn remove(replicas: &Replicas, deletion: PendingDeletion) {
    let disk = Arc::clone(replicas.logs.dir.disk());
    let pool = &replicas.services.pool;
    if let Ok(Err(error)) = pool.upkeep(move || deletion.remove(&disk)).await {
        tracing::error!(error = %ErrorChain(&error), "cannot remove deleted files");
    }
}
