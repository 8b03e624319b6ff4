//! Loads the shards of an internal topic from their logs into memory.
//!
//! The partitions load one at a time, in the background. Requests for a shard that is not loaded
//! yet get `CoordinatorLoadInProgress`, and clients retry.
//!
//! **Invariants:**
//! - Memory use depends on the live state, not on the size of the log.
//! - A shard opens only after its whole log was read, except records that no replica has. A failed
//!   load is repeated until it succeeds, or until the leader epoch ends.
//! - A log that may be from an old snapshot is not loaded.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{
    replay::{Replay, ReplayError, Replayed},
    shards::StateShard,
};
use crate::{diagnostics::error_chain::ErrorChain, disk::DiskPool, replica::PartitionError};

/// The pause after the first failed load. It doubles with each failure.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The longest pause between two loads. Each load reads the log from its start.
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// How often waiting shards are looked at. A stop of the broker waits that long.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A shard that can be loaded.
pub(super) trait Load: StateShard {
    /// The name of the shard's content, for log messages.
    const WHAT: &'static str;
    /// The type that applies replayed records to the shard.
    type Loading: Replay;

    /// The shard's partition in the internal topic.
    fn partition(&self) -> i32;

    /// Whether the log may be read now.
    fn may_begin(&self) -> bool {
        true
    }

    /// Starts loading, and forgets the records of a failed load. The result receives the replayed
    /// records.
    fn begin(self: &Arc<Self>) -> Self::Loading;

    /// Finishes loading, and opens the shard to requests. Returns the number of unreadable records.
    fn end(self: &Arc<Self>, loading: Self::Loading) -> u64;
}

/// Statistics about loading some partitions.
#[derive(Debug, Clone, Copy, Default)]
struct Report {
    partitions: u64,
    failed: u64,
    replayed: Replayed,
    broken_records: u64,
}

/// A shard that is not loaded yet.
struct Waiting<S> {
    shard: Arc<S>,
    due: Instant,
    /// The pause after the last failure; zero before the first one.
    pause: Duration,
}

/// Loads the shards, in their order, and opens each to requests when it is complete. Ends when
/// every shard is loaded or given up.
pub(super) async fn load<S: Load>(shards: Vec<Arc<S>>, pool: Arc<DiskPool>, chunk_bytes: u32) {
    let due = Instant::now();
    let pause = Duration::ZERO;
    let waiting = shards
        .into_iter()
        .map(|shard| Waiting { shard, due, pause });
    let mut waiting: Vec<_> = waiting.collect();
    loop {
        let began = Instant::now();
        let mut report = Report::default();
        waiting.retain(|it| !it.shard.is_gone());
        let is_due = |it: &mut Waiting<S>| {
            it.due <= began && !it.shard.log().is_unconfirmed() && it.shard.may_begin()
        };
        for mut next in waiting.extract_if(.., is_due).collect::<Vec<_>>() {
            let shard = &next.shard;
            match shard.log().replay(shard.begin(), &pool, chunk_bytes).await {
                Ok((loading, replayed)) => report.add(replayed, shard.end(loading)),
                Err(ReplayError::Lost(_)) => return,
                // Another broker leads the partition now, and loads it.
                Err(ReplayError::Ended | ReplayError::Partition(PartitionError::NotLeader)) => {
                    shard.gone();
                }
                Err(error) => {
                    report.failed += 1;
                    next.failed(&error);
                    waiting.push(next);
                }
            }
        }
        report.log(S::WHAT, began.elapsed());
        if waiting.is_empty() {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

impl<S: Load> Waiting<S> {
    /// Schedules the next load, and logs the first failure.
    fn failed(&mut self, error: &ReplayError) {
        let is_first = self.pause.is_zero();
        self.pause = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX);
        self.due = Instant::now() + self.pause;
        let partition = self.shard.partition();
        let chain = ErrorChain(error);
        match error {
            _ if !is_first => {}
            // The partition has logged the cause.
            ReplayError::Damaged(_) | ReplayError::Partition(PartitionError::StorageOffline) => {
                tracing::warn!(partition, error = %chain, "{} are not loaded yet", S::WHAT);
            }
            _ => tracing::error!(partition, error = %chain, "{} cannot be loaded", S::WHAT),
        }
    }
}

impl Report {
    fn add(&mut self, replayed: Replayed, broken_records: u64) {
        self.partitions += 1;
        self.broken_records += broken_records;
        self.replayed.records += replayed.records;
        self.replayed.bytes += replayed.bytes;
        self.replayed.broken_batches += replayed.broken_batches;
    }

    fn log(&self, what: &str, took: Duration) {
        let Replayed {
            records,
            bytes,
            broken_batches,
        } = self.replayed;
        let broken_records = self.broken_records;
        if 0 < broken_batches + broken_records {
            tracing::warn!(
                broken_batches,
                broken_records,
                "some records of {what} are invalid and were skipped"
            );
        }
        if 0 < records {
            tracing::info!(
                partitions = self.partitions,
                failed = self.failed,
                records,
                bytes,
                took_ms = took.as_millis() as u64,
                "loaded {what}"
            );
        }
    }
}
