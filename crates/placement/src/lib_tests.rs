use std::collections::{BTreeSet, HashMap};

use proptest::{collection::vec, prelude::*};

use super::*;

fn brokers(racks: &[Option<&str>]) -> Vec<Broker> {
    let broker = |(id, rack): (i32, Option<&str>)| Broker {
        id,
        rack: rack.map(str::to_owned),
        ..Broker::default()
    };
    (1..).zip(racks.iter().copied()).map(broker).collect()
}

fn new_partitions(count: usize, replication_factor: usize) -> NewPartitions<'static> {
    NewPartitions {
        count,
        replication_factor,
        existing: &[],
        leader_racks: LeaderRacks::default(),
    }
}

/// How often each broker is among `ids`.
fn tally<'a>(brokers: &[Broker], ids: impl Iterator<Item = &'a i32>) -> Vec<usize> {
    let mut counts: BTreeMap<i32, usize> = brokers.iter().map(|it| (it.id, 0)).collect();
    for id in ids {
        *counts.get_mut(id).expect("only brokers that were given") += 1;
    }
    counts.into_values().collect()
}

fn difference(counts: &[usize]) -> usize {
    let smallest = counts.iter().min().copied().unwrap_or(0);
    counts.iter().max().map_or(0, |largest| largest - smallest)
}

#[test]
fn three_brokers_in_three_zones_share_twelve_partitions_exactly() {
    let brokers = brokers(&[Some("a"), Some("b"), Some("c")]);
    let placed = Placement::new(brokers.clone())
        .place(new_partitions(12, 3))
        .unwrap();
    assert_eq!(
        tally(&brokers, placed.iter().map(|replicas| &replicas[0])),
        [4, 4, 4]
    );
    // If broker 1 fails, the other two take over equal numbers of its partitions.
    let heirs = placed.iter().filter(|replicas| replicas[0] == 1);
    let heirs = tally(&brokers, heirs.map(|replicas| &replicas[1]));
    assert_eq!(heirs, [0, 2, 2]);
}

#[test]
fn a_broker_that_is_away_gets_replicas_only_where_others_are_lacking() {
    let mut brokers = brokers(&[Some("a"), Some("b"), Some("c")]);
    brokers[0].is_away = true;
    let place = |brokers: &[Broker], replicas| {
        Placement::new(brokers.to_vec()).place(new_partitions(4, replicas))
    };
    let two = place(&brokers, 2).unwrap();
    assert_eq!(tally(&brokers, two.iter().flatten()), [0, 4, 4]);
    let three = place(&brokers, 3).unwrap();
    assert!(three.iter().all(|replicas| replicas[2] == 1), "{three:?}");
    for broker in &mut brokers {
        broker.is_away = true;
    }
    assert_eq!(place(&brokers, 1).unwrap_err().brokers, 0);
}

#[test]
fn topics_of_one_partition_go_to_one_broker_after_the_other() {
    let brokers = brokers(&[None; 5]);
    let mut placement = Placement::new(brokers.clone());
    let topics: Vec<_> = (0..10)
        .map(|_| placement.place(new_partitions(1, 2)).unwrap().remove(0))
        .collect();
    let leaders = tally(&brokers, topics.iter().map(|replicas| &replicas[0]));
    assert_eq!(leaders, [2; 5]);
    assert_eq!(tally(&brokers, topics.iter().flatten()), [4; 5]);
}

#[test]
fn a_broker_that_has_just_joined_gets_its_share_of_a_new_topic_and_no_more() {
    let mut brokers = brokers(&[None; 4]);
    for busy in &mut brokers[..3] {
        busy.leaders = 1000;
        busy.replicas = 3000;
    }
    let placed = Placement::new(brokers.clone())
        .place(new_partitions(8, 3))
        .unwrap();
    let leaders = tally(&brokers, placed.iter().map(|replicas| &replicas[0]));
    assert_eq!(leaders, [2; 4]);
    assert_eq!(tally(&brokers, placed.iter().flatten()), [6; 4]);
}

#[test]
fn a_topic_that_grows_evens_out_what_it_has() {
    let brokers = brokers(&[None; 3]);
    let existing = [vec![1], vec![1], vec![2]];
    let wanted = NewPartitions {
        existing: &existing,
        ..new_partitions(3, 1)
    };
    let placed = Placement::new(brokers).place(wanted).unwrap();
    assert_eq!(placed, [[3], [2], [3]]);
}

#[test]
fn more_replicas_than_brokers_are_refused_with_both_numbers() {
    let refused = Placement::new(brokers(&[None; 2])).place(new_partitions(1, 3));
    let error = refused.unwrap_err();
    assert_eq!((error.replication_factor, error.brokers), (3, 2));
    assert!(Placement::new([]).place(new_partitions(1, 1)).is_err());
}

/// Up to twelve brokers on up to five racks, some without one, with any load of other topics.
fn any_brokers() -> impl Strategy<Value = Vec<Broker>> {
    let rack = prop_oneof![Just(None), "[a-d]".prop_map(Some)];
    vec((rack, 0..50_usize, 0..50_usize), 1..12).prop_map(|brokers| {
        let broker = |(id, (rack, leaders, follows))| Broker {
            id,
            rack,
            leaders,
            replicas: leaders + follows,
            ..Broker::default()
        };
        (1..).zip(brokers).map(broker).collect()
    })
}

proptest! {
    #[test]
    fn replicas_are_distinct_and_racks_used_evenly(
        brokers in any_brokers(),
        count in 1..60_usize,
        replication_factor in 1..6_usize,
    ) {
        let replication_factor = replication_factor.min(brokers.len());
        let placed = Placement::new(brokers.clone())
            .place(new_partitions(count, replication_factor))
            .unwrap();
        prop_assert_eq!(placed.len(), count);
        for replicas in &placed {
            let distinct: BTreeSet<_> = replicas.iter().collect();
            prop_assert_eq!(distinct.len(), replication_factor);
            // Used and free brokers of each rack.
            let mut racks: HashMap<_, (usize, usize)> = HashMap::new();
            for broker in &brokers {
                let rack = broker.rack.as_ref().ok_or(broker.id);
                let (used, free) = racks.entry(rack).or_default();
                *if replicas.contains(&broker.id) { used } else { free } += 1;
            }
            let most = racks.values().map(|(used, _)| *used).max().unwrap();
            for (used, free) in racks.values() {
                prop_assert!(*free == 0 || most <= used + 1, "{:?} on {:?}", replicas, racks);
            }
        }
        let leaders = tally(&brokers, placed.iter().map(|replicas| &replicas[0]));
        prop_assert!(difference(&leaders) <= 1, "leaders {:?}", leaders);
    }

    #[test]
    fn racks_of_one_size_hold_equally_much_and_leaders_have_different_heirs(
        racks in 1..5_usize,
        brokers_per_rack in 1..5_usize,
        loads in vec(0..50_usize, 25),
        count in 1..100_usize,
        replication_factor in 1..6_usize,
    ) {
        let brokers = racks * brokers_per_rack;
        let replication_factor = replication_factor.min(brokers);
        let broker = |(at, replicas): (usize, usize)| Broker {
            id: at as i32,
            rack: Some((at % racks).to_string()),
            leaders: replicas / 2,
            replicas,
            ..Broker::default()
        };
        let brokers: Vec<Broker> = (0..brokers).zip(loads).map(broker).collect();
        let placed = Placement::new(brokers.clone())
            .place(new_partitions(count, replication_factor))
            .unwrap();
        let replicas = tally(&brokers, placed.iter().flatten());
        prop_assert!(difference(&replicas) <= 2, "replicas {:?}", replicas);
        if racks == 1 && 1 < replication_factor {
            let heirs = placed.iter().filter(|it| it[0] == 0).map(|it| &it[1]);
            let heirs = tally(&brokers, heirs);
            prop_assert!(difference(&heirs[1..]) <= 2, "heirs of broker 0: {:?}", heirs);
        }
    }

    #[test]
    fn the_order_in_which_brokers_are_named_changes_nothing(
        brokers in any_brokers(),
        count in 1..20_usize,
    ) {
        let mut reversed = brokers.clone();
        reversed.reverse();
        prop_assert_eq!(
            Placement::new(brokers).place(new_partitions(count, 1)),
            Placement::new(reversed).place(new_partitions(count, 1))
        );
    }
}
