//! Placement: chooses the brokers for the replicas of partitions, and their leaders. This file
//! places new partitions, [`moves`] moves existing ones by their counts, and [`load`] by their
//! sizes and traffic. [`space`] keeps both from filling a disk.
//!
//! The controller uses this crate for topics that clients create, and the Kubernetes operator for
//! its `KafkaTopic` resources. So both follow the same rules.
//!
//! The rules, in order of priority:
//! 1. No broker gets two replicas of one partition.
//! 2. Each partition has its replicas on as many racks as possible, evenly. The racks of
//!    [`LeaderRacks`] get theirs first, and the best of them leads.
//! 3. Within a topic, all brokers lead about the same number of partitions, and have about the same
//!    number of replicas. If one broker fails, different brokers take over its partitions, so that
//!    no single one gets all its load.
//! 4. Among equal brokers, the one with fewer replicas of other topics is chosen.
//!
//! A stopped broker gets a replica only if there are too few others, and never becomes the
//! preferred leader. So a topic can be created with all its replicas while a broker restarts.
//!
//! Rule 4 is last on purpose. Otherwise a new, empty broker would get all partitions of the next
//! topic, and would be the busiest broker.
//!
//! [`Placement::replace`] chooses a new broker for a replica that must move.
//!
//! This crate has no I/O and no randomness. The same input gives the same result.

pub mod load;
pub mod moves;
mod pinning;
mod racks;
mod replacement;
pub mod space;

use std::collections::BTreeMap;

use thiserror::Error;

pub use pinning::LeaderRacks;

/// A broker that may get replicas, with its current load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Broker {
    /// `node.id`.
    pub id: i32,
    /// `broker.rack`. A broker without one counts as a rack of its own.
    pub rack: Option<String>,
    /// Whether it is down or about to stop.
    pub is_away: bool,
    /// The number of partitions, of all topics, that have this broker as preferred leader.
    pub leaders: usize,
    /// The number of replicas on this broker, of all topics. Leaders are included.
    pub replicas: usize,
}

/// New partitions of one topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewPartitions<'a> {
    /// How many to place.
    pub count: usize,
    /// Replicas of each, at least 1.
    pub replication_factor: usize,
    /// The brokers of each partition that the topic has already, preferred leader first.
    pub existing: &'a [Vec<i32>],
    /// The topic's `leader.racks`.
    pub leader_racks: LeaderRacks<'a>,
}

/// There are fewer brokers than replicas, or no broker is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "replication factor {replication_factor} needs {replication_factor} brokers, but there are \
     only {brokers}"
)]
pub struct TooFewBrokers {
    /// The requested number of replicas.
    pub replication_factor: usize,
    /// The number of brokers that may get replicas. It is 0 if no broker is active.
    pub brokers: usize,
}

/// Places topics one after the other, and remembers the choices.
#[derive(Debug, Clone)]
pub struct Placement {
    /// Sorted by id, so that the order of the input does not change the result.
    candidates: Vec<Candidate>,
}

/// A broker during the placement of one topic.
#[derive(Debug, Clone)]
struct Candidate {
    broker: Broker,
    /// Equal numbers mean the same rack.
    rack: usize,
    topic: TopicShare,
}

/// One broker's share of the topic that is being placed.
#[derive(Debug, Clone, Default)]
struct TopicShare {
    leaders: usize,
    replicas: usize,
    /// For each broker, how many of this broker's partitions it would lead if this broker failed.
    /// Indexed like `Placement::candidates`. Empty until this broker leads a partition.
    heirs: Vec<usize>,
}

impl Placement {
    /// Starts from these brokers and their current load.
    pub fn new(brokers: impl IntoIterator<Item = Broker>) -> Self {
        let by_id: BTreeMap<i32, Broker> = brokers.into_iter().map(|it| (it.id, it)).collect();
        let racks = racks::numbers(by_id.values().map(|it| it.rack.as_deref()));
        let candidate = |(broker, rack)| Candidate {
            broker,
            rack,
            topic: TopicShare::default(),
        };
        Self {
            candidates: by_id.into_values().zip(racks).map(candidate).collect(),
        }
    }

    /// The brokers of each new partition, preferred leader first.
    pub fn place(&mut self, new: NewPartitions<'_>) -> Result<Vec<Vec<i32>>, TooFewBrokers> {
        let all_are_away = self.candidates.iter().all(|it| it.broker.is_away);
        let brokers = if all_are_away {
            0
        } else {
            self.candidates.len()
        };
        if brokers < new.replication_factor {
            return Err(TooFewBrokers {
                replication_factor: new.replication_factor,
                brokers,
            });
        }
        self.begin_topic(new.existing, new.leader_racks);
        let placed = (0..new.count).map(|_| {
            let chosen = self.choose(new.replication_factor, new.leader_racks);
            self.add_to_topic(&chosen);
            self.add_to_brokers(&chosen);
            let ids = chosen.iter().map(|at| self.candidates[*at].broker.id);
            ids.collect()
        });
        Ok(placed.collect())
    }

    fn begin_topic(&mut self, existing: &[Vec<i32>], leader_racks: LeaderRacks<'_>) {
        for candidate in &mut self.candidates {
            candidate.topic = TopicShare::default();
        }
        let position = |id: &i32| {
            let found = self.candidates.binary_search_by_key(id, |it| it.broker.id);
            found.ok()
        };
        // Ignore replicas on brokers that are not candidates. If the preferred leader is ignored,
        // the next replica counts as the leader.
        let known: Vec<Vec<usize>> = existing
            .iter()
            .map(|replicas| replicas.iter().filter_map(position).collect())
            .collect();
        for mut replicas in known {
            leader_racks.put_first(&mut replicas, |at| {
                self.candidates[at].broker.rack.as_deref()
            });
            self.add_to_topic(&replicas);
        }
    }

    /// The positions of the brokers for one more partition, leader first.
    fn choose(&self, replication_factor: usize, leader_racks: LeaderRacks<'_>) -> Vec<usize> {
        let count = self.candidates.len();
        let mut chosen: Vec<usize> = Vec::with_capacity(replication_factor);
        let mut on_rack = vec![0; count];
        while chosen.len() < replication_factor {
            let free = (0..count).filter(|at| !chosen.contains(at));
            let next = match chosen.first() {
                None => free.min_by_key(|at| self.burden_of_leader(*at, leader_racks)),
                Some(leader) => free.min_by_key(|at| {
                    let Candidate { broker, rack, .. } = &self.candidates[*at];
                    let burden = self.burden_of_follower(*leader, *at);
                    let rank = leader_racks.rank_beside(broker.rack.as_deref(), on_rack[*rack]);
                    (broker.is_away, on_rack[*rack], rank, burden)
                }),
            };
            let next = next.expect("there are at least as many brokers as replicas");
            on_rack[self.candidates[next].rack] += 1;
            chosen.push(next);
        }
        if let [leader, followers @ ..] = chosen.as_mut_slice() {
            // The first follower is the heir: it takes over if the leader fails. The sort is
            // stable, so equal brokers still take turns.
            let is_away = |at: usize| self.candidates[at].broker.is_away;
            followers.sort_by_key(|at| (is_away(*at), self.inherited(*leader, *at)));
        }
        chosen
    }

    /// The sort key for choosing a leader. The smallest wins.
    fn burden_of_leader(&self, at: usize, leader_racks: LeaderRacks<'_>) -> impl Ord + use<> {
        let Candidate { broker, topic, .. } = &self.candidates[at];
        (
            broker.is_away,
            leader_racks.rank(broker.rack.as_deref()),
            topic.leaders,
            topic.replicas,
            broker.leaders,
            broker.replicas,
            at,
        )
    }

    /// The sort key for choosing a follower among equally used racks. The smallest wins.
    fn burden_of_follower(&self, leader: usize, at: usize) -> impl Ord + use<> {
        let Candidate { broker, topic, .. } = &self.candidates[at];
        // Neighbours of the leader first, so that equal brokers take turns.
        let count = self.candidates.len();
        let distance = (at + count - leader) % count;
        let inherited = self.inherited(leader, at);
        (topic.replicas, inherited, broker.replicas, distance)
    }

    /// How many partitions of `leader` the broker at this position would take over.
    fn inherited(&self, leader: usize, at: usize) -> usize {
        let heirs = &self.candidates[leader].topic.heirs;
        heirs.get(at).copied().unwrap_or(0)
    }

    /// Counts a partition of the present topic; `replicas` are positions, leader first.
    fn add_to_topic(&mut self, replicas: &[usize]) {
        for at in replicas {
            self.candidates[*at].topic.replicas += 1;
        }
        let count = self.candidates.len();
        if let Some(leader) = replicas.first() {
            let topic = &mut self.candidates[*leader].topic;
            topic.leaders += 1;
            if let Some(heir) = replicas.get(1) {
                topic.heirs.resize(count, 0);
                topic.heirs[*heir] += 1;
            }
        }
    }

    /// Adds a new partition to the load of its brokers.
    fn add_to_brokers(&mut self, replicas: &[usize]) {
        for at in replicas {
            self.candidates[*at].broker.replicas += 1;
        }
        if let Some(leader) = replicas.first() {
            self.candidates[*leader].broker.leaders += 1;
        }
    }
}

#[cfg(test)]
#[path = "lib_tests.rs"]
mod tests;
