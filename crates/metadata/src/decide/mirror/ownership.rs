//! Reads and changes the [ownership](crate::mirror::ownership) of topics and rules.
//!
//! It is stored in the mirror's ledger. A topic without an entry is in its first term, and its
//! record decides its role.

use uuid::Uuid;

use super::{
    Decision,
    ledger::entry,
    lookup::{self, outdated},
};
use crate::{
    image::MetadataImage,
    mirror::{
        MirrorRecord, PromotionMode,
        ownership::{Ownership, Pair, Role},
    },
    records::Record,
};

const PAIR: &str = "pair";

fn claim_key(topic_id: Uuid) -> String {
    format!("claimed {topic_id}")
}

/// `None` for a topic that no mirror of this cluster copies or has promoted.
pub fn of_topic(image: &MetadataImage, topic_id: Uuid) -> Option<Ownership> {
    let record = image
        .mirrors
        .topic(topic_id)
        .filter(|it| !it.mirror.is_empty())?;
    let Ownership { term, role } = stored(image, &record.mirror, topic_id);
    let mode = record.promotion.as_ref().map(|it| it.mode);
    let role = match (record.state.is_mirrored(), role) {
        (true, Role::Yielding) | (false, Role::Drill | Role::TakingOver | Role::Owner) => role,
        (true, _) => Role::Copy,
        (false, _) if mode == Some(PromotionMode::Fenced) => Role::Owner,
        (false, _) => Role::Claim,
    };
    Some(Ownership { term, role })
}

/// Whether this cluster has that role in the topic.
pub fn has_role(image: &MetadataImage, topic_id: Uuid, role: Role) -> bool {
    of_topic(image, topic_id).is_some_and(|it| it.role == role)
}

/// `None` unless the source has been seen to mirror this cluster too.
pub fn of_pair(image: &MetadataImage, mirror: &MirrorRecord) -> Option<Pair> {
    let term = image
        .mirrors
        .ledger_entry(&mirror.name, PAIR)?
        .parse()
        .ok()?;
    Some(pair_in_term(image, mirror, term))
}

/// The owner that the pair has in `term`.
pub fn pair_in_term(image: &MetadataImage, mirror: &MirrorRecord, term: i64) -> Pair {
    let our_id = image.cluster_id.as_deref().unwrap_or_default();
    Pair::in_term(term, our_id, &mirror.source_cluster_id)
}

/// The sum of the high watermarks that our topic had when we first saw the claim of `claimant`.
pub fn end_at_claim(
    image: &MetadataImage,
    mirror: &str,
    topic_id: Uuid,
    claimant: Uuid,
) -> Option<i64> {
    let value = image.mirrors.ledger_entry(mirror, &claim_key(topic_id))?;
    value.strip_prefix(&format!("{claimant} "))?.parse().ok()
}

pub(super) fn note_claim(
    image: &MetadataImage,
    mirror: &str,
    topic_id: Uuid,
    claimant: Uuid,
    end: i64,
) -> Decision {
    lookup::mirror(image, mirror)?;
    lookup::topic(image, topic_id)?;
    let is_new = end_at_claim(image, mirror, topic_id, claimant).is_none();
    let note = || {
        entry(
            mirror,
            claim_key(topic_id),
            Some(format!("{claimant} {end}")),
        )
    };
    Ok(Vec::from_iter(is_new.then(note)))
}

pub(super) fn raise_pair_term(image: &MetadataImage, mirror: &str, term: i64) -> Decision {
    let present = of_pair(image, lookup::mirror(image, mirror)?);
    let is_higher = present.map_or(0, |it| it.term) < term;
    let raised = || entry(mirror, PAIR.to_owned(), Some(term.to_string()));
    Ok(Vec::from_iter(is_higher.then(raised)))
}

pub(super) fn replace(
    image: &MetadataImage,
    topic_id: Uuid,
    seen: &Ownership,
    next: &Ownership,
) -> Decision {
    let present = of_topic(image, topic_id);
    match image.mirrors.topic(topic_id) {
        Some(_) if present.as_ref() == Some(next) => Ok(Vec::new()),
        Some(topic) if present.as_ref() == Some(seen) && seen.term <= next.term => {
            Ok(Vec::from_iter(set(image, &topic.mirror, topic_id, next)))
        }
        _ => Err(outdated("The owner")),
    }
}

/// Begins the next term of a topic in a planned switch.
pub(super) fn next_term(image: &MetadataImage, mirror: &str, topic_id: Uuid, role: Role) -> Record {
    let term = of_topic(image, topic_id).unwrap_or_default().term + 1;
    let value = Ownership { term, role }.to_string();
    entry(mirror, Ownership::key(topic_id), Some(value))
}

/// The entry for the start of a promotion. A disaster during a drill makes its claim a real one.
pub(super) fn of_start(
    image: &MetadataImage,
    mirror: &str,
    topic_id: Uuid,
    mode: PromotionMode,
    is_drill: bool,
) -> Option<Record> {
    let Ownership { term, role } = stored(image, mirror, topic_id);
    let is_copy = image.mirrors.state(topic_id).is_mirrored();
    let is_forced = mode == PromotionMode::Forced;
    let role = match role {
        _ if is_drill && is_copy => Role::Drill,
        Role::Drill if !is_drill && (is_copy || is_forced) => Role::Copy,
        role => role,
    };
    set(image, mirror, topic_id, &Ownership { term, role })
}

/// The entries of a topic that is deleted.
pub(super) fn forget(image: &MetadataImage, mirror: &str, topic_id: Uuid) -> Vec<Record> {
    let keys = [Ownership::key(topic_id), claim_key(topic_id)].into_iter();
    let keys = keys.filter(|it| image.mirrors.in_ledger(mirror, it));
    keys.map(|key| entry(mirror, key, None)).collect()
}

fn stored(image: &MetadataImage, mirror: &str, topic_id: Uuid) -> Ownership {
    let value = image
        .mirrors
        .ledger_entry(mirror, &Ownership::key(topic_id));
    value.and_then(Ownership::parse).unwrap_or_default()
}

fn set(image: &MetadataImage, mirror: &str, topic_id: Uuid, next: &Ownership) -> Option<Record> {
    (stored(image, mirror, topic_id) != *next)
        .then(|| entry(mirror, Ownership::key(topic_id), Some(next.to_string())))
}
