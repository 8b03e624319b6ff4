//! Limits the memory of the producer state, over all replicas.
//!
//! **Invariant:** a producer is evicted only if it has not written to the partition for
//! [`IDLE_MIN`], has no open transaction there, and the partition has more than an equal share of
//! the limit. It moves to a file, and keeps its duplicate detection.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use tokio::time::sleep;

use crate::replica::{partition::Partition, replicas::Replicas};

/// A producer that returns costs a read, so only long pauses count.
const IDLE_MIN: Duration = Duration::from_mins(10);

/// Never ends. Cancellation safe.
pub(super) async fn run(replicas: &Replicas) {
    let bytes_max = replicas.logs.producer_bytes_max;
    loop {
        let partitions = replicas.online();
        let sweeping = replicas
            .services
            .pool
            .upkeep(move || sweep(&partitions, bytes_max));
        if let Ok(bytes) = sweeping.await
            && bytes_max < bytes
        {
            tracing::warn!(
                bytes,
                bytes_max,
                "recent producer ids exceed their memory: reuse producers, or add memory"
            );
        }
        sleep(IDLE_MIN).await;
    }
}

/// Evicts producers that wrote nothing since the last sweep, from the largest states first, until
/// at most `bytes_max` are used. Returns the bytes that are still used.
pub(super) fn sweep(partitions: &[Arc<Partition>], bytes_max: usize) -> usize {
    let states = partitions.iter().map(|it| (it.view().producer_bytes(), it));
    let mut states: Vec<_> = states.filter(|(bytes, _)| 0 < *bytes).collect();
    states.sort_by_key(|(bytes, _)| Reverse(*bytes));
    let mut total: usize = states.iter().map(|(bytes, _)| bytes).sum();
    let share = bytes_max / states.len().max(1);
    for (bytes, partition) in states {
        let excess = bytes
            .saturating_sub(share)
            .min(total.saturating_sub(bytes_max));
        total = total.saturating_sub(partition.evict_idle_producers(excess));
        partition.view().mark_producers_idle();
    }
    total
}
