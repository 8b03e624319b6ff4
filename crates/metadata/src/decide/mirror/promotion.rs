//! Makes mirror topics writable: a person starts the promotion, the coordinator stops the copying,
//! reads the log ends, and finishes it.
//!
//! **Invariants:**
//! - The topics of a promotion may share transactions. They become writable in one entry.
//! - The noted ends were seen in the current leader epochs, in which nothing is appended.
//! - A changed promotion has a new id, so the steps for the old one are refused.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::{
    Decision,
    lookup::{self, edited, invalid, outdated},
    ownership,
    partitions::{begin_epoch, epoch_above, facts, next_epochs},
};
use crate::{
    decide::Refusal,
    image::MetadataImage,
    mirror::{
        MirrorTopicRecord, Promoted, PromotedTopic, Promotion, PromotionMode, TopicState,
        ownership::Role,
    },
};

/// Only the named topics change, so that a forced promotion never loses records of another topic.
pub(super) fn start(
    image: &MetadataImage,
    mirror: &str,
    topic_ids: &[Uuid],
    mode: PromotionMode,
    is_drill: bool,
    now_ms: i64,
    id: Uuid,
) -> Decision {
    let mut topics = named(image, mirror, topic_ids)?;
    let claim =
        |it: &&MirrorTopicRecord| ownership::of_start(image, mirror, it.topic_id, mode, is_drill);
    let mut records: Vec<_> = topics.iter().filter_map(claim).collect();
    topics.retain(|it| it.state.is_mirrored());
    let first = topics.first().and_then(|it| it.promotion.as_ref());
    let running = first.filter(|it| it.mode == mode);
    if topics
        .iter()
        .all(|it| running.is_some() && it.promotion.as_ref() == running)
    {
        return Ok(records);
    }
    let promotion = Promotion {
        id,
        mode,
        is_stopped: mode == PromotionMode::Forced,
        started_ms: now_ms,
        finished_ms: 0,
    };
    records.extend(change_all(image, &topics, |it| {
        it.state = TopicState::Draining;
        it.promotion = Some(promotion.clone());
        if mode == PromotionMode::Fenced && !it.fences_source {
            it.fences_source = true;
            it.is_fence_unclaimed = true;
        }
    })?);
    Ok(records)
}

pub(super) fn cancel(image: &MetadataImage, mirror: &str, topic_ids: &[Uuid]) -> Decision {
    let topics = named(image, mirror, topic_ids)?;
    if let Some(promoted) = topics.iter().find(|it| it.is_promoted()) {
        let name = &lookup::topic(image, promoted.topic_id)?.name;
        return Err(invalid(format!(
            "Topic '{name}' is already promoted, which cannot be undone."
        )));
    }
    let promotions = topics.iter().filter_map(|it| it.promotion.as_ref());
    let ids: BTreeSet<_> = promotions.map(|it| it.id).collect();
    let topics: Vec<_> = ids.into_iter().flat_map(|id| members(image, id)).collect();
    change_all(image, &topics, |it| {
        it.state = TopicState::Copying;
        it.promotion = None;
    })
}

pub(super) fn fence_removed(image: &MetadataImage, topic_id: Uuid) -> Decision {
    let topic = image
        .mirrors
        .topic(topic_id)
        .filter(|it| it.state == TopicState::Copying);
    let topic = topic.ok_or_else(|| outdated("The promotion"))?;
    Ok(edited(&**topic, |it| {
        it.fences_source = false;
        it.is_fence_unclaimed = false;
    }))
}

pub(super) fn claim_fence(image: &MetadataImage, topic_id: Uuid) -> Decision {
    let topic = image.mirrors.topic(topic_id);
    let topic = topic.filter(|it| it.state == TopicState::Draining && it.fences_source);
    let topic = topic.ok_or_else(|| outdated("The promotion"))?;
    Ok(edited(&**topic, |it| it.is_fence_unclaimed = false))
}

pub(super) fn stop(image: &MetadataImage, id: Uuid, is_stopped: bool) -> Decision {
    let topics = members(image, id);
    let may_change = |it: &MirrorTopicRecord| !it.is_promoted() && (is_stopped || !it.is_forced());
    if !topics.first().copied().is_some_and(may_change) {
        return Err(outdated("The promotion"));
    }
    change_all(image, &topics, |it| {
        if let Some(promotion) = &mut it.promotion {
            promotion.is_stopped = is_stopped;
        }
    })
}

pub(super) fn finish(
    image: &MetadataImage,
    id: Uuid,
    seen: &[PromotedTopic],
    now_ms: i64,
) -> Decision {
    let topics = members(image, id);
    if topics
        .first()
        .ok_or_else(|| outdated("The promotion"))?
        .is_promoted()
    {
        return Ok(Vec::new());
    }
    let seen: BTreeMap<_, _> = seen
        .iter()
        .map(|it| (it.topic_id, &it.partitions))
        .collect();
    let mut records = Vec::new();
    for topic in topics {
        let ends = seen.get(&topic.topic_id).filter(|_| topic.is_stopped());
        records.extend(note_ends(
            image,
            topic,
            ends.ok_or_else(|| outdated("The promotion"))?,
        )?);
        if topic
            .promotion
            .as_ref()
            .is_some_and(|it| it.mode == PromotionMode::Fenced)
        {
            let next = ownership::next_term(image, &topic.mirror, topic.topic_id, Role::TakingOver);
            records.push(next);
        }
        records.extend(edited(topic, |it| {
            it.state = TopicState::Writable;
            if let Some(promotion) = &mut it.promotion {
                promotion.finished_ms = now_ms;
            }
        }));
    }
    Ok(records)
}

fn note_ends(image: &MetadataImage, copy: &MirrorTopicRecord, ends: &[Promoted]) -> Decision {
    let topic = lookup::topic(image, copy.topic_id)?;
    if ends.len() != topic.partitions.len() {
        return Err(outdated("The number of partitions"));
    }
    let mut records = Vec::new();
    for ((index, state), seen) in (0..).zip(&topic.partitions).zip(ends) {
        if seen.leader_epoch != state.leader_epoch.0 {
            return Err(outdated("A leader epoch"));
        }
        let mut partition = facts(image, (topic.id, index));
        let has_failed = partition.failure.take().is_some();
        let is_complete = seen.end == seen.source_end && seen.aborted.is_empty() && !has_failed;
        if !is_complete && !copy.is_forced() {
            return Err(invalid(format!(
                "{}-{index} is not a complete copy, so only a forced promotion can open it.",
                topic.name
            )));
        }
        // A corrupt epoch of the source must not prevent a forced promotion.
        let above_source = epoch_above(seen.source_epoch).unwrap_or(0);
        let leader_epoch = state.leader_epoch.next().0.max(above_source);
        // A copy that has grown since, or that equals its source, has found the lost records again.
        let diverged = partition.diverged.take().filter(|_| copy.is_forced());
        let diverged = diverged.filter(|it| it.start < seen.end && seen.end <= it.end);
        partition.promoted = Some(Promoted {
            leader_epoch,
            diverged_at: diverged.map_or(-1, |it| it.start),
            ..seen.clone()
        });
        records.extend([
            begin_epoch((topic.id, index), state, leader_epoch),
            partition.into(),
        ]);
    }
    Ok(records)
}

/// Edits topics, and begins new epochs where the copying stops or goes on.
fn change_all(
    image: &MetadataImage,
    topics: &[&MirrorTopicRecord],
    edit: impl Fn(&mut MirrorTopicRecord),
) -> Decision {
    let mut records = Vec::new();
    for &present in topics {
        let mut next = present.clone();
        edit(&mut next);
        if next.is_stopped() != present.is_stopped() {
            records.extend(next_epochs(lookup::topic(image, present.topic_id)?));
        }
        if next != *present {
            records.push(next.into());
        }
    }
    Ok(records)
}

fn named<'a>(
    image: &'a MetadataImage,
    mirror: &str,
    topic_ids: &[Uuid],
) -> Result<Vec<&'a MirrorTopicRecord>, Refusal> {
    let mirror = lookup::mirror(image, mirror)?;
    let ids: BTreeSet<_> = topic_ids.iter().collect();
    ids.into_iter()
        .map(|id| lookup::topic_of(image, mirror, *id))
        .collect()
}

fn members(image: &MetadataImage, id: Uuid) -> Vec<&MirrorTopicRecord> {
    let all = image.mirrors.topics().map(|it| &**it);
    all.filter(|topic| topic.promotion.as_ref().is_some_and(|it| it.id == id))
        .collect()
}
