//! A cluster with its measured load, and each broker before and after a plan.
//!
//! **Invariant:** a figure that was not measured is `None`, and so is each sum that needs it.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use crate::{
    LeaderRacks,
    moves::{self, Goal, Host, Move, NoRoom},
    space::{Disk, Space},
};

/// The brokers and partitions of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cluster {
    /// All registered brokers.
    pub brokers: Vec<Broker>,
    /// All partitions.
    pub partitions: Vec<Partition>,
}

/// A broker and its size.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Broker {
    /// `node.id`.
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// See [`Host::is_open`].
    pub is_open: bool,
    /// `broker.traffic.weight`. 0 counts as 1.
    pub weight: u32,
    /// `None` if the broker did not report it.
    pub disk: Option<Disk>,
}

/// A partition and its load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partition {
    /// Empty if the caller may not describe the topic. Its load still counts.
    pub topic: Arc<str>,
    /// The partition's number.
    pub index: i32,
    /// Its brokers, preferred leader first. During a reassignment, these are the target brokers.
    pub replicas: Vec<i32>,
    /// The original brokers, during a reassignment.
    pub moving_from: Option<Vec<i32>>,
    /// Whether a plan by load may change it.
    pub is_movable: bool,
    /// The size of its largest replica.
    pub bytes: Option<u64>,
    /// `None` until its replicas have measured for long enough.
    pub traffic: Option<Traffic>,
    /// The topic's `leader.racks`, which may prefer another leader than the first replica.
    pub leader_racks: Option<String>,
}

/// The traffic of clients with one partition, in bytes per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// To the leader.
    pub produced: u64,
    /// From the leader.
    pub consumed: u64,
    /// From the average follower (KIP-392).
    pub consumed_per_follower: u64,
}

impl Traffic {
    /// The bytes per second that a follower receives and sends.
    pub const fn of_follower(self) -> u64 {
        self.produced.saturating_add(self.consumed_per_follower)
    }

    /// The same for the leader, which also sends each record to each follower.
    pub fn of_leader(self, replicas: usize) -> u64 {
        let written = self.produced.saturating_mul(replicas.max(1) as u64);
        written.saturating_add(self.consumed.max(self.consumed_per_follower))
    }
}

/// The load of a broker when the running reassignments are complete, and the preferred replicas
/// lead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Leaders are included.
    pub replicas: usize,
    /// The partitions that prefer it as their leader.
    pub leaders: usize,
    /// The size of its replicas.
    pub bytes: Option<u64>,
    /// `bytes` in percent of [`Disk::capacity`].
    pub disk_percent: Option<u64>,
    /// The bytes per second that it receives and sends, with replication.
    pub traffic: Option<u64>,
}

/// The effect of a plan on one broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Change {
    /// `node.id`.
    pub id: i32,
    /// Without the plan.
    pub before: Usage,
    /// With the plan.
    pub after: Usage,
}

impl Partition {
    pub(super) fn pin(&self) -> LeaderRacks<'_> {
        LeaderRacks::of(self.leader_racks.as_ref())
    }

    /// Its reassignment to these brokers.
    pub fn move_to(&self, to: Vec<i32>) -> Move<'_> {
        Move {
            topic: &self.topic,
            index: self.index,
            from: self.replicas.clone(),
            to,
            bytes: self.bytes.unwrap_or(0),
        }
    }
}

impl Cluster {
    /// The room on the reported disks.
    pub fn space(&self) -> Space {
        Space::new(self.brokers.iter().filter_map(|it| Some((it.id, it.disk?))))
    }

    /// The reassignments in progress.
    pub fn under_way(&self) -> Vec<Move<'_>> {
        let moving = self.partitions.iter().filter_map(|it| {
            Some(Move {
                from: it.moving_from.clone()?,
                ..it.move_to(it.replicas.clone())
            })
        });
        moving.collect()
    }

    /// The partitions of the topics that the caller may describe.
    pub fn visible(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|it| !it.topic.is_empty())
    }

    /// Plans by the numbers of replicas and leaders. `wanted` gives [`moves::Partition::wanted`].
    pub fn plan_by_count(
        &self,
        goal: Goal,
        wanted: impl Fn(&Partition) -> Option<usize>,
    ) -> Result<Vec<Move<'_>>, NoRoom> {
        let hosts = self.brokers.iter().map(|it| Host {
            id: it.id,
            rack: it.rack.clone(),
            is_open: it.is_open,
        });
        let partitions = self.visible().map(|it| moves::Partition {
            topic: &it.topic,
            index: it.index,
            replicas: it.replicas.clone(),
            bytes: it.bytes.unwrap_or(0),
            wanted: wanted(it),
            leader_racks: it.pin(),
        });
        let hosts: Vec<_> = hosts.collect();
        let partitions: Vec<_> = partitions.collect();
        moves::plan_within(&hosts, &partitions, goal, &self.space())
    }

    /// The cluster when these moves are complete.
    #[must_use]
    pub fn after(&self, moves: &[Move<'_>]) -> Self {
        let moves: HashMap<_, _> = moves.iter().map(|it| ((it.topic, it.index), it)).collect();
        let mut after = self.clone();
        let mut growth = BTreeMap::<i32, i128>::new();
        for (before, partition) in self.partitions.iter().zip(&mut after.partitions) {
            let Some(it) = moves.get(&(&*before.topic, before.index)) else {
                continue;
            };
            partition.replicas.clone_from(&it.to);
            for (brokers, sign) in [(&it.from, -1), (&it.to, 1)] {
                for id in brokers {
                    *growth.entry(*id).or_default() += sign * i128::from(it.bytes);
                }
            }
        }
        for broker in &mut after.brokers {
            if let (Some(disk), Some(growth)) = (&mut broker.disk, growth.get(&broker.id)) {
                let capacity = disk.capacity();
                disk.used = (i128::from(disk.used) + growth).clamp(0, capacity.into()) as u64;
                disk.free = capacity - disk.used;
            }
        }
        after
    }

    /// Each broker before and after these moves, sorted by id.
    pub fn preview(&self, moves: &[Move<'_>]) -> Vec<Change> {
        let both = self.usage().into_iter().zip(self.after(moves).usage());
        both.map(|((id, before), (_, after))| Change { id, before, after })
            .collect()
    }

    /// The load of each broker.
    pub fn usage(&self) -> BTreeMap<i32, Usage> {
        let empty = Usage {
            bytes: Some(0),
            traffic: Some(0),
            ..Usage::default()
        };
        let mut all: BTreeMap<_, _> = self.brokers.iter().map(|it| (it.id, empty)).collect();
        let sum = |sum: Option<u64>, more: Option<u64>| Some(sum?.saturating_add(more?));
        let rack_of = |id: i32| self.brokers.iter().find(|it| it.id == id)?.rack.as_deref();
        for partition in &self.partitions {
            let leader = partition
                .pin()
                .preferred(partition.replicas.iter().copied(), rack_of);
            for id in &partition.replicas {
                let Some(usage) = all.get_mut(id) else {
                    continue;
                };
                let leads = leader == Some(*id);
                let traffic = partition.traffic.map(|it| {
                    if leads {
                        it.of_leader(partition.replicas.len())
                    } else {
                        it.of_follower()
                    }
                });
                usage.replicas += 1;
                usage.leaders += usize::from(leads);
                usage.bytes = sum(usage.bytes, partition.bytes);
                usage.traffic = sum(usage.traffic, traffic);
            }
        }
        for broker in &self.brokers {
            if let (Some(usage), Some(disk)) = (all.get_mut(&broker.id), broker.disk) {
                let percent = |bytes: u64| bytes.saturating_mul(100).checked_div(disk.capacity());
                usage.disk_percent = usage.bytes.and_then(percent);
            }
        }
        all
    }
}
