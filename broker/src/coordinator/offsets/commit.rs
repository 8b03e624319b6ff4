//! Commits offsets: from a request to the log, and from the log into memory.
//!
//! The checks and the enqueueing of the records are one step under the shard's lock. So neither the
//! group nor the topics can change between the check and the append. The offsets become visible
//! when the log has them, even if the client no longer waits.

use std::sync::Arc;

use odradek_coordinator::{
    connection_order::{Connection, OldConnection},
    consumer_group::Kind,
    group::{Claim, GroupError},
    transaction::ProducerIdentity,
};
use odradek_protocol::{
    EncodeError, LeaderEpoch, Uuid, group_records::StateKey, records::control::TransactionOutcome,
};
use tokio::time::Instant;

use super::{CommittedOffset, Origin, tombstone};
use crate::{
    coordinator::{
        Coordinator,
        group_offsets::position::{loss_epoch_of_commit, meant_epoch},
        shard::{Shard, ShardState},
        state_log::{Appending, InTransaction, Marker, StateLogError, StateRecord},
    },
    metadata::MetadataHandle,
};

/// A client's request to commit offsets.
#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) group: String,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    /// Negative if the client is not a member.
    pub(crate) generation: i32,
    /// How long to keep the offsets, in ms, if the client sets its own retention.
    pub(crate) retention_ms: Option<i64>,
    pub(crate) positions: Vec<NewPosition>,
    /// Set if the offsets take effect only when this transaction commits (KIP-98).
    pub(crate) transaction: Option<InTransaction>,
    /// Set for a transaction of the older protocol, whose delayed commit could join the next one.
    pub(crate) sender: Option<(ProducerIdentity, Connection)>,
}

/// The offset to commit for one partition, as the client sends it.
#[derive(Debug)]
pub(crate) struct NewPosition {
    pub(crate) topic: String,
    /// If the client sends the id, the offset is not stored for a newer topic of the same name.
    pub(crate) topic_id: Option<Uuid>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The leader epoch of the last record read, if the client sends it.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) metadata: Option<String>,
}

/// Why an offset was not committed.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum PositionError {
    /// There is no such topic, or it has no such partition.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
    /// Longer than `offset.metadata.max.bytes`.
    #[error("the metadata is too long")]
    MetadataTooLarge,
    /// The commit may be a delayed one.
    #[error(transparent)]
    OldConnection(#[from] OldConnection),
    /// The group or the log refused the whole commit. After an error of the log, the offset may
    /// still be stored later.
    #[error(transparent)]
    Group(#[from] GroupError),
}

/// The result for each offset of a commit, in order.
pub(crate) type Outcomes = Vec<Result<(), PositionError>>;

/// An offset that is being appended to the log.
pub(super) struct Pending {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) committed: CommittedOffset,
}

impl Coordinator {
    /// Commits offsets, and resolves when the log has them.
    pub(crate) async fn commit_offsets(&self, commit: Commit) -> Outcomes {
        let mut outcomes = Vec::with_capacity(commit.positions.len());
        let stored = match self.enqueue(commit, &mut outcomes) {
            Ok(Some(stored)) => stored
                .done()
                .await
                .map_err(|it| GroupError::from(it).into()),
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        if let Err(error) = stored {
            // As in Kafka, unknown topics keep their own error instead of the group's error.
            let others = outcomes
                .iter_mut()
                .filter(|outcome| !matches!(outcome, Err(PositionError::UnknownTopicOrPartition)));
            others.for_each(|outcome| *outcome = Err(error.clone()));
        }
        outcomes
    }

    /// Writes the marker that ends the transaction of `producer` to this partition of
    /// `__consumer_offsets`. The transaction's offsets take effect, or are dropped, when the log
    /// has the marker.
    pub(crate) fn end_transaction(
        &self,
        partition: i32,
        producer: i64,
        outcome: TransactionOutcome,
        marker: Marker,
    ) -> Result<Appending, GroupError> {
        let shard = self.shards.of_partition(partition);
        let shard = shard.ok_or(GroupError::NotCoordinator)?;
        // Hold the lock, so that every later commit comes after the marker in the log.
        let _state = shard.active()?;
        let ended = Arc::clone(&shard);
        Ok(shard.log().mark_then(marker, move |appended| {
            if appended.is_ok() {
                ended.state().end_transaction(producer, outcome);
            }
        }))
    }

    /// Puts the valid offsets into the log's queue. `None` if there are none.
    fn enqueue(
        &self,
        commit: Commit,
        outcomes: &mut Outcomes,
    ) -> Result<Option<Appending>, PositionError> {
        let shard = self.shard_of(&commit.group);
        let state = shard.as_ref().map_err(Clone::clone);
        let state = state.and_then(|shard| shard.active());
        // Check under the lock, so that the cleanup of a deleted topic's offsets runs after this
        // commit.
        let pending = self.check(&commit, outcomes);
        let is_unknown = |outcome| matches!(outcome, &Err(PositionError::UnknownTopicOrPartition));
        if outcomes.iter().all(is_unknown) {
            return Ok(None);
        }
        let mut state = state?;
        let shard = shard.clone()?;
        if let Some((producer, connection)) = commit.sender {
            let connections = &mut state.connections;
            connections.admit(producer, connection, Instant::now())?;
        }
        validate(&shard, &mut state, &commit, &pending)?;
        if pending.is_empty() {
            return Ok(None);
        }
        let records = records(&commit.group, &pending).map_err(StateLogError::from);
        let records = records.map_err(GroupError::from)?;
        if let Some(transaction) = commit.transaction {
            let group = commit.group;
            return Ok(Some(stage(
                &shard,
                &mut state,
                group,
                pending,
                records,
                transaction,
            )));
        }
        Ok(Some(self.store(
            &shard,
            &mut state,
            commit.group,
            pending,
            records,
        )))
    }

    /// Puts offsets without a transaction into the log's queue. Called under the lock.
    pub(super) fn store(
        &self,
        shard: &Arc<Shard>,
        state: &mut ShardState,
        group: String,
        pending: Vec<Pending>,
        records: Vec<StateRecord>,
    ) -> Appending {
        let offsets = &mut state.get_or_create(&group, shard.now()).offsets;
        for position in &pending {
            offsets.begin_commit(&position.topic, position.partition);
        }
        let ended = Arc::clone(shard);
        let metadata = self.metadata.clone();
        shard.log().append_then(records, move |appended| {
            end(&ended, &metadata, &group, pending, appended.is_ok());
        })
    }

    /// Validates each offset independently.
    fn check(&self, commit: &Commit, outcomes: &mut Outcomes) -> Vec<Pending> {
        let image = self.metadata.image();
        let now_ms = self.clock.now_ms();
        let mut pending = Vec::with_capacity(commit.positions.len());
        outcomes.extend(commit.positions.iter().map(|position| {
            let topic = image
                .topic(&position.topic)
                .filter(|topic| position.topic_id.is_none_or(|id| id == topic.id))
                .filter(|topic| topic.partition(position.partition).is_some())
                .ok_or(PositionError::UnknownTopicOrPartition)?;
            let metadata = position.metadata.as_deref().unwrap_or_default();
            // Kafka counts Java characters, which are UTF-16 units.
            if self.config.offsets.metadata_len_max < metadata.encode_utf16().count() {
                return Err(PositionError::MetadataTooLarge);
            }
            let origin = Origin::of_commit(&image, topic.id);
            let known_epoch = meant_epoch(position.leader_epoch, commit.transaction.is_some());
            let loss_epoch = topic.partition(position.partition).map_or(0, |it| {
                loss_epoch_of_commit(&it.losses, known_epoch, now_ms)
            });
            // A record with an expiry time has no place for these two.
            let expire_timestamp_ms = commit
                .retention_ms
                .filter(|_| origin == Origin::Client && loss_epoch == 0)
                .map(|retention_ms| now_ms.saturating_add(retention_ms));
            pending.push(Pending {
                topic: Arc::clone(&topic.name),
                partition: position.partition,
                committed: CommittedOffset {
                    offset: position.offset,
                    leader_epoch: position.leader_epoch,
                    metadata: metadata.into(),
                    commit_timestamp_ms: now_ms,
                    expire_timestamp_ms,
                    topic_id: topic.id,
                    origin,
                    loss_epoch,
                },
            });
            Ok(())
        }));
        pending
    }
}

/// Puts a transaction's offsets into the log's queue. From now on, a reader with `require_stable`
/// sees them as unstable. Called under the lock.
fn stage(
    shard: &Arc<Shard>,
    state: &mut ShardState,
    group: String,
    pending: Vec<Pending>,
    records: Vec<StateRecord>,
    transaction: InTransaction,
) -> Appending {
    let producer = transaction.producer_id;
    let count = pending.len();
    let offsets = &mut state.get_or_create(&group, shard.now()).offsets;
    for Pending {
        topic,
        partition,
        committed,
    } in pending
    {
        offsets.stage(producer, &topic, partition, committed);
    }
    let ended = Arc::clone(shard);
    shard
        .log()
        .stage_then(records, transaction, move |appended| {
            let mut state = ended.state();
            let Some(entry) = state.groups.get_mut(&*group) else {
                return;
            };
            if appended.is_ok() {
                entry.offsets.staged_in_log(producer, count);
                state.has_staged(producer, &group);
            } else {
                entry.offsets.staged_refused(producer, count);
            }
        })
}

/// Checks that the group lets the client commit. If the group does not exist, only a client that is
/// not a member may commit.
fn validate(
    shard: &Arc<Shard>,
    state: &mut ShardState,
    commit: &Commit,
    pending: &[Pending],
) -> Result<(), GroupError> {
    let claim = Claim {
        member_id: &commit.member_id,
        instance_id: commit.instance_id.as_deref(),
        generation: commit.generation,
    };
    if state.of_kind(&commit.group, Kind::Share).is_ok() {
        return Err(GroupError::OtherKind(Kind::Share.name()));
    }
    // Older transactional clients do not say which member they are (KIP-447).
    if commit.transaction.is_some() && claim.is_nobody() {
        return Ok(());
    }
    if let Ok(group) = state.consumer_group(&commit.group) {
        let partitions = pending
            .iter()
            .map(|it| (it.committed.topic_id, it.partition));
        return group.validate_commit(claim, partitions);
    }
    let valid = shard.on_group(state, &commit.group, |group, now, effects| {
        group.validate_commit(claim, now, effects)
    });
    let valid = valid.unwrap_or_else(|| {
        if commit.generation < 0 {
            Ok(())
        } else if commit.transaction.is_some() {
            Err(GroupError::NotFound)
        } else {
            Err(GroupError::IllegalGeneration)
        }
    });
    match valid {
        // Accept the commit: the transaction belongs to the new generation, and its client would
        // treat this error as fatal.
        Err(GroupError::RebalanceInProgress) if commit.transaction.is_some() => Ok(()),
        valid => valid,
    }
}

pub(super) fn records(group: &str, pending: &[Pending]) -> Result<Vec<StateRecord>, EncodeError> {
    let records = pending.iter().map(|position| {
        let key = StateKey::offset(group, &position.topic, position.partition);
        Ok(StateRecord {
            key: key.encode()?,
            value: Some(position.committed.to_value().encode()?),
        })
    });
    records.collect()
}

/// Completes a commit after the log has stored or refused its offsets.
fn end(
    shard: &Shard,
    metadata: &MetadataHandle,
    group: &str,
    pending: Vec<Pending>,
    is_stored: bool,
) {
    let mut state = shard.state();
    if !is_stored && !state.groups.contains_key(group) {
        return;
    }
    let offsets = &mut state.get_or_create(group, shard.now()).offsets;
    let image = metadata.image();
    let mut orphans = Vec::new();
    for position in pending {
        let Pending {
            topic,
            partition,
            committed,
        } = position;
        // The topic may have been deleted while the commit was in flight.
        let is_orphan = is_stored && image.topic_by_id(committed.topic_id).is_none();
        let committed = (is_stored && !is_orphan).then_some(committed);
        offsets.end_commit(&topic, partition, committed);
        // No tombstone is needed if a later commit, for a new topic of the same name, replaces the
        // offset.
        if is_orphan && !offsets.is_in_flight(&topic, partition) {
            orphans.extend(tombstone(group, &topic, partition));
        }
    }
    if !orphans.is_empty() {
        // If the append fails, the next start deletes these offsets.
        drop(shard.log().append(orphans));
    }
}
