//! Plans the reassignments that empty a broker, change the replication factor of a topic, or
//! balance the cluster.
//!
//! - `spread`: the replicas and leaders of each broker, while a plan is being made
//! - `replicas`: chooses the brokers of each partition
//! - `leaders`: chooses the leader of each partition
//! - `pace`: limits how many partitions move at a time
//!
//! The rules, in order of priority:
//! 1. Every partition gets its target number of replicas, on different brokers with enough space.
//! 2. Replicas stay on as many racks as possible, evenly. The racks of [`LeaderRacks`] get theirs
//!    first, and the best of them leads.
//! 3. Within a topic, all brokers hold and lead about the same number of partitions.
//! 4. Rule 3 also holds for all topics together.
//! 5. Nothing moves unless it must. If several partitions could move, the plan takes the one whose
//!    size best balances the disk usage.
//!
//! After a plan is carried out, the next plan is empty. So the caller needs no state: after a
//! crash, the next plan contains the remaining moves.
//!
//! This module has no I/O and no randomness.

mod leaders;
mod pace;
mod replicas;
mod spread;

use thiserror::Error;

pub use pace::take_next;
use spread::Spread;

use crate::{
    LeaderRacks,
    space::{PERCENT_MAX, Space},
};

/// A broker that may hold replicas. Replicas on all other brokers move away.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// `node.id`.
    pub id: i32,
    /// `broker.rack`. A broker without one counts as a rack of its own.
    pub rack: Option<String>,
    /// Whether it may get new replicas. A broker that is cordoned or temporarily down is not open:
    /// it keeps its replicas and gets no more.
    pub is_open: bool,
}

/// The current state of a partition, and its target number of replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partition<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition's number.
    pub index: i32,
    /// Its brokers, preferred leader first. During a reassignment, these are the target brokers.
    pub replicas: Vec<i32>,
    /// The size of one replica, 0 if unknown.
    pub bytes: u64,
    /// The target number of replicas, at least 1. With `None` the partition never changes, and only
    /// counts as load of its brokers.
    pub wanted: Option<usize>,
    /// The topic's `leader.racks`, which may prefer another leader than the first replica.
    pub leader_racks: LeaderRacks<'a>,
}

/// The goal of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// Every partition has its target number of replicas, all on the given brokers. Nothing else
    /// moves.
    Complete,
    /// In addition, all open brokers have about the same number of leaders. That copies nothing.
    EvenLeaders,
    /// In addition, all open brokers have about the same number of replicas and of leaders.
    Even,
}

/// A partition that gets other brokers, or another preferred leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// The partition's number.
    pub index: i32,
    /// The current brokers, preferred leader first.
    pub from: Vec<i32>,
    /// The target brokers, preferred leader first.
    pub to: Vec<i32>,
    /// The size of one replica, 0 if unknown.
    pub bytes: u64,
}

impl Move<'_> {
    /// The brokers that have to copy the partition.
    pub fn new_brokers(&self) -> impl Iterator<Item = &i32> {
        self.to.iter().filter(|id| !self.from.contains(id))
    }

    /// The total bytes to copy. It is 0 if only the order of the brokers changes.
    pub fn copied_bytes(&self) -> u64 {
        self.bytes * self.new_brokers().count() as u64
    }
}

/// There are too few brokers for a partition's target number of replicas.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{topic}-{index} needs {wanted} replica(s), but {}", self.reason())]
pub struct NoRoom {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub index: i32,
    /// The target number of replicas.
    pub wanted: usize,
    /// The number of usable brokers: the open ones, and others that may keep their replica.
    pub brokers: usize,
    /// A broker that would get the replica if it had more disk space.
    pub full: Option<i32>,
}

impl NoRoom {
    fn reason(&self) -> String {
        match self.full {
            None => format!("only {} broker(s) may hold them", self.brokers),
            Some(id) => format!(
                "the disk of broker {id} would be over {PERCENT_MAX} % full: add space or a broker"
            ),
        }
    }
}

/// Returns the reassignments, sorted by topic and partition. The order of the input does not
/// matter.
pub fn plan<'a>(
    hosts: &[Host],
    partitions: &[Partition<'a>],
    goal: Goal,
) -> Result<Vec<Move<'a>>, NoRoom> {
    plan_within(hosts, partitions, goal, &Space::default())
}

/// Like [`plan`], but all new replicas together fit into `space`. The counts may stay uneven.
pub fn plan_within<'a>(
    hosts: &[Host],
    partitions: &[Partition<'a>],
    goal: Goal,
    space: &Space,
) -> Result<Vec<Move<'a>>, NoRoom> {
    let mut spread = Spread::new(hosts, partitions, space.clone());
    replicas::complete(&mut spread)?;
    if goal == Goal::Even {
        replicas::even_out(&mut spread);
    }
    if goal != Goal::Complete {
        leaders::even_out(&mut spread);
    }
    Ok(spread.into_moves())
}

#[cfg(test)]
#[path = "mod_tests.rs"]
mod tests;
