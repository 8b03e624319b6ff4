//! Stores in this cluster the committed offsets that one group has in a mirror's source cluster. It
//! also reports why they are not final yet, for example because the group still has members there.
//!
//! A consumer group gets the source's offsets, even beyond our high watermark. A share group's
//! start offsets only rise, and never beyond our high watermark.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_coordinator::group::GroupError;
use odradek_protocol::Uuid;

use super::{
    Groups, Mirror,
    ends::is_any_ahead,
    read::{Offsets, Reversed, SourceGroup},
};
use crate::coordinator::{
    Coordinator,
    offsets::copied::{Late, SourceOffset},
    share_offsets::ShareOffsets,
};

pub(super) const HAS_MEMBERS: &str =
    "has members in the source; stop them, and start them in this cluster";
pub(super) const IS_AHEAD: &str = "has read further than the copy reaches; wait for the mirror";
const IS_UNSTABLE: &str = "has offsets in an open transaction in the source; wait for its end";
const IS_BUSY: &str = "has offsets that are still being written here; wait a moment";
const IS_LOST: &str = "has offsets in a partition whose copy has stopped; see the topic's problems";
pub(super) const IS_OVERTAKEN: &str = "has committed offsets here, but has read further in the \
    source; delete the group in the cluster whose offsets are wrong";

/// By topic: why the offsets are not final. Each text continues "the group ...".
pub(super) type Unsettled = BTreeMap<Arc<str>, &'static str>;

impl Groups {
    /// Stores the offsets in the `unchanged` topics, which the source has neither deleted nor
    /// re-created.
    pub(super) async fn store(
        &self,
        mirror: &Mirror,
        group: &SourceGroup,
        offsets: &Offsets,
        unchanged: &BTreeSet<Uuid>,
    ) -> Result<Unsettled, GroupError> {
        let image = self.metadata.image();
        let mut unsettled: Unsettled = all(offsets.unstable.iter().cloned(), IS_UNSTABLE);
        // After a divergence, the same offset means another record here.
        let (usable, lost): (Vec<_>, Vec<_>) = offsets.stable.iter().cloned().partition(|it| {
            unchanged.contains(&it.topic.id)
                && image.mirrors.failure(it.topic.id, it.partition).is_none()
        });
        unsettled.extend(all(
            lost.iter().map(|it| Arc::clone(&it.topic.name)),
            IS_LOST,
        ));
        let stored = if group.is_share_group() {
            self.copy_start_offsets(mirror, group, usable).await
        } else {
            let none = BTreeSet::new();
            let complete = if unsettled.is_empty() {
                unchanged
            } else {
                &none
            };
            let is_reverse_mirrored = mirror.reverse_groups.lock().matches(group.name());
            let overtaken = self
                .coordinator
                .copy_offsets(group.name(), &usable, complete, is_reverse_mirrored)
                .await;
            overtaken.map(|it| all(it.into_iter().map(|it| it.topic), IS_OVERTAKEN))
        };
        unsettled.extend(match stored {
            Err(GroupError::Busy) => all(offsets.topics(), IS_BUSY),
            stored => stored?,
        });
        if group.has_members() {
            let mut read = offsets.topics();
            read.retain(|it| unsettled.get(it) != Some(&IS_OVERTAKEN));
            unsettled.extend(all(read, HAS_MEMBERS));
        }
        Ok(unsettled)
    }

    /// Takes the offsets in promoted (writable) topics out of `offsets`, and applies a consumer
    /// group's later commits in the source to them. Returns a note for the status if the group
    /// still reads there.
    pub(super) async fn follow_promoted(
        &self,
        mirror: &Mirror,
        group: &SourceGroup,
        offsets: &mut Offsets,
        unchanged: &BTreeSet<Uuid>,
        reversed: Option<&Reversed>,
    ) -> Option<String> {
        let image = self.metadata.image();
        let name = group.name();
        let now: Vec<_> = offsets
            .stable
            .iter()
            .map(|it| (it.topic.id, it.partition, it.offset))
            .collect();
        let mut promoted = offsets.take_promoted(&image);
        let reversed = reversed?;
        promoted.retain(|it| unchanged.contains(&it.topic.id) && !group.is_share_group());
        promoted.retain(|it| !reversed.drilled.contains(&it.topic.id));
        let mut late = Late::default();
        if !promoted.is_empty() {
            let shard = Coordinator::partition_of(&image, name)?.partition;
            let changed_topics = mirror.commits.lock().changed_topics(shard, name, &now);
            let known_topics = mirror.commits.lock().known_topics(name, &now);
            late = self
                .coordinator
                .follow_promoted(
                    name,
                    &promoted,
                    &changed_topics,
                    &known_topics,
                    &reversed.copies,
                )
                .await
                .ok()?;
        }
        if !now.is_empty() {
            mirror.commits.lock().note(name, &now, &late.own_topics);
        }
        let why = if late.is_overtaken {
            "has read a promoted topic further in the source than here, so it gets records again"
        } else if late.has_followed {
            "still reads a promoted topic in the source; keep the mirror until it has started here"
        } else {
            return None;
        };
        Some(format!("the group {:.255} {why}", group.name()))
    }

    /// The topics in which the members of a share group have got further here than in the source.
    pub(super) async fn shared_further_here(
        &self,
        group: &SourceGroup,
        source: &Offsets,
    ) -> Vec<Arc<str>> {
        if !group.is_share_group() {
            return Vec::new();
        }
        let shares = ShareOffsets {
            groups: &self.coordinator,
            states: &self.share_states,
        };
        let partitions = source.stable.iter().map(|it| (it.topic.id, it.partition));
        let ours = shares
            .read(group.name(), &partitions.collect::<Vec<_>>())
            .await;
        let further = source.stable.iter().zip(ours).filter(|(theirs, ours)| {
            let ours = ours.as_ref();
            ours.is_ok_and(|it| 0 <= it.0.leader_epoch && Some(theirs.offset) < it.0.start_offset)
        });
        further.map(|it| Arc::clone(&it.0.topic.name)).collect()
    }

    /// A start offset goes back only if it is still the last copy. Otherwise the group has moved.
    async fn copy_start_offsets(
        &self,
        mirror: &Mirror,
        of_source: &SourceGroup,
        mut source: Vec<SourceOffset>,
    ) -> Result<Unsettled, GroupError> {
        let group = of_source.name();
        let mut unsettled = Unsettled::new();
        if self.coordinator.has_members(group)? {
            return Ok(unsettled);
        }
        let shares = ShareOffsets {
            groups: &self.coordinator,
            states: &self.share_states,
        };
        let partitions: Vec<_> = source
            .iter()
            .map(|it| (it.topic.id, it.partition))
            .collect();
        let ends = self.high_watermarks(&source).await;
        skip_finished(of_source, &mut source, &ends).await?;
        let is_behind = is_any_ahead(&self.source(mirror), &source, &ends)
            .await
            .unwrap_or(true);
        let present = shares.read(group, &partitions).await;
        let image = self.metadata.image();
        let last_copies = mirror.start_offsets.lock().get(group).cloned();
        let has_forgotten = last_copies.is_none();
        let last_copies = last_copies.unwrap_or_default();
        let mut copies = BTreeMap::new();
        let mut changed = Vec::new();
        for ((it, end), present) in source.iter().zip(ends).zip(present) {
            let summary = present.map_err(|_| GroupError::Busy)?.0;
            let present = summary.start_offset;
            let key = (it.topic.id, it.partition);
            let is_copy = present == Some(it.offset) || present == last_copies.get(&key).copied()
                // No member has fetched here since the offset was set.
                || has_forgotten && summary.leader_epoch < 0;
            let raised = end
                .map(|end| end.min(it.offset))
                .filter(|it| present < Some(*it));
            let lowered = Some(it.offset).filter(|it| is_copy && Some(*it) < present);
            let wanted = raised.or(lowered);
            copies.extend(
                wanted
                    .or_else(|| present.filter(|_| is_copy))
                    .map(|it| (key, it)),
            );
            if is_behind && wanted.or(present) < Some(it.offset) {
                unsettled.insert(Arc::clone(&it.topic.name), IS_AHEAD);
            }
            if image.mirrors.state(it.topic.id).is_mirrored() {
                changed.extend(wanted.map(|offset| (key, offset)));
            }
        }
        if !changed.is_empty()
            && shares
                .reset(group, changed)
                .await?
                .iter()
                .any(|it| it.1.is_err())
        {
            return Err(GroupError::Busy);
        }
        mirror.start_offsets.lock().insert(group.to_owned(), copies);
        Ok(unsettled)
    }
}

/// Raises the start offsets to our `ends` where the group has no lag. Kafka stores a start offset
/// only with the acknowledgement after the one that has moved it. The lag is read after the ends,
/// so it covers all records below them.
async fn skip_finished(
    group: &SourceGroup,
    offsets: &mut [SourceOffset],
    ends: &[Option<i64>],
) -> Result<(), GroupError> {
    if offsets
        .iter()
        .zip(ends)
        .all(|(it, end)| *end <= Some(it.offset))
    {
        return Ok(());
    }
    let finished = group.finished().await.map_err(|_| GroupError::Busy)?;
    for (it, end) in offsets.iter_mut().zip(ends) {
        if finished.contains(&(it.topic.name.to_string(), it.partition)) {
            it.offset = it.offset.max(end.unwrap_or(0));
        }
    }
    Ok(())
}

fn all(topics: impl IntoIterator<Item = Arc<str>>, why: &'static str) -> Unsettled {
    topics.into_iter().map(|topic| (topic, why)).collect()
}
