//! Decides the fate of each selected topic of the source.
//!
//! **Invariant:** an existing topic becomes a copy only if the source has fenced it and then
//! promoted its own copy of it, which leaves equal logs. A copy replaces another topic only if
//! that has never had a record.

use odradek_metadata::{
    TopicImage,
    mirror::{Change, TopicState},
};
use odradek_protocol::messages::mirror::{MirrorProblem, promotion, state};
use uuid::Uuid;

use super::{
    findings::problem,
    observation::{DIVERGED, EXISTS, RETIRED, SourceTopic, SourceTopics, Stored},
};

#[derive(Debug, PartialEq, Eq)]
pub enum Fate {
    /// It gets a copy here.
    Create,
    /// It has a copy here.
    Follow,
    /// Its copy here is promoted, so it should get no more records.
    Replaced,
    /// It is the source's copy of our topic.
    Outgoing,
    /// It has taken over in a planned switch, and our topic with this id becomes its copy.
    Reverse(Uuid),
    /// Its name is taken here.
    Skip(MirrorProblem),
}

pub fn fate(stored: &Stored, name: &str, source: &SourceTopic) -> Fate {
    let own = stored.topic(name);
    if own.is_some_and(|it| it.record.state.is_mirrored()) {
        return Fate::Follow;
    }
    // This holds even if our topic is deleted: the standby must not bring it back.
    if source
        .as_copy
        .as_ref()
        .is_some_and(|it| it.state != state::PROMOTED)
    {
        return Fate::Outgoing;
    }
    let Some(local) = stored.image.topic(name) else {
        if stored.mirror.has_retired(name, source.id) {
            return Fate::Skip(problem(
                RETIRED,
                "its copy was promoted and then deleted here; exclude it from the mirror, or copy \
                 it again with `odradek mirror recopy`",
            ));
        }
        return Fate::Create;
    };
    let is_fenced = stored.image.mirrors.topic(local.id).is_some_and(|it| {
        it.state == TopicState::Fenced && it.fenced_by == stored.mirror.source_cluster_id
    });
    let promoted = source
        .as_copy
        .as_ref()
        .filter(|it| it.source_topic_id == local.id);
    match promoted.map(|it| it.promotion) {
        Some(promotion::FENCED) if is_fenced => Fate::Reverse(local.id),
        // After a switch back, the source shows its earlier promotion until it has turned round.
        Some(promotion::FENCED) | None if own.is_some() => Fate::Replaced,
        Some(_) => Fate::Skip(problem(
            DIVERGED,
            "the source has promoted its copy without a planned switch, so this topic may have \
             records that the source lacks; save them with `odradek mirror export`, then use \
             `odradek mirror recopy`",
        )),
        None => Fate::Skip(problem(
            EXISTS,
            "a topic with this name already exists here, and a mirror replaces only one that never \
             had a record; exclude it from the mirror, or delete it here if you need none of its \
             records",
        )),
    }
}

/// Stands for the cluster that takes over, while a mirror makes sure that a topic has no record.
pub const BLANK_FENCE: &str = "(this one)";

/// The topic here that the copy of `source` may replace, if its leaders show that it has no record.
/// Two clusters that mirror each other must not both give up an empty topic.
pub fn replaceable<'a>(
    stored: &'a Stored,
    name: &str,
    source: &SourceTopic,
) -> Option<&'a TopicImage> {
    let local = stored.image.topic(name)?;
    let is_ordinary = stored.image.mirrors.topic(local.id).is_none_or(|it| {
        it.generation == 0 && (it.state == TopicState::Writable || it.fenced_by == BLANK_FENCE)
    });
    let is_original = source.peer.is_none()
        || source
            .partitions
            .iter()
            .any(|it| Some(0) < it.high_watermark);
    let is_taken = matches!(fate(stored, name, source), Fate::Skip(it) if it.reason == EXISTS);
    (stored.has_level_31() && is_taken && is_ordinary && is_original).then_some(local)
}

/// The change after which our ACLs and quotas follow a source that has taken over with them.
pub fn shared_access(stored: &Stored, found: &SourceTopics) -> Option<Change> {
    let mut taken = found
        .iter()
        .filter(|(name, source)| match fate(stored, name, source) {
            Fate::Reverse(_) => true,
            Fate::Skip(problem) => problem.reason == DIVERGED,
            _ => false,
        });
    let peer = taken
        .next()?
        .1
        .peer
        .as_ref()
        .filter(|it| it.acls || it.quotas)?;
    stored.has_level_31().then(|| Change::ShareAccess {
        mirror: stored.mirror.name.clone(),
        acls: peer.acls,
        quotas: peer.quotas,
        excluded_principals: peer.excluded_principals.clone(),
    })
}
