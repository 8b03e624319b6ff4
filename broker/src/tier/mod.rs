//! Tiered storage and the backup: moves records between the local logs and an object store (the
//! *bucket*). The decisions are in [`odradek_tier::plan`], and this module carries them out.
//!
//! Terms:
//! - A *segment object* has batches of one partition, and a *manifest* lists these objects.
//! - A *tail* is a backup object with the newest batches of many partitions.
//! - A *pointer* is the metadata record that names a partition's manifest and tails.
//! - In identifiers, `history` means a partition's remote segments, of which the bucket may have
//!   the only copy.
//! - A *checkpoint* is a snapshot of the cluster metadata in the bucket.
//! - The *claim* is the metadata record of the cluster's ownership of its prefix.
//!
//! Everything runs on the thread `tier`, which a broker without a bucket never starts. No start, no
//! produce and no replication waits for it, except for a leader that has lost records.
//!
//! On every broker:
//! - [`upload`]: copies the records of the led partitions, and measures the age of the backup
//! - [`audit`]: finds missing and corrupt objects
//! - [`eviction`]: local retention, which deletes uploaded segments from the disk
//! - [`expiry`]: retention over remote and local segments together
//! - [`reads`], [`search`]: Fetch and ListOffsets below the local log start offset
//! - [`catch_up`]: a leader downloads the records that its log lacks, as after a restore
//! - [`last_copy`]: repairs a corrupt log whose records no other replica has
//! - [`topic_restore`]: restores one topic into the running cluster
//! - [`access`]: whether this cluster still owns its prefix
//!
//! On the active controller, [`control`] claims the prefix, restores the cluster, writes
//! checkpoints and deletes unused objects.
//!
//! The other modules:
//! - [`cluster_clock`]: the time on which the age of the backup is measured
//! - [`led`]: the partitions that this broker leads, and the commit of their changes
//! - [`problems`], [`status`]: failures, the status and the metrics
//! - [`stored`]: reads the blocks of a partition
//! - [`start`]: the part of a broker's start that waits for a restore

mod access;
mod audit;
mod catch_up;
mod cluster_clock;
mod control;
mod eviction;
mod expiry;
mod last_copy;
mod led;
mod problems;
mod reads;
mod search;
mod start;
mod status;
mod stored;
mod topic_restore;
mod upload;

use std::{sync::Arc, time::Duration};

use odradek_config::Config;
use odradek_tier::bucket::Bucket;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use tokio::{
    sync::{Notify, mpsc},
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

pub(crate) use self::topic_restore::Wanted;
use self::{
    problems::{Problems, TierError},
    search::Search,
    status::Counters,
    upload::freshness::Freshness,
};
use crate::{
    disk::DiskPool,
    machine::{Machine, clock::Clock, random::Random, threads::Threads},
    metadata::MetadataHandle,
    replica::Replicas,
};

/// The upper limit of [`Tier::tick`].
const TICK_MAX: Duration = Duration::from_secs(2);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Tier {
    config: Arc<Config>,
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    disk: Arc<DiskPool>,
    clock: Clock,
    random: Random,
    threads: Threads,
    /// `None` without `tier.url`.
    bucket: Option<Bucket>,
    /// The id of the claim that the last ownership check has confirmed, and when that check began.
    owned: Mutex<Option<(Uuid, Instant)>>,
    problems: Problems,
    /// The partitions with lost objects.
    losses: Mutex<audit::Losses>,
    freshness: Mutex<Freshness>,
    reading: Mutex<Option<cluster_clock::Reading>>,
    counters: Counters,
    /// Wakes [`catch_up`] before its next tick.
    catch_up_wanted: Notify,
    lookups: topic_restore::Lookups,
    searches: mpsc::Sender<Search>,
    /// The thread `tier` takes this receiver.
    search_queue: Mutex<Option<mpsc::Receiver<Search>>>,
}

impl Tier {
    pub(crate) fn new(
        config: &Arc<Config>,
        machine: &Machine,
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        registry: &mut Registry,
    ) -> Arc<Self> {
        let bucket = machine
            .store
            .clone()
            .filter(|_| config.tier.store.is_some())
            .map(|it| Bucket::new(it, config.memory.tier_transfers / 16));
        let (searches, search_queue) = mpsc::channel(search::QUEUE_MAX);
        Arc::new(Self {
            config: Arc::clone(config),
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            disk: Arc::clone(disk),
            clock: machine.clock.clone(),
            random: machine.random.clone(),
            threads: machine.threads.clone(),
            counters: Counters::new(bucket.is_some().then_some(registry)),
            bucket,
            owned: Mutex::default(),
            problems: Problems::default(),
            losses: Mutex::default(),
            freshness: Mutex::default(),
            reading: Mutex::default(),
            catch_up_wanted: Notify::new(),
            lookups: topic_restore::Lookups::default(),
            searches,
            search_queue: Mutex::new(Some(search_queue)),
        })
    }

    /// Runs until `stop`. The logs must be open. Without `tier.url` the work begins only if the
    /// cluster has or had a bucket, because pointers may then decide this broker's log start
    /// offsets.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut images = self.metadata.watch();
        let is_needed = async {
            let found = images.wait_for(|it| self.bucket.is_some() || it.tier.bucket().is_some());
            found.await.is_ok()
        };
        if stop.run_until_cancelled(is_needed).await != Some(true) {
            return;
        }
        let threads = self.threads.clone();
        let life = async move {
            stop.run_until_cancelled(Box::pin(self.work())).await;
            self.report_stop().await;
        };
        if let Err(error) = threads.run("tier", life).await {
            tracing::error!(%error, "cannot start the thread for the bucket");
        }
    }

    async fn work(self: &Arc<Self>) {
        if self.config.is_controller_only() {
            return Box::pin(self.work_without_partitions()).await;
        }
        tokio::join!(
                    biased; // The simulation must be repeatable.
                    reads::run(self),
                    search::run(self),
                    access::run(self),
                    control::run(self),
                    catch_up::run(self),
        last_copy::run(self),
                    upload::run(self),
                    expiry::run(self),
                    audit::run(self),
                    eviction::run(self),
                    Box::pin(eviction::release_followers(self)),
                    topic_restore::run(self),
                );
    }

    async fn work_without_partitions(&self) {
        tokio::join!(
            biased; // The simulation must be repeatable.
            access::run(self),
            control::run(self),
            upload::progress::watch(self),
            topic_restore::run(self),
        );
    }

    /// The bucket, or the problem of a broker that lacks `tier.url`.
    fn bucket(&self) -> Result<&Bucket, TierError> {
        self.bucket.as_ref().ok_or(TierError::NoUrl)
    }

    /// How many transfers of `bytes` each may run at the same time.
    fn transfers_max(&self, bytes: usize) -> usize {
        (self.config.memory.tier_transfers / bytes).max(1)
    }

    /// The interval at which the loops poll the partitions, and retry after a failure.
    fn tick(&self) -> Duration {
        TICK_MAX.min(self.config.tier.interval / 5)
    }
}
