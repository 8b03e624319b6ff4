//! The load of each broker while a plan is being made, and the transfers that the rules allow.
//!
//! Brokers and partitions are identified by their positions here. Loads are whole numbers, which
//! `f64` adds exactly up to 9 PB. So they do not depend on the order of the transfers.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    By, Options,
    cluster::{Broker, Cluster, Partition, Traffic},
    figures::{self, Unmeasured},
};
use crate::{moves::Move, racks};

/// One number for each of [`RESOURCES`].
pub(super) type Load = [f64; 2];
pub(super) const DISK: usize = 0;
pub(super) const TRAFFIC: usize = 1;
pub(super) const RESOURCES: [usize; 2] = [DISK, TRAFFIC];

#[derive(Debug, Default)]
pub(super) struct Host {
    pub(super) id: i32,
    pub(super) rack: usize,
    pub(super) is_open: bool,
    pub(super) load: Load,
    /// 1 divided by its share; 0 if the broker or the resource is not balanced.
    pub(super) scale: Load,
    /// Its share divided by the average share.
    pub(super) size: Load,
    /// The partitions that it has and may give away.
    pub(super) movable: BTreeSet<usize>,
    /// The bytes that it may still receive.
    room: f64,
}

impl Host {
    /// Its load divided by its share.
    pub(super) fn level(&self, resource: usize) -> f64 {
        self.load[resource] * self.scale[resource]
    }

    pub(super) fn peak(&self) -> f64 {
        self.level(DISK).max(self.level(TRAFFIC))
    }
}

#[derive(Debug)]
struct Spot<'a> {
    partition: &'a Partition,
    /// Preferred leader first.
    hosts: Vec<usize>,
    /// The preferred leader before the plan.
    first_before: Option<usize>,
    leader: Load,
    follower: Load,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A follower becomes the leader.
    Leadership,
    /// Another broker copies the replica, and takes its role.
    Replica,
}

/// One step of a plan.
#[derive(Debug, Clone, Copy)]
pub(super) struct Transfer {
    pub(super) kind: Kind,
    pub(super) at: usize,
    pub(super) from: usize,
    pub(super) to: usize,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Layout<'a> {
    /// Sorted by id.
    pub(super) hosts: Vec<Host>,
    /// The name of each host's rack.
    rack_names: Vec<Option<&'a str>>,
    /// Sorted by topic and number.
    spots: Vec<Spot<'a>>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(cluster: &'a Cluster, options: Options) -> Result<Self, Unmeasured> {
        let estimate = figures::check(cluster, options.by)?;
        let by_id: BTreeMap<_, _> = cluster.brokers.iter().map(|it| (it.id, it)).collect();
        let brokers: Vec<&Broker> = by_id.into_values().collect();
        let racks = racks::numbers(brokers.iter().map(|it| it.rack.as_deref()));
        let hosts = brokers.iter().zip(racks).map(|(it, rack)| Host {
            id: it.id,
            rack,
            is_open: it.is_open,
            room: it.disk.unwrap_or_default().room(options.disk_percent_max) as f64,
            ..Host::default()
        });
        let mut layout = Self {
            hosts: hosts.collect(),
            rack_names: brokers.iter().map(|&it| it.rack.as_deref()).collect(),
            spots: Vec::with_capacity(cluster.partitions.len()),
        };
        let mut sorted: Vec<_> = cluster.partitions.iter().collect();
        sorted.sort_by_key(|it| (&*it.topic, it.index));
        for it in sorted {
            let is_measured = options.by == By::Disk || it.traffic.is_some();
            layout.add(it, it.traffic.unwrap_or(estimate), is_measured);
        }
        if options.by != By::Traffic && !options.leaders_only {
            let capacity = |at: usize| brokers[at].disk.unwrap_or_default().capacity();
            layout.share_out(DISK, capacity, options.bytes_min);
        }
        if options.by != By::Disk {
            layout.share_out(TRAFFIC, |at| brokers[at].weight.into(), options.traffic_min);
        }
        Ok(layout)
    }

    fn add(&mut self, partition: &'a Partition, traffic: Traffic, is_measured: bool) {
        let position = |id: &i32| self.hosts.binary_search_by_key(id, |it| it.id).ok();
        let bytes = partition.bytes.unwrap_or(0) as f64;
        let replicas = &partition.replicas;
        let mut hosts: Vec<usize> = replicas.iter().filter_map(position).collect();
        partition
            .pin()
            .put_first(&mut hosts, |host| self.rack_names[host]);
        let spot = Spot {
            partition,
            first_before: hosts.first().copied(),
            hosts,
            leader: [bytes, traffic.of_leader(replicas.len()) as f64],
            follower: [bytes, traffic.of_follower() as f64],
        };
        let is_movable = partition.is_movable && is_measured && spot.hosts.len() == replicas.len();
        for (place, host) in spot.hosts.iter().enumerate() {
            let host = &mut self.hosts[*host];
            let load = if place == 0 {
                spot.leader
            } else {
                spot.follower
            };
            host.load = RESOURCES.map(|it| host.load[it] + load[it]);
            if is_movable {
                host.movable.insert(self.spots.len());
            }
        }
        self.spots.push(spot);
    }

    /// Divides the load of the open brokers in proportion to `size`.
    fn share_out(&mut self, resource: usize, size: impl Fn(usize) -> u64, share_min: u64) {
        let open: Vec<_> = self.open().collect();
        let size = |at: &usize| size(*at).max(1) as f64;
        let load: f64 = open.iter().map(|at| self.hosts[*at].load[resource]).sum();
        let sizes: f64 = open.iter().map(size).sum();
        let share = |at: &usize| (load * size(at) / sizes).max(share_min.max(1) as f64);
        let mean = open.iter().map(share).sum::<f64>() / open.len() as f64;
        for at in &open {
            self.hosts[*at].scale[resource] = share(at).recip();
            self.hosts[*at].size[resource] = share(at) / mean;
        }
    }

    pub(super) fn open(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(|at| self.hosts[*at].is_open)
    }

    /// The brokers of a partition, preferred leader first.
    pub(super) fn hosts_of(&self, at: usize) -> &[usize] {
        &self.spots[at].hosts
    }

    /// The load that `from` gives away with its replica or its leadership of a partition.
    pub(super) fn load_of(&self, kind: Kind, at: usize, from: usize) -> Load {
        let spot = &self.spots[at];
        match (kind, spot.hosts[0] == from) {
            (Kind::Leadership, true) => RESOURCES.map(|it| spot.leader[it] - spot.follower[it]),
            (Kind::Leadership, false) => Load::default(),
            (Kind::Replica, true) => spot.leader,
            (Kind::Replica, false) => spot.follower,
        }
    }

    /// Whether the replica on `from` may move to this rack.
    pub(super) fn keeps_racks(&self, at: usize, from: usize, rack: usize) -> bool {
        let racks = || self.hosts_of(at).iter().map(|it| self.hosts[*it].rack);
        let on = |rack: usize| racks().filter(|it| *it == rack).count();
        let own = self.hosts[from].rack;
        rack == own || on(rack) < on(own)
    }

    pub(super) fn allows(&self, Transfer { kind, at, from, to }: Transfer) -> bool {
        let hosts = self.hosts_of(at);
        let target = &self.hosts[to];
        let pin = self.spots[at].partition.pin();
        let keeps_pin = pin.rank(self.rack_names[from]) == pin.rank(self.rack_names[to]);
        match kind {
            _ if !target.is_open || !keeps_pin => false,
            Kind::Leadership => hosts[0] == from && hosts[1..].contains(&to),
            Kind::Replica => {
                hosts.contains(&from)
                    && !hosts.contains(&to)
                    && (self.spots[at].follower[DISK] < target.room || self.began_on(at, to))
                    && self.keeps_racks(at, from, target.rack)
            }
        }
    }

    fn began_on(&self, at: usize, host: usize) -> bool {
        let original = &self.spots[at].partition.replicas;
        original.contains(&self.hosts[host].id)
    }

    pub(super) fn apply(&mut self, Transfer { kind, at, from, to }: Transfer) {
        let load = self.load_of(kind, at, from);
        for (host, sign) in [(from, -1.0), (to, 1.0)] {
            if !self.began_on(at, host) {
                self.hosts[host].room -= sign * load[DISK];
            }
            let host = &mut self.hosts[host];
            host.load = RESOURCES.map(|it| host.load[it] + sign * load[it]);
        }
        for host in &mut self.spots[at].hosts {
            if *host == from {
                *host = to;
            } else if *host == to {
                *host = from;
            }
        }
        if kind == Kind::Replica {
            self.hosts[from].movable.remove(&at);
            self.hosts[to].movable.insert(at);
        }
    }

    /// Takes back the last transfers.
    pub(super) fn undo(&mut self, transfers: &[Transfer]) {
        for it in transfers.iter().rev() {
            let (from, to) = (it.to, it.from);
            self.apply(Transfer { from, to, ..*it });
        }
    }

    /// The partitions whose brokers or whose leader changed.
    pub(super) fn into_moves(self) -> Vec<Move<'a>> {
        let changed = self.spots.iter().filter_map(|spot| {
            let from = &spot.partition.replicas;
            let to: Vec<_> = spot.hosts.iter().map(|at| self.hosts[*at].id).collect();
            let differs = spot.first_before.as_ref() != spot.hosts.first()
                || to.iter().any(|id| !from.contains(id));
            (differs && from.len() == to.len()).then(|| spot.partition.move_to(to))
        });
        changed.collect()
    }
}
