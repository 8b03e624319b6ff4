//! Detects a disk that hangs, and takes this broker's replicas out of the in-sync sets.
//!
//! A disk can hang without an error, for example when its network fails. A follower on such a disk
//! lags, so its leader removes it from the in-sync set. A leader resigns if its writes make no
//! progress for the same time (`replica.lag.time.max.ms`). The broker then also asks to be fenced,
//! so that it gets no new partitions to lead.

use std::sync::Arc;

use odradek_replication::ReplicaState;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::replica::replicas::Replicas;

/// The number of checks in `replica.lag.time.max.ms`. Two checks in a row must find a stall,
/// because a pause of this process looks like a stall in the first check.
const LOOKS: u32 = 10;

/// Checks the disk until `shutdown`.
pub(super) async fn run(replicas: &Arc<Replicas>, shutdown: &CancellationToken) {
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = watch(replicas) => {}
    }
}

async fn watch(replicas: &Arc<Replicas>) {
    let lag_max = replicas.config.replication.lag_time_max;
    let mut stalls = 0;
    let mut flushed = 0;
    let mut flushed_at = Instant::now();
    loop {
        sleep(lag_max / LOOKS).await;
        let partitions = replicas.online();
        let now = Instant::now();
        // Waiting appends do not prove that the disk hangs: the disk may only be slow. A slow disk
        // still makes progress.
        let flushed_now = replicas.services.flow.progress();
        if flushed < flushed_now {
            flushed = flushed_now;
            flushed_at = now;
        }
        let is_late = |since: Instant| lag_max < now.duration_since(since.max(flushed_at));
        let appends = partitions.iter().filter_map(|it| it.stuck_since());
        let mut since = appends.chain(replicas.hung_disk.stuck_since());
        stalls = if since.any(is_late) { stalls + 1 } else { 0 };
        replicas.hung_disk.set(2 <= stalls);
        if stalls == 2 {
            tracing::error!(
                "the disk has not answered for {} s: in-sync replicas on other brokers take over",
                lag_max.as_secs()
            );
        }
        if 2 <= stalls {
            for partition in &partitions {
                partition.update(ReplicaState::cannot_append);
            }
        }
    }
}
