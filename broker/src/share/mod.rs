//! Delivers the records of a partition to the members of share groups (KIP-932). This runs on the
//! partition's leader. The coordinators have the members and the stored state.
//!
//! The modules, in the order in which a request passes through them:
//! - [`session`]: the partitions that a member reads.
//! - [`requests`]: acknowledges and fetches in all of them; [`waiters`]: the fetches that wait.
//! - [`isolation`] and [`pauses`]: no other broker serves a member that has a last attempt.
//! - [`Queues`], in this file: finds or starts a share partition (`Queue`).
//! - [`seat`]: one session's use of a [`queue`].
//! - [`scan`]: finds batches in the log.
//! - [`odradek_coordinator::share_partition`]: the state of each record, as a pure state machine.
//! - [`task`]: the background work of a share partition, with [`store`], [`given_up`] and
//!   [`dead_letters`].
//!
//! Other modules: [`parts`], [`error`].
//!
//! **Invariants:**
//! - Every acquired offset has its batch in the response.
//! - An acknowledgement succeeds only after its state is committed.

mod dead_letters;
pub(crate) mod error;
mod given_up;
mod isolation;
mod parts;
mod pauses;
mod queue;
pub(crate) mod requests;
mod scan;
pub(crate) mod seat;
pub(crate) mod session;
mod store;
mod task;
mod waiters;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use odradek_config::group::QueueConfig;
use odradek_coordinator::share_partition::Holder;
use odradek_protocol::messages::peer_hello;
use parking_lot::Mutex;

use crate::{
    coordinator::share_state::{SharePartitionId, ShareStates, operation::Key},
    diagnostics::gauge::Gauge,
    disk::DiskPool,
    machine::tasks::Tasks,
    metadata::MetadataHandle,
    peer::{brokers::BrokerConnections, dial::Dialler},
    replica::Replicas,
    telemetry::{log_limiter::KeyedLogLimiter, metrics::Metrics},
    tier::Tier,
};
pub(crate) use dead_letters::create_dead_letter_topic;
use error::ShareError;
use parts::Parts;
use queue::Queue;
use seat::Seat;
use session::Sessions;

/// The share partitions that this broker leads and that are in use.
#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) sessions: Arc<Sessions>,
    parts: Arc<Parts>,
    by_key: Arc<Mutex<BTreeMap<Key, Arc<Queue>>>>,
    next_holder: AtomicU64,
    tasks: Tasks,
}

impl Queues {
    /// Starts no task: a share partition is loaded at its first fetch.
    pub(crate) fn new(
        metadata: &MetadataHandle,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        states: &Arc<ShareStates>,
        tier: &Arc<Tier>,
        metrics: &Arc<Metrics>,
        dialler: &Dialler,
    ) -> Self {
        let config = replicas.live_config().now();
        let parts = Parts {
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            disk: Arc::clone(disk),
            states: Arc::clone(states),
            tier: Arc::clone(tier),
            metrics: Arc::clone(metrics),
            peers: BrokerConnections::new(
                dialler.clone(),
                config.listeners.inter_broker.clone(),
                metadata.watch(),
                peer_hello::SHARE_GROUPS,
                config.share_groups.write_timeout,
            ),
            pauses: pauses::Pauses::default(),
            letter_builds: tokio::sync::Semaphore::new(dead_letters::BUILDS_MAX),
            warnings: KeyedLogLimiter::default(),
            is_stopping: AtomicBool::new(false),
        };
        Self {
            sessions: Sessions::new(config.share_groups.sessions_max),
            parts: Arc::new(parts),
            by_key: Arc::default(),
            next_holder: AtomicU64::new(0),
            tasks: Tasks::default(),
        }
    }

    /// The current settings of a group.
    pub(crate) fn settings(&self, group: &str) -> QueueConfig {
        self.parts.settings(group)
    }

    /// From now on, the end of a session is no failure of its records.
    pub(crate) fn prepare_to_stop(&self) {
        self.parts.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Ends all share partitions. Changes that are not stored were never confirmed to a member.
    pub(crate) async fn stop(&self) {
        self.tasks.clone().stop().await;
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 2] {
        let sessions = self.sessions.count() as u64;
        [
            Gauge {
                name: "odradek_share_sessions",
                help: "Sessions of share consumers",
                value: sessions,
            },
            Gauge {
                name: "odradek_share_partitions",
                help: "Pairs of share group and partition that this broker delivers",
                value: self.by_key.lock().len() as u64,
            },
        ]
    }

    fn new_seat(&self, group: &Arc<str>, id: SharePartitionId) -> Result<Seat, ShareError> {
        let partition = self
            .parts
            .replicas
            .partition_by_id(id.topic_id, id.partition)?;
        let holder = Holder(self.next_holder.fetch_add(1, Ordering::Relaxed));
        let key = Key {
            group: Arc::clone(group),
            id,
        };
        let mut all = self.by_key.lock();
        if let Some(Ok(seat)) = all.get(&key).map(|it| Seat::new(it, holder)) {
            return Ok(seat);
        }
        let queue = Queue::new(key.clone(), partition, &self.parts);
        let seat = Seat::new(&queue, holder)?;
        all.insert(key, Arc::clone(&queue));
        let by_key = Arc::clone(&self.by_key);
        let stop = self.tasks.stop.clone();
        self.tasks.tracker.spawn(async move {
            task::run(&queue, &stop).await;
            let mut all = by_key.lock();
            if all
                .get(&queue.key)
                .is_some_and(|it| Arc::ptr_eq(it, &queue))
            {
                all.remove(&queue.key);
            }
        });
        Ok(seat)
    }
}
