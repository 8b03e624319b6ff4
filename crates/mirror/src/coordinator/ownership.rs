//! Brings the stored [ownership](odradek_metadata::mirror::ownership) in line with that of a source
//! which mirrors this cluster too. No I/O.
//!
//! The *peers* are the source's mirrors of this cluster, as its metadata describes them.
//!
//! **Invariants:**
//! - The rules that name no topic change their owner with the last topic.
//! - A claim counts for the old owner until that has a copy, so it changes nothing there.

use std::{
    cell::{LazyCell, OnceCell},
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use odradek_metadata::{
    TopicImage,
    decide::mirror::{
        ownership::{end_at_claim, has_role, of_pair, of_topic, pair_in_term},
        recopy,
    },
    mirror::{
        Change, Takeover,
        ownership::{Ownership, Pair, Role},
    },
};
use odradek_protocol::messages::mirror::{MirrorStatus, MirrorTopicStatus, promotion, state};
use uuid::Uuid;

use super::observation::{Standing, StoredMirror, Topic};
use crate::Selection;

/// The topics of the peers.
struct Theirs<'a> {
    topics: BTreeMap<&'a str, &'a MirrorTopicStatus>,
    peers: &'a [MirrorStatus],
    selections: OnceCell<Vec<Selection>>,
}

impl<'a> Theirs<'a> {
    fn of(peers: &'a [MirrorStatus]) -> Self {
        let topics = peers.iter().flat_map(|it| &it.topics);
        Self {
            topics: topics.map(|it| (it.name.as_str(), it)).collect(),
            peers,
            selections: OnceCell::new(),
        }
    }

    fn selects(&self, name: &str) -> bool {
        let compile =
            |it: &MirrorStatus| Selection::new(&it.spec.topics, &it.spec.excluded_topics).ok();
        let selections = self
            .selections
            .get_or_init(|| self.peers.iter().filter_map(compile).collect());
        selections.iter().any(|it| it.copies_topic(name))
    }

    fn copy_of(&self, topic: &TopicImage) -> Option<&'a MirrorTopicStatus> {
        let found = self.topics.get(&*topic.name).copied();
        found.filter(|it| it.source_topic_id == topic.id && it.state != state::PROMOTED)
    }

    /// The ownership of our `topic`, given what the source says of it.
    fn next(&self, topic: Topic<'_>, Ownership { term, role }: Ownership) -> Ownership {
        let original = self.topics.get(topic.name());
        let original = original.filter(|it| it.topic_id == topic.record.source_topic_id);
        // The broker that has answered may not know of the promotion yet.
        let has_taken_over = |it: &&MirrorTopicStatus| {
            let is_current = it.term == 0 || term <= it.term;
            is_current && !matches!(role_of(it), Role::Copy | Role::TakingOver)
        };
        match (role, self.copy_of(topic.image)) {
            (Role::Claim | Role::Drill, Some(_)) => Ownership {
                term: term + 1,
                role: Role::Owner,
            },
            (Role::TakingOver | Role::Owner, Some(copy)) => Ownership {
                term: term.max(copy.term),
                role,
            },
            (Role::Yielding, _) if original.is_some_and(|it| !has_taken_over(it)) => {
                Ownership { term, role }
            }
            (Role::Yielding | Role::Copy, _) => Ownership {
                term: term.max(original.map_or(0, |it| it.term)),
                role: Role::Copy,
            },
            _ => Ownership { term, role },
        }
    }
}

/// The role of the source in one of its topics.
pub fn role_of(topic: &MirrorTopicStatus) -> Role {
    let of_record = match (topic.state, topic.promotion) {
        (state::PROMOTED, promotion::FENCED) => Role::Owner,
        (state::PROMOTED, _) => Role::Claim,
        _ => Role::Copy,
    };
    Role::from_number(topic.role).unwrap_or(of_record)
}

/// The owner of the rules that name no topic. At first it is the cluster with more topics. Later a
/// cluster takes them over with the last topic. It gives them away only if it has no topic left
/// that the other selects, because a copy that is missing there may be on its way.
///
/// The takeovers of the topics `finished` count as ended.
fn pair(stored: &StoredMirror, peers: &[MirrorStatus], finished: &BTreeSet<Uuid>) -> Option<Pair> {
    let image = &*stored.image;
    let present = of_pair(image, &stored.mirror);
    if peers.is_empty() {
        return present;
    }
    let known = peers
        .iter()
        .map(|it| it.term)
        .chain(present.map(|it| it.term));
    let term = known.max().unwrap_or(0);
    let in_term = |term| pair_in_term(image, &stored.mirror, term);
    let theirs = Theirs::of(peers);
    let counts = count_topics(stored, &theirs, finished);
    let has_original = || {
        let mut own = image
            .topics
            .iter()
            .filter(|it| !image.mirrors.state(it.id).is_mirrored());
        own.any(|it| theirs.selects(&it.name))
    };
    let is_ours = match counts {
        _ if 0 < term && counts.has_taken_over && counts.theirs == 0 => true,
        Counts {
            ours: 0,
            theirs: 1..,
            ..
        } if 0 < term && in_term(term).is_ours && !has_original() => false,
        _ if 0 < term => return Some(in_term(term)),
        Counts {
            ours: 0, theirs: 0, ..
        } => return None,
        Counts { ours, theirs, .. } if ours == theirs => in_term(1).is_ours,
        Counts { ours, theirs, .. } => theirs < ours,
    };
    let term = term.max(1);
    [term, term + 1]
        .map(in_term)
        .into_iter()
        .find(|it| it.is_ours == is_ours)
}

/// The place of this cluster in the pair.
pub fn standing(stored: &StoredMirror, peers: &[MirrorStatus]) -> Standing {
    if peers.is_empty() {
        return Standing::Unpaired;
    }
    let topics = stored.topics();
    let has = |it: &Topic<'_>, role| has_role(&stored.image, it.image.id, role);
    let theirs = Theirs::of(peers);
    let is_arriving = |it: &Topic<'_>| has(it, Role::TakingOver) && theirs.selects(it.name());
    let has_claim = topics.iter().any(|it| has(it, Role::Claim));
    if has_claim || pair(stored, peers, &BTreeSet::new()).is_some_and(|it| it.is_ours) {
        Standing::Active
    } else if !stored.has_copies() && topics.iter().any(is_arriving) {
        Standing::Arriving
    } else {
        Standing::Standby
    }
}

/// The numbers of mirrored topics that this cluster and the source own.
#[derive(Clone, Copy)]
struct Counts {
    ours: usize,
    theirs: usize,
    /// Whether one of ours was the source's before.
    has_taken_over: bool,
}

/// A topic that is being handed over counts for its old owner, unless no mirror would copy it back
/// there.
fn count_topics(stored: &StoredMirror, theirs: &Theirs<'_>, finished: &BTreeSet<Uuid>) -> Counts {
    let image = &stored.image;
    let source = &stored.mirror.source_cluster_id;
    let siblings = image
        .mirrors
        .iter()
        .filter(|it| it.source_cluster_id == *source);
    let siblings: Vec<_> = siblings
        .filter_map(|it| StoredMirror::find(Arc::clone(image), &it.name))
        .collect();
    let selections =
        LazyCell::new(|| Vec::from_iter(siblings.iter().filter_map(|it| it.selection().ok())));
    let is_left = |role: Role, is_selected: &dyn Fn() -> bool| match role {
        Role::Copy | Role::Yielding => true,
        Role::Claim | Role::Drill | Role::TakingOver => is_selected(),
        Role::Owner => false,
    };
    let role = |topic: Topic<'_>| {
        let present = of_topic(image, topic.image.id).unwrap_or_default();
        if finished.contains(&topic.image.id) {
            Role::Owner
        } else {
            theirs.next(topic, present).role
        }
    };
    let topics = || siblings.iter().flat_map(StoredMirror::topics);
    let of_source = topics().filter(|it| is_left(role(*it), &|| theirs.selects(it.name())));
    let recopies = siblings
        .iter()
        .map(|it| recopy::count(image, &it.mirror.name));
    let ours = theirs.topics.values().filter(|it| {
        let is_accepted = role_of(it).is_claim()
            && siblings
                .iter()
                .any(|ours| ours.topic(&it.name).is_some_and(Topic::is_copy));
        !is_accepted
            && is_left(role_of(it), &|| {
                selections.iter().any(|ours| ours.copies_topic(&it.name))
            })
    });
    Counts {
        ours: ours.count(),
        theirs: of_source.count() + recopies.sum::<usize>(),
        has_taken_over: topics()
            .any(|it| role(it) == Role::Owner && theirs.copy_of(it.image).is_some()),
    }
}

/// The changes that are due. They belong in one entry.
pub fn changes(stored: &StoredMirror, peers: &[MirrorStatus]) -> Vec<Change> {
    let image = &*stored.image;
    let mirror = || stored.mirror.name.clone();
    let theirs = Theirs::of(peers);
    let mut changes = Vec::new();
    let claimed = theirs
        .topics
        .values()
        .filter(|it| role_of(it) == Role::Claim);
    let mut given_up: BTreeSet<_> = claimed.map(|it| it.name.as_str()).collect();
    given_up.retain(|it| stored.awaits_recopy(it));
    for topic in stored.topics() {
        let topic_id = topic.image.id;
        let seen = of_topic(image, topic_id).unwrap_or_default();
        let next = theirs.next(topic, seen.clone());
        if (seen.role, next.role) == (Role::Yielding, Role::Copy) {
            given_up.insert(topic.name());
        }
        if seen != next {
            changes.push(Change::SetOwnership {
                topic_id,
                seen,
                next,
            });
        }
    }
    let present = of_pair(image, &stored.mirror);
    let moved = pair(stored, peers, &BTreeSet::new()).filter(|it| Some(*it) != present);
    changes.extend(moved.map(|it| Change::RaisePairTerm {
        mirror: mirror(),
        term: it.term,
    }));
    let is_complete = present.is_some_and(|it| it.is_ours) && moved.is_some_and(|it| !it.is_ours);
    if is_complete && let Ok(ours) = stored.selection() {
        let names = image.acls.iter().map(|it| &*it.0.name);
        let absent = names.filter(|it| image.topic(it).is_none());
        given_up.extend(absent.filter(|it| ours.copies_topic(it) && theirs.selects(it)));
    }
    let peer = peers
        .iter()
        .map(|it| &it.spec)
        .find(|it| it.acls || it.quotas);
    let is_due = is_complete || !given_up.is_empty();
    changes.extend(peer.filter(|_| is_due).map(|peer| Change::ShareAccess {
        mirror: mirror(),
        takeover: Takeover {
            acls: peer.acls,
            quotas: peer.quotas,
            excluded_principals: peer.excluded_principals.clone(),
            topics: given_up.into_iter().map(str::to_owned).collect(),
            is_complete,
        },
    }));
    changes
}

/// The topics that this cluster is taking over, and that are copies in the source by now.
#[derive(Debug)]
pub struct Takeovers {
    /// The ids of our topics.
    pub topic_ids: Vec<Uuid>,
    /// One entry with these changes ends the takeovers, after the last read of the source.
    pub changes: Vec<Change>,
}

/// A read of the source that begins after `peers` were read finds its last commits and rules.
pub fn takeovers(stored: &StoredMirror, peers: &[MirrorStatus]) -> Takeovers {
    let theirs = Theirs::of(peers);
    let takeover = |topic: Topic<'_>| {
        let topic_id = topic.image.id;
        let seen = of_topic(&stored.image, topic_id).filter(|it| it.role == Role::TakingOver)?;
        let next = Ownership {
            term: seen.term.max(theirs.copy_of(topic.image)?.term),
            role: Role::Owner,
        };
        Some((
            topic_id,
            Change::SetOwnership {
                topic_id,
                seen,
                next,
            },
        ))
    };
    let ends: BTreeMap<_, _> = stored.topics().into_iter().filter_map(takeover).collect();
    let finished: BTreeSet<_> = ends.keys().copied().collect();
    let moved = (!finished.is_empty()).then(|| pair(stored, peers, &finished));
    let raised = moved
        .flatten()
        .filter(|it| it.is_ours)
        .map(|it| Change::RaisePairTerm {
            mirror: stored.mirror.name.clone(),
            term: it.term,
        });
    Takeovers {
        topic_ids: finished.into_iter().collect(),
        changes: ends.into_values().chain(raised).collect(),
    }
}

/// Whether a planned switch waits for the next rounds of the mirrors.
pub fn is_handing_over(stored: &StoredMirror) -> bool {
    let image = &stored.image;
    let mut roles = stored
        .topics()
        .into_iter()
        .filter_map(|it| of_topic(image, it.image.id));
    of_pair(image, &stored.mirror).is_some()
        && roles.any(|it| matches!(it.role, Role::Yielding | Role::TakingOver))
}

/// A topic of this cluster that the source has promoted without a planned switch.
#[derive(Debug, Clone, Copy)]
pub struct Claim<'a> {
    /// Our topic.
    pub topic: &'a TopicImage,
    /// The id of the source's topic.
    pub claimant: Uuid,
    /// The sum of our high watermarks at the promotion, if the source has seen them. Otherwise the
    /// sum when we first saw the claim, if that is noted yet.
    pub end: Option<i64>,
}

/// The claims that a recopy could accept.
pub fn claims<'a>(stored: &'a StoredMirror, peers: &[MirrorStatus]) -> Vec<Claim<'a>> {
    let image = &*stored.image;
    let selection = LazyCell::new(|| stored.selection().unwrap_or_default());
    let claim = |it: &MirrorTopicStatus| {
        let topic = image.topic_by_id(it.source_topic_id)?;
        let is_open = role_of(it) == Role::Claim && selection.copies_topic(&it.name);
        let ends = it.partitions.iter().map(|it| it.promoted_source_offset);
        let seen: Option<i64> = ends
            .map(|end| (it.has_seen_source && 0 <= end).then_some(end))
            .sum();
        let noted = || end_at_claim(image, &stored.mirror.name, topic.id, it.topic_id);
        is_open.then(|| Claim {
            topic,
            claimant: it.topic_id,
            end: seen.or_else(noted),
        })
    };
    peers
        .iter()
        .flat_map(|it| &it.topics)
        .filter_map(claim)
        .collect()
}

/// Why no claim may be accepted: clients still use this cluster, so the promotion may be a drill.
/// `ends` has the present sum of the high watermarks for each of the `claims`.
pub fn obstacle(claims: &[Claim<'_>], ends: &[Option<i64>]) -> Option<String> {
    claims.iter().zip(ends).find_map(|(claim, now)| {
        let name = &claim.topic.name;
        match claim.end.zip(*now) {
            None => Some(format!("The end of {name} is unknown, so nothing is deleted.")),
            Some((then, now)) => (then < now).then(|| format!(
                "{name} has got {} offset(s) here since the source promoted its copy, so clients \
                 may still use this cluster, and nothing is deleted. After a drill, use `odradek \
                 mirror recopy` in the source. After a failover, stop these clients, save the \
                 records with `odradek mirror export`, delete {name} here, and repeat the command.",
                now - then
            )),
        }
    })
}
