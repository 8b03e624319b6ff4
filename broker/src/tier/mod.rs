//! Tiered storage and the backup: moves records between the partitions and the bucket. The
//! decisions are in [`odradek_tier::plan`], and this module carries them out.
//!
//! Everything runs on the thread `tier`, which a broker without a bucket never starts. No start, no
//! produce and no replication waits for it, except for a leader that has lost records.
//!
//! On every broker:
//! - [`upload`]: copies the records of the led partitions, and measures the age of the backup
//! - [`audit`]: finds lost objects; [`eviction`]: deletes local segments whose objects exist
//! - [`expiry`]: retention over both tiers
//! - [`reads`], [`search`]: fetches and searches by time below the local start
//! - [`catch_up`]: a leader gets back the records that its log lacks, as after a restore
//! - [`last_copy`]: repairs a log whose records no other replica has
//! - [`topic_restore`]: brings one topic back into the running cluster
//! - [`access`]: whether this cluster still owns its prefix
//!
//! On the active controller, [`control`] claims the prefix, restores, writes checkpoints and
//! sweeps.
//!
//! The other modules:
//! - [`cluster_clock`]: the time on which the age of the backup is measured
//! - [`led`]: the led partitions, and the commit of their changes
//! - [`problems`], [`status`]: failures, and the figures for people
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

/// The longest time between two looks at the partitions.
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
    /// The claim that was last seen to own the prefix, and when that look began.
    owned: Mutex<Option<(Uuid, Instant)>>,
    problems: Problems,
    /// The partitions with lost objects.
    losses: Mutex<audit::Losses>,
    freshness: Mutex<Freshness>,
    reading: Mutex<Option<cluster_clock::Reading>>,
    counters: Counters,
    /// Asks for a look at the held partitions before the next tick.
    has_held: Notify,
    lookups: topic_restore::Lookups,
    searches: mpsc::Sender<Search>,
    /// The thread takes this end.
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
            has_held: Notify::new(),
            lookups: topic_restore::Lookups::default(),
            searches,
            search_queue: Mutex::new(Some(search_queue)),
        })
    }

    /// Runs until `stop`. The logs must be open. Without `tier.url` the work begins only if the
    /// cluster has or had a bucket, because then pointers may rule this broker's partitions.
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

    /// The time between two looks at the partitions, and between two attempts after a failure.
    fn tick(&self) -> Duration {
        TICK_MAX.min(self.config.tier.interval / 5)
    }
}
