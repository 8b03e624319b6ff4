//! The groups of one partition of `__consumer_offsets`, behind one lock.
//!
//! The shard drives the pure state machine of [`group`](odradek_coordinator::group). It passes each
//! event in under the lock, and carries out the effects before it releases the lock.
//! [`consumer_groups`] does the same for consumer groups and share groups. [`timers`] runs the
//! timers of all groups.
//!
//! **Invariants:**
//! - Records for the state log are enqueued under the lock, so the log has the same order as the
//!   changes in memory.
//! - The lock is never held across an `.await`.
//! - Every waiting request gets a response: from its group, or when the shard ends.

mod consumer_groups;
pub(super) mod timers;

use std::{collections::BTreeMap, sync::Arc};

use hashbrown::HashMap;
use odradek_config::Config;
use odradek_coordinator::{
    connection_order::ConnectionOrder,
    consumer_group::ConsumerGroup,
    group::{
        Effect, Effects, Group, GroupError, JoinAnswer, Now, RequestId, Settings, Storing,
        SyncAnswer, Timer,
    },
    history::{History, Rebalance},
    kind::AnyGroup,
};
use odradek_protocol::{
    EncodeError, TopicPartition,
    group_records::{GroupValue, StateKey},
    records::control::TransactionOutcome,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::oneshot, time::Instant};

use self::timers::Timers;
use super::{
    group_offsets::{CommittedOffset, GroupOffsets},
    shards::StateShard,
    state_log::{StateLog, StateLogError, StateRecord},
};
use crate::{
    diagnostics::error_chain::ErrorChain, machine::clock::Clock, metadata::MetadataHandle,
    telemetry::metrics::Metrics,
};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Shard {
    /// The partition index in `__consumer_offsets`.
    partition: i32,
    log: StateLog,
    shared: Arc<Shared>,
    state: Mutex<ShardState>,
}

/// The state that all shards of a coordinator share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Arc<Config>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) timers: Timers,
    pub(crate) history: Mutex<History>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) clock: Clock,
    pub(crate) metadata: MetadataHandle,
}

/// The state behind the shard's lock.
#[derive(Debug)]
pub(crate) struct ShardState {
    phase: Phase,
    /// The groups by their names. Their order decides the order of records in the log, and a
    /// simulation must be able to repeat it.
    pub(crate) groups: BTreeMap<Arc<str>, Entry>,
    /// The groups that have pending offsets in open transactions, by producer id.
    staged: HashMap<i64, Vec<Arc<str>>>,
    /// The connections on which producers of the older transaction protocol commit offsets.
    pub(super) connections: ConnectionOrder,
    waiting: Waiting,
    settings: Arc<Settings>,
}

/// Requests that wait for a response from their group.
#[derive(Debug, Default)]
struct Waiting {
    joins: HashMap<RequestId, oneshot::Sender<JoinAnswer>>,
    syncs: HashMap<RequestId, oneshot::Sender<SyncAnswer>>,
    /// The answers that wait for a write, by group.
    writes: BTreeMap<Arc<str>, Vec<consumer_groups::Waiter>>,
    next: u64,
}

/// A group and its offsets.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) group: AnyGroup,
    /// The group's committed and pending offsets.
    pub(crate) offsets: GroupOffsets,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The log is being replayed.
    Loading,
    /// Requests are served.
    Active,
    /// The replay failed, or this broker no longer leads the partition.
    Gone,
}

impl Shard {
    /// A shard that waits for its log to be replayed.
    pub(crate) fn new(partition: i32, log: StateLog, shared: &Arc<Shared>) -> Arc<Self> {
        let connections = ConnectionOrder::new(log.epoch().0, Instant::now());
        Arc::new(Self {
            partition,
            log,
            shared: Arc::clone(shared),
            state: Mutex::new(ShardState {
                phase: Phase::Loading,
                groups: BTreeMap::new(),
                staged: HashMap::new(),
                connections,
                waiting: Waiting::default(),
                settings: Arc::clone(&shared.settings),
            }),
        })
    }

    /// The partition index in `__consumer_offsets`.
    pub(crate) fn partition(&self) -> i32 {
        self.partition
    }

    /// The log that stores the shard's changes.
    pub(crate) fn log(&self) -> &StateLog {
        &self.log
    }

    /// The cluster's metadata.
    pub(super) fn metadata(&self) -> &MetadataHandle {
        &self.shared.metadata
    }

    /// The current time, on the monotonic clock and on the wall clock.
    pub(crate) fn now(&self) -> Now {
        Now {
            instant: Instant::now(),
            wall_ms: self.shared.clock.now_ms(),
        }
    }

    /// Locks the groups. Fails until the log is replayed, and once another leader may have written
    /// to it.
    pub(crate) fn active(&self) -> Result<MutexGuard<'_, ShardState>, GroupError> {
        if !self.log.is_led() {
            return Err(GroupError::NotCoordinator);
        }
        let state = self.state.lock();
        match state.phase {
            Phase::Active => Ok(state),
            Phase::Loading => Err(GroupError::Loading),
            Phase::Gone => Err(GroupError::NotCoordinator),
        }
    }

    /// Locks the groups in any phase. Use it to apply records that are already in the log.
    pub(crate) fn state(&self) -> MutexGuard<'_, ShardState> {
        self.state.lock()
    }

    /// Applies an event to a classic group, and carries out the effects. `None` if there is no such
    /// group.
    pub(crate) fn on_group<T>(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        event: impl FnOnce(&mut Group, Now, &mut Effects) -> T,
    ) -> Option<T> {
        let Entry { group, offsets } = state.groups.get_mut(id)?;
        let AnyGroup::Classic(group) = group else {
            return None;
        };
        let mut effects = Effects::new();
        let outcome = event(group, self.now(), &mut effects);
        let id = Arc::clone(group.id());
        let is_blank = group.is_blank();
        if is_blank && offsets.is_empty() {
            state.groups.remove(&id);
        }
        self.carry_out(state, &id, effects);
        Some(outcome)
    }

    /// Carries out the effects of an event. Called under the lock; `state` is the locked state.
    fn carry_out(self: &Arc<Self>, state: &mut ShardState, group: &Arc<str>, effects: Effects) {
        for effect in effects {
            match effect {
                // The client may have disconnected. It learns the result when it retries.
                Effect::Join(request, answer) => {
                    if let Some(waiting) = state.waiting.joins.remove(&request) {
                        let _ = waiting.send(answer);
                    }
                }
                Effect::Sync(request, answer) => {
                    if let Some(waiting) = state.waiting.syncs.remove(&request) {
                        let _ = waiting.send(answer);
                    }
                }
                Effect::Ring(timer, at) => self.shared.timers.ring_at(at, self, group, timer),
                Effect::Store(value, storing) => self.store(state, group, &value, storing),
                Effect::Rebalanced(rebalance) => self.remember(group, *rebalance),
            }
        }
    }

    /// Appends a group's record, and reports the result to the group.
    fn store(
        self: &Arc<Self>,
        state: &mut ShardState,
        group: &Arc<str>,
        value: &GroupValue,
        storing: Storing,
    ) {
        let record = match group_record(group, Some(value)) {
            Ok(record) => record,
            Err(error) => return self.stored(state, group, storing, Err(error.into())),
        };
        let shard = Arc::clone(self);
        let id = Arc::clone(group);
        let appended = self.log.append_then(vec![record], move |appended| {
            let outcome = appended.as_ref().map(|_| ()).map_err(Clone::clone);
            shard.stored(&mut shard.state(), &id, storing, outcome);
        });
        // The callback reports the result to the group, so there is no need to wait.
        drop(appended);
    }

    fn stored(
        self: &Arc<Self>,
        state: &mut ShardState,
        group: &Arc<str>,
        storing: Storing,
        outcome: Result<(), StateLogError>,
    ) {
        if let Err(error) = &outcome {
            tracing::warn!(group = &**group, error = %ErrorChain(error), "cannot store a group");
        }
        let outcome = outcome.map_err(GroupError::from);
        self.on_group(state, group, |group, now, effects| {
            group.on_stored(storing, outcome, now, effects);
        });
    }

    fn remember(&self, group: &Arc<str>, rebalance: Rebalance) {
        tracing::info!(group = &**group, "{rebalance}");
        self.shared.metrics.group_rebalances.inc();
        self.shared.history.lock().push(group, rebalance);
    }

    /// Removes a group and these offsets from memory, after their tombstones were written. The
    /// group stays if it has members or other offsets by now.
    pub(super) fn forget(&self, group: &Arc<str>, offsets: &[TopicPartition]) {
        let mut state = self.state();
        let Some(entry) = state.groups.get_mut(group) else {
            return;
        };
        for TopicPartition { topic, partition } in offsets {
            entry.offsets.remove(topic, *partition);
        }
        if entry.group.consumer_group().is_none()
            && entry.group.is_empty()
            && entry.offsets.is_empty()
        {
            state.groups.remove(group);
            self.shared.history.lock().forget(group);
        }
    }

    /// Passes an expired timer to its group.
    fn on_ring(self: &Arc<Self>, group: &str, timer: &Timer) {
        if let Ok(mut state) = self.active() {
            self.on_group(&mut state, group, |group, now, effects| {
                group.on_ring(timer, now, effects);
            });
            if let Timer::Member(id) = timer {
                // A group that refuses the event has no use for the timer.
                let _ =
                    self.on_consumer_group(&mut state, group, |group, cx| group.on_ring(id, cx));
            }
        }
    }

    /// Ends the replay: the shard now serves requests, and members must send heartbeats.
    pub(crate) fn loaded(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if state.phase != Phase::Loading {
            return;
        }
        state.phase = Phase::Active;
        let ids: Vec<_> = state.groups.keys().cloned().collect();
        for id in ids {
            self.on_group(&mut state, &id, Group::resume);
            let _ = self.on_consumer_group(&mut state, &id, ConsumerGroup::resume);
        }
    }
}

impl StateShard for Shard {
    fn log(&self) -> &StateLog {
        &self.log
    }

    fn gone(&self) {
        let mut state = self.state.lock();
        state.phase = Phase::Gone;
        state.forget_all();
        // Dropping the senders answers the waiting requests with `NOT_COORDINATOR`.
        state.waiting = Waiting::default();
    }

    fn is_gone(&self) -> bool {
        self.state.lock().phase == Phase::Gone
    }
}

/// Builds a group's record, or a tombstone if `value` is `None`.
pub(super) fn group_record(
    group: &str,
    value: Option<&GroupValue>,
) -> Result<StateRecord, EncodeError> {
    Ok(StateRecord {
        key: StateKey::group(group).encode()?,
        value: value.map(GroupValue::encode).transpose()?,
    })
}

impl ShardState {
    /// Registers a JoinGroup request that waits for its response.
    pub(super) fn wait_for_join(&mut self) -> (RequestId, oneshot::Receiver<JoinAnswer>) {
        let (sender, receiver) = oneshot::channel();
        let id = self.waiting.next_id();
        self.waiting.joins.insert(id, sender);
        (id, receiver)
    }

    /// Registers a SyncGroup request that waits for its response.
    pub(super) fn wait_for_sync(&mut self) -> (RequestId, oneshot::Receiver<SyncAnswer>) {
        let (sender, receiver) = oneshot::channel();
        let id = self.waiting.next_id();
        self.waiting.syncs.insert(id, sender);
        (id, receiver)
    }

    /// Removes all groups and offsets from memory.
    pub(super) fn forget_all(&mut self) {
        self.groups.clear();
        self.staged.clear();
    }

    /// Whether the log is still being replayed.
    pub(crate) fn is_loading(&self) -> bool {
        self.phase == Phase::Loading
    }

    /// Replaces a group of any kind with the classic group of this record. Without a record the
    /// group is removed, unless it has offsets.
    pub(crate) fn restore_group(&mut self, id: &str, value: Option<GroupValue>, now: Now) {
        let settings = Arc::clone(&self.settings);
        match value {
            Some(value) => {
                let entry = self.get_or_create(id, now);
                let id = Arc::clone(entry.group.id());
                entry.group = AnyGroup::Classic(Group::restore(id, value, &settings, now));
            }
            None => {
                if let Some(entry) = self.groups.get_mut(id) {
                    let id = Arc::clone(entry.group.id());
                    entry.group = AnyGroup::Classic(Group::new(Arc::clone(&id), &settings, now));
                    if entry.offsets.is_empty() {
                        self.groups.remove(&id);
                    }
                }
            }
        }
    }

    /// Restores a committed offset from its record. A tombstone removes the offset.
    pub(crate) fn restore_offset(
        &mut self,
        group: &str,
        topic: &Arc<str>,
        partition: i32,
        value: Option<CommittedOffset>,
        now: Now,
    ) {
        match value {
            Some(committed) => {
                let entry = self.get_or_create(group, now);
                entry.offsets.set(topic, partition, committed);
            }
            None => {
                if let Some(entry) = self.groups.get_mut(group) {
                    entry.offsets.remove(topic, partition);
                    if entry.offsets.is_empty() && entry.group.is_blank() {
                        self.groups.remove(group);
                    }
                }
            }
        }
    }

    /// Restores a pending offset, which takes effect when the transaction of `producer` commits.
    pub(crate) fn restore_staged(
        &mut self,
        producer: i64,
        group: &str,
        topic: &Arc<str>,
        partition: i32,
        value: CommittedOffset,
        now: Now,
    ) {
        let offsets = &mut self.get_or_create(group, now).offsets;
        offsets.stage(producer, topic, partition, value);
        offsets.staged_in_log(producer, 1);
        self.has_staged(producer, group);
    }

    /// Notes that the group has pending offsets in the open transaction of `producer`.
    pub(crate) fn has_staged(&mut self, producer: i64, group: &str) {
        let groups = self.staged.entry(producer).or_default();
        if groups.iter().all(|known| **known != *group)
            && let Some((name, _)) = self.groups.get_key_value(group)
        {
            groups.push(Arc::clone(name));
        }
    }

    /// Ends the transaction of `producer`: a commit applies its pending offsets, an abort drops
    /// them.
    pub(crate) fn end_transaction(&mut self, producer: i64, outcome: TransactionOutcome) {
        for group in self.staged.remove(&producer).unwrap_or_default() {
            let Some(entry) = self.groups.get_mut(&group) else {
                continue;
            };
            entry.offsets.end_transaction(producer, outcome);
            if entry.offsets.is_empty() && entry.group.is_blank() {
                self.groups.remove(&group);
            }
        }
    }

    /// Returns the group with that id, and creates it if needed.
    pub(crate) fn get_or_create(&mut self, id: &str, now: Now) -> &mut Entry {
        if !self.groups.contains_key(id) {
            let id: Arc<str> = id.into();
            let entry = Entry {
                group: AnyGroup::Classic(Group::new(Arc::clone(&id), &self.settings, now)),
                offsets: GroupOffsets::default(),
            };
            self.groups.insert(id, entry);
        }
        self.groups
            .get_mut(id)
            .expect("it was made if it was not there")
    }
}

impl Waiting {
    fn next_id(&mut self) -> RequestId {
        self.next += 1;
        RequestId(self.next)
    }
}
