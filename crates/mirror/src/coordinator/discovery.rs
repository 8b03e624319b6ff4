//! Decides the fate of each selected topic of the source.
//!
//! **Invariant:** an existing topic becomes a copy only if the source has fenced it and then
//! promoted its own copy of it, which leaves equal logs. No other topic is touched.

use odradek_metadata::mirror::TopicState;
use odradek_protocol::messages::mirror::{MirrorProblem, promotion, state};
use uuid::Uuid;

use super::{
    findings::problem,
    observation::{DIVERGED, SourceTopic, Stored},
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
            "TopicExists",
            "a topic with this name already exists here, and a mirror never overwrites one; \
             exclude it from the mirror, or delete it here if you need none of its records",
        )),
    }
}
