//! Decides what a mirror does with each selected topic of its source cluster: create a read-only
//! copy, keep copying, reverse the direction after a failover, or skip it. No I/O.
//!
//! Two clusters can mirror each other. In a *planned switch*, the standby *fences* a topic in the
//! active cluster (makes it read-only), copies the rest, and *promotes* its copy (makes it
//! writable). The fenced topic then becomes the copy.
//!
//! **Invariant:** an existing topic becomes a copy only after such a switch, which leaves equal
//! logs. A new copy replaces an existing topic only if that has never had a record.

use std::sync::Arc;

use odradek_metadata::{
    TopicImage,
    mirror::{TopicState, ownership::Role},
};
use odradek_protocol::messages::mirror::{MirrorProblem, MirrorStatus, promotion, state};
use uuid::Uuid;

use super::{
    findings::problem,
    observation::{
        DIVERGED, DRILL, EXISTS, RETIRED, SourceTopic, SourceTopics, Standing, StoredMirror,
    },
    ownership::{role_of, standing},
};

/// The mirror's action for one source topic.
#[derive(Debug, PartialEq, Eq)]
pub enum TopicAction {
    /// Create a copy in this cluster.
    Create,
    /// Keep the existing copy up to date.
    Follow,
    /// Do nothing: our copy is promoted, so the source topic should get no more records.
    Replaced,
    /// Do nothing: the source topic is itself a copy of our topic.
    Outgoing,
    /// The source topic has taken over in a planned switch. Our topic with this id becomes its
    /// copy.
    Reverse(Uuid),
    /// Do not copy it, and report this problem. Usually a topic here has the same name.
    Skip(MirrorProblem),
}

/// Marks the `topics` that the source has from its own mirrors. `mirrors` is `None` unless the
/// source is an Odradek.
pub fn mark_copies(
    stored: &StoredMirror,
    topics: &mut SourceTopics,
    mirrors: Option<Vec<MirrorStatus>>,
) {
    let is_odradek = mirrors.is_some();
    let mut mirrors = mirrors.unwrap_or_default();
    for mirror in &mirrors {
        for copy in &mirror.topics {
            if let Some(topic) = topics
                .get_mut(&copy.name)
                .filter(|it| it.id == copy.topic_id)
            {
                topic.is_mirrored = copy.state != state::PROMOTED;
                topic.as_copy = stored.is_peer(mirror).then(|| copy.clone());
            }
        }
    }
    mirrors.retain(|it| stored.is_peer(it));
    let standing = standing(stored, &mirrors);
    let peers = Arc::from(mirrors);
    for topic in topics.values_mut() {
        topic.is_odradek = is_odradek;
        topic.peers = Arc::clone(&peers);
        topic.standing = standing;
    }
}

/// Chooses the action for the source topic `name`.
pub fn topic_action(stored: &StoredMirror, name: &str, source: &SourceTopic) -> TopicAction {
    let own = stored.topic(name);
    if own.is_some_and(|it| it.record.state.is_mirrored()) {
        return TopicAction::Follow;
    }
    // This holds even if our topic is deleted: the standby must not bring it back.
    if source.is_outgoing() {
        return TopicAction::Outgoing;
    }
    if source.as_copy.as_ref().map(role_of) == Some(Role::Drill) {
        return TopicAction::Skip(problem(
            DRILL,
            "the source has promoted its copy for a drill; end that with `odradek mirror recopy` \
             in the source",
        ));
    }
    let Some(local) = stored.image.topic(name) else {
        if stored.mirror.has_retired(name, source.id) {
            return TopicAction::Skip(problem(
                RETIRED,
                "its copy was promoted and then deleted here; exclude it from the mirror, or copy \
                 it again with `odradek mirror recopy`",
            ));
        }
        if deleted_original(stored, source).is_some() && !stored.awaits_recopy(name) {
            return TopicAction::Skip(problem(
                RETIRED,
                "it was deleted here, and the source has promoted its copy without a planned \
                 switch; after a drill, delete it there too, and after a failover, use `odradek \
                 mirror recopy`",
            ));
        }
        let is_unclaimed = source.as_copy.is_none() && !source.is_used();
        if is_unclaimed && source.standing == Standing::Active {
            return TopicAction::Skip(problem(
                "TopicOnlyOnStandby",
                "it has no record, and a copy would be read-only on the active cluster; delete it \
                 in the source, and create it here if you need it",
            ));
        }
        if source.standing == Standing::Arriving {
            return TopicAction::Skip(problem(
                "SwitchInProgress",
                "it waits until the source has turned its old topics into copies; if that takes \
                 long, check the mirror there",
            ));
        }
        return TopicAction::Create;
    };
    let is_fenced = stored.image.mirrors.topic(local.id).is_some_and(|it| {
        it.state == TopicState::Fenced && it.fenced_by == stored.mirror.source_cluster_id
    });
    let promoted = source
        .as_copy
        .as_ref()
        .filter(|it| it.source_topic_id == local.id);
    match promoted.map(|it| it.promotion) {
        Some(promotion::FENCED) if is_fenced => TopicAction::Reverse(local.id),
        // After a switch back, the source shows its earlier promotion until it has reversed too.
        Some(promotion::FENCED) | None if own.is_some() => TopicAction::Replaced,
        Some(_) => TopicAction::Skip(problem(
            DIVERGED,
            "the source has promoted its copy without a planned switch, so this topic may have \
             records that the source lacks; after a drill, use `odradek mirror recopy` in the \
             source; if the clients have moved there, save the records with `odradek mirror \
             export`, then use `odradek mirror recopy` here",
        )),
        None => TopicAction::Skip(problem(
            EXISTS,
            "a topic with this name already exists here, and a mirror replaces only one that never \
             had a record; exclude it from the mirror, or delete it here if you need none of its \
             records",
        )),
    }
}

/// The value of `fenced_by`, in place of a cluster id, while a mirror keeps a local topic read-only
/// to check that it has never had a record.
pub const BLANK_FENCE: &str = "(this one)";

/// The topic here that the copy of `source` may replace, if its leaders show that it has no record.
/// Of two clusters that mirror each other, the active one never gives up a topic.
pub fn replaceable<'a>(
    stored: &'a StoredMirror,
    found: &SourceTopics,
    name: &str,
) -> Option<&'a TopicImage> {
    let source = found.get(name)?;
    let local = stored.image.topic(name)?;
    let is_ordinary = stored.image.mirrors.topic(local.id).is_none_or(|it| {
        it.generation == 0 && (it.state == TopicState::Writable || it.fenced_by == BLANK_FENCE)
    });
    let is_original = !source.is_odradek
        || source.standing == Standing::Unpaired && stored.has_copies()
        || source.is_used();
    let is_in_the_way =
        matches!(topic_action(stored, name, source), TopicAction::Skip(it) if it.reason == EXISTS);
    // After a promotion, the name may have been given to a new topic on purpose.
    let is_in_the_way = is_in_the_way
        && !stored.mirror.has_retired(name, source.id)
        && (deleted_original(stored, source).is_none() || stored.awaits_recopy(name));
    let is_replaceable = is_in_the_way && is_ordinary;
    let has_clients = matches!(source.standing, Standing::Arriving | Standing::Active);
    (is_replaceable && is_original && !has_clients).then_some(local)
}

/// The id of our original, if the source has promoted its copy without a planned switch, and
/// the original is gone.
fn deleted_original(stored: &StoredMirror, source: &SourceTopic) -> Option<Uuid> {
    let copy = source.as_copy.as_ref().filter(|_| !source.is_outgoing())?;
    let id = copy.source_topic_id;
    (copy.promotion != promotion::FENCED && stored.image.topic_by_id(id).is_none()).then_some(id)
}
