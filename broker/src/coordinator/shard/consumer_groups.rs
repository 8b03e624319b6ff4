//! Drives the state machine of consumer groups and share groups: passes events in, appends the
//! changes, and holds answers back until the log has these changes.
//!
//! A change of a group's kind is one batch: the tombstones of one kind, and the records of the
//! other.

use std::{sync::Arc, time::Duration};

use odradek_config::group::GroupConfig;
use odradek_coordinator::{
    assign::Assignor,
    consumer_group::{ConsumerGroup, Context, Kind, Unstored},
    group::{Effects, Group, GroupError, Now},
    kind::AnyGroup,
};
use odradek_protocol::{
    EncodeError, TopicPartition, group_records::GroupValue, membership_records::Record,
};
use tokio::{sync::oneshot, time::timeout};

use super::{Shard, ShardState, group_record};
use crate::{
    coordinator::state_log::{Appending, StateLogError, StateRecord},
    diagnostics::error_chain::ErrorChain,
};

/// An answer that waits for a write.
pub(super) type Waiter = (Unstored, oneshot::Sender<Result<(), GroupError>>);

/// Resolves when the log has the state that a group had when this value was made.
#[derive(Debug)]
#[must_use]
pub(crate) struct Barrier(Option<(oneshot::Receiver<Result<(), GroupError>>, Duration)>);

impl Barrier {
    /// May be cancelled. The write goes on.
    pub(crate) async fn passed(self) -> Result<(), GroupError> {
        let Some((result, time_max)) = self.0 else {
            return Ok(());
        };
        let result = timeout(time_max, result)
            .await
            .map_err(|_| StateLogError::TimedOut)?;
        result.unwrap_or(Err(GroupError::NotCoordinator))
    }
}

impl Shard {
    /// Applies an event to a consumer or share group, and starts to write its changes.
    pub(crate) fn on_consumer_group<T>(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        event: impl FnOnce(&mut ConsumerGroup, &mut Context<'_>) -> T,
    ) -> Result<T, GroupError> {
        if state.consumer_group(id)?.is_ending() {
            return Err(GroupError::Busy);
        }
        let outcome = self.with_consumer_group(state, id, event);
        self.write(state, id);
        outcome
    }

    /// Like [`Self::on_consumer_group`], for an event that needs no write.
    pub(crate) fn with_consumer_group<T>(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        event: impl FnOnce(&mut ConsumerGroup, &mut Context<'_>) -> T,
    ) -> Result<T, GroupError> {
        let group = state.consumer_group(id)?;
        let id = Arc::clone(group.id());
        let (outcome, effects) = self.in_context(&id, group.kind(), |cx| event(group, cx));
        self.carry_out(state, &id, effects);
        Ok(outcome)
    }

    fn in_context<T>(
        &self,
        id: &str,
        kind: Kind,
        event: impl FnOnce(&mut Context<'_>) -> T,
    ) -> (T, Effects) {
        let config = &self.shared.config;
        let image = self.metadata().image();
        let GroupConfig {
            consumer, share, ..
        } = GroupConfig::of(config, &image, id);
        let (timing, members_max, assignor) = match kind {
            Kind::Share => (share, config.share_groups.members_max, Assignor::Simple),
            Kind::Consumer => {
                let groups = &config.consumer_groups;
                let first = groups.assignors.iter().find_map(|it| Assignor::named(it));
                (
                    consumer,
                    groups.members_max,
                    first.unwrap_or(Assignor::Uniform),
                )
            }
        };
        let mut cx = Context {
            image: &image,
            timing,
            members_max,
            assignor,
            now: self.now(),
            effects: Effects::new(),
        };
        (event(&mut cx), cx.effects)
    }

    /// Creates or converts the group, so that it has this kind. [`Self::on_consumer_group`] has to
    /// follow, and undoes this step if its event changes nothing.
    pub(crate) fn make_consumer_group(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        kind: Kind,
    ) -> Result<(), GroupError> {
        let (group, effects) = match state.groups.get(id).map(|it| &it.group) {
            None => (Ok(ConsumerGroup::new(id.into(), kind)), Effects::new()),
            Some(group) if group.is(kind) => return Ok(()),
            Some(AnyGroup::Classic(group)) if kind == Kind::Consumer => {
                if !group.is_empty()
                    && !self
                        .shared
                        .config
                        .consumer_groups
                        .migration
                        .allows_upgrade()
                {
                    return Err(GroupError::NotConvertible(
                        "group.consumer.migration.policy forbids it",
                    ));
                }
                self.in_context(id, kind, |cx| ConsumerGroup::from_classic(group, cx))
            }
            Some(group) => return Err(group.other_kind()),
        };
        let group = Box::new(group?);
        let id = Arc::clone(group.id());
        state.get_or_create(&id, self.now()).group = AnyGroup::Consumer(group);
        self.carry_out(state, &id, effects);
        Ok(())
    }

    /// See [`Barrier`].
    pub(crate) fn barrier(&self, state: &mut ShardState, id: &str) -> Barrier {
        let Some(until) = state.consumer_group(id).ok().and_then(|it| it.unstored()) else {
            return Barrier(None);
        };
        let waiters = state.waiting.writes.entry(id.into()).or_default();
        if waiters.len() == waiters.capacity() {
            waiters.retain(|(_, it)| !it.is_closed());
        }
        let (sender, receiver) = oneshot::channel();
        waiters.push((until, sender));
        Barrier(Some((receiver, self.shared.config.offsets.commit_timeout)))
    }

    /// Starts the group's next write, if one is due.
    fn write(self: &Arc<Self>, state: &mut ShardState, id: &str) {
        let Ok(group) = state.consumer_group(id) else {
            return;
        };
        if group.is_void() {
            let predecessor = group.predecessor().cloned();
            return self.replace(state, id, predecessor);
        }
        let Some(write) = group.begin_write() else {
            return;
        };
        let shard = Arc::clone(self);
        let id = Arc::clone(group.id());
        let tombstone = write.replaces_classic.then(|| group_record(&id, None));
        let records = tombstone
            .into_iter()
            .chain(encode(group, &write.records))
            .collect();
        drop(self.log.append_encoded_then(records, move |appended| {
            let outcome = appended
                .as_ref()
                .map(|_| ())
                .map_err(|it| not_stored(&id, it));
            shard.written(&mut shard.state(), &id, &outcome);
        }));
    }

    fn written(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &Arc<str>,
        outcome: &Result<(), GroupError>,
    ) {
        // The calls fail only if the shard has ended, or if the group cannot become classic.
        let _ = self.on_consumer_group(state, id, |group, cx| group.end_write(outcome.is_ok(), cx));
        let is_behind = state
            .consumer_group(id)
            .is_ok_and(|it| it.unstored().is_some());
        let may_convert = outcome.is_ok()
            && self
                .shared
                .config
                .consumer_groups
                .migration
                .allows_downgrade()
            && state.consumer_group(id).is_ok_and(|it| !it.is_empty());
        let is_ending = may_convert && self.make_classic(state, id).is_ok();
        let mut still_waiting = Vec::new();
        for (until, waiter) in state.waiting.writes.remove(id).unwrap_or_default() {
            if is_ending || is_behind && until == Unstored::UntilNextWrite {
                still_waiting.push((Unstored::UntilThisWrite, waiter));
            } else {
                // The client may have disconnected.
                let _ = waiter.send(outcome.clone());
            }
        }
        if !still_waiting.is_empty() {
            state.waiting.writes.insert(Arc::clone(id), still_waiting);
        }
    }

    /// Starts to convert a consumer group to a classic group, if its members allow that now.
    pub(crate) fn make_classic(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
    ) -> Result<Appending, GroupError> {
        let successor = self.with_consumer_group(state, id, |group, cx| group.to_classic(cx))?;
        let successor = successor.ok_or(GroupError::Busy)?;
        let record = group_record(id, Some(&successor)).map_err(StateLogError::from)?;
        self.end_consumer_group(state, id, vec![record], move |shard, state, id| {
            shard.replace(state, id, Some(successor));
        })
    }

    /// Starts to delete an empty consumer or share group and its offsets.
    pub(crate) fn delete_consumer_group(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
    ) -> Result<Appending, GroupError> {
        let entry = state.groups.get(id).ok_or(GroupError::NotFound)?;
        let tombstones = entry.offsets.tombstones(id).map_err(StateLogError::from)?;
        let doomed: Vec<_> = entry.offsets.known().collect();
        self.end_consumer_group(state, id, tombstones, move |shard, state, id| {
            for TopicPartition { topic, partition } in doomed {
                state.restore_offset(id, &topic, partition, None, shard.now());
            }
            shard.replace(state, id, None);
            shard.shared.history.lock().forget(id);
        })
    }

    /// Appends the group's tombstones and `more`. Calls `then` if the log has stored them.
    fn end_consumer_group(
        self: &Arc<Self>,
        state: &mut ShardState,
        id: &str,
        more: Vec<StateRecord>,
        then: impl FnOnce(&Arc<Self>, &mut ShardState, &str) + Send + 'static,
    ) -> Result<Appending, GroupError> {
        let group = state.consumer_group(id)?;
        let tombstones = group.begin_end()?;
        let records = encode(group, &tombstones)
            .chain(more.into_iter().map(Ok))
            .collect();
        let shard = Arc::clone(self);
        let id = Arc::clone(group.id());
        Ok(self.log.append_encoded_then(records, move |appended| {
            let mut state = shard.state();
            let is_stored = appended.as_ref().map_err(|it| not_stored(&id, it)).is_ok();
            let ended =
                shard.with_consumer_group(&mut state, &id, |it, cx| it.end_write(is_stored, cx));
            if is_stored && ended.is_ok() {
                then(&shard, &mut state, &id);
            }
            // The state behind these answers was stored before this write began.
            for (_, waiter) in state.waiting.writes.remove(&id).unwrap_or_default() {
                let _ = waiter.send(Ok(()));
            }
        }))
    }

    fn replace(self: &Arc<Self>, state: &mut ShardState, id: &str, value: Option<GroupValue>) {
        state.restore_group(id, value, self.now());
        self.on_group(state, id, Group::resume);
    }
}

impl ShardState {
    /// The consumer group or share group with this id.
    pub(crate) fn consumer_group(&mut self, id: &str) -> Result<&mut ConsumerGroup, GroupError> {
        match &mut self.groups.get_mut(id).ok_or(GroupError::NotFound)?.group {
            AnyGroup::Consumer(group) => Ok(group),
            group @ AnyGroup::Classic(_) => Err(group.other_kind()),
        }
    }

    /// The group with this id, if it has this kind.
    pub(crate) fn of_kind(
        &mut self,
        id: &str,
        kind: Kind,
    ) -> Result<&mut ConsumerGroup, GroupError> {
        match self.consumer_group(id)? {
            group if group.kind() == kind => Ok(group),
            group => Err(GroupError::OtherKind(group.kind().name())),
        }
    }

    /// Applies a replayed record. Compaction may have removed the tombstones of an earlier group
    /// with this id, or the records that a tombstone deletes.
    pub(crate) fn restore_consumer_group(
        &mut self,
        id: &str,
        kind: Kind,
        record: Record,
        now: Now,
    ) {
        match (self.of_kind(id, kind), record) {
            (Ok(_), Record::Group(None)) => self.restore_group(id, None, now),
            (Ok(group), record) => group.restore(record),
            (Err(_), record) if record.is_tombstone() => {}
            (Err(_), record) => {
                let mut group = Box::new(ConsumerGroup::new(id.into(), kind));
                group.restore(record);
                self.get_or_create(id, now).group = AnyGroup::Consumer(group);
            }
        }
    }
}

fn encode(
    group: &ConsumerGroup,
    records: &[Record],
) -> impl Iterator<Item = Result<StateRecord, EncodeError>> {
    let encoded = records.iter().map(|it| it.encode(group.kind(), group.id()));
    encoded.map(|it| it.map(|(key, value)| StateRecord { key, value }))
}

/// Logs a failed write, and returns the error for the waiting members.
fn not_stored(group: &str, error: &StateLogError) -> GroupError {
    tracing::warn!(group, error = %ErrorChain(error), "cannot store a group");
    // The batch had the changes of many members. When they try again, they come in smaller sets.
    if error.is_too_large() {
        GroupError::Busy
    } else {
        error.clone().into()
    }
}
