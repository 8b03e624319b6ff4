//! The group coordinator: the members and committed offsets of consumer groups. [`transaction`]
//! coordinates transactions in the same way, and shares the state log.
//!
//! The modules, in the order in which a request passes through them:
//! - [`Coordinator`], in this file: all groups of this broker.
//! - [`memory`]: refuses members beyond their share of the memory budget.
//! - [`shards`]: finds the shard of a group.
//! - [`shard`]: the groups of one partition of `__consumer_offsets`, behind one lock.
//! - [`state_log`]: appends to one partition of `__consumer_offsets`, in order.
//! - [`replay`], [`load`]: read that partition from the first record to the last, when its shard is
//!   loaded.
//! - [`restore`]: rebuilds groups and committed offsets from these records.
//! - [`group_offsets`]: the committed offsets of a group, in memory.
//! - [`offsets`]: commits, deletes and expires them.
//! - [`internal_topic`]: the topic itself.
//!
//! Other modules:
//! - [`membership`], [`heartbeats`], [`administration`]: the requests of members and of operators.
//! - [`share_offsets`]: changes the states of a share group's partitions.
//! - [`report`]: the description of a group on the admin port.
//! - [`lag`]: consumer lag.

pub(crate) mod administration;
#[cfg(test)]
mod follow_tests;
mod group_offsets;
mod heartbeats;
pub(crate) mod internal_topic;
pub(crate) mod lag;
mod load;
mod membership;
mod memory;
pub(crate) mod offsets;
mod replay;
mod report;
mod restore;
pub(crate) mod shard;
mod shards;
pub(crate) mod share_offsets;
pub(crate) mod share_state;
pub(crate) mod state_log;
pub(crate) mod transaction;

use std::sync::Arc;

use odradek_config::Config;
use odradek_coordinator::group::{GroupError, Settings};
use odradek_metadata::{Delta, MetadataImage};
use odradek_protocol::{BrokerId, LeaderEpoch, TopicPartition};
use parking_lot::Mutex;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    diagnostics::gauge::Gauge,
    disk::DiskPool,
    machine::clock::Clock,
    metadata::{ChangeError, MetadataHandle},
    replica::Replicas,
    telemetry::metrics::Metrics,
};
use internal_topic::{OFFSETS_TOPIC, offsets_log};
use shard::{Shard, Shared, timers::Timers};
use shards::Shards;
use state_log::StateLog;

/// All groups of this broker. See the module's documentation.
#[derive(Debug)]
pub(crate) struct Coordinator {
    config: Arc<Config>,
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    disk: Arc<DiskPool>,
    clock: Clock,
    /// The state that all shards share.
    shared: Arc<Shared>,
    shards: Shards<Shard>,
    /// Lock it before a shard.
    memory: Mutex<memory::MemberMemory>,
    /// Replays, and other tasks that must finish even if no request waits for them.
    tasks: TaskTracker,
    /// Ends the tasks that wait for other brokers.
    stopping: CancellationToken,
}

impl Coordinator {
    /// Creates a coordinator without shards. See [`Self::follow`].
    pub(crate) fn new(
        config: Arc<Config>,
        metadata: MetadataHandle,
        replicas: Arc<Replicas>,
        disk: Arc<DiskPool>,
        clock: Clock,
        metrics: Arc<Metrics>,
    ) -> Arc<Self> {
        let groups = &config.groups;
        let settings = Arc::new(Settings {
            session_timeout: groups.session_timeout_min..=groups.session_timeout_max,
            members_max: groups.members_max,
            initial_rebalance_delay: groups.initial_rebalance_delay,
        });
        let shared = Arc::new(Shared {
            config: Arc::clone(&config),
            settings,
            timers: Timers::default(),
            history: Mutex::default(),
            metrics,
            clock: clock.clone(),
            metadata: metadata.clone(),
        });
        Arc::new(Self {
            config,
            metadata,
            replicas,
            disk,
            clock,
            shared,
            shards: Shards::new(OFFSETS_TOPIC),
            memory: Mutex::default(),
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
        })
    }

    /// Follows the metadata, runs the groups' timers, and expires offsets, until `stop` is
    /// cancelled.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        tokio::join!(
            self.follow_metadata(&stop),
            self.shared.timers.run(&stop),
            self.expire_offsets(&stop)
        );
    }

    async fn follow_metadata(&self, stop: &CancellationToken) {
        let mut images = self.metadata.watch();
        let mut seen: Option<Arc<MetadataImage>> = None;
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            let next = async {
                // Wait until the logs of the image's partitions are open.
                self.metadata.acted().reached(image.applied_index).await;
                self.follow(&image);
                if seen.is_none_or(|seen| !Delta::between(&seen, &image).deleted.is_empty()) {
                    self.forget_deleted_topics().await;
                }
                images.changed().await
            };
            tokio::select! {
                biased; // Stop first.
                () = stop.cancelled() => return,
                changed = next => if changed.is_err() { return },
            }
            seen = Some(image);
        }
    }

    /// Stops the coordinator. Waiting requests are told to find another coordinator. Then waits for
    /// the running tasks.
    pub(crate) async fn stop(&self) {
        self.shards.give_up();
        self.stopping.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Creates `__consumer_offsets` if it does not exist, and waits until its shards exist.
    pub(crate) async fn ensure_offsets_topic(&self) -> Result<(), ChangeError> {
        internal_topic::ensure_offsets_topic(&self.metadata, &self.config.offsets).await?;
        let image = self.metadata.image();
        // Another request may have just created the topic, so wait until its logs are open.
        self.metadata.acted().reached(image.applied_index).await;
        self.follow(&image);
        Ok(())
    }

    /// Updates the shards to match the partitions that this broker leads. Their logs must be open.
    /// New shards, and shards that failed to load earlier, are loaded in the background. Shards
    /// that another broker now leads are given up. Does nothing if a newer image was already
    /// applied.
    pub(crate) fn follow(&self, image: &Arc<MetadataImage>) {
        let new = self
            .shards
            .follow(image, self.config.node_id, |index, epoch| {
                Shard::new(index, self.state_log(index, epoch), &self.shared)
            });
        if !new.is_empty() {
            let chunk_bytes = self.config.offsets.load_bytes;
            let loading = load::load(new, Arc::clone(&self.disk), chunk_bytes);
            self.tasks.spawn(loading);
        }
    }

    fn state_log(&self, partition: i32, epoch: LeaderEpoch) -> StateLog {
        let replicas = Arc::clone(&self.replicas);
        let clock = self.clock.clone();
        let topic = offsets_log(&self.config.offsets);
        StateLog::new(replicas, clock, topic, partition, epoch)
    }

    /// The shard of that group, loaded or not.
    pub(crate) fn shard_of(&self, group: &str) -> Result<Arc<Shard>, GroupError> {
        self.shards
            .shard_of(group)
            .ok_or(GroupError::NotCoordinator)
    }

    /// The group's coordinator according to `image`: the leader of the group's partition.
    pub(crate) fn broker_of(image: &MetadataImage, group: &str) -> Option<BrokerId> {
        shards::broker_of(image, OFFSETS_TOPIC, group)
    }

    /// The partition of `__consumer_offsets` that stores a group's committed offsets.
    pub(crate) fn partition_of(image: &MetadataImage, group: &str) -> Option<TopicPartition> {
        shards::place_of(image, OFFSETS_TOPIC, group)
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 2] {
        let shards = self.shards();
        let groups = shards
            .iter()
            .filter_map(|it| Some(it.active().ok()?.groups.len()));
        let loading = shards.iter().filter(|it| it.state().is_loading());
        [
            Gauge {
                name: "odradek_groups",
                help: "Consumer groups",
                value: groups.sum::<usize>() as u64,
            },
            Gauge {
                name: "odradek_offsets_partitions_loading",
                help: "Partitions of __consumer_offsets that are still being loaded",
                value: loading.count() as u64,
            },
        ]
    }

    /// The shards of this broker.
    pub(crate) fn shards(&self) -> Vec<Arc<Shard>> {
        self.shards.all()
    }
}
