//! All partitions of this broker, and the services that they share.
//!
//! Requests find a partition here, and the loops in [`background`](super::background) go through
//! all of them. Only [`apply`](super::apply) adds and removes partitions.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use odradek_admin_api::broker::DiskSpeed;
use odradek_config::{Config, dynamic::LiveConfig};
use odradek_metadata::{MetadataImage, topic_name::is_internal};
use odradek_protocol::{BrokerId, TopicPartition};
use odradek_replication::{ReplicaState, health::LogHealth, resignation::ResigningLog};
use odradek_storage::{
    checkpoint::Checkpoint,
    error::LogError,
    log_dir::{LogDir, LogDirError, UnrecoveredLogs},
    recovery::Recovery,
};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use uuid::Uuid;

use super::deletions::DeletedTopic;
use super::{
    catalog::{Catalog, OfflinePartition, PartitionError, Slot},
    checkpoints::CheckpointWriter,
    cold_cache::ColdCache,
    compaction_debt::CompactionDebt,
    deletions::Deletions,
    flow::{Flow, writeback::Writeback},
    hung_disk::HungDisk,
    log_dirs::Logs,
    lost_leaders::LostLeaders,
    partition::{
        Partition, PartitionServices,
        cleaning::CleaningFailure,
        copy_limit::CopyLimits,
        outbox::Outbox,
        record_deletion::{DeleteBelow, DeleteRecordsError},
        space::DiskSpace,
        syncs::Syncs,
    },
    slow_disk::{DiskReport, SlowDisks},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::{DiskPool, Work},
    machine::clock::Clock,
    telemetry::metrics::Metrics,
};

/// All partitions of this broker. See the module's documentation.
#[derive(Debug)]
pub(crate) struct Replicas {
    pub(super) config: Arc<Config>,
    /// `config` with the changes that clients made at run time. Only [`apply`](super::apply)
    /// updates it.
    pub(super) live_config: Arc<LiveConfig>,
    pub(super) logs: Logs,
    pub(super) services: PartitionServices,
    pub(super) catalog: RwLock<Catalog>,
    pub(super) checkpoints: CheckpointWriter,
    pub(super) deletions: Deletions,
    /// Asks for a look at the open logs before the next regular one.
    pub(super) has_unusable: Notify,
    /// Whether a log with tiered records may have been set aside.
    pub(super) has_tiered_strays: AtomicBool,
    /// If folders were missing at the start: the high watermarks of those logs that
    /// are not replaced yet.
    pub(super) missing_logs: Mutex<Option<BTreeMap<TopicPartition, i64>>>,
    /// See [`unrecovered`](super::unrecovered).
    pub(super) unrecovered: Mutex<UnrecoveredLogs>,
    pub(super) compaction_debt: CompactionDebt,
    pub(crate) lost_leaders: LostLeaders,
    pub(crate) hung_disk: Arc<HungDisk>,
    pub(crate) slow_disks: SlowDisks,
    /// The number of registered brokers.
    pub(super) brokers: Mutex<usize>,
    /// The epoch of this broker's registration; -1 before the first one.
    broker_epoch: AtomicI64,
    start_report: OnceLock<StartReport>,
}

/// How long it took to open all logs at the start, and how much recovery read.
#[derive(Debug)]
pub(crate) struct StartReport {
    /// How many partitions are online.
    pub(crate) partitions: usize,
    pub(crate) recovery: Recovery,
    pub(crate) took: Duration,
}

impl Drop for Replicas {
    /// Empties the shared lists. Each partition has a reference to these lists, so a partition that
    /// stayed in a list would never be freed.
    fn drop(&mut self) {
        drop(self.services.to_follow.take());
        drop(self.services.to_mark.take());
        drop(self.services.isr_due.take());
        drop(self.services.isr_due_of_leaving.take());
        drop(self.services.outbox.due.take());
    }
}

impl Replicas {
    /// Starts without partitions.
    pub(super) fn new(
        config: Arc<Config>,
        logs: Logs,
        pool: Arc<DiskPool>,
        clock: Clock,
        metrics: Arc<Metrics>,
    ) -> Self {
        let flow = Arc::new(Flow::new(config.storage.flush_bytes));
        let writeback = Arc::new(Writeback::new(Arc::clone(&flow), Arc::clone(&pool)));
        let space = Arc::new(DiskSpace::new(&logs.dir, config.storage.min_free_bytes));
        let live_config = LiveConfig::new(Arc::clone(&config));
        Self {
            live_config: Arc::clone(&live_config),
            services: PartitionServices {
                me: config.node_id,
                config: live_config,
                pool,
                clock: clock.clone(),
                metrics,
                flow,
                writeback,
                parked: Arc::default(),
                hands_over_until_ms: Arc::new(i64::MIN.into()),
                wakeups: Arc::default(),
                flush_deadlines: Arc::default(),
                syncs: Arc::new(Syncs::new(
                    Arc::clone(&logs.context.journal),
                    Arc::clone(logs.dir.health()),
                )),
                to_mark: Arc::default(),
                space,
                copy_limits: Arc::new(CopyLimits::new(&config.replication)),
                busy: Arc::default(),
                outbox: Arc::new(Outbox::new(&config.relay)),
                to_follow: Arc::default(),
                isr_due: Arc::default(),
                isr_due_of_leaving: Arc::default(),
                resigning: Arc::default(),
                disputes: Arc::default(),
                to_repair: Arc::default(),
                found_losses: Arc::default(),
                file_errors: Arc::default(),
                cold: Arc::new(ColdCache::new(config.tier.cache_bytes)),
            },
            config,
            logs,
            catalog: RwLock::default(),
            checkpoints: CheckpointWriter::default(),
            deletions: Deletions::new(clock),
            has_unusable: Notify::new(),
            has_tiered_strays: AtomicBool::new(true),
            missing_logs: Mutex::default(),
            unrecovered: Mutex::default(),
            compaction_debt: CompactionDebt::default(),
            lost_leaders: LostLeaders::default(),
            hung_disk: Arc::default(),
            slow_disks: SlowDisks::default(),
            brokers: Mutex::new(1),
            broker_epoch: AtomicI64::new(-1),
            start_report: OnceLock::new(),
        }
    }

    /// The current configuration, including the changes that clients made at run time.
    pub(crate) const fn live_config(&self) -> &Arc<LiveConfig> {
        &self.live_config
    }

    /// The fetchers for each leader: `num.replica.fetchers`, as far as the descriptors allow.
    pub(super) fn fetchers(&self) -> u32 {
        let leaders = self.brokers.lock().saturating_sub(1).max(1);
        let wanted = self.live_config.now().replication.fetchers;
        (self.logs.fetchers_max / leaders).clamp(1, wanted as usize) as u32
    }

    /// The partition, if this broker leads it.
    pub(crate) fn partition(
        &self,
        topic: &str,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        self.catalog.read().partition(topic, index)
    }

    /// The partition of the topic with that id, if this broker leads it.
    pub(crate) fn partition_by_id(
        &self,
        topic_id: Uuid,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        let catalog = self.catalog.read();
        let name = catalog
            .name(topic_id)
            .ok_or(PartitionError::UnknownTopicId)?;
        catalog.partition(name, index)
    }

    /// This broker's replica of a partition, as leader or as follower.
    pub(crate) fn replica(
        &self,
        topic: &str,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        self.catalog.read().replica(topic, index)
    }

    /// Like [`replica`](Self::replica), but by topic id.
    pub(crate) fn replica_by_id(
        &self,
        topic_id: Uuid,
        index: i32,
    ) -> Result<Arc<Partition>, PartitionError> {
        let catalog = self.catalog.read();
        let name = catalog
            .name(topic_id)
            .ok_or(PartitionError::UnknownTopicId)?;
        catalog.replica(name, index)
    }

    /// Every partition whose log is open, sorted by name, so that background work goes through them
    /// in the same order each time.
    pub(crate) fn online(&self) -> Vec<Arc<Partition>> {
        let catalog = self.catalog.read();
        let online = catalog.slots().filter_map(|(_, _, slot)| match slot {
            Slot::Online(partition) => Some(Arc::clone(partition)),
            Slot::Offline(_) | Slot::NotHere => None,
        });
        let mut online: Vec<_> = online.collect();
        online.sort_unstable_by(|one, other| {
            (one.topic(), one.index()).cmp(&(other.topic(), other.index()))
        });
        online
    }

    /// Every partition whose log could not be opened, with the reason.
    pub(crate) fn offline(&self) -> Vec<(TopicPartition, Arc<OfflinePartition>)> {
        let catalog = self.catalog.read();
        let offline = catalog
            .slots()
            .filter_map(|(topic, index, slot)| match slot {
                Slot::Offline(partition) => {
                    Some((TopicPartition::new(&**topic, index), Arc::clone(partition)))
                }
                Slot::Online(_) | Slot::NotHere => None,
            });
        let mut offline: Vec<_> = offline.collect();
        offline.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        offline
    }

    /// The partitions of that topic whose log could not be opened.
    pub(crate) fn offline_of(&self, topic: &str) -> Vec<i32> {
        self.catalog.read().offline_of(topic)
    }

    /// The directory that holds the logs.
    pub(crate) fn log_dir(&self) -> &Arc<LogDir> {
        &self.logs.dir
    }

    /// The records that wait for the relay.
    pub(crate) fn outbox(&self) -> &Outbox {
        &self.services.outbox
    }

    /// Whether the topic has `replication.path=bucket`, by this broker's defaults.
    pub(crate) fn is_relayed(&self, image: &MetadataImage, topic: &str) -> bool {
        let defaults = &self.live_config.now().topic_defaults;
        defaults.is_relayed(&image.configs.of_topic(topic)) && !is_internal(topic)
    }

    /// Tiered records in memory.
    pub(crate) fn cold(&self) -> &ColdCache {
        &self.services.cold
    }

    /// Applies retention to one partition.
    pub(crate) async fn clean_up(&self, partition: Arc<Partition>) {
        self.expire(partition, i64::MAX).await;
    }

    /// The same, but no segment expires that ends above `end`.
    pub(super) async fn expire(&self, partition: Arc<Partition>, end: i64) {
        self.delete_segments(partition, 0, end).await;
    }

    /// Applies retention, and the local retention up to `seen_end`. See [`Partition::clean_up`].
    pub(crate) async fn evict(&self, partition: Arc<Partition>, seen_end: i64) {
        self.delete_segments(partition, seen_end, i64::MAX).await;
    }

    async fn delete_segments(&self, partition: Arc<Partition>, seen_end: i64, end: i64) {
        let cleaned = Arc::clone(&partition);
        let clean_up = move || cleaned.clean_up(seen_end, end);
        match self.services.pool.upkeep(clean_up).await {
            Ok(Ok(Some(deletion))) => self.deletions.add(deletion),
            // The failure of the log directory was logged when it happened.
            Ok(Ok(None) | Err(LogError::Offline)) | Err(_) => {}
            Ok(Err(error)) => {
                tracing::error!(
                    partition = %partition.identity(),
                    error = %ErrorChain(&error),
                    "cannot apply retention"
                );
            }
        }
    }

    /// The free space on the disk.
    pub(crate) fn space(&self) -> &DiskSpace {
        &self.services.space
    }

    /// Bytes appended and not flushed, over all partitions.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.services.flow.unflushed_bytes()
    }

    /// Whether the disk keeps up with the writes.
    pub(crate) fn disk_speed(&self) -> DiskSpeed {
        let flow = &self.services.flow;
        let slow_for = flow.slow_for().max(self.slow_disks.slow_for());
        DiskSpeed {
            bytes_per_second: flow.rate(),
            slow_for_ms: slow_for.map(|it| it.as_millis() as u64),
        }
    }

    /// The report about the disk for the next heartbeat. A write of the metadata log has waited for
    /// `metadata_wait`. `others` are the other brokers that serve.
    pub(crate) fn disk_report(&self, metadata_wait: Duration, others: &[BrokerId]) -> DiskReport {
        let syncs = &self.services.syncs;
        let since = [syncs.busy_since(), self.hung_disk.stuck_since()];
        // An append that hangs asks for no sync. An idle broker is spared the search.
        let stuck = |slot: &Slot| match slot {
            Slot::Online(partition) => partition.stuck_since(),
            Slot::Offline(_) | Slot::NotHere => None,
        };
        let search = || {
            self.catalog
                .read()
                .slots()
                .filter_map(|it| stuck(it.2))
                .min()
        };
        let append = (0 < self.unflushed_bytes()).then(search).flatten();
        let waits = since
            .into_iter()
            .chain([append])
            .flatten()
            .map(|it| it.elapsed());
        let waited = waits.fold(metadata_wait, Duration::max);
        self.slow_disks
            .report(waited, syncs.round_since(), syncs.late(), others)
    }

    /// How much there is to compact.
    pub(super) fn compaction_debt(&self) -> super::compaction_debt::CompactionReport {
        self.compaction_debt.report(self.clock().monotonic_ms())
    }

    /// The partitions whose last compaction failed.
    pub(crate) fn uncleanable(&self) -> Vec<(TopicPartition, CleaningFailure)> {
        let failing = self.online().into_iter().filter_map(|partition| {
            let failure = partition.cleaning().failure()?;
            let topic = &**partition.topic();
            Some((TopicPartition::new(topic, partition.index()), failure))
        });
        failing.collect()
    }

    /// The report of the start; `None` until all logs are open.
    pub(crate) fn start_report(&self) -> Option<&StartReport> {
        self.start_report.get()
    }

    /// Notes the report of the start. Called once.
    pub(super) fn started(&self, report: StartReport) {
        let _ = self.start_report.set(report);
    }

    /// Deletes records of several partitions. Each result is the new log start, which is on the
    /// disk when this returns. Blocks.
    pub(crate) fn delete_records(
        &self,
        deletions: &[(Arc<Partition>, DeleteBelow)],
    ) -> Vec<Result<i64, DeleteRecordsError>> {
        let mut outcomes: Vec<_> = deletions
            .iter()
            .map(|(partition, below)| partition.delete_records(*below))
            .collect();
        if outcomes.iter().all(Result::is_err) {
            return outcomes;
        }
        // The file is written even if no log start has moved: an earlier request may have moved a
        // log start and then failed to write the file.
        let written = self
            .checkpoints
            .write(Checkpoint::LogStart, &self.logs.dir, &self.catalog);
        if let Err(error) = written {
            tracing::error!(
                error = %ErrorChain(&error),
                "cannot write the checkpoint of log starts"
            );
            for outcome in &mut outcomes {
                *outcome = outcome.clone().and(Err(DeleteRecordsError::Storage));
            }
        }
        outcomes
    }

    /// Waits for a deleted topic whose backup this broker must finish. Cancellation safe.
    pub(crate) async fn next_deleted_topic(&self) -> DeletedTopic {
        self.deletions.next_topic().await
    }

    /// An open log must be set aside.
    pub(crate) fn look_for_unusable_logs(&self) {
        self.has_unusable.notify_one();
    }

    /// Writes a checkpoint file. Returns whether the write succeeded. A failure is logged.
    pub(super) async fn checkpoint(self: &Arc<Self>, checkpoint: Checkpoint) -> bool {
        self.write_checkpoints(move |it| {
            it.checkpoints.write(checkpoint, &it.logs.dir, &it.catalog)
        })
        .await
    }

    /// Removes the entries of deleted partitions from the checkpoint files.
    pub(super) async fn forget_deleted(self: &Arc<Self>) {
        self.write_checkpoints(|it| it.checkpoints.forget_deleted(&it.logs.dir, &it.catalog))
            .await;
    }

    /// Runs `write` on the disk pool. Returns whether `write` succeeded. A failure is logged.
    async fn write_checkpoints(
        self: &Arc<Self>,
        write: impl FnOnce(&Self) -> Result<(), LogDirError> + Send + 'static,
    ) -> bool {
        let watched = |replicas: &Self| {
            let _job = replicas.hung_disk.begin_job();
            write(replicas)
        };
        let written = self.blocking(watched).await;
        if let Some(Err(error)) = &written {
            tracing::error!(error = %ErrorChain(error), "cannot write a checkpoint file");
        }
        matches!(written, Some(Ok(())))
    }

    /// Runs short blocking work on the disk pool; `None` when the pool has stopped.
    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let replicas = Arc::clone(self);
        let done = self
            .services
            .pool
            .submit_as(Work::Checkpoint, move || work(&replicas));
        done.await.ok()
    }

    /// The epoch of this broker's registration, in the type that requests use.
    pub(super) fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    /// Notes the epoch of this broker's registration.
    pub(super) fn registered(&self, broker_epoch: u64) {
        self.broker_epoch
            .store(broker_epoch as i64, Ordering::Release);
    }

    /// The log of a partition, for a resignation.
    pub(super) fn resigning_log(&self, topic: &str, index: i32) -> ResigningLog {
        let slot = self.catalog.read().slot(topic, index);
        match slot {
            Some(Slot::Online(it)) => ResigningLog::Readable(it.state(ReplicaState::health)),
            Some(Slot::Offline(it)) if !it.needs_space => ResigningLog::Lost(it.open_in),
            _ => ResigningLog::Readable(LogHealth::Sound),
        }
    }

    pub(super) fn has_offline(&self) -> bool {
        let catalog = self.catalog.read();
        let mut slots = catalog.slots();
        slots.any(|(_, _, slot)| matches!(slot, Slot::Offline(_)))
    }

    /// At most `count_max` partitions that recently received records, by topic id and index.
    pub(crate) fn busy(&self, count_max: usize) -> Vec<(Uuid, i32)> {
        self.services
            .busy
            .list(self.clock().monotonic_ms(), count_max)
    }

    /// The clock of this broker.
    pub(crate) fn clock(&self) -> &Clock {
        &self.services.clock
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.services.clock.now_ms()
    }
}
