//! The replicas and leaders of each broker, while a plan is being made.
//!
//! Brokers and partitions are identified by their positions here. Partitions are sorted, so the
//! partitions of one topic are adjacent.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
};

use super::{Host, Move, Partition};
use crate::{racks, space::Space};

/// One broker's share of one topic or of all topics. The numbers are signed, for subtraction.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Share {
    pub(super) replicas: i64,
    pub(super) leaders: i64,
    pub(super) bytes: i64,
}

/// The partitions over which brokers are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The partitions of the topic at this position.
    Topic(usize),
    All,
}

/// A partition and its brokers so far.
#[derive(Debug)]
pub(super) struct Spot<'a> {
    partition: Partition<'a>,
    topic: usize,
    /// Preferred leader first.
    pub(super) hosts: Vec<usize>,
    /// Whether its preferred leader is on a broker that must be emptied.
    pub(super) needs_leader: bool,
    /// The id of its preferred leader before the plan.
    leader_before: Option<i32>,
}

impl Spot<'_> {
    /// The target number of replicas. `None` if the partition must not change.
    pub(super) fn wanted(&self) -> Option<usize> {
        self.partition.wanted.map(|wanted| wanted.max(1))
    }

    fn replication_factor(&self) -> usize {
        self.wanted().unwrap_or(self.partition.replicas.len())
    }

    pub(super) fn name(&self) -> (&str, i32) {
        (self.partition.topic, self.partition.index)
    }

    /// Its size in bytes, as a signed number.
    pub(super) fn bytes(&self) -> i64 {
        i64::try_from(self.partition.bytes).unwrap_or(i64::MAX / 2)
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Spread<'a> {
    /// Sorted by id, so that the order of the input does not change the result.
    hosts: Vec<Host>,
    /// The rack of each host; equal numbers mean the same one.
    racks: Vec<usize>,
    pub(super) spots: Vec<Spot<'a>>,
    /// Where the partitions of each topic are in `spots`.
    topics: Vec<Range<usize>>,
    of_all: Vec<Share>,
    /// Each host's share of the first topic, then of the second, and so on.
    of_topics: Vec<Share>,
    /// The number of replicas by replication factor and host.
    of_factors: BTreeMap<(usize, usize), i64>,
    space: Space,
}

impl<'a> Spread<'a> {
    pub(super) fn new(hosts: &[Host], partitions: &[Partition<'a>], space: Space) -> Self {
        let by_id: BTreeMap<i32, &Host> = hosts.iter().map(|host| (host.id, host)).collect();
        let hosts: Vec<Host> = by_id.into_values().cloned().collect();
        let racks = racks::numbers(hosts.iter().map(|it| it.rack.as_deref()));
        let mut sorted: Vec<&Partition<'a>> = partitions.iter().collect();
        sorted.sort_by_key(|partition| (partition.topic, partition.index));
        let mut spread = Self {
            of_all: vec![Share::default(); hosts.len()],
            of_topics: Vec::new(),
            of_factors: BTreeMap::new(),
            spots: Vec::with_capacity(sorted.len()),
            topics: Vec::new(),
            racks,
            space,
            hosts,
        };
        for partition in sorted {
            spread.add(partition.clone());
        }
        spread
    }

    /// Adds the next partition, without its replicas on brokers that must be emptied.
    fn add(&mut self, partition: Partition<'a>) {
        let at = self.spots.len();
        let last = self.spots.last();
        if last.is_none_or(|last| last.partition.topic != partition.topic) {
            self.topics.push(at..at);
            let shares = self.of_topics.len() + self.hosts.len();
            self.of_topics.resize(shares, Share::default());
        }
        let topic = self.topics.len() - 1;
        self.topics[topic].end = at + 1;
        let position = |id: &i32| self.hosts.binary_search_by_key(id, |host| host.id).ok();
        let mut known: Vec<usize> = partition.replicas.iter().filter_map(position).collect();
        partition
            .leader_racks
            .put_first(&mut known, |host| self.rack(host));
        let leader_before = known.first().map(|host| self.id(*host));
        let leader = partition.replicas.first();
        self.spots.push(Spot {
            needs_leader: leader.and_then(position).is_none(),
            leader_before,
            partition,
            topic,
            hosts: Vec::with_capacity(known.len()),
        });
        for host in known {
            self.join(at, host);
        }
    }

    /// The brokers that may get new replicas.
    pub(super) fn open_hosts(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.hosts.len()).filter(|host| self.hosts[*host].is_open)
    }

    pub(super) fn is_open(&self, host: usize) -> bool {
        self.hosts[host].is_open
    }

    pub(super) fn id(&self, host: usize) -> i32 {
        self.hosts[host].id
    }

    fn rack(&self, host: usize) -> Option<&str> {
        self.hosts[host].rack.as_deref()
    }

    /// The position of a broker's rack in the `leader.racks` of a partition.
    pub(super) fn rank(&self, at: usize, host: usize) -> usize {
        self.spots[at].partition.leader_racks.rank(self.rack(host))
    }

    /// The rank of a replica on this broker. It is the last if the rack has another replica.
    pub(super) fn rank_of_replica(&self, at: usize, host: usize) -> usize {
        let spot = &self.spots[at];
        let others = self.on_rack_of(at, host) - usize::from(spot.hosts.contains(&host));
        spot.partition
            .leader_racks
            .rank_beside(self.rack(host), others)
    }

    /// Puts the preferred leader first again, after the brokers of a partition have changed.
    pub(super) fn follow_pin(&mut self, at: usize) {
        let spot = &self.spots[at];
        let leader_racks = spot.partition.leader_racks;
        let hosts = spot.hosts.iter().copied();
        if let Some(host) = leader_racks.preferred(hosts, |host| self.rack(host)) {
            self.lead(at, host);
        }
    }

    /// Whether the broker has the partition on its disk, or has the space for it.
    pub(super) fn fits(&self, at: usize, host: usize) -> bool {
        let id = self.id(host);
        let partition = &self.spots[at].partition;
        self.space.fits(id, partition.bytes) || partition.replicas.contains(&id)
    }

    pub(super) fn topics(&self) -> usize {
        self.topics.len()
    }

    /// The partitions over which brokers are compared, by position.
    pub(super) fn within(&self, scope: Scope) -> Range<usize> {
        match scope {
            Scope::Topic(topic) => self.topics[topic].clone(),
            Scope::All => 0..self.spots.len(),
        }
    }

    pub(super) fn share(&self, scope: Scope, host: usize) -> Share {
        match scope {
            Scope::Topic(topic) => self.of_topics[topic * self.hosts.len() + host],
            Scope::All => self.of_all[host],
        }
    }

    /// A broker's share of the topic to which this partition belongs.
    pub(super) fn share_of_topic(&self, at: usize, host: usize) -> Share {
        self.share(Scope::Topic(self.spots[at].topic), host)
    }

    /// How many replicas of a broker have the replication factor of this partition. A broker leads
    /// all its partitions with one replica, so leaders can only be even if these counts are.
    pub(super) fn with_factor_of(&self, at: usize, host: usize) -> i64 {
        let key = (self.spots[at].replication_factor(), host);
        self.of_factors.get(&key).copied().unwrap_or(0)
    }

    /// How many replicas of a partition are on the rack of this broker.
    pub(super) fn on_rack_of(&self, at: usize, host: usize) -> usize {
        let hosts = self.spots[at].hosts.iter();
        let on_same = hosts.filter(|other| self.racks[**other] == self.racks[host]);
        on_same.count()
    }

    /// Whether moving this replica from `from` to `to` keeps the partition's balance across racks.
    /// The last replica of a listed rack may leave it only for a better one.
    pub(super) fn keeps_racks(&self, at: usize, from: usize, to: usize) -> bool {
        self.racks[from] == self.racks[to]
            || (self.on_rack_of(at, to) < self.on_rack_of(at, from)
                && self.rank_of_replica(at, to) <= self.rank_of_replica(at, from))
    }

    /// Adds a replica at the end of a partition's list.
    pub(super) fn join(&mut self, at: usize, host: usize) {
        self.spots[at].hosts.push(host);
        let leaders = i64::from(self.spots[at].hosts.len() == 1);
        self.count(at, host, 1, leaders);
    }

    /// Removes a replica. If it was the leader, the next replica leads.
    pub(super) fn leave(&mut self, at: usize, host: usize) {
        let Some(place) = self.spots[at].hosts.iter().position(|it| *it == host) else {
            return;
        };
        self.spots[at].hosts.remove(place);
        self.count(at, host, -1, -i64::from(place == 0));
        if let (0, Some(next)) = (place, self.spots[at].hosts.first().copied()) {
            self.count(at, next, 0, 1);
        }
    }

    /// Replaces one broker of a partition with another, at the same position.
    pub(super) fn replace(&mut self, at: usize, from: usize, to: usize) {
        let Some(place) = self.spots[at].hosts.iter().position(|it| *it == from) else {
            return;
        };
        self.spots[at].hosts[place] = to;
        let leaders = i64::from(place == 0);
        self.count(at, from, -1, -leaders);
        self.count(at, to, 1, leaders);
        self.follow_pin(at);
    }

    /// Makes `host` the preferred leader of a partition, by swapping it with the current one.
    pub(super) fn lead(&mut self, at: usize, host: usize) {
        let hosts = &mut self.spots[at].hosts;
        let (Some(place), Some(leader)) = (
            hosts.iter().position(|it| *it == host),
            hosts.first().copied(),
        ) else {
            return;
        };
        hosts.swap(0, place);
        self.count(at, leader, 0, -1);
        self.count(at, host, 0, 1);
    }

    fn count(&mut self, at: usize, host: usize, replicas: i64, leaders: i64) {
        let spot = &self.spots[at];
        let id = self.id(host);
        match (replicas, spot.partition.replicas.contains(&id)) {
            (1, false) => self.space.reserve(id, spot.partition.bytes),
            (-1, false) => self.space.release(id, spot.partition.bytes),
            _ => {}
        }
        let bytes = spot.bytes() * replicas;
        let of_topic = spot.topic * self.hosts.len() + host;
        let of_factor = (spot.replication_factor(), host);
        *self.of_factors.entry(of_factor).or_default() += replicas;
        for share in [&mut self.of_all[host], &mut self.of_topics[of_topic]] {
            share.replicas += replicas;
            share.leaders += leaders;
            share.bytes = share.bytes.saturating_add(bytes);
        }
    }

    /// The partitions whose brokers or whose leader changed.
    pub(super) fn into_moves(self) -> Vec<Move<'a>> {
        let ids = |hosts: &[usize]| -> Vec<i32> {
            let ids = hosts.iter().map(|host| self.hosts[*host].id);
            ids.collect()
        };
        let has_changed = |spot: &Spot<'_>, now: &[i32]| {
            let before = &spot.partition.replicas;
            spot.partition.wanted.is_some()
                && (before.len() != now.len()
                    || spot.leader_before.as_ref() != now.first()
                    || before.iter().any(|id| !now.contains(id)))
        };
        // Counts the partitions for each pair of leader and first follower (its heir).
        let mut heirs = HashMap::<(i32, i32), usize>::new();
        let mut moves = Vec::new();
        for spot in self.spots {
            let now = ids(&spot.hosts);
            if has_changed(&spot, &now) {
                moves.push(Move {
                    topic: spot.partition.topic,
                    index: spot.partition.index,
                    from: spot.partition.replicas,
                    to: now,
                    bytes: spot.partition.bytes,
                });
            } else if let [leader, heir, ..] = *spot.partition.replicas {
                *heirs.entry((leader, heir)).or_default() += 1;
            }
        }
        for it in &mut moves {
            if let [leader, followers @ ..] = it.to.as_mut_slice() {
                let inherited = |id: i32| heirs.get(&(*leader, id)).copied().unwrap_or(0);
                followers.sort_by_key(|id| inherited(*id));
                if let Some(heir) = followers.first() {
                    *heirs.entry((*leader, *heir)).or_default() += 1;
                }
            }
        }
        moves
    }
}
