//! The transaction coordinator: tracks open transactions and their partitions, and ends them
//! (KIP-98, KIP-890).
//!
//! A request passes through, in this order:
//! - [`Transactions`], in this file: all transactional ids of this broker.
//! - [`shard`]: the transactional ids of one partition of `__transaction_state`, behind one lock.
//! - [`odradek_coordinator::transaction`]: one transactional id, as a pure state machine.
//! - [`markers`]: sends commit and abort markers to the partitions' leaders.
//! - [`leader`]: writes those markers on a leader.
//!
//! Other modules:
//! - [`restore`]: loads the transactional ids from the log, at the start.
//! - [`upkeep`]: aborts timed-out transactions and expires unused ids.
//! - [`orphans`]: ends the transactions that a loss of records has left open. It uses
//!   [`inquiry`] to ask the coordinators, and [`position`] to tell them which transaction it means.

mod inquiry;
pub(crate) mod leader;
pub(crate) mod markers;
mod orphans;
mod position;
mod restore;
pub(crate) mod shard;
mod upkeep;

use std::{sync::Arc, time::Duration};

use odradek_config::Config;
use odradek_coordinator::{
    connection_order::Connection,
    transaction::{Decision, ProducerIdentity, Refusal, Transaction, TransactionVersion},
};
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    BrokerId, LeaderEpoch, TopicPartition,
    messages::peer_hello,
    records::{Compression, control::TransactionOutcome},
};
use tokio::time::{Instant, timeout_at};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    Coordinator,
    internal_topic::{self, TRANSACTIONS_TOPIC},
    shards::{self, Shards},
    state_log::{StateLog, StateTopic},
};
use crate::{
    diagnostics::error_chain::ErrorChain,
    disk::DiskPool,
    machine::clock::Clock,
    metadata::{ChangeError, MetadataHandle},
    peer::{brokers::BrokerConnections, dial::Dialler},
    replica::Replicas,
};
use leader::MarkerWriter;
use markers::{Lane, Markers};
use shard::{TransactionError, TransactionShard};

/// How long a client's request waits for the previous commit or abort to finish, which takes some
/// milliseconds. After that the client must retry.
const PATIENCE: Duration = Duration::from_millis(500);

/// Like `PATIENCE`, for a request from a partition leader. It is shorter, because the request
/// delays the requests of other transactions on its connection.
const LEADER_PATIENCE: Duration = Duration::from_millis(50);

/// How long a change may take to reach every in-sync replica.
const APPEND_TIME_MAX: Duration = Duration::from_secs(5);

/// How long another broker may take to respond.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// The protocol of a request, with the fact that ties it to one transaction.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Protocol {
    /// Transactions share an epoch, so the order of the client's connections decides.
    Older(Connection),
    /// Each transaction has its own epoch (KIP-890).
    Newer,
}

impl Protocol {
    const fn version(self) -> TransactionVersion {
        match self {
            Self::Older(_) => TransactionVersion::Older,
            Self::Newer => TransactionVersion::Newer,
        }
    }

    const fn sender(self, producer: ProducerIdentity) -> Option<(ProducerIdentity, Connection)> {
        match self {
            Self::Older(connection) => Some((producer, connection)),
            Self::Newer => None,
        }
    }
}

/// All transactional ids of this broker. See the module's documentation.
#[derive(Debug)]
pub(crate) struct Transactions {
    config: Arc<Config>,
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    disk: Arc<DiskPool>,
    clock: Clock,
    markers: Arc<Markers>,
    shards: Shards<TransactionShard>,
    /// Replays, and decisions that are being carried out.
    tasks: TaskTracker,
}

impl Transactions {
    /// Creates a coordinator without shards; see [`Self::follow`].
    pub(crate) fn new(
        config: &Arc<Config>,
        metadata: &MetadataHandle,
        groups: &Arc<Coordinator>,
        replicas: &Arc<Replicas>,
        disk: &Arc<DiskPool>,
        clock: &Clock,
        dialler: Dialler,
    ) -> Arc<Self> {
        let tasks = TaskTracker::new();
        let listener = config.listeners.inter_broker.clone();
        let purpose = peer_hello::TRANSACTIONS;
        let markers = Arc::new(Markers {
            me: config.node_id,
            metadata: metadata.clone(),
            writer: MarkerWriter {
                metadata: metadata.clone(),
                replicas: Arc::clone(replicas),
                groups: Arc::clone(groups),
                clock: clock.clone(),
                outcomes: Arc::default(),
                overdue: Arc::default(),
                aborts: Arc::default(),
                senders: Arc::default(),
                producers: Arc::default(),
            },
            peers: BrokerConnections::new(
                dialler,
                listener,
                metadata.watch(),
                purpose,
                ANSWER_TIME_MAX,
            ),
            tasks: tasks.clone(),
            unmarked: TaskTracker::new(),
        });
        Arc::new(Self {
            config: Arc::clone(config),
            metadata: metadata.clone(),
            replicas: Arc::clone(replicas),
            disk: Arc::clone(disk),
            clock: clock.clone(),
            markers,
            shards: Shards::new(TRANSACTIONS_TOPIC),
            tasks,
        })
    }

    /// Follows the metadata and does the maintenance, until `stop` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let all = async {
            tokio::join!(
                self.follow_metadata(),
                self.abort_overdue(),
                self.forget_expired(),
                self.end_orphans(),
            )
        };
        stop.run_until_cancelled(all).await;
    }

    async fn follow_metadata(&self) {
        let mut images = self.metadata.watch();
        loop {
            let image = Arc::clone(&images.borrow_and_update());
            // The logs of the image's partitions are open from then on.
            self.metadata.acted().reached(image.applied_index).await;
            self.follow(&image);
            if images.changed().await.is_err() {
                return;
            }
        }
    }

    /// Tells waiting requests to find the new coordinator, and waits for the running tasks.
    pub(crate) async fn stop(&self) {
        self.shards.give_up();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Keeps one shard for each partition that this broker leads, and loads new shards in the
    /// background. The logs must be open.
    pub(crate) fn follow(&self, image: &Arc<MetadataImage>) {
        let new = self
            .shards
            .follow(image, self.config.node_id, |index, epoch| {
                let clock = self.clock.clone();
                let executor = Arc::clone(&self.markers);
                let log = self.state_log(index, epoch);
                let images = self.metadata.watch();
                TransactionShard::new(index, log, clock, images, executor)
            });
        if !new.is_empty() {
            let chunk_bytes = self.config.transactions.load_bytes;
            let loading = super::load::load(new, Arc::clone(&self.disk), chunk_bytes);
            self.tasks.spawn(loading);
        }
    }

    fn state_log(&self, partition: i32, epoch: LeaderEpoch) -> StateLog {
        let topic = StateTopic {
            name: TRANSACTIONS_TOPIC,
            compression: Compression::None,
            append_timeout: APPEND_TIME_MAX,
        };
        let replicas = Arc::clone(&self.replicas);
        let clock = self.clock.clone();
        StateLog::new(replicas, clock, topic, partition, epoch)
    }

    /// Creates `__transaction_state` if it does not exist, and waits until its shards exist.
    pub(crate) async fn ensure_topic(&self) -> Result<(), ChangeError> {
        let config = &self.config.transactions;
        internal_topic::ensure_transactions_topic(&self.metadata, config).await?;
        let image = self.metadata.image();
        // Another request may have just created the topic, so its logs may not be open yet.
        self.metadata.acted().reached(image.applied_index).await;
        self.follow(&image);
        Ok(())
    }

    /// The broker that coordinates that transactional id, according to the image.
    pub(crate) fn broker_of(image: &MetadataImage, transactional_id: &str) -> Option<BrokerId> {
        shards::broker_of(image, TRANSACTIONS_TOPIC, transactional_id)
    }

    /// The epoch of that coordinator, according to the image.
    pub(crate) fn epoch_of(image: &MetadataImage, transactional_id: &str) -> Option<i32> {
        let place = shards::place_of(image, TRANSACTIONS_TOPIC, transactional_id)?;
        let partition = image.topic(&place.topic)?.partition(place.partition)?;
        Some(partition.leader_epoch.0)
    }

    /// The lane for requests to the coordinator of that transactional id.
    pub(crate) fn lane_to(image: &MetadataImage, transactional_id: &str) -> Option<Lane> {
        let place = shards::place_of(image, TRANSACTIONS_TOPIC, transactional_id)?;
        Some(Lane::Partitions(place.partition))
    }

    /// Writes markers into the partitions that this broker leads.
    pub(crate) fn marker_writer(&self) -> &MarkerWriter {
        &self.markers.writer
    }

    /// How many transactions are decided, and lack a committed marker in some partition.
    pub(crate) fn unmarked(&self) -> usize {
        self.markers.unmarked.len()
    }

    /// Connections to other coordinators and leaders.
    pub(crate) fn peers(&self) -> &BrokerConnections<Lane> {
        &self.markers.peers
    }

    /// Initializes a producer, and fences the previous producer with this transactional id. An open
    /// transaction is aborted first. `expected` is the producer's current id and epoch (KIP-360).
    pub(crate) async fn renew_producer(
        &self,
        transactional_id: &str,
        timeout_ms: i32,
        expected: Option<ProducerIdentity>,
    ) -> Result<ProducerIdentity, TransactionError> {
        let is_allowed = u64::try_from(timeout_ms).is_ok_and(|timeout_ms| {
            0 < timeout_ms
                && Duration::from_millis(timeout_ms) <= self.config.transactions.timeout_max
        });
        if !is_allowed {
            return Err(TransactionError::InvalidTimeout);
        }
        let deadline = Instant::now() + PATIENCE;
        if let Some(expected) = expected {
            self.refuse_forgotten(transactional_id, expected)?;
        }
        loop {
            let renewed = self.change(
                transactional_id,
                None,
                deadline,
                |known, fresh_id, now_ms| {
                    let Some(known) = known else {
                        // A producer with an expired transactional id gets a new id too (KIP-360).
                        let producer_id = fresh_id.ok_or(Refusal::ProducerIdNeeded)?;
                        let new = Transaction::new(producer_id, timeout_ms, now_ms);
                        let producer = new.producer;
                        return Ok(Decision::Write(new, Some(producer)));
                    };
                    known.renew(expected, timeout_ms, fresh_id, now_ms)
                },
            );
            // `None` means that a transaction is being aborted. The next `change` waits for that.
            if let Some(producer) = renewed.await? {
                return Ok(producer);
            }
        }
    }

    /// Adds these partitions to the producer's transaction.
    pub(crate) async fn add_partitions(
        &self,
        transactional_id: &str,
        producer: ProducerIdentity,
        partitions: &[TopicPartition],
        protocol: Protocol,
    ) -> Result<(), TransactionError> {
        let version = protocol.version();
        let sender = protocol.sender(producer);
        let patience = match version {
            TransactionVersion::Older => PATIENCE,
            TransactionVersion::Newer if self.ends_in_bucket(transactional_id) => Duration::ZERO,
            TransactionVersion::Newer => LEADER_PATIENCE,
        };
        let deadline = Instant::now() + patience;
        let added = self.change(transactional_id, sender, deadline, |known, _, now_ms| {
            let known = known.ok_or(Refusal::UnknownProducer)?;
            known.add(producer, partitions, version, now_ms)
        });
        added.await
    }

    /// Whether markers of the last transaction are on their way through the relay, which takes much
    /// longer than a leader may wait.
    fn ends_in_bucket(&self, transactional_id: &str) -> bool {
        let is_slow = |known: &Transaction| {
            let image = self.metadata.image();
            let mut partitions = known.partitions.iter();
            partitions.any(|it| self.replicas.is_relayed(&image, &it.topic))
        };
        let is_ending = |known: &&Transaction| known.decision().is_some();
        let found = self.shard_of(transactional_id).and_then(|shard| {
            shard.look(transactional_id, |known| {
                known.filter(is_ending).is_some_and(is_slow)
            })
        });
        found.unwrap_or(false)
    }

    /// Whether each of these partitions belongs to the transaction of that producer.
    pub(crate) fn has_partitions(
        &self,
        transactional_id: &str,
        producer: ProducerIdentity,
        partitions: &[TopicPartition],
    ) -> Result<Vec<bool>, TransactionError> {
        let shard = self.shard_of(transactional_id)?;
        let found = shard.look(transactional_id, |known| {
            let known = known.ok_or(Refusal::UnknownProducer)?;
            let found = partitions.iter().map(|it| known.has(producer, it));
            found.collect::<Result<_, _>>()
        });
        Ok(found??)
    }

    /// Commits or aborts. Resolves when the decision is stored; the markers follow later. Returns
    /// the producer id and epoch for the next transaction.
    pub(crate) async fn end(
        &self,
        transactional_id: &str,
        producer: ProducerIdentity,
        outcome: TransactionOutcome,
        protocol: Protocol,
    ) -> Result<ProducerIdentity, TransactionError> {
        let version = protocol.version();
        let sender = protocol.sender(producer);
        self.refuse_forgotten(transactional_id, producer)?;
        let deadline = Instant::now() + PATIENCE;
        let ended = self.change(
            transactional_id,
            sender,
            deadline,
            |known, fresh_id, now_ms| {
                let known = known.ok_or(Refusal::UnknownProducer)?;
                known.end(producer, outcome, version, fresh_id, now_ms)
            },
        );
        ended.await
    }

    /// Fences a producer whose state is void after a loss. Its last transaction may yet commit, and
    /// it may have a successor. After any other error, librdkafka would abort, and go on.
    fn refuse_forgotten(
        &self,
        transactional_id: &str,
        producer: ProducerIdentity,
    ) -> Result<(), TransactionError> {
        let shard = self.shard_of(transactional_id)?;
        let current = shard.look(transactional_id, |known| known.map(|it| it.producer.id))?;
        if current != Some(producer.id) && shard.has_forgotten(producer.id) {
            return Err(Refusal::Fenced.into());
        }
        Ok(())
    }

    /// Calls `look` for every transactional id that this broker coordinates, and collects the
    /// results.
    pub(crate) fn list<T>(
        &self,
        look: impl Fn(&Arc<str>, &Transaction) -> Option<T>,
    ) -> Result<Vec<T>, TransactionError> {
        let mut listed = Vec::new();
        for shard in self.shards.all() {
            match shard.select(&look) {
                Ok(selected) => listed.extend(selected),
                // Another broker lists this shard.
                Err(TransactionError::NotCoordinator) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(listed)
    }

    /// The state of a transactional id. `None` if the id is unknown.
    pub(crate) fn describe(
        &self,
        transactional_id: &str,
    ) -> Result<Option<Transaction>, TransactionError> {
        let shard = self.shard_of(transactional_id)?;
        shard.look(transactional_id, |known| Some(known?.clone()))
    }

    fn shard_of(&self, transactional_id: &str) -> Result<Arc<TransactionShard>, TransactionError> {
        if transactional_id.is_empty() {
            return Err(TransactionError::EmptyId);
        }
        let shard = self.shards.shard_of(transactional_id);
        shard.ok_or(TransactionError::NotCoordinator)
    }

    /// Applies an event to a transactional id, and waits until the change is in the log. If another
    /// change is in progress, it waits for that until `deadline`. `event` gets the current state, a
    /// new producer id if it has asked for one, and the time.
    async fn change<T>(
        &self,
        transactional_id: &str,
        sender: Option<(ProducerIdentity, Connection)>,
        deadline: Instant,
        event: impl Fn(Option<&Transaction>, Option<i64>, i64) -> Result<Decision<T>, Refusal>,
    ) -> Result<T, TransactionError> {
        let shard = self.shard_of(transactional_id)?;
        let mut fresh_id = None;
        loop {
            let changed = shard.changed();
            let decided = shard.decide_for(transactional_id, sender, |known, now_ms| {
                event(known, fresh_id, now_ms)
            });
            match decided {
                Err(TransactionError::Refused(Refusal::ProducerIdNeeded)) => {
                    fresh_id = Some(self.next_producer_id().await?);
                }
                Err(TransactionError::Refused(Refusal::Concurrent)) => {
                    if timeout_at(deadline, changed).await.is_err() {
                        return Err(Refusal::Concurrent.into());
                    }
                }
                // This refusal ends the producer, and a broker that was paused may be outdated.
                Err(TransactionError::Refused(Refusal::InvalidState)) => {
                    shard.commit_nothing().await?;
                    return Err(Refusal::InvalidState.into());
                }
                decided => return decided?.done().await,
            }
        }
    }

    async fn next_producer_id(&self) -> Result<i64, TransactionError> {
        let next = self.metadata.next_producer_id().await;
        next.map_err(|error| {
            tracing::warn!(error = %ErrorChain(&error), "cannot allocate a producer id");
            TransactionError::NoProducerId
        })
    }
}
