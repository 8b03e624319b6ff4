//! Seeded clusters with skewed partitions, and a lower bound for their busiest broker. The tests
//! and the benchmark share them.

use std::sync::Arc;

use odradek_placement::{
    load::{Broker, Cluster, Partition, Traffic},
    space::Disk,
};

/// A cluster with replication factor 3 in three racks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) brokers: usize,
    /// How many of the brokers are new, and have no replicas.
    pub(crate) empty: usize,
    pub(crate) partitions: usize,
    /// Whether every other broker of a rack has twice the disk and twice the weight.
    pub(crate) has_two_sizes: bool,
}

impl Shape {
    /// Sizes and rates are independent, and follow a Pareto distribution over three orders of
    /// magnitude. The first broker of a rack gets the most replicas, and the fullest disk is 60 %
    /// full.
    pub(crate) fn cluster(self, seed: u64) -> Cluster {
        let mut random = fastrand::Rng::with_seed(seed);
        let brokers = (0..self.brokers).map(|at| Broker {
            id: at as i32,
            rack: Some((at % 3).to_string()),
            is_open: true,
            weight: 100 << usize::from(self.has_two_sizes && at / 3 % 2 == 1),
            disk: None,
        });
        let partitions = (0..self.partitions).map(|at| self.partition(at, &mut random));
        let mut cluster = Cluster {
            brokers: brokers.collect(),
            partitions: partitions.collect(),
        };
        let most = cluster.usage().values().filter_map(|it| it.bytes).max();
        let unit = most.unwrap_or(0) / 60;
        set_disks(&mut cluster, |it, _| unit * u64::from(it.weight));
        cluster
    }

    fn partition(self, at: usize, random: &mut fastrand::Rng) -> Partition {
        let mut skewed = |least: f64| (least / (1.0 - 0.999 * random.f64())) as u64;
        let bytes = skewed(1e7);
        let produced = skewed(1e4);
        let broker = |rack: usize| {
            let on_rack = (self.brokers - self.empty - rack).div_ceil(3);
            (rack + 3 * (random.f64().powf(1.3) * on_rack as f64) as usize) as i32
        };
        Partition {
            topic: Arc::from(format!("topic-{}", at / 50)),
            index: (at % 50) as i32,
            replicas: (at..at + 3).map(|it| it % 3).map(broker).collect(),
            moving_from: None,
            is_movable: true,
            leader_racks: None,
            bytes: Some(bytes),
            traffic: Some(Traffic {
                produced,
                consumed: produced * random.u64(0..4),
                consumed_per_follower: 0,
            }),
        }
    }
}

/// Gives each broker a disk. `capacity` gets the size of the broker's replicas.
pub(crate) fn set_disks(cluster: &mut Cluster, mut capacity: impl FnMut(&Broker, u64) -> u64) {
    let usage = cluster.usage();
    for broker in &mut cluster.brokers {
        let used = usage[&broker.id].bytes.unwrap_or(0);
        broker.disk = Some(Disk {
            used,
            free: capacity(broker, used).saturating_sub(used),
            incoming: 0,
        });
    }
}

/// For disk use and for traffic: the load per size of the busiest broker, divided by a lower bound.
///
/// No assignment beats the bound. Some broker has at least the average load per size. And some
/// broker has the largest replica, at best the largest broker.
pub(crate) fn above_bound(cluster: &Cluster) -> [f64; 2] {
    let usage = cluster.usage();
    let brokers = cluster.brokers.iter();
    let partitions = cluster.partitions.iter();
    let capacity = |it: &Broker| it.disk.map_or(0, Disk::capacity);
    let of_leader = |it: &Partition| Some(it.traffic?.of_leader(it.replicas.len()));
    [
        ratio(
            brokers
                .clone()
                .map(|it| (usage[&it.id].bytes, capacity(it))),
            partitions.clone().filter_map(|it| it.bytes).max(),
        ),
        ratio(
            brokers.map(|it| (usage[&it.id].traffic, it.weight.into())),
            partitions.filter_map(of_leader).max(),
        ),
    ]
}

fn ratio(brokers: impl Iterator<Item = (Option<u64>, u64)>, largest: Option<u64>) -> f64 {
    let [mut loads, mut sizes, mut size_max, mut busiest] = [0.0_f64; 4];
    for (load, size) in brokers {
        let load = load.expect("all is measured") as f64;
        let size = size as f64;
        loads += load;
        sizes += size;
        size_max = size_max.max(size);
        busiest = busiest.max(load / size);
    }
    busiest / (loads / sizes).max(largest.unwrap_or(0) as f64 / size_max)
}

/// Changes each size and each rate at random, by up to `part` of it.
pub(crate) fn add_noise(cluster: &mut Cluster, part: f64, seed: u64) {
    let mut random = fastrand::Rng::with_seed(!seed);
    let mut vary = |it: u64| (it as f64 * (1.0 + part * (2.0 * random.f64() - 1.0))) as u64;
    for partition in &mut cluster.partitions {
        partition.bytes = partition.bytes.map(&mut vary);
        if let Some(it) = &mut partition.traffic {
            it.produced = vary(it.produced);
            it.consumed = vary(it.consumed);
        }
    }
}
