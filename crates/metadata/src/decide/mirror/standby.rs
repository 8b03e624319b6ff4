//! The source's side of a planned switch: its topics become read-only, and then copies.
//!
//! **Invariant:** a topic is fenced for one cluster at a time, so two standbys cannot both take
//! over. Only a mirror of that cluster turns it into a copy.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::{
    Decision,
    lookup::{self, edited, invalid, outdated},
    ownership,
    partitions::{facts, next_epochs},
};
use crate::{
    image::MetadataImage,
    mirror::{MirrorTopicRecord, TopicState, ownership::Role},
};

const CLUSTER_ID_BYTES_MAX: usize = 200;

pub(super) fn fence(image: &MetadataImage, topic_ids: &[Uuid], cluster_id: &str) -> Decision {
    if CLUSTER_ID_BYTES_MAX < cluster_id.len() {
        return Err(invalid("The cluster id is too long."));
    }
    let mut records = Vec::new();
    for id in topic_ids.iter().collect::<BTreeSet<_>>() {
        let topic = lookup::topic(image, *id)?;
        let present = record_of(image, *id);
        let name = &topic.name;
        let other = &present.fenced_by;
        match present.state {
            _ if topic.is_internal() => {
                return Err(invalid(format!(
                    "The internal topic {name} cannot be read-only."
                )));
            }
            TopicState::Copying | TopicState::Draining => {
                return Err(invalid(format!(
                    "Topic '{name}' is itself a copy. Promote it first, or stop the producers at \
                     its origin and promote without a fence."
                )));
            }
            TopicState::Writable if !other.is_empty() && other == cluster_id => {
                return Err(invalid(format!(
                    "Somebody has removed the fence of '{name}' in the source, so its producers \
                     may run. Cancel this promotion, and start it again if you still want it."
                )));
            }
            TopicState::Writable => records.extend(next_epochs(topic)),
            // A cluster may take over the fence of a person.
            TopicState::Fenced if other.is_empty() => {}
            TopicState::Fenced if other == cluster_id || cluster_id.is_empty() => continue,
            TopicState::Fenced => {
                return Err(invalid(format!(
                    "The cluster {other} takes over the topic '{name}'. Cancel its promotion first."
                )));
            }
        }
        records.extend(edited(&present, |it| {
            it.state = TopicState::Fenced;
            cluster_id.clone_into(&mut it.fenced_by);
        }));
    }
    Ok(records)
}

pub(super) fn unfence(image: &MetadataImage, topic_ids: &[Uuid], cluster_id: &str) -> Decision {
    let mut records = Vec::new();
    for id in topic_ids.iter().collect::<BTreeSet<_>>() {
        let topic = lookup::topic(image, *id)?;
        let present = record_of(image, *id);
        let is_person = cluster_id.is_empty();
        if present.state.is_mirrored() && is_person {
            let name = &topic.name;
            return Err(invalid(format!(
                "Topic '{name}' is a copy. Promote it to write to it."
            )));
        }
        let is_own = !is_person && present.fenced_by == cluster_id;
        let lifts = present.state == TopicState::Fenced && (is_person || is_own);
        if lifts {
            records.extend(next_epochs(topic));
        }
        records.extend(edited(&present, |it| {
            if lifts {
                it.state = TopicState::Writable;
            }
            // After a person's request the id stays, so that the promotion cannot fence again.
            if is_own {
                it.fenced_by = String::new();
            }
        }));
    }
    Ok(records)
}

pub(super) fn reverse(
    image: &MetadataImage,
    mirror: &str,
    topic_id: Uuid,
    source_topic_id: Uuid,
) -> Decision {
    let mirror = lookup::running_mirror(image, mirror)?;
    let topic = lookup::topic(image, topic_id)?;
    let present = record_of(image, topic_id);
    let has_source = present.mirror == mirror.name && present.source_topic_id == source_topic_id;
    if present.state.is_mirrored() && has_source {
        return Ok(Vec::new());
    }
    let is_for_source = ["", &mirror.source_cluster_id].contains(&present.fenced_by.as_str());
    if present.state != TopicState::Fenced || !is_for_source {
        return Err(outdated("The fence"));
    }
    let copy = MirrorTopicRecord {
        topic_id,
        state: TopicState::Copying,
        mirror: mirror.name.clone(),
        source_topic_id,
        generation: present.generation + 1,
        ..MirrorTopicRecord::default()
    };
    let mut records: Vec<_> = next_epochs(topic).chain([copy.into()]).collect();
    records.push(ownership::next_term(
        image,
        &mirror.name,
        topic_id,
        Role::Yielding,
    ));
    // The mirror that has brought the topic here must not copy it again once it is deleted.
    if present.is_promoted()
        && present.mirror != mirror.name
        && let Some(former) = image.mirrors.get(&present.mirror)
    {
        let source = present.source_topic_id;
        records.extend(edited(&**former, |it| it.retire(&topic.name, source)));
    }
    for index in 0..topic.partitions.len() as i32 {
        // The log is the original. But the new source may have compacted since its promotion, which
        // can be long ago, so the continuation gets a second read like any first copy.
        records.extend(edited(&facts(image, (topic_id, index)), |it| {
            it.caught_up_ms = 0;
            it.is_verified = false;
            it.is_complete = true;
        }));
    }
    Ok(records)
}

fn record_of(image: &MetadataImage, topic_id: Uuid) -> MirrorTopicRecord {
    let ordinary = || MirrorTopicRecord {
        topic_id,
        ..Default::default()
    };
    image
        .mirrors
        .topic(topic_id)
        .map_or_else(ordinary, |it| (**it).clone())
}
