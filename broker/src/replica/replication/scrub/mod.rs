//! Reads all committed records in the background, so that corruption is found while other replicas
//! still have sound copies. [`repair`] replaces them. Corrupt indexes are rebuilt on the way.
//!
//! A pass over all records takes hours or days. Lost segment files are cheap to find, so a second
//! loop looks for them every minute. Files that were lost before the start leave a hole between two
//! segments, or a [`missing_start`]. [`peers`] reads the other replicas.
//!
//! **Invariant:** the search for corruption reads at most `log.scrub.max.bytes.per.second`. Repairs
//! have no limit, because an ISR may be short meanwhile.

mod missing_start;
mod peers;
mod repair;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use odradek_metadata::MetadataImage;
use odradek_storage::{error::ReadError, index_audit::IndexAudit, read::LogView};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep},
};

use super::endpoints::LeaderEndpoint;
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::{partition::Partition, replicas::Replicas},
};

/// The first pass leaves the disk to the replicas that catch up after a start.
const FIRST_PASS_AFTER: Duration = Duration::from_mins(10);

/// Gaps are looked for when the other replicas have told this one what is committed.
const GAP_CHECK_AFTER: Duration = Duration::from_secs(2);

const FILE_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// A changed setting applies within this time.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(5);

/// The most bytes in one job of the disk pool, and in one fetch.
const STEP_BYTES_MAX: u64 = 1 << 20;

/// A smaller step costs as much, so that many small logs do not use up the disk's IOPS.
const STEP_BYTES_MIN: u64 = 32 << 10;

struct Scrub<'a> {
    replicas: &'a Replicas,
    peers: &'a dyn LeaderEndpoint,
    images: &'a watch::Receiver<Arc<MetadataImage>>,
    /// Held during a pause, so that the pauses of all loops add up.
    throttle: Mutex<()>,
}

/// Runs until it is dropped.
pub(super) async fn run(
    replicas: &Replicas,
    peers: &dyn LeaderEndpoint,
    images: &watch::Receiver<Arc<MetadataImage>>,
) {
    let scrub = Scrub {
        replicas,
        peers,
        images,
        throttle: Mutex::default(),
    };
    tokio::join!(
        biased; // The simulation must be repeatable.
        Box::pin(scrub.verify_records()),
        Box::pin(scrub.check_files()),
        Box::pin(scrub.repair_logs()),
    );
}

impl Scrub<'_> {
    async fn verify_records(&self) {
        let started = Instant::now();
        self.check_gaps().await;
        self.wait(started, FIRST_PASS_AFTER).await;
        loop {
            let began = Instant::now();
            let mut partitions: Vec<_> =
                self.replicas.online().iter().map(Arc::downgrade).collect();
            // A broker that restarts often would never reach the last partitions.
            let first =
                self.replicas.logs.random.uuid().as_u128() as usize % partitions.len().max(1);
            partitions.rotate_left(first);
            let mut is_complete = true;
            for partition in partitions.iter().filter_map(Weak::upgrade) {
                is_complete &= self.verify(&partition).await;
            }
            self.replicas
                .services
                .metrics
                .scrubs
                .inc_by(is_complete.into());
            self.wait(
                began,
                if is_complete {
                    Duration::MAX
                } else {
                    began.elapsed() + FIRST_PASS_AFTER
                },
            )
            .await;
        }
    }

    /// Reads the last batch of each segment that was closed before the start.
    async fn check_gaps(&self) {
        let online = self.replicas.online().into_iter();
        let ends: Vec<_> = online.map(|it| (it.view().segment_ends(), it)).collect();
        self.wait(Instant::now(), GAP_CHECK_AFTER).await;
        for (ends, partition) in ends {
            for offset in ends {
                self.step(&partition, offset, &mut IndexAudit::default())
                    .await;
            }
        }
    }

    /// Returns `false` if a part of the log could not be read.
    async fn verify(&self, partition: &Arc<Partition>) -> bool {
        let mut offset = 0;
        let end = partition.high_watermark();
        let mut audit = IndexAudit::default();
        loop {
            offset = offset.max(partition.local_start().0);
            if end.min(partition.high_watermark()) <= offset || partition.is_deleted() {
                return true;
            }
            let Some(next_offset) = self.step(partition, offset, &mut audit).await else {
                return false;
            };
            offset = next_offset;
        }
    }

    async fn check_files(&self) {
        loop {
            self.wait(Instant::now(), FILE_CHECK_INTERVAL).await;
            for partitions in self.replicas.online().chunks(64) {
                let views: Vec<_> = partitions.iter().map(|it| it.view().clone()).collect();
                let look = move || views.iter().map(LogView::lost_files).collect::<Vec<_>>();
                let lost = self
                    .replicas
                    .services
                    .pool
                    .upkeep(look)
                    .await
                    .unwrap_or_default();
                for (partition, lost) in partitions.iter().zip(lost) {
                    for offset in lost {
                        partition.scrub().repair_later(offset);
                    }
                }
            }
        }
    }

    /// Verifies the next records. Returns where the next step begins; `None` after an error.
    async fn step(
        &self,
        partition: &Arc<Partition>,
        offset: i64,
        audit: &mut IndexAudit,
    ) -> Option<i64> {
        let scrubbed = Arc::clone(partition);
        let mut lent = std::mem::take(audit);
        let job = move || {
            let offsets = offset..scrubbed.high_watermark();
            let step = scrubbed
                .view()
                .scrub_with(&offsets, STEP_BYTES_MAX, &mut lent);
            rebuild_damaged_indexes(&scrubbed, &mut lent);
            (step, lent)
        };
        let services = &self.replicas.services;
        let step;
        (step, *audit) = services.pool.upkeep(job).await.ok()?;
        let bytes = step.as_ref().map_or(0, |it| it.bytes);
        services.metrics.scrubbed_bytes.inc_by(bytes);
        self.pay(bytes).await;
        match step {
            Ok(step) => {
                if let Some(range) = step.corrupt {
                    partition.scrub().repair_later(range.offsets().start);
                }
                return Some(step.next_offset);
            }
            Err(ReadError::Io(error)) if error.is_bad_block() => {
                partition.scrub().repair_later(offset);
            }
            Err(_) if partition.is_deleted() => {}
            Err(error) => {
                let partition = partition.identity();
                let error = ErrorChain(&error);
                tracing::warn!(%partition, offset, %error, "cannot scrub the log");
            }
        }
        None
    }

    /// Waits for `log.scrub.interval.ms`, but at most for `most`, and while the scrub is paused.
    async fn wait(&self, since: Instant, most: Duration) {
        loop {
            let interval = self.replicas.live_config.now().storage.scrub_interval;
            let left = interval.min(most).saturating_sub(since.elapsed());
            if left.is_zero() {
                return self.pay(0).await;
            }
            sleep(left.min(SETTINGS_INTERVAL)).await;
        }
    }

    /// Pauses for as long as `bytes` cost. A failed disk is not scrubbed.
    async fn pay(&self, bytes: u64) {
        let _turn = self.throttle.lock().await;
        let mut debt = bytes.max(STEP_BYTES_MIN);
        loop {
            let rate = match self.replicas.logs.dir.health().offline() {
                None => {
                    self.replicas
                        .live_config
                        .now()
                        .storage
                        .scrub_bytes_per_second_max
                }
                Some(_) => 0,
            };
            if debt <= rate {
                return sleep(Duration::from_secs_f64(debt as f64 / rate as f64)).await;
            }
            debt -= rate;
            sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Blocks.
fn rebuild_damaged_indexes(partition: &Partition, audit: &mut IndexAudit) {
    let rebuilt = partition
        .view()
        .rebuild_damaged_indexes(audit, &partition.config());
    let partition = partition.identity();
    match rebuilt {
        Ok(None) => {}
        Ok(Some(base_offset)) => {
            tracing::warn!(%partition, base_offset, "scrub: an index was corrupt, and is rebuilt");
        }
        Err(error) => {
            let error = ErrorChain(&error);
            tracing::warn!(%partition, %error, "scrub: cannot rebuild a corrupt index");
        }
    }
}
