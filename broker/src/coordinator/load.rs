//! Loads the shards of an internal topic from their logs into memory.
//!
//! The partitions load one at a time, in the background. Requests for a shard that is not loaded
//! yet get `CoordinatorLoadInProgress`, and clients retry.
//!
//! **Invariant:** memory use depends on the live state, not on the size of the log.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{
    replay::{Replay, ReplayError, Replayed},
    shards::StateShard,
};
use crate::{disk::DiskPool, error_chain::ErrorChain, replica::PartitionError};

/// A shard that can be loaded.
pub(super) trait Load: StateShard {
    /// The name of the shard's content, for log messages.
    const WHAT: &'static str;
    /// The type that applies replayed records to the shard.
    type Loading: Replay;

    /// The shard's partition in the internal topic.
    fn partition(&self) -> i32;

    /// Starts loading. The result receives the replayed records.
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

/// Loads the shards, in their order, and opens each to requests when it is complete.
///
/// A shard whose log cannot be read stays closed, and an error is logged. Loading ends early if the
/// shards are given up meanwhile.
pub(super) async fn load<S: Load>(shards: Vec<Arc<S>>, pool: Arc<DiskPool>, chunk_bytes: u32) {
    let began = Instant::now();
    let mut report = Report::default();
    for shard in shards {
        match shard.log().replay(shard.begin(), &pool, chunk_bytes).await {
            Ok((loading, replayed)) => report.add(replayed, shard.end(loading)),
            Err(ReplayError::Lost(_)) => return,
            // Another broker leads the partition now, and loads it.
            Err(ReplayError::Ended | ReplayError::Partition(PartitionError::NotLeader)) => {
                shard.gone();
            }
            // The code that took the log offline has already logged the error.
            Err(ReplayError::Partition(PartitionError::StorageOffline)) => {
                report.failed += 1;
                shard.gone();
            }
            Err(error) => {
                report.failed += 1;
                let (partition, error) = (shard.partition(), ErrorChain(&error));
                tracing::error!(partition, %error, "{} cannot be loaded", S::WHAT);
                shard.gone();
            }
        }
    }
    report.log(S::WHAT, began.elapsed());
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
