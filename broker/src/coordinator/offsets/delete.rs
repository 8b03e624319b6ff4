//! Deletes committed offsets: on request, or because their topic was deleted.
//!
//! A topic's offsets are deleted with the topic. Otherwise the consumers of a recreated topic would
//! start somewhere in the middle. The broker may crash between the two deletions, so it also looks
//! for the offsets of missing topics after each start.

use std::sync::Arc;

use odradek_coordinator::{
    consumer_group::Kind,
    group::{CONSUMER, GroupError},
};
use odradek_metadata::MetadataImage;
use odradek_protocol::{EncodeError, TopicPartition};

use super::{CommittedOffset, tombstone};
use crate::{
    coordinator::{
        Coordinator,
        shard::{Shard, ShardState},
        state_log::{Appending, StateLogError, StateRecord},
    },
    metadata::MetadataHandle,
};

/// The maximum number of tombstones in one batch. With keys of a usual length, they stay well below
/// the batch size limit.
pub(crate) const TOMBSTONES_MAX: usize = 1000;

/// The number of groups that are checked while the lock is held once.
pub(crate) const GROUPS_AT_ONCE: usize = 256;

/// Why a single offset was not deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DeletionError {
    /// There is no such topic, or it has no such partition.
    #[error("unknown topic or partition")]
    UnknownTopicOrPartition,
    /// A member of the group reads the topic.
    #[error("the group is subscribed to the topic")]
    Subscribed,
}

impl Coordinator {
    /// Deletes committed offsets, and resolves when the log has the tombstones. An offset that does
    /// not exist counts as deleted.
    pub(crate) async fn delete_offsets(
        &self,
        group: &str,
        positions: Vec<TopicPartition>,
    ) -> Result<Vec<Result<(), DeletionError>>, GroupError> {
        if group.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let shard = self.shard_of(group)?;
        let (outcomes, deleted) = {
            let state = shard.active()?;
            let Some(entry) = state.groups.get(group) else {
                return Err(GroupError::NotFound);
            };
            if entry.group.is(Kind::Share) {
                return Err(entry.group.other_kind());
            }
            // The broker can read the subscriptions of consumer groups only.
            if !entry.group.is_empty() && entry.group.protocol_type() != Some(CONSUMER) {
                return Err(GroupError::NotEmpty);
            }
            let image = self.metadata.image();
            let mut doomed = Vec::new();
            let outcomes = positions.iter().map(|TopicPartition { topic, partition }| {
                let known = image
                    .topic(topic)
                    .filter(|topic| topic.partition(*partition).is_some())
                    .ok_or(DeletionError::UnknownTopicOrPartition)?;
                if entry.group.is_subscribed_to(topic) {
                    return Err(DeletionError::Subscribed);
                }
                if entry.offsets.is_known(topic, *partition) {
                    doomed.push(TopicPartition::new(Arc::clone(&known.name), *partition));
                }
                Ok(())
            });
            let outcomes = outcomes.collect();
            let tombstones = tombstones(group, &doomed).map_err(StateLogError::from)?;
            (outcomes, append(&shard, group, doomed, tombstones))
        };
        if let Some(deleted) = deleted {
            deleted.done().await?;
        }
        Ok(outcomes)
    }

    /// Deletes the offsets of topics that no longer exist, in all loaded shards.
    pub(crate) async fn forget_deleted_topics(&self) {
        for shard in self.shards() {
            forget_orphans(&shard, &self.metadata);
            // Other tasks of this thread get their turn.
            tokio::task::yield_now().await;
        }
    }
}

/// Deletes one shard's offsets of topics that no longer exist. A recreated topic with the same name
/// counts as a different topic.
pub(crate) fn forget_orphans(shard: &Arc<Shard>, metadata: &MetadataHandle) {
    let groups: Vec<_> = match shard.active() {
        Ok(state) => state.groups.keys().cloned().collect(),
        // A shard that is loading runs this check when it has loaded.
        Err(_) => return,
    };
    for groups in groups.chunks(GROUPS_AT_ONCE) {
        let Ok(state) = shard.active() else {
            return;
        };
        // Take the image under the lock, so that it is at least as new as every committed offset.
        let image = metadata.image();
        for group in groups {
            let orphans = select(&state, group, |topic, _, committed| {
                is_orphan(&image, topic, committed)
            });
            for orphans in orphans.chunks(TOMBSTONES_MAX) {
                // A key that cannot be encoded was never written.
                let Ok(tombstones) = tombstones(group, orphans) else {
                    continue;
                };
                // If the append fails, the next start tries again.
                drop(append(shard, group, orphans.to_vec(), tombstones));
            }
        }
    }
}

/// Whether the offset is of a deleted topic. Readers must ask: an offset outlasts its topic if a
/// transaction was open at the deletion.
pub(crate) fn is_orphan(image: &MetadataImage, topic: &str, committed: &CommittedOffset) -> bool {
    // Older Kafka versions did not store the topic id.
    let is_of = |id| committed.topic_id.is_nil() || committed.topic_id == id;
    image.topic(topic).is_none_or(|topic| !is_of(topic.id))
}

/// The partitions of a group's committed offsets that match `condition`. Offsets with a commit in
/// flight are skipped.
pub(crate) fn select(
    state: &ShardState,
    group: &str,
    condition: impl Fn(&str, i32, &CommittedOffset) -> bool,
) -> Vec<TopicPartition> {
    let Some(entry) = state.groups.get(group) else {
        return Vec::new();
    };
    let selected = entry
        .offsets
        .iter()
        .filter(|(topic, partition, committed)| {
            condition(topic, *partition, committed)
                && !entry.offsets.is_in_flight(topic, *partition)
        });
    selected
        .map(|(topic, partition, _)| TopicPartition::new(Arc::clone(topic), partition))
        .collect()
}

/// The records that delete these committed offsets.
pub(crate) fn tombstones(
    group: &str,
    positions: &[TopicPartition],
) -> Result<Vec<StateRecord>, EncodeError> {
    let tombstones = positions.iter();
    tombstones
        .map(|at| tombstone(group, &at.topic, at.partition))
        .collect()
}

/// Appends tombstones, and removes the offsets from memory when the log has them. Called under the
/// lock.
pub(super) fn append(
    shard: &Arc<Shard>,
    group: &str,
    positions: Vec<TopicPartition>,
    tombstones: Vec<StateRecord>,
) -> Option<Appending> {
    if tombstones.is_empty() {
        return None;
    }
    let forgetting = Arc::clone(shard);
    let group = group.to_owned();
    Some(shard.log().append_then(tombstones, move |appended| {
        if appended.is_ok()
            && let Some(entry) = forgetting.state().groups.get_mut(&*group)
        {
            for TopicPartition { topic, partition } in &positions {
                entry.offsets.remove(topic, *partition);
            }
        }
    }))
}
