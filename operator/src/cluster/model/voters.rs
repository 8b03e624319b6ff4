//! Chooses the voters of the metadata quorum, and the next change of them. Pure.
//!
//! Controller-only nodes vote if there are any. Otherwise three brokers vote, or one in a smaller
//! cluster: two voters are no better than one, because both would be needed.
//!
//! Invariants:
//! - A node has the role `controller` before it gets a vote, and as long as it may have one.
//! - No vote is removed while a wanted voter lacks one.

use std::collections::BTreeSet;

use super::roster::{Node, Roster};
use crate::{brokers::Quorum, crd::warnings::Warning};

/// The most controller-only nodes that vote. Further ones are observers.
const VOTERS_MAX: usize = 5;

/// The facts about the present voters, as node ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Votes {
    /// The initial voters.
    pub initial: BTreeSet<usize>,
    /// The nodes that were or should become voters when the operator last looked.
    pub stored: BTreeSet<usize>,
    /// The nodes that have a pod. Another node gets the role `controller` without a restart.
    pub started: BTreeSet<usize>,
    /// The voters, if the quorum has just reported them.
    pub reported: Option<BTreeSet<usize>>,
}

impl Votes {
    fn present(&self) -> &BTreeSet<usize> {
        self.reported.as_ref().unwrap_or(&self.stored)
    }
}

/// The nodes that should vote, and those that do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Voters {
    wanted: BTreeSet<usize>,
    votes: Votes,
}

impl Voters {
    /// The voters of a new cluster.
    pub fn of_new(roster: &Roster) -> Self {
        let votes = Votes::default();
        let wanted = choose(roster, &votes, roster.staying_brokers().len());
        Self { wanted, votes }
    }

    /// The voters of an existing cluster. Leaving brokers count until they have left, so that a
    /// refused scale-down does not shrink the quorum.
    pub fn new(roster: &Roster, votes: Votes) -> Self {
        let wanted = choose(roster, &votes, roster.brokers().count());
        Self { wanted, votes }
    }

    /// The nodes that should vote.
    pub const fn wanted(&self) -> &BTreeSet<usize> {
        &self.wanted
    }

    /// The nodes that vote. There may be too many, unless [`Self::are_confirmed`].
    pub fn present(&self) -> &BTreeSet<usize> {
        self.votes.present()
    }

    /// Whether the quorum itself has reported the present voters.
    pub const fn are_confirmed(&self) -> bool {
        self.votes.reported.is_some()
    }

    /// The present and the wanted voters, ascending.
    pub fn iter(&self) -> impl Iterator<Item = usize> {
        self.wanted.union(self.present()).copied()
    }

    /// Whether a node must start with the role `controller`.
    pub fn contains(&self, id: usize) -> bool {
        self.wanted.contains(&id) || self.may_vote(id)
    }

    /// Whether a node may have a vote now.
    pub fn may_vote(&self, id: usize) -> bool {
        self.present().contains(&id)
    }

    /// Whether the quorum has just reported that this node is no voter.
    pub fn has_no_vote(&self, id: usize) -> bool {
        self.are_confirmed() && !self.may_vote(id)
    }

    /// Whether the quorum has no other voter than this node.
    pub fn is_only(&self, id: usize) -> bool {
        if self.present().is_empty() {
            return self.wanted.iter().eq([&id]);
        }
        self.present().iter().eq([&id])
    }

    /// Whether the operator still has to move the vote of this node.
    pub fn awaits_successor(&self, id: usize) -> bool {
        self.may_vote(id) && !self.wanted.contains(&id)
    }

    /// The nodes that need a vote. The controller takes the vote of a leaving broker, which must
    /// not get it back.
    pub fn missing<'a>(&'a self, roster: &'a Roster) -> impl Iterator<Item = &'a Node> {
        let ids = self.wanted.difference(self.present());
        ids.filter_map(|id| roster.get(*id)).filter(|it| it.stays)
    }

    /// The nodes that must lose their votes.
    pub fn surplus<'a>(&'a self, roster: &'a Roster) -> impl Iterator<Item = &'a Node> {
        roster
            .nodes()
            .iter()
            .filter(|it| self.awaits_successor(it.id))
    }
}

/// The ids of a cluster's initial voters.
pub fn initial(quorum: &Quorum) -> BTreeSet<usize> {
    let voters = quorum.voters.split(',');
    voters
        .filter_map(|voter| voter.split_once('@')?.0.trim().parse().ok())
        .collect()
}

/// The number of voters among this many brokers.
pub const fn count_among(brokers: usize) -> usize {
    if brokers < 3 { 1 } else { 3 }
}

/// The warning for a specification whose single voter is probably not intended.
pub(super) fn warning(roster: &Roster) -> Option<Warning> {
    let brokers = roster.brokers().count();
    let message = "with fewer than three controllers only one votes, and the loss of its volume \
                   loses the metadata: give the controller pool 3 replicas";
    let is_weak = matches!((roster.nodes().len() - brokers, brokers), (1, 3..) | (2, _));
    is_weak.then(|| Warning::new("SingleVoter", message))
}

fn choose(roster: &Roster, votes: &Votes, brokers: usize) -> BTreeSet<usize> {
    let mut candidates = Vec::from_iter(roster.nodes());
    candidates.retain(|it| it.stays && !it.roles.is_broker());
    if let Some(last) = candidates.len().min(VOTERS_MAX).checked_sub(1) {
        let largest_odd = last / 2 * 2 + 1;
        return spread(roster, votes, &candidates, largest_odd);
    }
    // A cluster that began with five voting brokers keeps them.
    let founders = roster
        .brokers()
        .filter(|it| 3 <= brokers && votes.initial.contains(&it.id));
    let count = count_among(brokers).max(founders.count());
    if roster.layout().is_plain() {
        // These ids take the zones in turn, and are the last to leave.
        return roster.brokers().take(count).map(|it| it.id).collect();
    }
    spread(roster, votes, &roster.brokers().collect::<Vec<_>>(), count)
}

/// Takes `count` candidates from as many zones as possible, with the fewest changes.
fn spread(roster: &Roster, votes: &Votes, candidates: &[&Node], count: usize) -> BTreeSet<usize> {
    let zone = |id: usize| roster.layout().target_of(id);
    let mut chosen = BTreeSet::new();
    for _ in 0..count {
        let others = candidates.iter().filter(|it| !chosen.contains(&it.id));
        let best = others.min_by_key(|it| {
            let neighbours = chosen.iter().filter(|id| zone(**id) == zone(it.id));
            (
                !it.stays,
                !it.roles.is_controller(),
                neighbours.count(),
                !votes.present().contains(&it.id),
                !votes.stored.contains(&it.id),
                votes.started.contains(&it.id),
            )
        });
        chosen.extend(best.map(|it| it.id));
    }
    chosen
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::model::{names::Names, pools::Pools};

    fn roster(mut spec: Value) -> Roster {
        spec["storage"] = json!({ "size": "1Gi" });
        let pools = Pools::of(&serde_json::from_value(spec).unwrap());
        Roster::of_new(&Names::new("demo", "default"), &pools, &[])
    }

    fn wanted(spec: Value, present: &[usize]) -> Vec<usize> {
        let initial: BTreeSet<_> = present.iter().copied().collect();
        let votes = Votes {
            reported: Some(initial.clone()),
            initial,
            ..Votes::default()
        };
        Vec::from_iter(Voters::new(&roster(spec), votes).wanted)
    }

    #[test]
    fn three_brokers_vote_where_there_are_so_many_and_otherwise_one() {
        let count = |brokers: usize, initial: &[usize]| {
            wanted(json!({ "replicas": brokers }), initial).len()
        };
        assert_eq!([1, 2, 3, 4, 9].map(|it| count(it, &[0])), [1, 1, 3, 3, 3]);
        assert_eq!([1, 2, 3, 5].map(|it| count(it, &[0, 1, 2])), [1, 1, 3, 3]);
        assert_eq!([3, 5].map(|it| count(it, &[0, 1, 2, 3, 4])), [3, 5]);
    }

    #[test]
    fn an_odd_number_of_controllers_votes_in_place_of_the_brokers() {
        for (replicas, count) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (8, 5)] {
            let pool = json!({ "name": "q", "roles": ["controller"], "replicas": replicas });
            let chosen = wanted(json!({ "replicas": 3, "pools": [pool] }), &[0, 1, 2]);
            assert_eq!(chosen, (100..100 + count).collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_vote_moves_only_for_another_zone_and_only_to_a_pool_with_the_role() {
        let with = |zone: &str, roles: &[&str]| {
            let pool = json!({ "name": "p", "roles": roles, "replicas": 2, "zones": [zone] });
            wanted(
                json!({ "replicas": 4, "zones": ["x", "y"], "pools": [pool] }),
                &[1, 2, 3],
            )
        };
        assert_eq!(with("x", &["broker", "controller"]), [1, 2, 3]);
        assert_eq!(with("z", &["broker", "controller"]), [1, 2, 100]);
        assert_eq!(with("z", &["broker"]), [1, 2, 3]);
    }

    #[test]
    fn brokers_without_a_pod_are_chosen_before_those_that_would_have_to_restart() {
        let roster = roster(json!({ "replicas": 3, "pools": [{ "name": "p", "replicas": 3 }] }));
        let votes = Votes {
            started: [0, 1, 2].into(),
            ..Votes::default()
        };
        assert_eq!(Voters::new(&roster, votes).wanted, [100, 101, 102].into());
    }

    #[test]
    fn a_single_voter_is_a_warning_unless_the_whole_cluster_is_small() {
        let warns = |(brokers, controllers): (usize, usize)| {
            let pool = json!({ "name": "q", "roles": ["controller"], "replicas": controllers });
            warning(&roster(json!({ "replicas": brokers, "pools": [pool] }))).is_some()
        };
        assert_eq!([(3, 1), (3, 2), (1, 2)].map(warns), [true; 3]);
        assert_eq!([(1, 1), (3, 0), (3, 3)].map(warns), [false; 3]);
    }

    #[test]
    fn initial_voters_are_read_from_what_brokers_were_told() {
        let quorum = Quorum {
            cluster_id: "c".to_owned(),
            voters: "0@a:9093:x,12@b:9093:y".to_owned(),
        };
        assert_eq!(initial(&quorum), [0, 12].into());
    }
}
