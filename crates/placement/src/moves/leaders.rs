//! Balances the preferred leaders of partitions.
//!
//! Only the order of a partition's brokers changes, so nothing is copied. Often the broker with the
//! most leaders shares no partition with the broker with the fewest. Then it gives one partition to
//! a third broker, which gives another one away. The shortest such path is taken. When no path is
//! left, the balance is optimal (augmenting paths, as in minimum-cost flow).

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
};

use super::spread::{Scope, Spread};

/// Maps a leader and one of its followers to a partition that the follower could lead instead.
type Exchanges = BTreeMap<(usize, usize), usize>;

/// Changes leaders until the open brokers lead about equally many partitions, of each topic and in
/// total.
pub(super) fn even_out(spread: &mut Spread<'_>) {
    for topic in 0..spread.topics() {
        while hand_on(spread, Scope::Topic(topic)) {}
    }
    while hand_on(spread, Scope::All) {}
}

/// Moves one leadership from one broker to another, if that improves the balance.
fn hand_on(spread: &mut Spread<'_>, scope: Scope) -> bool {
    let mut hosts: Vec<usize> = spread.open_hosts().collect();
    hosts.sort_by_key(|host| (Reverse(spread.share(scope, *host).leaders), *host));
    let least = hosts.last().copied();
    let exchanges = match (hosts.first(), least) {
        (Some(most), Some(least)) if leads_less(spread, scope, least, *most) => {
            exchanges(spread, scope)
        }
        _ => return false,
    };
    let path = hosts
        .iter()
        .find_map(|from| shortest_path(spread, scope, &exchanges, *from));
    let has_path = path.is_some();
    for (at, leader) in path.into_iter().flatten() {
        spread.lead(at, leader);
    }
    has_path
}

/// Whether `host` leads at least two partitions fewer than `than`.
fn leads_less(spread: &Spread<'_>, scope: Scope, host: usize, than: usize) -> bool {
    spread.share(scope, host).leaders + 2 <= spread.share(scope, than).leaders
}

/// The exchanges between open brokers that do not worsen the balance of any topic.
fn exchanges(spread: &Spread<'_>, scope: Scope) -> Exchanges {
    let mut exchanges = Exchanges::new();
    for at in spread.within(scope) {
        let spot = &spread.spots[at];
        let [leader, followers @ ..] = spot.hosts.as_slice() else {
            continue;
        };
        if spot.wanted().is_none() || !spread.is_open(*leader) {
            continue;
        }
        let leads = |host: usize| spread.share_of_topic(at, host).leaders;
        for follower in followers.iter().filter(|host| spread.is_open(**host)) {
            let keeps_pin = spread.rank(at, *follower) == spread.rank(at, *leader);
            if keeps_pin && (scope != Scope::All || leads(*follower) < leads(*leader)) {
                exchanges.entry((*leader, *follower)).or_insert(at);
            }
        }
    }
    exchanges
}

/// Finds the leader changes that move one leadership from `from` to a broker that leads at least
/// two partitions fewer.
fn shortest_path(
    spread: &Spread<'_>,
    scope: Scope,
    exchanges: &Exchanges,
    from: usize,
) -> Option<Vec<(usize, usize)>> {
    // For each broker that was reached: the partition and the previous broker on the path.
    let mut reached = BTreeMap::from([(from, None)]);
    let mut next = VecDeque::from([from]);
    while let Some(leader) = next.pop_front() {
        for ((_, follower), at) in exchanges.range((leader, 0)..(leader + 1, 0)) {
            if reached.contains_key(follower) {
                continue;
            }
            reached.insert(*follower, Some((*at, leader)));
            if leads_less(spread, scope, *follower, from) {
                return Some(way_back(&reached, *follower));
            }
            next.push_back(*follower);
        }
    }
    None
}

fn way_back(reached: &BTreeMap<usize, Option<(usize, usize)>>, end: usize) -> Vec<(usize, usize)> {
    let mut path = Vec::new();
    let mut host = end;
    while let Some(Some((at, leader))) = reached.get(&host) {
        path.push((*at, host));
        host = *leader;
    }
    path
}
