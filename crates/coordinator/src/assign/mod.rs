//! The assignors: they decide which member of a group should read which partitions.
//!
//! All of them are pure, and their cost is nearly linear in the partitions and the subscriptions.
//!
//! - [`quotas`]: how many partitions each member gets from `uniform` and `simple`.
//! - [`placement`]: which partitions it gets.
//!
//! **Invariants:**
//! - A member gets only partitions of its own topics.
//! - Each partition of a subscribed topic gets a member. Only `simple` gives it several.

mod placement;
mod quotas;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

/// A topic id and a partition number.
pub type Partition = (Uuid, i32);

/// The partitions of one member.
pub type Partitions = BTreeSet<Partition>;

/// The racks that have a replica of one partition.
pub type Racks<'a> = Vec<&'a str>;

/// A way to assign partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Its goals, in this order: equal loads, replicas in the member's rack, few moves.
    Uniform,
    /// Gives a member the same partition numbers of all topics that have the same size.
    Range,
    /// For share groups: like `Uniform`, but shares partitions so that no member is idle.
    Simple,
}

/// A topic that has a subscriber.
#[derive(Debug, Clone, Hash)]
pub struct Topic<'a> {
    pub id: Uuid,
    pub partitions: Vec<(i32, Racks<'a>)>,
}

/// A member, as an assignor sees it.
#[derive(Debug, Clone)]
pub struct Subscriber<'a> {
    pub rack: Option<&'a str>,
    /// Positions in the list of topics.
    pub topics: BTreeSet<usize>,
    /// Its last target assignment.
    pub previous: &'a Partitions,
}

/// The topics that have the same subscribers. Any subscriber can take any of their partitions.
#[derive(Debug)]
struct Pool<'a> {
    partitions: BTreeMap<Partition, &'a Racks<'a>>,
    /// How many members should get each partition.
    readers: usize,
    seats: Vec<Seat<'a>>,
}

/// One subscriber of a pool.
#[derive(Debug)]
struct Seat<'a> {
    /// The position in the list of members.
    member: usize,
    rack: Option<&'a str>,
    /// Its partitions of this pool in the last target assignment.
    previous: Vec<Partition>,
    /// How many partitions of this pool it should still get.
    quota: usize,
}

impl Assignor {
    /// The assignor of consumer groups that has this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range]
            .into_iter()
            .find(|it| it.name() == name)
    }

    /// Kafka's name for the assignor.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
            Self::Simple => "simple",
        }
    }

    /// The partitions of each member, in the order of `members`.
    pub fn assign(self, topics: &[Topic<'_>], members: &[Subscriber<'_>]) -> Vec<Partitions> {
        let mut subscribers = vec![Vec::new(); topics.len()];
        for (position, member) in members.iter().enumerate() {
            for topic in &member.topics {
                subscribers[*topic].push(position);
            }
        }
        let mut by_subscribers = BTreeMap::<_, Vec<_>>::new();
        for (topic, subscribers) in topics.iter().zip(subscribers) {
            if !subscribers.is_empty() && !topic.partitions.is_empty() {
                by_subscribers.entry(subscribers).or_default().push(topic);
            }
        }
        let mut targets = vec![Partitions::new(); members.len()];
        let mut pools = Vec::new();
        for (subscribers, topics) in by_subscribers {
            if self == Self::Range {
                for topic in topics {
                    deal_ranges(topic, &subscribers, &mut targets);
                }
            } else {
                pools.push(self.pool(&topics, &subscribers, members));
            }
        }
        quotas::balance(&mut pools, members.len());
        for pool in pools {
            placement::place(pool, &mut targets);
        }
        targets
    }

    fn pool<'a>(
        self,
        topics: &[&'a Topic<'a>],
        subscribers: &[usize],
        members: &[Subscriber<'a>],
    ) -> Pool<'a> {
        let mut partitions = BTreeMap::new();
        for topic in topics {
            let all = topic.partitions.iter();
            partitions.extend(all.map(|(index, racks)| ((topic.id, *index), racks)));
        }
        let seats = subscribers.iter().map(|&member| {
            let Subscriber { rack, previous, .. } = members[member];
            let previous = topics
                .iter()
                .flat_map(|it| previous.range((it.id, 0)..=(it.id, i32::MAX)));
            let previous = previous.filter(|it| partitions.contains_key(it));
            Seat {
                member,
                rack,
                previous: previous.copied().collect(),
                quota: 0,
            }
        });
        Pool {
            seats: seats.collect(),
            readers: match self {
                Self::Simple => subscribers.len().div_ceil(partitions.len()),
                Self::Uniform | Self::Range => 1,
            },
            partitions,
        }
    }
}

/// Cuts a topic into one range for each subscriber. The first ranges may be longer by one.
fn deal_ranges(topic: &Topic<'_>, subscribers: &[usize], targets: &mut [Partitions]) {
    let mut rest = topic.partitions.iter().map(|(index, _)| (topic.id, *index));
    for (served, member) in subscribers.iter().enumerate() {
        let count = rest.len().div_ceil(subscribers.len() - served);
        targets[*member].extend(rest.by_ref().take(count));
    }
}
