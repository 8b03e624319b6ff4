//! Chooses the brokers that hold each partition.
//!
//! A replica moves from one broker to another that has at least two replicas fewer. A move never
//! worsens a partition's balance across racks. A move that balances all topics together never
//! worsens the balance of one topic. So each move improves one goal and harms no more important
//! goal, and the search ends.

use super::{
    NoRoom,
    spread::{Scope, Spread},
};

/// Gives each partition its target number of replicas.
pub(super) fn complete(spread: &mut Spread<'_>) -> Result<(), NoRoom> {
    for at in 0..spread.spots.len() {
        let Some(wanted) = spread.spots[at].wanted() else {
            continue;
        };
        while wanted < spread.spots[at].hosts.len() {
            let dispensable = most_dispensable(spread, at);
            spread.leave(at, dispensable);
        }
        while spread.spots[at].hosts.len() < wanted {
            let best = most_suitable(spread, at);
            let Some(next) = best.filter(|host| spread.fits(at, *host)) else {
                let (topic, index) = spread.spots[at].name();
                return Err(NoRoom {
                    topic: topic.to_owned(),
                    index,
                    wanted,
                    brokers: spread.spots[at].hosts.len(),
                    full: best.map(|host| spread.id(host)),
                });
            };
            spread.join(at, next);
        }
        spread.follow_pin(at);
        if spread.spots[at].needs_leader {
            let hosts = spread.spots[at].hosts.iter().copied();
            let least_busy = hosts.min_by_key(|host| burden_of_leader(spread, at, *host));
            spread.lead(at, least_busy.expect("it has at least one replica"));
        }
    }
    Ok(())
}

/// The sort key for choosing a leader, based on the other partitions that the broker leads. The
/// smallest wins.
fn burden_of_leader(spread: &Spread<'_>, at: usize, host: usize) -> impl Ord + use<> {
    let leads_it = i64::from(spread.spots[at].hosts.first() == Some(&host));
    let of_topic = spread.share_of_topic(at, host).leaders - leads_it;
    let of_all = spread.share(Scope::All, host).leaders - leads_it;
    (
        spread.rank(at, host),
        !spread.is_open(host),
        of_topic,
        of_all,
        host,
    )
}

/// The sort key for the replicas of this partition. The smallest broker is added first, and the
/// largest is removed first.
fn burden(spread: &Spread<'_>, at: usize, host: usize) -> impl Ord + use<> {
    let of_topic = spread.share_of_topic(at, host).replicas;
    let of_all = spread.share(Scope::All, host);
    let on_rack = spread.on_rack_of(at, host);
    let replicas = (of_topic, spread.with_factor_of(at, host), of_all.replicas);
    (on_rack, replicas, of_all.bytes, host)
}

/// The open broker that should get one more replica of a partition. It lacks the space only if all
/// brokers of the least used racks do.
fn most_suitable(spread: &Spread<'_>, at: usize) -> Option<usize> {
    let open = spread.open_hosts();
    let free = open.filter(|host| !spread.spots[at].hosts.contains(host));
    free.min_by_key(|host| {
        let is_full = !spread.fits(at, *host);
        (
            spread.on_rack_of(at, *host),
            spread.rank_of_replica(at, *host),
            is_full,
            burden(spread, at, *host),
        )
    })
}

/// Chooses the replica to remove from a partition. On the fullest rack, it prefers a broker that is
/// not open, and then a follower. Among the open ones, the only replicas of listed racks go last.
fn most_dispensable(spread: &Spread<'_>, at: usize) -> usize {
    let hosts = spread.spots[at].hosts.iter().enumerate();
    let dispensable = hosts.max_by_key(|(place, host)| {
        let on_rack = spread.on_rack_of(at, **host);
        let is_follower = *place != 0;
        let burden = burden(spread, at, **host);
        let rank = spread.rank_of_replica(at, **host);
        (on_rack, !spread.is_open(**host), rank, is_follower, burden)
    });
    let (_, host) = dispensable.expect("it has more replicas than it shall have");
    *host
}

/// Moves replicas until the open brokers hold about equally many, of each topic and in total.
pub(super) fn even_out(spread: &mut Spread<'_>) {
    loop {
        let mut has_moved = use_racks(spread);
        for topic in 0..spread.topics() {
            has_moved |= level(spread, Scope::Topic(topic));
        }
        has_moved |= level(spread, Scope::All);
        if !has_moved {
            return;
        }
    }
}

/// Moves replicas from racks that hold several replicas of a partition to racks that hold fewer,
/// and to listed racks that hold none.
fn use_racks(spread: &mut Spread<'_>) -> bool {
    let mut has_moved = false;
    for at in 0..spread.spots.len() {
        if spread.spots[at].wanted().is_none() {
            continue;
        }
        while let Some((from, to)) = across_racks(spread, at) {
            spread.replace(at, from, to);
            has_moved = true;
        }
    }
    has_moved
}

fn across_racks(spread: &Spread<'_>, at: usize) -> Option<(usize, usize)> {
    let hosts = spread.spots[at].hosts.iter().copied();
    let open = hosts.filter(|host| spread.is_open(*host));
    let rank = |host: usize| spread.rank_of_replica(at, host);
    let from = open.max_by_key(|host| (rank(*host), burden(spread, at, *host)))?;
    let to = most_suitable(spread, at).filter(|host| spread.fits(at, *host))?;
    let is_better =
        spread.on_rack_of(at, to) + 1 < spread.on_rack_of(at, from) || rank(to) < rank(from);
    is_better.then_some((from, to))
}

/// Moves replicas between open brokers whose counts differ by two or more, as long as possible.
fn level(spread: &mut Spread<'_>, scope: Scope) -> bool {
    let mut has_moved = false;
    while let Some((at, from, to)) = next_move(spread, scope) {
        spread.replace(at, from, to);
        has_moved = true;
    }
    has_moved
}

/// The next move: the partition, the source broker and the target broker.
fn next_move(spread: &Spread<'_>, scope: Scope) -> Option<(usize, usize, usize)> {
    let replicas = |host: usize| spread.share(scope, host).replicas;
    let mut hosts: Vec<usize> = spread.open_hosts().collect();
    hosts.sort_by_key(|host| {
        (
            replicas(*host),
            spread.share(Scope::All, *host).replicas,
            *host,
        )
    });
    for from in hosts.iter().rev() {
        for to in &hosts {
            if replicas(*from) - replicas(*to) < 2 {
                break;
            }
            if let Some(at) = partition_to_move(spread, scope, *from, *to) {
                return Some((at, *from, *to));
            }
        }
    }
    None
}

/// The partition that may move from `from` to `to` and best balances their replication factors,
/// and then their disk usage.
fn partition_to_move(spread: &Spread<'_>, scope: Scope, from: usize, to: usize) -> Option<usize> {
    let more = spread.share(scope, from);
    let less = spread.share(scope, to);
    // The partition size that makes the bytes equal when the replica counts are equal.
    let fair = more.bytes.saturating_sub(less.bytes) / (more.replicas - less.replicas);
    let candidates = spread.within(scope).filter(|at| {
        let spot = &spread.spots[*at];
        spot.wanted().is_some()
            && spot.hosts.contains(&from)
            && !spot.hosts.contains(&to)
            && spread.share_of_topic(*at, to).replicas < spread.share_of_topic(*at, from).replicas
            && spread.keeps_racks(*at, from, to)
            && spread.fits(*at, to)
    });
    candidates.min_by_key(|at| {
        let lack = spread.with_factor_of(*at, to) - spread.with_factor_of(*at, from);
        (lack, spread.spots[*at].bytes().abs_diff(fair), *at)
    })
}
