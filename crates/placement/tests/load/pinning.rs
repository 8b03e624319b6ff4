//! All planners keep to `leader.racks`.

use odradek_placement::{
    LeaderRacks, NewPartitions, Placement,
    load::{self, Broker, By, Cluster, Options, Partition, Traffic},
    moves::Goal,
    space::Disk,
};

/// The racks of the brokers 0 to 5.
const RACKS: [&str; 6] = ["a", "a", "b", "b", "c", "c"];

fn placement() -> Placement {
    Placement::new(
        (0..)
            .zip(RACKS)
            .map(|(id, rack)| odradek_placement::Broker {
                id,
                rack: Some(rack.to_owned()),
                ..odradek_placement::Broker::default()
            }),
    )
}

/// Twelve equal partitions on these brokers, pinned to the rack `c`.
fn pinned(replicas: &[i32]) -> Cluster {
    let brokers = (0..).zip(RACKS).map(|(id, rack)| Broker {
        id,
        rack: Some(rack.to_owned()),
        is_open: true,
        weight: 100,
        disk: Some(Disk {
            used: 12,
            free: 1 << 40,
            incoming: 0,
        }),
    });
    let partitions = (0..12).map(|index| Partition {
        topic: "t".into(),
        index,
        replicas: replicas.to_vec(),
        moving_from: None,
        is_movable: true,
        bytes: Some(1),
        traffic: Some(Traffic {
            produced: 1_000_000,
            ..Traffic::default()
        }),
        leader_racks: Some("c".to_owned()),
    });
    Cluster {
        brokers: brokers.collect(),
        partitions: partitions.collect(),
    }
}

fn leaders(cluster: &Cluster) -> Vec<usize> {
    cluster.usage().values().map(|it| it.leaders).collect()
}

#[test]
fn new_partitions_fill_the_listed_racks_in_their_order() {
    let new = NewPartitions {
        count: 12,
        replication_factor: 2,
        existing: &[],
        leader_racks: LeaderRacks::new("nowhere, c ,b"),
    };
    let placed = placement().place(new).unwrap();
    for (place, id) in [(0, 4), (0, 5), (1, 2), (1, 3)] {
        assert_eq!(placed.iter().filter(|it| it[place] == id).count(), 6);
    }
}

#[test]
fn the_replica_of_a_leaving_broker_stays_in_the_listed_rack() {
    let next = placement().replace(&[0, 4], 4, &[], LeaderRacks::new("c"), |_| true);
    assert_eq!(next, Some(5));
}

#[test]
fn a_plan_by_count_spreads_the_leaders_over_the_rack_and_the_next_plan_is_empty() {
    for replicas in [&[0][..], &[4], &[0, 1], &[0, 2], &[0, 2, 4], &[0, 4, 5]] {
        for wanted in 1..=3 {
            let before = pinned(replicas);
            let after = before.after(&before.plan_by_count(Goal::Even, |_| Some(wanted)).unwrap());
            assert_eq!(leaders(&after), [0, 0, 0, 0, 6, 6], "{replicas:?} {wanted}");
            assert_eq!(
                after.plan_by_count(Goal::Even, |_| Some(wanted)).unwrap(),
                []
            );
        }
    }
}

#[test]
fn neither_even_leaders_nor_fewer_replicas_leave_the_rack() {
    let cluster = pinned(&[0, 2, 4]);
    assert_eq!(
        cluster
            .plan_by_count(Goal::EvenLeaders, |_| Some(3))
            .unwrap(),
        []
    );
    let fewer = cluster.plan_by_count(Goal::Complete, |_| Some(1)).unwrap();
    assert_eq!(leaders(&cluster.after(&fewer)), [0, 0, 0, 0, 12, 0]);
}

#[test]
fn a_plan_by_load_relieves_a_leader_only_within_its_rack() {
    let options = Options {
        by: By::Traffic,
        ..Options::default()
    };
    let before = pinned(&[0, 4]);
    let after = before.after(&load::plan(&before, options).unwrap());
    assert_eq!(leaders(&after)[..4], [0; 4]);
    assert!(0 < leaders(&after)[5]);
    assert_eq!(load::plan(&after, options).unwrap(), []);
}
