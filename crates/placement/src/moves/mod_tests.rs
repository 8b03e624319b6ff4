use std::collections::{BTreeMap, BTreeSet};

use proptest::{collection::vec, prelude::*, sample::select};

use super::*;
use crate::{Broker, NewPartitions, Placement};

fn hosts(racks: &[Option<&str>]) -> Vec<Host> {
    let host = |(id, rack): (i32, Option<&str>)| Host {
        id,
        rack: rack.map(str::to_owned),
        is_open: true,
    };
    (1..).zip(racks.iter().copied()).map(host).collect()
}

/// The partitions of one topic. Each keeps its number of replicas.
fn topic<'a>(name: &'a str, replicas: &[&[i32]]) -> Vec<Partition<'a>> {
    let partition = |(index, replicas): (i32, &&[i32])| Partition {
        topic: name,
        index,
        replicas: replicas.to_vec(),
        bytes: 1,
        wanted: Some(replicas.len()),
        leader_racks: LeaderRacks::default(),
    };
    (0..).zip(replicas).map(partition).collect()
}

/// The partitions after a plan has been carried out.
fn applied<'a>(partitions: &[Partition<'a>], moves: &[Move<'a>]) -> Vec<Partition<'a>> {
    let mut partitions = partitions.to_vec();
    for it in moves {
        let mut all = partitions.iter_mut();
        let moved = all.find(|known| (known.topic, known.index) == (it.topic, it.index));
        let moved = moved.expect("only partitions that were given");
        assert_eq!(moved.replicas, it.from);
        assert_ne!(it.to, it.from);
        moved.replicas.clone_from(&it.to);
    }
    partitions
}

fn copied(moves: &[Move<'_>]) -> u64 {
    moves.iter().map(Move::copied_bytes).sum()
}

/// How often each open host is among `ids`.
fn tally<'a>(hosts: &[Host], ids: impl Iterator<Item = &'a i32>) -> Vec<usize> {
    let open = hosts.iter().filter(|host| host.is_open);
    let mut counts: BTreeMap<i32, usize> = open.map(|host| (host.id, 0)).collect();
    for id in ids {
        if let Some(count) = counts.get_mut(id) {
            *count += 1;
        }
    }
    counts.into_values().collect()
}

fn difference(counts: &[usize]) -> usize {
    let smallest = counts.iter().min().copied().unwrap_or(0);
    counts.iter().max().map_or(0, |largest| largest - smallest)
}

#[test]
fn a_broker_that_is_to_go_gives_away_what_it_has_and_nothing_else_moves() {
    let partitions = topic("t", &[&[1, 2], &[2, 3], &[3, 1], &[1, 3]]);
    let left: Vec<Host> = hosts(&[None; 4]).into_iter().skip(1).collect();
    let moves = plan(&left, &partitions, Goal::Complete).unwrap();
    let moves: Vec<_> = moves.into_iter().map(|it| (it.index, it.to)).collect();
    // Broker 4 was empty, so it gets the most. Broker 1 led two partitions, which get new leaders.
    // Broker 3 keeps its leadership.
    assert_eq!(moves, [(0, vec![4, 2]), (2, vec![3, 4]), (3, vec![2, 3])]);
}

#[test]
fn a_new_broker_gets_its_share_and_nobody_else_gets_anything() {
    let partitions = topic("t", &[&[1, 2, 3][..]; 12]);
    let hosts = hosts(&[None; 4]);
    let moves = plan(&hosts, &partitions, Goal::Even).unwrap();
    assert_eq!(copied(&moves), 9);
    let after = applied(&partitions, &moves);
    let replicas = after.iter().flat_map(|it| &it.replicas);
    assert_eq!(tally(&hosts, replicas), [9; 4]);
    let leaders = after.iter().map(|it| &it.replicas[0]);
    assert_eq!(tally(&hosts, leaders), [3; 4]);
}

#[test]
fn a_topic_gets_more_replicas_on_other_racks_and_loses_them_again() {
    let racks = [Some("a"), Some("a"), Some("b"), Some("c")];
    let before = topic("t", &[&[1], &[2], &[3], &[4]]);
    let with_factor = |wanted, partitions: &[Partition<'static>]| {
        let mut partitions = partitions.to_vec();
        for partition in &mut partitions {
            partition.wanted = Some(wanted);
        }
        let moves = plan(&hosts(&racks), &partitions, Goal::Complete).unwrap();
        applied(&partitions, &moves)
    };
    let grown = with_factor(3, &before);
    for partition in &grown {
        let used = partition.replicas.iter().map(|id| racks[*id as usize - 1]);
        assert_eq!(used.collect::<BTreeSet<_>>().len(), 3, "{partition:?}");
    }
    assert_eq!(with_factor(1, &grown), with_factor(1, &before));
}

#[test]
fn a_broker_that_is_away_or_cordoned_keeps_what_it_has() {
    let partitions = topic("t", &[&[1, 2], &[1, 2], &[1, 2], &[1, 2]]);
    let mut hosts = hosts(&[None; 4]);
    hosts[0].is_open = false;
    hosts[3].is_open = false;
    let moves = plan(&hosts, &partitions, Goal::Even).unwrap();
    let after = applied(&partitions, &moves);
    assert!(after.iter().all(|it| it.replicas[0] == 1), "{after:?}");
    let replicas = after.iter().flat_map(|it| &it.replicas);
    assert_eq!(tally(&hosts, replicas), [2, 2]);
}

#[test]
fn large_and_small_partitions_are_shared_out() {
    let mut partitions = topic("t", &[&[1][..]; 8]);
    for (partition, bytes) in partitions.iter_mut().zip([100, 1, 100, 1, 100, 1, 100, 1]) {
        partition.bytes = bytes;
    }
    let moves = plan(&hosts(&[None; 2]), &partitions, Goal::Even).unwrap();
    assert_eq!((moves.len(), copied(&moves)), (4, 202));
}

#[test]
fn a_partition_without_enough_brokers_is_named() {
    let partitions = topic("t", &[&[1], &[1, 2, 3]]);
    let two = &hosts(&[None; 2]);
    let refused = plan(two, &partitions, Goal::Complete).unwrap_err();
    let message = "t-1 needs 3 replica(s), but only 2 broker(s) may hold them";
    assert_eq!(refused.to_string(), message);
    assert!(plan(&[], &partitions, Goal::Even).is_err());
}

/// Topics that the controller has placed need no reassignments.
#[test]
fn new_topics_are_even_from_the_start() {
    for (brokers, count, replication_factor) in [(3, 12, 3), (4, 6, 2), (5, 1, 3), (6, 50, 3)] {
        let ids = 1..=brokers;
        let mut placement = Placement::new(ids.map(|id| Broker {
            id,
            ..Broker::default()
        }));
        let names: Vec<String> = (0..20).map(|number| format!("t{number}")).collect();
        let mut partitions = Vec::new();
        for name in &names {
            let new = NewPartitions {
                count,
                replication_factor,
                existing: &[],
                leader_racks: LeaderRacks::default(),
            };
            let placed = placement.place(new).unwrap();
            let placed: Vec<&[i32]> = placed.iter().map(Vec::as_slice).collect();
            partitions.extend(topic(name, &placed));
        }
        let hosts = hosts(&vec![None; brokers as usize]);
        let moves = plan(&hosts, &partitions, Goal::Even).unwrap();
        assert_eq!(moves, [], "{brokers} brokers");
    }
}

/// Up to eight brokers, most of them open, on up to four racks.
fn any_hosts() -> impl Strategy<Value = Vec<Host>> {
    let rack = select(vec![None, Some("a"), Some("b"), Some("c")]);
    vec((rack, prop::bool::weighted(0.8)), 1..8).prop_map(|each| {
        let host = |(id, (rack, is_open)): (i32, (Option<&str>, bool))| Host {
            id,
            rack: rack.map(str::to_owned),
            is_open,
        };
        (1..).zip(each).map(host).collect()
    })
}

/// Partitions of three topics on brokers 1 to 9, some of which are no hosts.
fn any_partitions() -> impl Strategy<Value = Vec<Partition<'static>>> {
    let ids = Just((1..=9).collect::<Vec<i32>>()).prop_shuffle();
    let wanted = prop::option::weighted(0.9, 1..4_usize);
    let partition = (
        select(vec!["a", "b", "c"]),
        ids,
        1..4_usize,
        wanted,
        0..100_u64,
    );
    vec(partition, 0..40).prop_map(|each| {
        let numbered = (0..).zip(each);
        let partitions = numbered.map(|(index, (topic, ids, count, wanted, bytes))| Partition {
            topic,
            index,
            replicas: ids.into_iter().take(count).collect(),
            bytes,
            wanted,
            leader_racks: LeaderRacks::default(),
        });
        partitions.collect()
    })
}

fn any_goal() -> impl Strategy<Value = Goal> {
    select(vec![Goal::Complete, Goal::EvenLeaders, Goal::Even])
}

proptest! {
    #[test]
    fn every_partition_gets_what_it_shall_have_and_a_second_plan_is_empty(
        hosts in any_hosts(),
        partitions in any_partitions(),
        goal in any_goal(),
    ) {
        let Ok(moves) = plan(&hosts, &partitions, goal) else {
            let open = hosts.iter().filter(|host| host.is_open).count();
            prop_assert!(open < 3, "there was room");
            return Ok(());
        };
        let after = applied(&partitions, &moves);
        for (before, after) in partitions.iter().zip(&after) {
            let Some(wanted) = before.wanted else {
                prop_assert_eq!(before, after);
                continue;
            };
            let distinct: BTreeSet<_> = after.replicas.iter().collect();
            prop_assert_eq!(distinct.len(), wanted);
            prop_assert_eq!(after.replicas.len(), wanted);
            for id in &after.replicas {
                let host = hosts.iter().find(|host| host.id == *id);
                let may_hold = host.is_some_and(|it| it.is_open || before.replicas.contains(id));
                prop_assert!(may_hold, "broker {} of {:?}", id, before);
            }
            let is_host = |id: &&i32| hosts.iter().any(|host| host.id == **id);
            let stay = before.replicas.iter().filter(is_host);
            if goal != Goal::Even {
                let kept = stay.clone().filter(|id| after.replicas.contains(id)).count();
                prop_assert_eq!(kept, stay.count().min(wanted));
            }
        }
        prop_assert_eq!(plan(&hosts, &after, goal), Ok(Vec::new()));
    }

    #[test]
    fn open_brokers_of_one_rack_hold_and_lead_equally_much(
        count in 3..8_usize,
        wanted in 1..4_usize,
        mut partitions in any_partitions(),
    ) {
        for partition in &mut partitions {
            partition.wanted = Some(wanted);
        }
        let hosts = hosts(&vec![None; count]);
        let moves = plan(&hosts, &partitions, Goal::Even).unwrap();
        let after = applied(&partitions, &moves);
        prop_assert!(difference(&tally(&hosts, after.iter().flat_map(|it| &it.replicas))) <= 1);
        for topic in ["a", "b", "c"] {
            let all = after.iter().filter(|it| it.topic == topic);
            let replicas = tally(&hosts, all.clone().flat_map(|it| &it.replicas));
            prop_assert!(difference(&replicas) <= 1, "replicas of {:?}: {:?}", topic, replicas);
            let leaders = tally(&hosts, all.map(|it| &it.replicas[0]));
            prop_assert!(difference(&leaders) <= 1, "leaders of {:?}: {:?}", topic, leaders);
        }
    }

    #[test]
    fn an_even_plan_uses_racks_evenly(
        racks in vec(select(vec!["a", "b", "c"]), 3..8),
        partitions in any_partitions(),
    ) {
        let racks: Vec<_> = racks.into_iter().map(Some).collect();
        let hosts = hosts(&racks);
        let moves = plan(&hosts, &partitions, Goal::Even).unwrap();
        for it in applied(&partitions, &moves).iter().filter(|it| it.wanted.is_some()) {
            let mut racks: BTreeMap<_, (usize, usize)> = BTreeMap::new();
            for host in &hosts {
                let (used, free) = racks.entry(&host.rack).or_default();
                *if it.replicas.contains(&host.id) { used } else { free } += 1;
            }
            let most = racks.values().map(|(used, _)| *used).max().unwrap();
            for (used, free) in racks.values() {
                prop_assert!(*free == 0 || most <= used + 1, "{:?} on {:?}", it, racks);
            }
        }
    }

    #[test]
    fn the_order_of_brokers_and_partitions_changes_nothing(
        hosts in any_hosts(),
        partitions in any_partitions(),
        goal in any_goal(),
    ) {
        let mut turned_hosts = hosts.clone();
        let mut turned = partitions.clone();
        turned_hosts.reverse();
        turned.reverse();
        prop_assert_eq!(
            plan(&hosts, &partitions, goal),
            plan(&turned_hosts, &turned, goal)
        );
    }
}

/// The largest difference in leaders after each step, when three brokers are scaled to `sizes`.
/// `topics` has the number of partitions and the replication factor of each topic.
fn leader_skew(topics: &[(usize, usize)], sizes: &[usize], zones: usize) -> usize {
    let names: Vec<_> = (0..topics.len()).map(|it| format!("t{it}")).collect();
    let mut partitions = Vec::new();
    for (name, (count, factor)) in names.iter().zip(topics) {
        let new = topic(name, &vec![&[][..]; *count]).into_iter();
        let wanted = Some(*factor);
        partitions.extend(new.map(|it| Partition { wanted, ..it }));
    }
    let mut before = 0;
    let mut skew = 0;
    for size in [&[3], sizes].concat() {
        let racks = (0..size).map(|id| Some(["a", "b", "c"][id % zones]));
        let hosts = hosts(&racks.collect::<Vec<_>>());
        let goal = if before < size {
            Goal::Even
        } else {
            Goal::Complete
        };
        partitions = applied(&partitions, &plan(&hosts, &partitions, goal).unwrap());
        let reordered = plan(&hosts, &partitions, Goal::EvenLeaders).unwrap();
        assert_eq!(copied(&reordered), 0);
        partitions = applied(&partitions, &reordered);
        let leaders = tally(&hosts, partitions.iter().map(|it| &it.replicas[0]));
        before = size;
        skew = skew.max(difference(&leaders));
    }
    skew
}

#[test]
fn leaders_are_even_after_two_brokers_came_and_went() {
    let mixed = [vec![(1, 3); 20], vec![(1, 1); 60]].concat();
    for zones in [1, 3] {
        assert_eq!(leader_skew(&[(50, 3), (12, 3)], &[5, 3], zones), 1);
        assert_eq!(leader_skew(&mixed, &[5, 3], zones), 1);
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn leaders_are_even_after_every_scaling(
        counts in vec(select(vec![1, 1, 1, 1, 1, 2, 3, 12]), 1..60),
        sizes in vec(3..8_usize, 1..4),
        zones in select(vec![1, 3]),
    ) {
        let topics: Vec<_> = counts.into_iter().map(|count| (count, 3)).collect();
        prop_assert!(leader_skew(&topics, &sizes, zones) <= 1);
    }
}
