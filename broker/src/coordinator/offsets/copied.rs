//! Stores the offsets that a mirror has read from its source.
//!
//! **Invariants:**
//! - A copy never replaces an offset that the group has committed here since the topic became a
//!   copy. After the promotion a copy is not above the promoted end, unless the source now copies
//!   the topic from here. Both are checked under the shard's lock.
//! - The old owner of a topic keeps its offsets until the new owner has read them.
//! - Only copies are deleted, and the originals of offsets that the source has copied.

use std::{collections::BTreeSet, sync::Arc};

use odradek_coordinator::{
    consumer_group::Kind,
    group::{GroupError, OffsetsAge},
    kind::AnyGroup,
};
use odradek_metadata::{
    MetadataImage, TopicImage,
    decide::mirror::ownership::{has_role, of_pair},
    mirror::ownership::Role,
};
use odradek_protocol::{LeaderEpoch, TopicPartition, Uuid};

use super::{
    CommittedOffset, GroupOffsets, Origin,
    commit::{self, Pending},
    delete,
};
use crate::coordinator::{Coordinator, state_log::StateLogError};

/// Even with the longest metadata, so many offsets fit into one batch.
const OFFSETS_PER_BATCH: usize = 200;

/// A group's offset in the source.
#[derive(Debug, Clone)]
pub(crate) struct SourceOffset {
    /// The topic in this cluster.
    pub(crate) topic: Arc<TopicImage>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) metadata: String,
}

/// The result of following a group in promoted topics.
#[derive(Debug, Default)]
pub(crate) struct Late {
    /// The group has committed in the source since the last look.
    pub(crate) has_followed: bool,
    /// It has started here at an earlier offset than it has reached there.
    pub(crate) is_overtaken: bool,
    /// The topics in which it has committed here.
    pub(crate) own_topics: BTreeSet<Uuid>,
}

/// See [`Coordinator::unmoved_groups`].
#[derive(Debug, Default)]
pub(crate) struct Unmoved {
    pub(crate) shards: BTreeSet<i32>,
    /// The groups with copied offsets.
    pub(crate) copied: BTreeSet<Arc<str>>,
    /// The groups with offsets from before a switch.
    pub(crate) former: BTreeSet<Arc<str>>,
}

/// The differences between the source's offsets and ours.
#[derive(Default)]
struct Merge {
    new: Vec<Pending>,
    /// The group has committed these partitions here, but has read further in the source.
    overtaken: Vec<TopicPartition>,
    /// Whether a commit in flight keeps a partition undecided.
    is_busy: bool,
}

impl Coordinator {
    /// Stores a group's offsets, and deletes its other copies in the topics that are `complete`.
    /// If the source `has_our_offsets` from before a switch, these count as copies.
    /// Returns the partitions that it has committed here, but has read further in the source.
    pub(crate) async fn copy_offsets(
        &self,
        group: &str,
        source: &[SourceOffset],
        complete: &BTreeSet<Uuid>,
        has_our_offsets: bool,
    ) -> Result<Vec<TopicPartition>, GroupError> {
        let shard = self.shard_of(group)?;
        let (merge, appends) = {
            let mut state = shard.active()?;
            if state.of_kind(group, Kind::Share).is_ok() && !source.is_empty() {
                return Err(GroupError::OtherKind(Kind::Share.name()));
            }
            let image = self.metadata.image();
            let none = GroupOffsets::default();
            let ours = state.groups.get(group).map_or(&none, |it| &it.offsets);
            let mut merge = merge(&image, ours, source, self.clock.now_ms());
            let is_unused = state
                .groups
                .get(group)
                .is_some_and(|it| it.group.is_empty() && !has_run_on_copies(&it.group, ours));
            let gone = if is_unused {
                gone(&image, ours, source, complete, has_our_offsets)
            } else {
                Vec::new()
            };
            let tombstones = delete::tombstones(group, &gone).map_err(StateLogError::from)?;
            let mut appends = Vec::from_iter(delete::append(&shard, group, gone, tombstones));
            while !merge.new.is_empty() {
                let some = merge
                    .new
                    .split_off(merge.new.len().saturating_sub(OFFSETS_PER_BATCH));
                let records = commit::records(group, &some).map_err(StateLogError::from)?;
                appends.push(self.store(&shard, &mut state, group.to_owned(), some, records));
            }
            (merge, appends)
        };
        for append in appends {
            append.done().await?;
        }
        // Equal offsets were not written again, so the loaded ones must be committed.
        if merge.is_busy || shard.log().has_uncommitted_past() {
            return Err(GroupError::Busy);
        }
        Ok(merge.overtaken)
    }

    /// Follows a group that has gone on reading promoted topics in the source. A missing offset may
    /// have been deleted here, so it is added only in the topics with `news` from the source. In a
    /// planned switch it is added unless it is `known`. The source has our records beyond the
    /// promoted end in the `reversed` topics.
    pub(crate) async fn follow_promoted(
        &self,
        group: &str,
        source: &[SourceOffset],
        news: &BTreeSet<Uuid>,
        known: &BTreeSet<Uuid>,
        reversed: &BTreeSet<Uuid>,
    ) -> Result<Late, GroupError> {
        let shard = self.shard_of(group)?;
        let mut late = Late::default();
        let mut appends = Vec::new();
        {
            let mut state = shard.active()?;
            let none = GroupOffsets::default();
            if state.groups.contains_key(group) && state.of_kind(group, Kind::Share).is_ok() {
                return Ok(late);
            }
            let entry = state.groups.get(group);
            let image = self.metadata.image();
            let ours = entry.map_or(&none, |it| &it.offsets);
            let has_members = entry.is_some_and(|it| !it.group.is_empty());
            late.own_topics = own_topics(ours);
            let mut raised = Vec::new();
            for it in source {
                let id = it.topic.id;
                let partition = it.partition;
                let Some(promoted) = image.mirrors.promoted(id, partition) else {
                    continue;
                };
                let topic = Arc::clone(&it.topic.name);
                let offset = if reversed.contains(&id) {
                    it.offset
                } else {
                    promoted.end.min(it.offset)
                };
                let has_started = late.own_topics.contains(&id);
                let is_wanted = match ours.get(&topic, partition).filter(|it| it.topic_id == id) {
                    Some(ours) if has_members || ours.origin != Origin::Copied => {
                        late.is_overtaken |= ours.offset < offset;
                        false
                    }
                    Some(ours) => ours.offset < offset || it.offset < ours.offset && !has_started,
                    // The old owner has copied nothing from here yet.
                    None if is_switching(&image, id) => {
                        !known.contains(&id) && !has_members && !has_started
                    }
                    // The source's news may be its copy of a group that is deleted here since.
                    None if reversed.contains(&id) && ours.is_empty() => false,
                    None => news.contains(&id) && !has_members && !has_started,
                };
                if is_wanted && !ours.is_in_flight(&topic, partition) {
                    let committed = CommittedOffset {
                        offset,
                        leader_epoch: None,
                        ..copy_of(it, self.clock.now_ms())
                    };
                    raised.push(Pending {
                        topic,
                        partition,
                        committed,
                    });
                }
            }
            late.has_followed = !raised.is_empty();
            while !raised.is_empty() {
                let some = raised.split_off(raised.len().saturating_sub(OFFSETS_PER_BATCH));
                let records = commit::records(group, &some).map_err(StateLogError::from)?;
                appends.push(self.store(&shard, &mut state, group.to_owned(), some, records));
            }
        }
        for append in appends {
            append.done().await?;
        }
        Ok(late)
    }

    /// Whether a group has committed here in this topic.
    pub(crate) fn has_committed(&self, group: &str, topic_id: Uuid) -> Result<bool, GroupError> {
        let shard = self.shard_of(group)?;
        let state = shard.active()?;
        Ok(state
            .groups
            .get(group)
            .is_some_and(|it| own_topics(&it.offsets).contains(&topic_id)))
    }

    /// The offsets that groups have committed here in these topics: group, topic id, partition and
    /// offset.
    pub(crate) fn own_offsets(&self, topics: &BTreeSet<Uuid>) -> Vec<(Arc<str>, Uuid, i32, i64)> {
        let mut found = Vec::new();
        for shard in self.shards() {
            let Ok(state) = shard.active() else { continue };
            let image = self.metadata.image();
            for (name, entry) in &state.groups {
                // An offset from before the topic became a copy is replaced by the source's.
                let is_own = |it: &CommittedOffset| {
                    it.has_moved(&image)
                        || it.origin != Origin::Copied
                            && !image.mirrors.state(it.topic_id).is_mirrored()
                };
                let own = entry
                    .offsets
                    .iter()
                    .filter(|it| topics.contains(&it.2.topic_id) && is_own(it.2));
                found.extend(
                    own.map(|(_, index, it)| (Arc::clone(name), it.topic_id, index, it.offset)),
                );
            }
        }
        found
    }

    /// The mirror topics in which a group has committed here.
    pub(crate) fn moved_topics(&self, group: &str) -> Result<BTreeSet<Uuid>, GroupError> {
        let shard = self.shard_of(group)?;
        let state = shard.active()?;
        let moved = state
            .groups
            .get(group)
            .map(|it| moved(&self.metadata.image(), &it.offsets));
        Ok(moved.unwrap_or_default())
    }

    /// Whether a group has members here.
    pub(crate) fn has_members(&self, group: &str) -> Result<bool, GroupError> {
        let shard = self.shard_of(group)?;
        Ok(shard
            .active()?
            .groups
            .get(group)
            .is_some_and(|it| !it.group.is_empty()))
    }

    /// The loaded partitions of `__consumer_offsets`, and their groups that have offsets in one of
    /// these mirror topics without having moved here.
    pub(crate) fn unmoved_groups(&self, topics: &BTreeSet<Uuid>) -> Unmoved {
        let mut found = Unmoved::default();
        for shard in self.shards() {
            let Ok(state) = shard.active() else { continue };
            found.shards.insert(shard.partition());
            for (name, entry) in &state.groups {
                let has = |is_copy: bool| {
                    entry.offsets.iter().any(|(.., it)| {
                        (it.origin == Origin::Copied) == is_copy && topics.contains(&it.topic_id)
                    })
                };
                if moved(&self.metadata.image(), &entry.offsets).is_empty() {
                    found.copied.extend(has(true).then(|| Arc::clone(name)));
                    found.former.extend(has(false).then(|| Arc::clone(name)));
                }
            }
        }
        found
    }
}

/// Whether this cluster takes the topic over from a source that mirrors it too.
fn is_switching(image: &MetadataImage, topic_id: Uuid) -> bool {
    let mirror = image
        .mirrors
        .topic(topic_id)
        .and_then(|it| image.mirrors.get(&it.mirror));
    has_role(image, topic_id, Role::TakingOver)
        && mirror.is_some_and(|it| of_pair(image, it).is_some())
}

fn own_topics(offsets: &GroupOffsets) -> BTreeSet<Uuid> {
    let own = offsets.iter().filter(|it| it.2.origin != Origin::Copied);
    own.map(|it| it.2.topic_id).collect()
}

fn copy_of(source: &SourceOffset, now_ms: i64) -> CommittedOffset {
    let partition = source.topic.partition(source.partition);
    let epoch = partition.map(|it| it.leader_epoch);
    CommittedOffset {
        offset: source.offset,
        // Java's consumer reads nothing while its committed epoch is above the leader's.
        leader_epoch: source.leader_epoch.filter(|it| Some(*it) < epoch),
        metadata: source.metadata.as_str().into(),
        commit_timestamp_ms: now_ms,
        expire_timestamp_ms: None,
        topic_id: source.topic.id,
        origin: Origin::Copied,
        loss_epoch: partition
            .and_then(|it| it.last_lost_end())
            .map_or(0, |it| it.leader_epoch),
    }
}

fn merge(
    image: &MetadataImage,
    ours: &GroupOffsets,
    source: &[SourceOffset],
    now_ms: i64,
) -> Merge {
    let mut merge = Merge::default();
    for it in source
        .iter()
        .filter(|it| has_role(image, it.topic.id, Role::Copy))
    {
        let topic = Arc::clone(&it.topic.name);
        let partition = it.partition;
        let committed = copy_of(it, now_ms);
        let is_equal = |present: &CommittedOffset| {
            committed
                == CommittedOffset {
                    commit_timestamp_ms: now_ms,
                    ..present.clone()
                }
        };
        match ours.get(&topic, partition) {
            Some(present) if present.has_moved(image) => {
                if present.offset < it.offset {
                    merge.overtaken.push(TopicPartition::new(topic, partition));
                }
            }
            _ if ours.is_in_flight(&topic, partition) => merge.is_busy = true,
            Some(present) if is_equal(present) => {}
            _ => merge.new.push(Pending {
                topic,
                partition,
                committed,
            }),
        }
    }
    merge
}

/// The copies that the source no longer has. A group that has moved keeps them: in the source they
/// have merely expired.
fn gone(
    image: &MetadataImage,
    ours: &GroupOffsets,
    source: &[SourceOffset],
    complete: &BTreeSet<Uuid>,
    has_our_offsets: bool,
) -> Vec<TopicPartition> {
    if !moved(image, ours).is_empty() {
        return Vec::new();
    }
    let present: BTreeSet<_> = source
        .iter()
        .map(|it| (it.topic.id, it.partition))
        .collect();
    let gone = ours.iter().filter(|(topic, partition, it)| {
        (it.origin == Origin::Copied || has_our_offsets)
            && complete.contains(&it.topic_id)
            && has_role(image, it.topic_id, Role::Copy)
            && !present.contains(&(it.topic_id, *partition))
            && !ours.is_in_flight(topic, *partition)
    });
    let gone = gone.map(|(topic, partition, _)| TopicPartition::new(Arc::clone(topic), partition));
    gone.take(delete::TOMBSTONES_MAX).collect()
}

/// Whether an empty group has had members since its last offset was copied. It has moved, although
/// it has not committed: some clients commit nothing while they get no record.
fn has_run_on_copies(group: &AnyGroup, offsets: &GroupOffsets) -> bool {
    let OffsetsAge::SinceEmpty(left_ms) = group.offsets_age() else {
        return false;
    };
    let copies = offsets.iter().filter(|it| it.2.origin == Origin::Copied);
    let last_copied_ms = copies.map(|it| it.2.commit_timestamp_ms).max();
    last_copied_ms.is_some_and(|it| it < left_ms)
}

fn moved(image: &MetadataImage, offsets: &GroupOffsets) -> BTreeSet<Uuid> {
    let moved = offsets.iter().filter(|(.., it)| it.has_moved(image));
    moved.map(|(.., it)| it.topic_id).collect()
}
