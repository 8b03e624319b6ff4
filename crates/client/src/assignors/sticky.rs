//! Assigns partitions evenly, with as few changes as possible (KIP-54, KIP-429, KIP-792).
//!
//! Members keep their partitions, if they still subscribe to the topic and no other member claims
//! them with a later generation. Free partitions go to the member with the fewest. Then partitions
//! move from members with more to members with fewer, directly or through other members, until the
//! assignment is as even as possible.
//!
//! A cooperative group does this in two steps. First a partition that moves is assigned to nobody,
//! so that its owner gives it up, and the other members continue to read. The next rebalance
//! assigns it to its new owner.

use std::collections::{BTreeMap, BTreeSet};

use super::{Assignments, Demand, Member};
use crate::TopicPartition;

/// The name of the eager protocol: all members stop reading at every rebalance.
pub const NAME: &str = "sticky";

/// The name of the cooperative protocol: only the partitions that move stop.
pub const COOPERATIVE_NAME: &str = "cooperative-sticky";

/// Assigns all partitions.
pub fn assign(demand: &Demand) -> Assignments {
    let mut assignments = still_owned(demand);
    let taken: BTreeSet<TopicPartition> = assignments.values().flatten().cloned().collect();
    let wanted = demand.wanted_topics();
    let all = wanted
        .into_iter()
        .flat_map(|topic| demand.partitions(topic));
    for partition in all.filter(|partition| !taken.contains(partition)) {
        let taker = least(demand, &assignments, &partition.topic);
        if let Some(assigned) = taker.and_then(|id| assignments.get_mut(&id)) {
            assigned.insert(partition);
        }
    }
    even_out(demand, &mut assignments);
    assignments
}

/// Like [`assign`], but leaves out each moving partition until its owner has given it up.
pub fn assign_cooperatively(demand: &Demand) -> Assignments {
    let mut assignments = assign(demand);
    let owners: BTreeMap<&TopicPartition, &str> = demand
        .members
        .iter()
        .flat_map(|(id, member)| member.owned.iter().map(|owned| (owned, id.as_str())))
        .collect();
    for (id, assigned) in &mut assignments {
        let own = demand.members.get(id).map(|member| &member.owned);
        assigned.retain(|partition| {
            let is_own = own.is_some_and(|own| own.contains(partition));
            is_own || !owners.contains_key(partition)
        });
    }
    assignments
}

/// The partitions that each member may keep: they exist, and it still subscribes to them. If
/// several members claim a partition, the latest generation wins. After a tie nobody keeps it.
fn still_owned(demand: &Demand) -> Assignments {
    let mut claims: BTreeMap<&TopicPartition, Vec<(&str, &Member)>> = BTreeMap::new();
    for (id, member) in &demand.members {
        let exists = |TopicPartition { topic, partition }: &&TopicPartition| {
            let count = demand.topics.get(&**topic);
            count.is_some_and(|count| partition < count)
        };
        let wanted = |partition: &&TopicPartition| member.topics.contains(&*partition.topic);
        for partition in member.owned.iter().filter(exists).filter(wanted) {
            claims.entry(partition).or_default().push((id, member));
        }
    }
    let mut assignments = demand.nobody_has_any();
    for (partition, claims) in claims {
        let latest = claims.iter().map(|(_, member)| member.generation).max();
        let mut winners = claims
            .iter()
            .filter(|(_, member)| Some(member.generation) == latest);
        if let (Some((id, _)), None) = (winners.next(), winners.next())
            && let Some(assigned) = assignments.get_mut(*id)
        {
            assigned.insert(partition.clone());
        }
    }
    assignments
}

/// The member with the fewest partitions among the subscribers of the topic.
fn least(demand: &Demand, assignments: &Assignments, topic: &str) -> Option<String> {
    let takers = assignments
        .iter()
        .filter(|(id, _)| wants(demand, id, topic));
    let least = takers.min_by_key(|(_, assigned)| assigned.len());
    least.map(|(id, _)| id.clone())
}

fn wants(demand: &Demand, id: &str, topic: &str) -> bool {
    let member = demand.members.get(id);
    member.is_some_and(|member| member.topics.contains(topic))
}

/// Moves partitions until no move improves the balance. Each round lowers the sum of the squared
/// partition counts, so the loop ends. At the end that sum is minimal.
fn even_out(demand: &Demand, assignments: &mut Assignments) {
    while let Some(moves) = next_moves(demand, assignments) {
        for Move {
            from,
            to,
            partition,
        } in moves
        {
            if let Some(assigned) = assignments.get_mut(&from) {
                assigned.remove(&partition);
            }
            if let Some(assigned) = assignments.get_mut(&to) {
                assigned.insert(partition);
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Move {
    from: String,
    to: String,
    partition: TopicPartition,
}

/// The next moves that improve the balance: from one member to another that has at least two fewer
/// partitions. If the two share no topic, the chain passes through other members. Each of these
/// takes a partition of one topic and gives away a partition of another.
fn next_moves(demand: &Demand, assignments: &Assignments) -> Option<Vec<Move>> {
    let fewest = assignments.values().map(BTreeSet::len).min()?;
    let mut fullest: Vec<_> = assignments
        .iter()
        .filter(|(_, assigned)| fewest + 1 < assigned.len())
        .collect();
    fullest.sort_by_key(|(_, assigned)| std::cmp::Reverse(assigned.len()));
    let mut shortest: Option<Vec<Move>> = None;
    for (from, _) in fullest {
        let moves = moves_from(demand, assignments, from);
        match (&shortest, moves) {
            (_, Some(moves)) if moves.len() == 1 => return Some(moves),
            (Some(shortest), Some(moves)) if shortest.len() <= moves.len() => {}
            (_, None) => {}
            (_, moves) => shortest = moves,
        }
    }
    shortest
}

/// The shortest chain of moves from that member to one that has at least two fewer.
fn moves_from(demand: &Demand, assignments: &Assignments, from: &str) -> Option<Vec<Move>> {
    let count = |id: &str| assignments.get(id).map_or(0, BTreeSet::len);
    // For each reachable member: the member that gives it a partition, and the topic.
    let mut givers: BTreeMap<&str, (&str, &str)> = BTreeMap::new();
    let mut seen_topics = BTreeSet::new();
    let mut reached = vec![from];
    while !reached.is_empty() {
        let mut next = Vec::new();
        for giver in reached {
            for topic in topics_to_give(demand, assignments, giver) {
                if !seen_topics.insert(topic) {
                    continue;
                }
                for (taker, member) in &demand.members {
                    let is_new = taker != from && !givers.contains_key(taker.as_str());
                    if is_new && member.topics.contains(topic) {
                        givers.insert(taker, (giver, topic));
                        next.push(taker.as_str());
                    }
                }
            }
        }
        let least = next.iter().copied().min_by_key(|id| count(id));
        if let Some(to) = least.filter(|id| count(id) + 1 < count(from)) {
            return chain(demand, assignments, &givers, to);
        }
        reached = next;
    }
    None
}

/// The topics of a member's partitions. Topics with a newly assigned partition come first.
fn topics_to_give<'a>(demand: &Demand, assignments: &'a Assignments, giver: &str) -> Vec<&'a str> {
    let had = demand.members.get(giver).map(|member| &member.owned);
    let mut topics: BTreeMap<&str, bool> = BTreeMap::new();
    for partition in assignments.get(giver).into_iter().flatten() {
        let is_new = had.is_some_and(|had| !had.contains(partition));
        *topics.entry(&partition.topic).or_default() |= is_new;
    }
    let mut topics: Vec<_> = topics.into_iter().collect();
    topics.sort_by_key(|(_, has_new)| !has_new);
    topics.into_iter().map(|(topic, _)| topic).collect()
}

/// The chain of moves that ends at `to`. Each move prefers a partition that the giver did not own
/// before, and then one that the taker owned before.
fn chain<'a>(
    demand: &Demand,
    assignments: &Assignments,
    givers: &BTreeMap<&'a str, (&'a str, &'a str)>,
    mut to: &'a str,
) -> Option<Vec<Move>> {
    let had = |id: &str, partition: &TopicPartition| {
        let member = demand.members.get(id);
        member.is_some_and(|member| member.owned.contains(partition))
    };
    let mut moves = Vec::new();
    while let Some((from, topic)) = givers.get(to) {
        let partition = assignments
            .get(*from)?
            .iter()
            .filter(|partition| &*partition.topic == *topic)
            .min_by_key(|partition| (had(from, partition), !had(to, partition)))?;
        moves.push(Move {
            from: (*from).to_owned(),
            to: to.to_owned(),
            partition: partition.clone(),
        });
        to = from;
    }
    Some(moves)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::assignors::test_support::{assert_complete, by_chance, demand, shown};

    /// Records `assignments` as the partitions that the members own in `generation`.
    fn remember(demand: &mut Demand, assignments: &Assignments, generation: i32) {
        for (id, assigned) in assignments {
            if let Some(member) = demand.members.get_mut(id) {
                member.owned.clone_from(assigned);
                member.generation = generation;
            }
        }
    }

    /// Asserts that no partition could move to a member that has at least two fewer.
    fn assert_even(demand: &Demand, assignments: &Assignments) {
        for (id, assigned) in assignments {
            for TopicPartition { topic, .. } in assigned {
                let mut takers = assignments
                    .iter()
                    .filter(|(id, _)| wants(demand, id, topic));
                let is_even = takers.all(|(_, other)| assigned.len() <= other.len() + 1);
                assert!(
                    is_even,
                    "{id} has too much of {topic}: {demand:?} {assignments:?}"
                );
            }
        }
    }

    /// How many partitions changed their owner.
    fn moves(before: &Assignments, after: &Assignments) -> usize {
        let had = |id: &str, partition: &TopicPartition| {
            before.get(id).is_some_and(|had| had.contains(partition))
        };
        let each = after.iter();
        each.map(|(id, assigned)| assigned.iter().filter(|it| !had(id, it)).count())
            .sum()
    }

    #[test]
    fn who_comes_gets_its_share_and_nothing_else_moves() {
        let all: &[&str] = &["a"];
        let mut demand = demand(&[("a", 9)], &[("m1", all), ("m2", all)]);
        let before = assign(&demand);
        remember(&mut demand, &before, 1);
        let newcomer = Member {
            topics: ["a".to_owned()].into(),
            generation: -1,
            ..Member::default()
        };
        demand.members.insert("m3".to_owned(), newcomer);
        let after = assign(&demand);
        assert_complete(&demand, &after);
        assert_eq!(moves(&before, &after), 3);
        assert_eq!(after["m3"].len(), 3);
    }

    #[test]
    fn of_who_goes_the_others_take_over_and_keep_their_own() {
        let all: &[&str] = &["a"];
        let mut demand = demand(&[("a", 9)], &[("m1", all), ("m2", all), ("m3", all)]);
        let before = assign(&demand);
        remember(&mut demand, &before, 1);
        demand.members.remove("m2");
        let after = assign(&demand);
        assert_complete(&demand, &after);
        assert_eq!(moves(&before, &after), 3);
    }

    #[test]
    fn what_two_have_not_in_common_goes_by_a_third() {
        // m1 has too many partitions of a. m3 subscribes only to b, and m2 to both.
        let members: &[(&str, &[&str])] = &[("m1", &["a"]), ("m2", &["a", "b"]), ("m3", &["b"])];
        let mut demand = demand(&[("a", 5), ("b", 2)], members);
        let had = [
            ("m1", "a", 0..3),
            ("m2", "a", 3..5),
            ("m2", "b", 0..1),
            ("m3", "b", 1..2),
        ];
        for (id, topic, indices) in had {
            let member = demand.members.get_mut(id).unwrap();
            member
                .owned
                .extend(indices.map(|index| TopicPartition::new(topic, index)));
            member.generation = 1;
        }
        let expected = ["m1: a-0 a-1 a-2", "m2: a-3 a-4", "m3: b-0 b-1"];
        assert_eq!(shown(&assign(&demand)), expected);
        demand.topics.insert("a".to_owned(), 7);
        let after = assign(&demand);
        assert_complete(&demand, &after);
        let sizes = ["m1", "m2", "m3"].map(|id| after[id].len());
        assert_eq!(sizes, [4, 3, 2]);
    }

    #[test]
    fn of_two_who_claim_a_partition_the_later_generation_keeps_it() {
        let all: &[&str] = &["a"];
        let mut demand = demand(&[("a", 2)], &[("m1", all), ("m2", all)]);
        let claim: Assignments = [("m1", [0, 1]), ("m2", [1, 0])]
            .into_iter()
            .map(|(id, owned)| {
                let owned = owned.map(|index| TopicPartition::new("a", index));
                (id.to_owned(), owned.into())
            })
            .collect();
        remember(&mut demand, &claim, 1);
        demand.members.get_mut("m2").unwrap().generation = 2;
        assert_eq!(still_owned(&demand)["m2"].len(), 2);
        assert_complete(&demand, &assign(&demand));
    }

    #[test]
    fn cooperatively_what_moves_is_first_given_up() {
        let all: &[&str] = &["a"];
        let mut demand = demand(&[("a", 4)], &[("m1", all)]);
        let before = assign(&demand);
        remember(&mut demand, &before, 1);
        demand.members.insert(
            "m2".to_owned(),
            Member {
                topics: ["a".to_owned()].into(),
                generation: -1,
                ..Member::default()
            },
        );
        let first = assign_cooperatively(&demand);
        assert_eq!((first["m1"].len(), first["m2"].len()), (2, 0));
        remember(&mut demand, &first, 2);
        let second = assign_cooperatively(&demand);
        assert_complete(&demand, &second);
        assert_eq!(first["m1"], second["m1"]);
        assert_eq!(shown(&second).len(), 2);
    }

    #[test]
    fn every_demand_is_met_evenly_and_a_second_time_nothing_moves() {
        for seed in 0..500 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut demand = by_chance(&mut random);
            let first = assign(&demand);
            assert_complete(&demand, &first);
            assert_even(&demand, &first);
            remember(&mut demand, &first, 1);
            assert_eq!(assign(&demand), first, "{demand:?}");
            assert_eq!(assign_cooperatively(&demand), first, "{demand:?}");
            // Members leave and join.
            if random.bool() {
                demand.members.pop_first();
            }
            let mut newcomers = by_chance(&mut random).members.into_iter();
            demand.members.extend(
                newcomers
                    .next()
                    .map(|(_, member)| ("new".to_owned(), member)),
            );
            if demand.members.is_empty() {
                continue;
            }
            let second = assign(&demand);
            assert_complete(&demand, &second);
            assert_even(&demand, &second);
            // Two steps are enough for a cooperative group.
            let withheld = assign_cooperatively(&demand);
            remember(&mut demand, &withheld, 2);
            let settled = assign_cooperatively(&demand);
            assert_complete(&demand, &settled);
            assert_even(&demand, &settled);
        }
    }
}
