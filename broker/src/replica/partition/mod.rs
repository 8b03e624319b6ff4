//! One partition: its state, its log and a queue of appends. An idle partition has no task, no
//! timer and no open file.
//!
//! The rules are in [`ReplicaState`]. These modules have its lock and its I/O:
//! - [`shared_state`]: the state under its lock; [`effects`]: carries out its decisions.
//! - [`guarded_log`]: the log, which removes records only for a permit.
//! - [`append_queue`]: the appends that wait; [`writer`]: writes them to the log.
//! - [`acknowledged`]: the records with `acks=1` that a planned election must keep.
//! - [`leading`]: the leader's view of its followers; [`following`], [`truncation`]: what the
//!   leader demands; [`copy_limit`]: how fast a replica that is far behind is copied.
//! - [`mirroring`]: appends the batches of another cluster; [`read_only`]: refuses producers;
//!   [`purge_hold`]: keeps tombstones for the mirrors of other clusters, and for the backup.
//! - [`relaying`], [`outbox`]: the records that reach other racks through the bucket.
//! - [`examination`]: finds corrupt records; [`rereads`]: consumers that are stuck at them.
//! - [`read_bounds`]: the records that consumers may get; [`recent`]: those that need no check.
//! - [`losses`]: the records that this replica has given up, until the metadata has them.
//! - `upkeep`: flushes, configuration, retention, deletion; [`record_deletion`]: a new log start.
//! - [`tiering`]: the records in the bucket; [`meter`]: the recent traffic of clients.
//! - [`watcher`]: notifies fetches when the partition changes.
//! - [`parked`]: appends that wait for a slow disk; [`space`]: the free disk space.
//! - [`wakeups`], [`flush_deadlines`]: tell the flusher of work.
//! - `unsynced`: the records that wait for a sync; [`syncs`]: the syncs of all partitions;
//!   [`late_syncs`]: their times.
//! - [`worklist`]: partitions that a loop has to look at; `busy`: those that got records lately.
//! - [`cleaning`], [`stored`]: the state of compaction, and the offsets in the checkpoint files.
//!
//! **Invariants:**
//! - `log start <= last stable offset <= high watermark <= log end`, and
//!   `log start <= local start <= high watermark`.
//! - Requests are appended in the order in which they were enqueued. Only a marker may overtake the
//!   records of clients.
//! - A record is in the log before it is acknowledged and before a consumer sees it. It is also
//!   on the disk by then, unless the topic has `write.caching=true`.
//! - An append belongs to the leader epoch that accepted it. In a later epoch it is neither written
//!   nor acknowledged.

mod acknowledged;
pub(super) mod append_queue;
mod busy;
pub(super) mod cleaning;
pub(super) mod copy_limit;
mod effects;
pub(super) mod examination;
pub(super) mod flush_deadlines;
pub(super) mod following;
mod guarded_log;
pub(super) mod late_syncs;
mod leading;
pub(super) mod losses;
mod meter;
pub(super) mod mirroring;
pub(super) mod outbox;
pub(super) mod parked;
mod purge_hold;
mod read_bounds;
mod read_only;
mod recent;
pub(super) mod record_deletion;
mod relaying;
mod rereads;
mod shared_state;
pub(super) mod space;
pub(super) mod stored;
pub(super) mod syncs;
pub(super) mod tiering;
mod truncation;
mod unsynced;
mod upkeep;
pub(super) mod wakeups;
pub(super) mod watcher;
pub(super) mod worklist;
pub(super) mod writer;

use std::{
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize},
    },
};

use odradek_config::dynamic::LiveConfig;
use odradek_metadata::topic_name::is_internal;
use odradek_mirror::fetch::overshoot::Overshoot;
use odradek_protocol::{BrokerId, LeaderEpoch, TopicPartition};
use odradek_replication::{
    LogFailure, Purpose, ReplicaState, Unserved, assignment::Assignment, leader::RequiredAcks,
};
use odradek_storage::{
    append::{Admission, AppendRequest},
    config::LogConfig,
    error::LogError,
    flush::LogFlusher,
    log::Log,
    read::LogView,
};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::{sync::oneshot, time::Instant};
use uuid::Uuid;

use crate::{
    disk::DiskPool,
    machine::clock::Clock,
    replica::{
        cold_cache::ColdCache,
        flow::{Flow, writeback::Writeback},
    },
    telemetry::{log_limiter::LogLimiter, metrics::Metrics, traffic::Traffic},
};
use append_queue::{AppendError, AppendQueue, AppendReply, InLog, PendingAppend};
use cleaning::PartitionCleaning;
use copy_limit::{CopyLimits, Limited};
use guarded_log::GuardedLog;
use meter::Meter;
use purge_hold::PurgeHold;
use recent::Recent;
use rereads::Rereads;
use shared_state::SharedState;
use space::{AppendFor, DiskSpace};
use stored::StoredOffsets;
use watcher::{Watcher, WatcherKey, Watchers};
use worklist::Worklist;
use writer::{Class, Drains};

/// The topic and the number of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PartitionIdentity {
    /// The topic's name.
    pub(crate) topic: Arc<str>,
    /// The topic's id (KIP-516).
    pub(crate) topic_id: Uuid,
    /// The partition's number in the topic.
    pub(crate) index: i32,
}

impl PartitionIdentity {
    /// The name of the topic, and the partition's number.
    pub(crate) fn name(&self) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.topic), self.index)
    }
}

/// Services of the broker that partitions use.
#[derive(Debug, Clone)]
pub(crate) struct PartitionServices {
    /// The broker that has this replica.
    pub(crate) me: BrokerId,
    /// The configuration of the broker.
    pub(crate) config: Arc<LiveConfig>,
    /// Runs the drains.
    pub(crate) pool: Arc<DiskPool>,
    /// The time of appends.
    pub(crate) clock: Clock,
    /// The broker's metrics, for example the duration of flushes.
    pub(crate) metrics: Arc<Metrics>,
    /// Shares the disk among its writers.
    pub(crate) flow: Arc<Flow>,
    /// The appended bytes that the disk has not got yet.
    pub(crate) writeback: Arc<Writeback>,
    /// The appends that wait for the disk.
    pub(crate) parked: Arc<parked::ParkedDrains>,
    /// Wakes the flusher and the checkpointer.
    pub(crate) wakeups: Arc<wakeups::Wakeups>,
    /// The flushes that `flush.ms` demands.
    pub(crate) flush_deadlines: Arc<flush_deadlines::FlushDeadlines<Partition>>,
    /// Makes appends durable.
    pub(crate) syncs: Arc<syncs::Syncs>,
    /// Partitions whose log lacks the note that it syncs each append.
    pub(crate) to_mark: Arc<Worklist<Partition>>,
    /// Refuses appends when the disk is nearly full.
    pub(crate) space: Arc<DiskSpace>,
    /// How fast replicas that are far behind are copied.
    pub(crate) copy_limits: Arc<CopyLimits>,
    /// Partitions that got records lately.
    pub(crate) busy: Arc<busy::BusyPartitions>,
    /// The records that wait for the relay.
    pub(crate) outbox: Arc<outbox::Outbox>,
    /// The end of the time in which leaders here may be replaced, on the monotonic clock.
    pub(crate) hands_over_until_ms: Arc<AtomicI64>,
    /// Partitions that need a task to copy their leader.
    pub(crate) to_follow: Arc<Worklist<Partition>>,
    /// Partitions that this broker leads, and whose in-sync set may have to change.
    pub(crate) isr_due: Arc<Worklist<Partition>>,
    /// Takes the place of `isr_due` while a reassignment removes this broker's replica.
    pub(crate) isr_due_of_leaving: Arc<Worklist<Partition>>,
    /// Partitions whose replica here cannot take records.
    pub(crate) resigning: Arc<Worklist<PartitionIdentity>>,
    /// Partitions whose replica here refuses to follow its leader.
    pub(crate) disputes: Arc<Worklist<PartitionIdentity>>,
    /// Partitions that need a task to repair their log.
    pub(crate) to_repair: Arc<Worklist<Partition>>,
    /// Records that replicas here have given up.
    pub(crate) found_losses: Arc<losses::FoundLosses>,
    /// Limits the log lines about appends that could not open or create a file.
    pub(crate) file_errors: Arc<LogLimiter>,
    /// Tiered records in memory.
    pub(crate) cold: Arc<ColdCache>,
}

impl PartitionServices {
    /// Asks to take this broker's replica out of the in-sync set, because it cannot take records.
    pub(crate) fn resign(&self, partition: &PartitionIdentity) {
        let topic_id = partition.topic_id;
        let index = partition.index;
        self.resigning
            .add(topic_id, index, &Arc::new(partition.clone()));
    }
}

/// A partition of which this broker has a replica. See the module's documentation.
#[derive(Debug)]
pub(crate) struct Partition {
    identity: PartitionIdentity,
    append_for: AppendFor,
    /// Shared by the partitions of the topic.
    traffic: Arc<Traffic>,
    meter: Meter,
    services: PartitionServices,
    /// For effects that hand the partition to other tasks.
    this: Weak<Self>,
    state: SharedState,
    view: LogView,
    flusher: LogFlusher,
    cleaning: PartitionCleaning,
    /// Bytes that [`Flow`] counts as unflushed, and that no flush has begun to write.
    unflushed_bytes: AtomicU64,
    unsynced: Mutex<unsynced::Unsynced>,
    /// The bytes for which the parked drain has a turn; 0 if it is not parked.
    reserved_bytes: AtomicUsize,
    /// The time of the last append, in milliseconds since 1970.
    appended_ms: AtomicI64,
    /// Whether the background flusher knows the deadline that `flush.ms` sets.
    flush_is_due: AtomicBool,
    watchers: Watchers,
    queue: AppendQueue,
    /// See [`Class::Priority`].
    priority_queue: AppendQueue,
    /// The replication throttles that apply to this partition.
    limited: Mutex<Limited>,
    is_relayed: AtomicBool,
    /// The end of the records that were acknowledged without waiting for their commit.
    acknowledged_end: AtomicI64,
    /// See [`PartitionRelay::direct_for`](relaying::PartitionRelay::direct_for).
    direct_until_ms: AtomicI64,
    /// When the running append of a follower began.
    copying_since: Mutex<Option<Instant>>,
    recent: Recent,
    rereads: Mutex<Rereads>,
    purge_hold: Mutex<PurgeHold>,
    /// Only the leader of a mirror topic has one.
    overshoot: Mutex<Option<Box<Overshoot>>>,
    pub(super) unrepaired: Mutex<examination::Unrepaired>,
    /// The drain holds this lock during its I/O. Other work on the log, such as retention, takes
    /// the lock between two writes. `None` once the log is closed or deleted.
    log: Mutex<Option<GuardedLog>>,
}

impl Partition {
    /// A partition with this log. `stored` has its offsets from the checkpoint files. Replication
    /// begins with [`ReplicaState::announce`].
    pub(super) fn new(
        identity: PartitionIdentity,
        services: PartitionServices,
        log: Log,
        assignment: &Assignment,
        stored: &StoredOffsets,
    ) -> Result<Arc<Self>, LogError> {
        let view = log.view().clone();
        let end = view.log_end_offset();
        let now = Instant::now();
        let state = ReplicaState::new(services.me, assignment, &view, stored.high_watermark, now);
        let append_for = if is_internal(&identity.topic) {
            AppendFor::TheBroker
        } else {
            AppendFor::Clients
        };
        let config = log.config().clone();
        let topic = (Arc::clone(&identity.topic), identity.topic_id);
        let partition = Arc::new_cyclic(|this| Self {
            traffic: services.metrics.topics.counters(topic),
            meter: Meter::new(state.leading().is_some(), now),
            identity,
            append_for,
            services,
            this: Weak::clone(this),
            state: SharedState::new(state),
            view,
            flusher: log.flusher(),
            cleaning: PartitionCleaning::new(log.cleaner(), config, stored.cleaned_to, end),
            unflushed_bytes: AtomicU64::new(0),
            unsynced: Mutex::default(),
            reserved_bytes: AtomicUsize::new(0),
            appended_ms: AtomicI64::new(i64::MIN),
            flush_is_due: AtomicBool::new(false),
            watchers: Watchers::default(),
            queue: AppendQueue::default(),
            priority_queue: AppendQueue::default(),
            limited: Mutex::default(),
            is_relayed: AtomicBool::new(false),
            acknowledged_end: AtomicI64::new(0),
            direct_until_ms: AtomicI64::new(i64::MIN),
            copying_since: Mutex::default(),
            recent: Recent::default(),
            rereads: Mutex::default(),
            purge_hold: Mutex::default(),
            overshoot: Mutex::default(),
            unrepaired: Mutex::default(),
            log: Mutex::new(Some(log.into())),
        });
        if let Some(mut log) = partition.lock_log() {
            partition.enter_epoch(&mut log)?;
        }
        partition.assert_offsets_in_order();
        // The last process may have died between a write and its sync.
        partition.sync_if_due();
        Ok(partition)
    }

    /// The topic and the number of this partition, for log lines.
    pub(crate) fn identity(&self) -> &PartitionIdentity {
        &self.identity
    }

    /// The topic's name.
    pub(crate) fn topic(&self) -> &Arc<str> {
        &self.identity.topic
    }

    /// The partition's number in the topic.
    pub(crate) fn index(&self) -> i32 {
        self.identity.index
    }

    /// The counters of the whole topic.
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// The traffic of this replica alone.
    pub(crate) fn meter(&self) -> &Meter {
        &self.meter
    }

    /// Counts bytes that go to a consumer, for the topic and for this replica.
    pub(crate) fn count_fetched(&self, bytes: u64) {
        self.traffic.count_fetched(bytes);
        self.meter.count_consumed(bytes);
    }

    /// Whether this broker leads, and records wait for the disk or for followers.
    pub(crate) fn has_unfinished_writes(&self) -> bool {
        let is_appending = self.queue.stuck_since().is_some();
        self.is_leader() && (is_appending || self.high_watermark() < self.view.log_end_offset())
    }

    /// Whether this broker leads the partition. Only the leader accepts writes of clients.
    pub(crate) fn is_leader(&self) -> bool {
        self.leads_in().is_some()
    }

    /// The leader epoch, if this broker leads the partition.
    pub(crate) fn leads_in(&self) -> Option<LeaderEpoch> {
        let (epoch, leads) = self.state.epoch_and_role();
        leads.then_some(epoch)
    }

    /// The leader epoch from the metadata.
    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.state.epoch_and_role().0
    }

    /// Reads the state. `read` runs under its lock, so it must not use `self`.
    pub(crate) fn state<T>(&self, read: impl FnOnce(&ReplicaState) -> T) -> T {
        self.state.read(read)
    }

    /// The leader epoch, if this replica serves `purpose` in it.
    pub(crate) fn serves(&self, purpose: Purpose) -> Result<LeaderEpoch, Unserved> {
        self.state(|it| it.serves(purpose))
    }

    /// The high watermark, if this replica leads and knows that it covers every commit.
    pub(crate) fn latest_offset(&self) -> Option<i64> {
        self.state(|it| {
            it.serves(Purpose::LatestOffset)
                .ok()
                .map(|_| it.high_watermark())
        })
    }

    /// See [`ReplicaState::missing_start`].
    pub(crate) fn missing_start(&self) -> Option<Range<i64>> {
        self.state(|it| it.missing_start(&self.view))
    }

    /// The local log start offset, as far as retention or a request has moved it. Other copies may
    /// follow it.
    pub(crate) fn decided_start(&self) -> i64 {
        self.missing_start()
            .map_or_else(|| self.local_start().0, |it| it.start)
    }

    /// The end of the log without corrupt records.
    pub(crate) fn sound_end(&self) -> i64 {
        self.state(|it| it.sound_end(&self.view))
    }

    /// Locks the log to add or remove records; `None` once the log is closed or deleted. Ask the
    /// state for the role only after this.
    ///
    /// The metadata may change the role meanwhile, but work of the next role waits for this lock.
    /// So the log sees one role after the other, never two at the same time.
    fn lock_log(&self) -> Option<MappedMutexGuard<'_, GuardedLog>> {
        MutexGuard::try_map(self.log.lock(), Option::as_mut).ok()
    }

    /// Call this under the log's lock after the log start has moved or the log was truncated.
    /// The state checks each new high watermark. The last stable offset needs no check: its
    /// computation keeps it between the log start and the high watermark.
    fn assert_offsets_in_order(&self) {
        let end = self.view.log_end_offset();
        let offsets = [self.local_start().0, self.high_watermark(), end];
        assert!(offsets.is_sorted(), "offsets out of order: {offsets:?}");
    }

    /// The read side of the log. It does not know the high watermark: the reader must stop there.
    pub(crate) fn view(&self) -> &LogView {
        &self.view
    }

    /// The configuration of the log, as this broker has applied it.
    pub(crate) fn config(&self) -> Arc<LogConfig> {
        self.cleaning.config()
    }

    /// The partition's state for compaction.
    pub(crate) fn cleaning(&self) -> &PartitionCleaning {
        &self.cleaning
    }

    /// The current offsets for the checkpoint files.
    pub(super) fn offsets_to_store(&self) -> StoredOffsets {
        let cut = self.state(ReplicaState::checkpoint_limit);
        // A follower may hear of a commit before its own copy is synced.
        let high_watermark = self.high_watermark();
        let synced_end = self.view.unsynced_from().unwrap_or(i64::MAX);
        StoredOffsets {
            recovery_point: self.view.recovery_point().min(cut),
            high_watermark: high_watermark.min(synced_end).min(cut),
            log_start: self.decided_start().min(cut),
            cleaned_to: self.cleaning.cleaned_to().min(cut),
        }
    }

    /// Whether this replica has ended: it was deleted, moved away, or taken offline. Watchers are
    /// notified when this happens.
    pub(crate) fn is_deleted(&self) -> bool {
        self.state.is_closed()
    }

    /// The failure after which nothing is committed any more, if there was one.
    pub(super) fn failure(&self) -> Option<LogFailure> {
        self.state(ReplicaState::failure)
    }

    /// Notifies `watcher` of every change, until [`unwatch`](Self::unwatch).
    pub(crate) fn watch(&self, watcher: Arc<dyn Watcher>, token: usize) -> WatcherKey {
        self.watchers.register(watcher, token)
    }

    /// Ends a registration. Call this once for each key.
    pub(crate) fn unwatch(&self, key: WatcherKey) {
        self.watchers.unregister(key);
    }

    /// Applies the role from the metadata, in memory and at once. If a leader epoch ends, its
    /// appends are refused, and requests that wait for a commit in it fail.
    pub(super) fn assign(&self, assignment: &Assignment) {
        self.tier().set_in_bucket(assignment.in_bucket.clone());
        self.update(|it| it.assign(assignment, &self.view, Instant::now()));
        self.mark_synced_later();
    }

    /// Puts records into the queue and returns at once; the reply comes when they are in the log,
    /// and on this disk if a sync is due.
    ///
    /// Appends enqueued by one caller one after the other keep their order. For `acks=all`, await
    /// [`committed`](Self::committed) as well once the reply is there.
    pub(crate) fn enqueue_append(
        self: &Arc<Self>,
        request: AppendRequest,
        acks: RequiredAcks,
    ) -> AppendReply {
        self.enqueue_append_with(request, acks, &mut Drains::default())
    }

    /// Like [`enqueue_append`](Self::enqueue_append), for one of several partitions. The records
    /// may wait until `drains` is dropped.
    pub(crate) fn enqueue_append_with(
        self: &Arc<Self>,
        request: AppendRequest,
        acks: RequiredAcks,
        drains: &mut Drains,
    ) -> AppendReply {
        self.enqueue(request, acks, self.accept(acks), drains)
    }

    /// Enqueues records only if this replica leads in `epoch`.
    pub(crate) fn enqueue_append_in(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        request: AppendRequest,
        acks: RequiredAcks,
    ) -> AppendReply {
        let accepted = self.accept(acks);
        let accepted = accepted.and_then(|present| {
            let is_meant = present == epoch;
            is_meant.then_some(epoch).ok_or(AppendError::NotLeader)
        });
        self.enqueue(request, acks, accepted, &mut Drains::default())
    }

    /// Accepts an append, and returns its leader epoch.
    fn accept(&self, acks: RequiredAcks) -> Result<LeaderEpoch, AppendError> {
        match self.state(|it| Some((it.leading()?.check(acks), it.leader_epoch()))) {
            Some((checked, epoch)) => Ok(checked.map(|()| epoch)?),
            None => Err(self.why_not_leader()),
        }
    }

    /// The error for an append that finds this replica out of its leader epoch.
    fn why_not_leader(&self) -> AppendError {
        self.queue.closed().unwrap_or(AppendError::NotLeader)
    }

    fn enqueue(
        self: &Arc<Self>,
        request: AppendRequest,
        acks: RequiredAcks,
        accepted: Result<LeaderEpoch, AppendError>,
        drains: &mut Drains,
    ) -> AppendReply {
        let (reply, receiver) = oneshot::channel();
        match accepted {
            Ok(epoch) => {
                let is_marker = matches!(request.admission, Admission::Marker { .. });
                let class = if is_marker || self.append_for == AppendFor::TheBroker {
                    Class::Priority
                } else {
                    Class::Client
                };
                let append = PendingAppend {
                    request,
                    epoch,
                    reply,
                    needs_answer: acks != RequiredAcks::None,
                };
                if self.queue_of(class).push(append) {
                    drains.add(self, class);
                }
            }
            Err(refusal) => {
                // Never fails: this function still has the receiver.
                let _ = reply.send(Err(refusal));
            }
        }
        receiver
    }

    /// Resolves when every in-sync replica has the records; `None` if the records are committed
    /// already. The receiver fails when the leader epoch of the append ends first: the next leader
    /// may not have the records.
    pub(crate) fn committed(&self, records: &InLog) -> Option<oneshot::Receiver<()>> {
        let end = records.appended.last_offset + 1;
        self.state.committed(records.epoch, end)
    }

    /// Refuses all further appends with `reason`, also those in the queue. Requests that wait for a
    /// commit fail.
    fn refuse_appends(&self, reason: &AppendError) {
        self.queue.close(reason);
        self.priority_queue.close(reason);
        self.state.abandon_waiters();
    }
}

impl std::fmt::Display for PartitionIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

#[cfg(test)]
#[path = "partition_tests.rs"]
mod tests;
