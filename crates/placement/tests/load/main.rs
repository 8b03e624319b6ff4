//! Plans by load and within disk limits: examples, and properties of seeded clusters.

#![allow(clippy::unwrap_used)]

mod pinning;
mod sample;

use std::collections::{BTreeMap, BTreeSet};

use odradek_placement::{
    load::{Broker, By, Cluster, Options, Partition, Traffic, Unmeasured, overloaded, plan},
    moves::{Goal, Move},
};
use sample::{Shape, above_bound, add_noise, set_disks};

const MB: u64 = 1_000_000;

/// Equal brokers with disks of 100 GB. A partition has its brokers, its MB, and its MB per second.
fn cluster(brokers: i32, partitions: &[(&[i32], u64, u64)]) -> Cluster {
    let brokers = (0..brokers).map(|id| Broker {
        id,
        is_open: true,
        weight: 100,
        ..Broker::default()
    });
    let partitions = (0..).zip(partitions).map(|(index, it)| Partition {
        topic: "t".into(),
        index,
        replicas: it.0.to_vec(),
        moving_from: None,
        is_movable: true,
        leader_racks: None,
        bytes: Some(it.1 * MB),
        traffic: Some(Traffic {
            produced: it.2 * MB,
            ..Traffic::default()
        }),
    });
    let mut cluster = Cluster {
        brokers: brokers.collect(),
        partitions: partitions.collect(),
    };
    set_disks(&mut cluster, |_, _| 100_000 * MB);
    cluster
}

/// Any racks, weights, replication factors, cordons and fixed partitions.
fn untidy_cluster(seed: u64) -> Cluster {
    let mut random = fastrand::Rng::with_seed(seed);
    let brokers = random.i32(1..9);
    let mut cluster = cluster(brokers, &vec![(&[][..], 0, 0); random.usize(..40)]);
    for it in &mut cluster.brokers {
        let rack = random.choice([None, Some("a"), Some("b"), Some("c")]);
        it.rack = rack.flatten().map(str::to_owned);
        it.is_open = 0 < random.u8(..8);
        it.weight = random.u32(1..4);
    }
    for it in &mut cluster.partitions {
        it.replicas = (0..random.i32(1..=brokers)).collect();
        random.shuffle(&mut it.replicas);
        it.replicas.truncate(random.usize(1..4));
        it.is_movable = 0 < random.u8(..8);
        let mut figure = || random.u64(..MB) << random.u8(..10);
        it.bytes = Some(figure());
        it.traffic = Some(Traffic {
            produced: figure(),
            consumed: figure(),
            consumed_per_follower: figure() / 10,
        });
    }
    set_disks(&mut cluster, |_, _| random.u64(1..4) * 100_000 * MB);
    cluster
}

fn by(by: By) -> Options {
    Options {
        by,
        ..Options::default()
    }
}

fn balanced(cluster: &Cluster, options: Options) -> Cluster {
    cluster.after(&plan(cluster, options).unwrap())
}

fn replicas(cluster: &Cluster) -> Vec<usize> {
    cluster.usage().values().map(|it| it.replicas).collect()
}

#[test]
fn leader_changes_relieve_a_hot_broker_without_a_copy() {
    let followers: [&[i32]; 4] = [&[0, 1], &[0, 2], &[1, 3], &[2, 3]];
    let cluster = cluster(4, &followers.map(|it| (it, 100, 5)));
    let moves = plan(&cluster, by(By::Load)).unwrap();
    assert!(moves.iter().all(|it| it.copied_bytes() == 0), "{moves:?}");
    let preview = cluster.preview(&moves);
    assert_eq!(preview[0].before.traffic, Some(20 * MB));
    assert!(preview.iter().all(|it| it.after.traffic == Some(15 * MB)));
}

#[test]
fn a_larger_broker_gets_more() {
    let mut cluster = cluster(2, &[(&[0][..], 100, 1); 12]);
    set_disks(&mut cluster, |it, _| (1 + it.id as u64) * 10_000 * MB);
    cluster.brokers[1].weight = 300;
    assert_eq!(replicas(&balanced(&cluster, by(By::Disk))), [4, 8]);
    assert_eq!(replicas(&balanced(&cluster, by(By::Traffic))), [3, 9]);
}

#[test]
fn two_brokers_swap_when_no_single_move_helps() {
    let cluster = cluster(
        2,
        &[(&[0], 60, 0), (&[0], 60, 0), (&[1], 40, 0), (&[1], 40, 0)],
    );
    let usage = balanced(&cluster, by(By::Load)).usage();
    assert!(usage.values().all(|it| it.bytes == Some(100 * MB)));
}

#[test]
fn one_hot_partition_is_reported_and_not_passed_around() {
    let cluster = cluster(2, &[(&[0, 1], 9, 900), (&[0, 1], 9, 1)]);
    assert_eq!(plan(&cluster, by(By::Load)), Ok(vec![]));
    assert_eq!(overloaded(&cluster, &[], by(By::Load)), Ok(vec![0]));
}

#[test]
fn missing_figures_are_not_taken_for_zero() {
    let mut cluster = cluster(2, &[(&[0][..], 1, 1); 100]);
    for it in &mut cluster.partitions[..5] {
        it.traffic = None;
    }
    let moves = plan(&cluster, by(By::Traffic)).unwrap();
    assert!(moves.iter().all(|it| 5 <= it.index));
    assert_eq!(moves.len(), 49, "the five count as average partitions");
    assert_eq!(cluster.usage()[&0].traffic, None);

    let refusal = |change: fn(&mut Cluster), goal| {
        let mut cluster = cluster.clone();
        change(&mut cluster);
        plan(&cluster, by(goal)).err()
    };
    let many = refusal(|it| it.partitions[5].traffic = None, By::Load);
    assert!(matches!(many, Some(Unmeasured::Traffic { count: 6, .. })));
    let large = refusal(|it| it.partitions[0].bytes = Some(2 * MB), By::Load);
    assert!(matches!(large, Some(Unmeasured::Traffic { count: 5, .. })));
    assert_eq!(
        refusal(|it| it.partitions[5].traffic = None, By::Disk),
        None
    );
    let size = refusal(|it| it.partitions[7].bytes = None, By::Disk);
    assert_eq!(size, Some(Unmeasured::Size("t-7".to_owned())));
    let disk = refusal(|it| it.brokers[1].disk = None, By::Traffic);
    assert_eq!(disk, Some(Unmeasured::Disk(1)));
}

#[test]
fn plans_keep_the_rules_and_the_second_is_empty() {
    for seed in 0..400 {
        let mut cluster = untidy_cluster(seed);
        let options = Options {
            leaders_only: seed % 5 == 0,
            ..by([By::Load, By::Disk, By::Traffic][seed as usize % 3])
        };
        let broker = |id: &i32| &cluster.brokers[*id as usize];
        let racks = |ids: &[i32]| {
            let each = ids.iter().map(|id| broker(id).rack.clone().ok_or(*id));
            each.collect::<BTreeSet<_>>().len()
        };
        for it in plan(&cluster, options).unwrap() {
            let [from, to] = [&it.from, &it.to].map(|ids| ids.iter().collect::<BTreeSet<_>>());
            assert_eq!([to.len(), it.to.len()], [from.len(); 2], "seed {seed}");
            assert!(racks(&it.from) <= racks(&it.to), "seed {seed}");
            assert!(cluster.partitions[it.index as usize].is_movable);
            assert!((&from ^ &to).iter().all(|id| broker(id).is_open));
            assert!(it.from[0] == it.to[0] || broker(&it.to[0]).is_open);
            assert!(!options.leaders_only || from == to, "seed {seed}");
        }
        let after = balanced(&cluster, options);
        assert_eq!(plan(&after, options), Ok(vec![]), "seed {seed}");
        cluster.brokers.reverse();
        cluster.partitions.reverse();
        assert_eq!(balanced(&cluster, options).usage(), after.usage());
    }
}

#[test]
fn no_plan_fills_a_disk_even_if_all_moves_run_at_once() {
    let mut checked = 0;
    for seed in 0..400 {
        let mut cluster = untidy_cluster(seed);
        let mut random = fastrand::Rng::with_seed(!seed);
        set_disks(&mut cluster, |_, used| used + random.u64(..600 * MB));
        for disk in cluster.brokers.iter_mut().flat_map(|it| &mut it.disk) {
            disk.incoming = random.u64(..50 * MB);
        }
        let mut check = |moves: Vec<Move<'_>>, percent: u64| {
            let mut received = BTreeMap::<i32, u64>::new();
            for it in &moves {
                for id in it.new_brokers() {
                    *received.entry(*id).or_default() += it.bytes;
                }
            }
            for (id, bytes) in received {
                let disk = cluster.brokers[id as usize].disk.unwrap();
                let most = disk.used + disk.incoming + bytes;
                assert!(most * 100 <= disk.capacity() * percent, "seed {seed}");
                checked += 1;
            }
        };
        check(plan(&cluster, by(By::Load)).unwrap(), 80);
        check(plan(&cluster, by(By::Traffic)).unwrap(), 80);
        let even = cluster.plan_by_count(Goal::Even, |it| Some(it.replicas.len()));
        check(even.unwrap(), 90);
        let grown = cluster.plan_by_count(Goal::Complete, |_| Some(2));
        check(grown.unwrap_or_default(), 90);
    }
    assert!(1000 < checked, "{checked}");
}

#[test]
fn a_full_rack_stops_a_new_replica_instead_of_sending_it_to_a_used_rack() {
    let mut cluster = cluster(3, &[(&[0], 95, 0)]);
    for (broker, rack) in cluster.brokers.iter_mut().zip(["a", "a", "b"]) {
        broker.rack = Some(rack.to_owned());
    }
    cluster.brokers[2].disk.as_mut().unwrap().free = 100 * MB;
    let refusal = cluster.plan_by_count(Goal::Complete, |_| Some(2));
    let refusal = refusal.unwrap_err().to_string();
    assert!(refusal.contains("disk of broker 2"), "{refusal}");
}

#[test]
fn the_first_broker_with_a_rack_attracts_no_replicas() {
    let mut cluster = cluster(
        4,
        &[
            (&[0, 1], 9, 1),
            (&[1, 0], 9, 1),
            (&[2, 3], 9, 1),
            (&[3, 2], 9, 1),
        ],
    );
    cluster.brokers[0].rack = Some("a".to_owned());
    assert_eq!(cluster.plan_by_count(Goal::Even, |_| Some(2)), Ok(vec![]));
}

#[test]
fn the_busiest_broker_ends_near_the_bound_and_noise_moves_nothing() {
    for seed in 0..20 {
        let shape = Shape {
            brokers: 12,
            empty: seed as usize % 4,
            partitions: 1000,
            has_two_sizes: 10 <= seed,
        };
        let mut after = balanced(&shape.cluster(seed), by(By::Load));
        let above = above_bound(&after);
        assert!(above.iter().all(|it| *it <= 1.1), "seed {seed}: {above:?}");
        add_noise(&mut after, 0.05, seed);
        assert_eq!(plan(&after, by(By::Load)), Ok(vec![]), "seed {seed}");
    }
}
