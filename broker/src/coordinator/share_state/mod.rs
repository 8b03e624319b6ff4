//! The share coordinator: stores which records each share group has finished (KIP-932). The group
//! coordinator creates and deletes these states, and partition leaders read and write them.
//!
//! The modules, in the order in which an [`operation`] passes through them:
//! - [`calls`]: finds the coordinator, and retries.
//! - [`remote`], [`wire`]: the requests to other brokers.
//! - [`ShareStates`], in this file: the shards of this broker.
//! - [`shard`]: the states of one partition of `__share_group_state`.
//! - [`stored`]: one state, with its epochs.
//!
//! Other modules:
//! - [`prune`]: deletes needless records.
//! - [`lag`]: the lag of share groups.

mod calls;
mod lag;
pub(crate) mod operation;
mod prune;
mod remote;
mod shard;
mod stored;
pub(crate) mod wire;

use std::sync::Arc;

use odradek_config::Config;
use odradek_metadata::MetadataImage;
use odradek_protocol::{BrokerId, ErrorCode, messages::peer_hello};
use tokio::{sync::Notify, time::timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    internal_topic::{self, SHARE_STATE_TOPIC},
    load::load,
    shards::{self, Shards},
    state_log::{StateLog, StateTopic},
};
use crate::{
    disk::DiskPool,
    metadata::{ChangeError, MetadataHandle},
    peer::{brokers::BrokerConnections, dial::Dialler},
    replica::Replicas,
};
pub(crate) use calls::Summary;
pub(crate) use operation::SharePartitionId;
use operation::{Key, Operation, OperationResult, State};
use remote::Remote;
use shard::ShareShard;

/// In place of a start offset: keeps a state that exists, and starts a missing one at offset 0.
pub(crate) const FROM_THE_BEGINNING: i64 = -2;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct ShareStates {
    config: Arc<Config>,
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    disk: Arc<DiskPool>,
    remote: Arc<Remote>,
    shards: Shards<ShareShard>,
    /// Starts the pruning. A broker without share groups has no timer for it.
    got_shards: Notify,
    loads: TaskTracker,
}

impl ShareStates {
    /// Creates a coordinator without shards; see [`Self::run`].
    pub(crate) fn new(
        config: &Arc<Config>,
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        dialler: &Dialler,
    ) -> Arc<Self> {
        let peers = BrokerConnections::new(
            dialler.clone(),
            config.listeners.inter_broker.clone(),
            metadata.watch(),
            peer_hello::SHARE_GROUPS,
            2 * config.share_groups.write_timeout,
        );
        Arc::new(Self {
            config: Arc::clone(config),
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            disk: Arc::clone(disk),
            remote: Remote::new(peers),
            shards: Shards::new(SHARE_STATE_TOPIC),
            got_shards: Notify::new(),
            loads: TaskTracker::new(),
        })
    }

    /// Follows the metadata and prunes the logs, until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let both = async { tokio::join!(self.follow_metadata(), self.prune()) };
        stop.run_until_cancelled(both).await;
    }

    /// Keeps one shard for each partition that this broker leads.
    async fn follow_metadata(&self) {
        let config = &self.config.share_groups;
        let mut images = self.metadata.watch();
        let topic = StateTopic {
            name: SHARE_STATE_TOPIC,
            compression: config.compression,
            append_timeout: config.write_timeout,
        };
        let new_shard = |index, epoch| {
            let replicas = Arc::clone(&self.replicas);
            let clock = self.replicas.clock().clone();
            let log = StateLog::new(replicas, clock, topic, index, epoch);
            ShareShard::new(index, log, self.metadata.clone())
        };
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            // The logs of the image's partitions are open from then on.
            self.metadata.acted().reached(image.applied_index).await;
            let new = self.shards.follow(&image, self.config.node_id, new_shard);
            if !new.is_empty() {
                self.loads
                    .spawn(load(new, Arc::clone(&self.disk), config.load_bytes));
                self.got_shards.notify_one();
            }
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Gives up the shards, and waits for the running tasks.
    pub(crate) async fn stop(&self) {
        self.shards.give_up();
        self.remote.tasks.clone().stop().await;
        self.loads.close();
        self.loads.wait().await;
    }

    /// Creates `__share_group_state` if it does not exist.
    pub(crate) async fn ensure_topic(&self) -> Result<(), ChangeError> {
        internal_topic::ensure_share_state_topic(&self.metadata, &self.config.share_groups).await
    }

    /// The coordinator of the share partition with the name `group:topic id:partition`.
    pub(crate) fn broker_of(image: &MetadataImage, name: &str) -> Option<BrokerId> {
        shards::broker_of(image, SHARE_STATE_TOPIC, name)
    }

    /// Carries out an operation on a state that this broker coordinates.
    pub(crate) async fn execute(
        &self,
        key: &Key,
        operation: Operation,
        asked: State,
    ) -> OperationResult {
        let shard = self.shards.shard_of(&key.name());
        let shard = shard.ok_or(ErrorCode::NotCoordinator)?;
        if operation == Operation::Initialize && !exists(&self.metadata.image(), key.id) {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        if operation != Operation::Summarize {
            let config = &self.config.share_groups;
            let now_ms = self.replicas.clock().now_ms();
            let changing = shard.change(key, |known| {
                stored::decide(known, operation, asked, config.updates_per_snapshot, now_ms)
            });
            let changed = timeout(config.write_timeout, changing).await;
            changed.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))?;
        }
        let result = shard
            .active()?
            .states
            .get(key)
            .map(|it| it.result(operation));
        Ok(result.unwrap_or_default())
    }
}

fn exists(image: &MetadataImage, id: SharePartitionId) -> bool {
    let topic = image.topic_by_id(id.topic_id);
    topic.is_some_and(|it| it.partition(id.partition).is_some())
}
