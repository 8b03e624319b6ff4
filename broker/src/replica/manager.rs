//! Starts, runs and stops the partitions of this broker.
//!
//! [`Manager::load`] opens the logs at the start. [`Manager::run`] applies changes of the metadata
//! and does the background work until the broker stops. [`Manager::stop`] closes all logs. Requests
//! do not use the manager: they find partitions in [`Replicas`].

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_config::Config;
use odradek_metadata::MetadataImage;
use odradek_storage::{
    log_dir::{LogDirError, PreviousStop},
    recovery::Recovery,
    retention::PendingDeletion,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::{
    apply::{
        Applier, StoredByPartition,
        inventory::{self, Incarnation, Inventory, InventoryError},
        strays,
    },
    background, checkpoints,
    log_dirs::Logs,
    replicas::{Replicas, StartReport},
    replication::{self, endpoints::Endpoints},
    unrecovered,
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{DiskPool, Work},
    machine::clock::Clock,
    metadata::{epoch_file::missing_logs, publisher::ActedIndex},
    telemetry::metrics::Metrics,
};

/// How often the broker tries to open offline logs, and checks that open logs are still usable.
const REPAIR_INTERVAL: Duration = Duration::from_secs(10);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Manager {
    replicas: Arc<Replicas>,
    pub(super) applier: Arc<Applier>,
}

/// Why the partitions could not be opened at the start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    /// A checkpoint file cannot be read or written.
    #[error("cannot read or write the checkpoint files of the log directory")]
    Checkpoints(#[from] LogDirError),
    /// The log directory cannot be compared with the metadata.
    #[error("cannot compare the log directory with the metadata")]
    Inventory(#[from] InventoryError),
    /// The disk pool stopped meanwhile.
    #[error("the broker is stopping")]
    Stopping,
}

impl Manager {
    /// A manager without partitions. `acted` publishes the last metadata entry that is applied to
    /// the logs.
    pub(crate) fn new(
        config: Arc<Config>,
        logs: Logs,
        pool: Arc<DiskPool>,
        clock: Clock,
        metrics: Arc<Metrics>,
        acted: ActedIndex,
    ) -> Self {
        let replicas = Arc::new(Replicas::new(config, logs, pool, clock, metrics));
        let applier = Arc::new(Applier::new(Arc::clone(&replicas), acted));
        Self { replicas, applier }
    }

    /// The partitions, for requests.
    pub(crate) const fn replicas(&self) -> &Arc<Replicas> {
        &self.replicas
    }

    /// Opens the logs of all partitions that `image` gives to this broker, and renames unknown
    /// directories. The image must contain the registration of this start. The call must end before
    /// the broker serves the first request.
    pub(crate) async fn load(
        &self,
        image: &Arc<MetadataImage>,
        me: Incarnation,
    ) -> Result<(), LoadError> {
        let first = Arc::clone(image);
        let tidied = self
            .replicas
            .blocking(move |replicas| tidy(replicas, &first, me));
        let Tidied { stored, leftovers } = tidied.await.ok_or(LoadError::Stopping)??;
        if !leftovers.paths.is_empty() {
            self.replicas.deletions.add(leftovers);
        }
        let began = Instant::now();
        self.applier.take_over(image);
        let recovery = self.applier.settle_logs(&stored).await;
        // The first call only schedules the replacement of corrupt logs. This second call replaces
        // them, because their folders must be gone before the directory is marked as recovered.
        let _ = self.applier.settle_logs(&StoredByPartition::new()).await;
        report(&self.replicas, recovery, began.elapsed());
        let recovered = self.replicas.blocking(|replicas| {
            let dir = &replicas.logs.dir;
            replicas.checkpoints.write_all(dir, &replicas.catalog)?;
            unrecovered::note_at_start(replicas)?;
            dir.mark_recovered()
        });
        match recovered.await.ok_or(LoadError::Stopping)? {
            Err(error) if error.is_no_space() => {
                // The logs are recovered. Only the mark for that is missing, so the next start
                // recovers them again.
                let error = ErrorChain(&error);
                tracing::warn!(
                    %error,
                    "cannot mark the recovery as done: the next start repeats it"
                );
                Ok(())
            }
            noted => Ok(noted?),
        }
    }

    /// Until `shutdown`: applies changes of the metadata, copies partitions from other brokers, and
    /// does the background work.
    pub(crate) async fn run(
        self: Arc<Self>,
        images: watch::Receiver<Arc<MetadataImage>>,
        endpoints: Endpoints,
        shutdown: CancellationToken,
    ) {
        let latest = images.clone();
        tokio::join!(
            self.follow(images, &shutdown),
            self.settle_logs(&shutdown),
            self.watch_logs(&shutdown),
            shutdown.run_until_cancelled(self.applier.flush_recovered()),
            strays::run(&self.replicas, latest.clone(), &shutdown),
            background::run(&self.replicas, &*endpoints.controller, &shutdown),
            replication::run(&self.replicas, &endpoints, &latest, &shutdown),
        );
    }

    /// Closes every log cleanly, so that the next start need not recover. Later appends are
    /// refused. Call it after [`run`](Self::run) has ended.
    pub(crate) async fn stop(&self) {
        let replicas = &self.replicas;
        let pool = &replicas.services.pool;
        let closing: Vec<_> = replicas
            .online()
            .into_iter()
            .map(|partition| {
                let closed = Arc::clone(&partition);
                (
                    partition,
                    pool.submit_as(Work::Flush, move || closed.stop()),
                )
            })
            .collect();
        let mut unclosed: Vec<_> = replicas.offline().into_iter().map(|it| it.0).collect();
        for (partition, closed) in closing {
            match closed.await {
                Ok(Ok(())) => continue,
                Ok(Err(error)) if replicas.logs.dir.health().offline().is_none() => {
                    tracing::error!(
                        partition = %partition.identity(),
                        error = %ErrorChain(&error),
                        "cannot close a log"
                    );
                }
                // The failure of the whole directory was reported when it happened.
                Ok(Err(_)) | Err(_) => {}
            }
            unclosed.push(partition.identity().name());
        }
        let marked = replicas.blocking(move |replicas| {
            let dir = &replicas.logs.dir;
            replicas.checkpoints.write_all(dir, &replicas.catalog)?;
            if dir.health().offline().is_some() {
                return Ok(());
            }
            // A log that was not closed may need its entries in the journal.
            let needs_journal = !unclosed.is_empty();
            unrecovered::note_at_stop(replicas, unclosed)?;
            if needs_journal || clear_journal(replicas) {
                dir.mark_clean()?;
            }
            Ok::<_, LogDirError>(())
        });
        if let Some(Err(error)) = marked.await {
            tracing::error!(
                error = %ErrorChain(&error),
                "cannot mark the clean stop: the next start recovers the logs"
            );
        }
    }

    /// Applies each new image in memory, at once.
    async fn follow(
        &self,
        mut images: watch::Receiver<Arc<MetadataImage>>,
        shutdown: &CancellationToken,
    ) {
        // The metadata may have changed since `load`.
        images.mark_changed();
        let mut slow_disks = self.replicas.slow_disks.changes();
        loop {
            tokio::select! {
                biased; // Shutdown first.
                () = shutdown.cancelled() => return,
                changed = images.changed() => if changed.is_err() { return },
                // Never fails: the replicas have the sender.
                _ = slow_disks.changed() => {
                    self.applier.note_slow_disks();
                    continue;
                }
            }
            let image = Arc::clone(&images.borrow_and_update());
            self.applier.take_over(&image);
        }
    }

    /// Notices open logs that have become unusable.
    async fn watch_logs(&self, shutdown: &CancellationToken) {
        loop {
            tokio::select! {
                biased; // Shutdown first.
                () = shutdown.cancelled() => return,
                () = sleep(REPAIR_INTERVAL) => {
                    self.applier.look_for_unusable().await;
                    self.note_recovered().await;
                }
                () = self.replicas.has_unusable.notified() => {
                    self.applier.look_for_unusable().await;
                }
            }
        }
    }

    /// Notes the logs whose recovery has ended since the start.
    async fn note_recovered(&self) {
        if self
            .replicas
            .unrecovered
            .try_lock()
            .is_some_and(|it| it.is_empty())
        {
            return;
        }
        if let Some(Err(error)) = self.replicas.blocking(unrecovered::update).await {
            let error = ErrorChain(&error);
            tracing::warn!(%error, "cannot mark the recovery as done: the next start repeats it");
        }
    }

    /// Creates, deletes and configures logs as the images say. Also opens offline logs again.
    async fn settle_logs(&self, shutdown: &CancellationToken) {
        let mut low = self.replicas.space().watch_low();
        low.mark_changed();
        let mut retry_at = Instant::now() + REPAIR_INTERVAL;
        loop {
            tokio::select! {
                // Shutdown first. Work on logs is outside this select, so it is always completed.
                biased;
                () = shutdown.cancelled() => return,
                () = self.applier.has_work() => {}
                () = sleep_until(retry_at), if self.replicas.has_offline() => {
                    let began = Instant::now();
                    self.applier.retry_failed();
                    let _ = self.applier.settle_logs(&StoredByPartition::new()).await;
                    // A long recovery may fail each time. The pause leaves the disk to other work.
                    retry_at = Instant::now() + REPAIR_INTERVAL.max(began.elapsed() * 10);
                }
                // Never fails: the replicas have the sender.
                _ = low.changed() => {
                    if *low.borrow_and_update() {
                        continue;
                    }
                    self.applier.retry_without_space();
                }
            }
            // New logs have nothing to recover.
            let _ = self.applier.settle_logs(&StoredByPartition::new()).await;
        }
    }
}

/// Gives back the journal's disk space. Returns whether that has worked. Blocks.
fn clear_journal(replicas: &Replicas) -> bool {
    let cleared = replicas.logs.context.journal.clear();
    cleared
        .inspect_err(
            |error| tracing::error!(error = %ErrorChain(error), "cannot clear the journal"),
        )
        .is_ok()
}

fn report(replicas: &Replicas, recovery: Recovery, took: Duration) {
    let previous_stop = replicas.logs.dir.previous_stop();
    let partitions = replicas.online().len();
    if matches!(
        previous_stop,
        PreviousStop::ProcessDied | PreviousStop::PageCacheLost | PreviousStop::SyncFailed
    ) {
        let Recovery {
            bytes_scanned,
            bytes_truncated,
            bytes_from_journal,
            ..
        } = recovery;
        tracing::info!(
            %previous_stop,
            partitions,
            bytes_scanned,
            bytes_truncated,
            bytes_from_journal,
            took_ms = took.as_millis() as u64,
            "logs recovered"
        );
    }
    replicas.started(StartReport {
        partitions,
        recovery,
        took,
    });
}

/// The offsets in the checkpoint files, and the files of deleted logs.
struct Tidied {
    stored: StoredByPartition,
    leftovers: PendingDeletion,
}

/// Reads the checkpoint files, renames unknown directories, and finds the files of deleted logs.
/// Blocks.
fn tidy(replicas: &Replicas, image: &MetadataImage, me: Incarnation) -> Result<Tidied, LoadError> {
    let dir = &replicas.logs.dir;
    let looked_incomplete = !missing_logs(dir)?.is_empty();
    inventory::restore_topic_ids(dir, image)?;
    let mut stored = checkpoints::read(dir)?;
    // If no replica is known to have all committed records, the controller relies on the replicas
    // that had them last. This broker may be one of them, and may have lost its log. A new, empty
    // log would hide that loss. So the checkpoint entries of the lost log stay, and keep the
    // replica offline.
    let mut missing = missing_logs(dir)?;
    let end = |name| stored.get(name).map_or(0, |it| it.high_watermark);
    let mut ends: BTreeMap<_, _> = missing.iter().map(|it| (it.clone(), end(it))).collect();
    if !matches!(
        dir.previous_stop(),
        PreviousStop::Clean | PreviousStop::ProcessDied
    ) {
        ends.retain(|_, end| 0 < *end);
        *replicas.missing_logs.lock() = Some(ends).filter(|it| !it.is_empty());
        // A power loss can remove a folder that was never flushed. Nobody can restore such a
        // folder, so its partition gets a new log.
        missing.retain(|name| stored.get(name).is_some_and(|it| 0 < it.recovery_point));
    } else if looked_incomplete {
        *replicas.missing_logs.lock() = Some(ends);
    }

    missing.retain(|name| {
        let topic = image.topic(&name.topic);
        let partition = topic.and_then(|topic| topic.partition(name.partition));
        partition.is_some_and(|it| {
            let was_complete = it.last_known_leader == Some(me.node_id)
                || it.leader.is_none() && it.recovery().last_known_elr.contains(&me.node_id);
            1 < it.replicas.len() && was_complete
        })
    });
    let Inventory {
        broker_epoch,
        known,
        unwanted,
    } = inventory::take_inventory(dir, image, me)?;
    replicas.registered(broker_epoch);
    let entries = stored.len();
    stored.retain(|partition, _| known.contains(partition) || missing.contains(partition));
    if stored.len() < entries {
        // The entries of deleted partitions and of unknown directories must be removed before a log
        // of the same name is created.
        match replicas.checkpoints.keep_only(dir, &stored) {
            Err(error) if error.is_no_space() => {
                let error = ErrorChain(&error);
                tracing::warn!(%error, "no log is created until the checkpoint files are written");
            }
            kept => kept?,
        }
    }
    let now_ms = replicas.now_ms();
    let leftovers = inventory::put_away(&replicas.logs, unwanted, image, me.node_id, now_ms)?;
    Ok(Tidied { stored, leftovers })
}

#[cfg(test)]
#[path = "manager_tests.rs"]
mod tests;
