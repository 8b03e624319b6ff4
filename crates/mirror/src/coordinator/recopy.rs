//! The safety checks of `odradek mirror recopy`, which deletes a local topic so that its mirror
//! copies it again from the source cluster.
//!
//! **Invariant:** a topic is deleted only if it has failed or diverged, or if it was promoted (made
//! writable) and has got no record since, while the source accepts writes. A fresh status must show
//! that the source has the topic.

use crate::Selection;
use odradek_protocol::messages::mirror::{MirrorStatus, MirrorTopicStatus, state};
use uuid::Uuid;

use super::observation::{DIVERGED, LATE_WRITES, RECREATED, UNFENCED};

/// Why the topic with this id must stay, given a fresh status.
pub fn obstacle(mirror: &MirrorStatus, topic_id: Uuid) -> Option<&'static str> {
    let Some(topic) = mirror.topics.iter().find(|it| it.topic_id == topic_id) else {
        return Some("The mirror does not see this topic in the source");
    };
    let has = |reason| topic.problems.iter().any(|it| it.reason == reason);
    let has_ends = topic.partitions.iter().any(|it| 0 <= it.source_end_offset);
    let selection = Selection::new(&mirror.spec.topics, &mirror.spec.excluded_topics);
    let is_taken_back = (has(LATE_WRITES) || has(UNFENCED)) && is_unused(topic);
    if topic.state != state::FAILED && !has(DIVERGED) && !is_taken_back {
        Some("The topic has neither failed nor diverged, or is being promoted")
    } else if !selection.is_ok_and(|it| it.matches(&topic.name)) {
        Some("The mirror no longer selects the topic")
    } else if !has_ends && !has(DIVERGED) && !has(RECREATED) {
        Some("The source does not show the topic now")
    } else {
        None
    }
}

/// Whether a promoted topic is known to have got no record since its promotion. A forced
/// promotion writes a marker for each transaction that it aborts.
pub(super) fn is_unused(topic: &MirrorTopicStatus) -> bool {
    let mut partitions = topic.partitions.iter();
    partitions.all(|it| it.end_offset == it.promoted_offset + it.aborted.len() as i64)
}

/// Whether committed offsets in this topic would point to the same records in a new copy.
pub fn keeps_offsets(mirror: &MirrorStatus, topic_id: Uuid) -> bool {
    let topic = mirror.topics.iter().filter(|it| it.topic_id == topic_id);
    let mut reasons = topic
        .flat_map(|it| &it.problems)
        .map(|it| it.reason.as_str());
    !reasons.any(|it| [DIVERGED, RECREATED].contains(&it))
}
