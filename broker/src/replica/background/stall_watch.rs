//! Notices a disk that does not answer, and lets other replicas go on without those here.
//!
//! A disk can hang without an error: its controller is gone, or the network behind it. Whoever
//! writes then simply waits. A follower on such a disk lags and leaves the in-sync sets for that. A
//! leader has as much time (`replica.lag.time.max.ms`) to finish what it was asked for.

use std::sync::Arc;

use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::replica::replicas::Replicas;

/// So many looks fall into the time that a leader has. Two in a row must find that it is over: if
/// this process stood still, nothing could be finished.
const LOOKS: u32 = 4;

/// Looks until `shutdown`.
pub(super) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = watch(replicas) => {}
    }
}

async fn watch(replicas: &Arc<Replicas>) {
    let lag_max = replicas.config.replication.lag_time_max;
    let (mut stalls, mut flushed, mut flushed_at) = (0, 0, Instant::now());
    loop {
        sleep(lag_max / LOOKS).await;
        let (partitions, now) = (replicas.online(), Instant::now());
        // Appends also wait for a disk that is merely slow. Such a disk still finishes flushes.
        let flushed_now = replicas.services.unflushed.flushed();
        if flushed < flushed_now {
            (flushed, flushed_at) = (flushed_now, now);
        }
        let is_late = |since: Instant| lag_max < now.duration_since(since.max(flushed_at));
        let mut since = partitions.iter().filter_map(|it| it.stuck_since());
        stalls = if since.any(is_late) { stalls + 1 } else { 0 };
        if stalls == 2 {
            tracing::error!(
                "the disk has not answered for {} s: other replicas take over where they can",
                lag_max.as_secs()
            );
        }
        if 2 <= stalls {
            for partition in &partitions {
                replicas.services.resign(partition.identity());
            }
        }
    }
}
