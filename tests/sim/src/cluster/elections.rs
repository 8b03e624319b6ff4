//! A producer with `acks=1` writes to a partition whose leader is replaced again and again, with
//! `--elections`. The link between the leader and its successor is cut meanwhile, so that the
//! successor is in sync and lacks records. The controllers are nodes of their own, so the cut
//! fences nobody. The seed chooses the [`Topic`].
//!
//! **Invariant:** no acknowledged record is lost.

use std::rc::Rc;

use super::{
    Cluster, HEALING_MS_MAX,
    settings::RelaySettings,
    slow_store::{check_whole, create_topics, leader_of},
    stepping::{read_acknowledged, step, until},
};
use crate::{
    clients::{errand::Errand, producer::Producer},
    history::PartitionIncarnation,
    outcome::RunOutcome,
    panics,
    peer::Peer,
    store::relay::RelayStore,
};

/// The time in which the leader acknowledges records that its successor lacks.
const HEAD_START_MS: u64 = 400;

/// The cuts end before and after the three seconds that an election waits.
const CUT_MS: [u64; 3] = [1000, 4500, 8000];

/// Why the leader is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Election {
    Shutdown,
    Drain,
    Preferred,
    /// A reassignment that only removes the leader, and so ends at once.
    Shrink,
    /// A reassignment that ends when the leader adds the new replica to the ISR.
    Move,
    PowerLoss,
}

/// When the topic acknowledges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Topic {
    /// Only a planned election must keep its records, so its leaders do not lose power.
    Caching,
    CachingAndRelayed,
    Default,
}

/// Runs the seed to its end, or until a check fails.
pub(crate) fn run(mut cluster: Cluster, seed: u64) -> RunOutcome {
    use Election::{Drain, Move, PowerLoss, Preferred, Shrink, Shutdown};
    let mut elections = [Shutdown, Drain, Preferred, Shrink, Move].repeat(2);
    let topic = match seed % 4 {
        1 => Topic::CachingAndRelayed,
        3 => Topic::Default,
        _ => Topic::Caching,
    };
    cluster.settings = cluster.settings.for_elections(topic == Topic::Default);
    cluster.configure_hosts();
    if topic == Topic::CachingAndRelayed {
        let settings = RelaySettings::DEFAULT_TIMES;
        let random = &mut cluster.world.random;
        let latency_ms = random.u64(..400);
        let store = RelayStore::new(random.fork(), latency_ms, settings.effective_wait_ms());
        cluster.connect_relay(settings, store);
    }
    if topic != Topic::Caching {
        elections.extend([PowerLoss; 3]);
    }
    for host in &mut cluster.hosts {
        host.budgets = cluster.settings.budgets;
    }
    cluster.world.random.shuffle(&mut elections);
    cluster.network.calm_down();
    cluster.peers.clear();
    cluster.lasting_peers = 0;
    panics::forget();
    let result = go_through(&mut cluster, &elections);
    RunOutcome::new(result, cluster.world, cluster.trace)
}

fn go_through(cluster: &mut Cluster, elections: &[Election]) -> Result<(), String> {
    create_topics(cluster)?;
    let place = cluster.world.history.places()[0];
    let of_host = |host| Peer::of(host, "producer", Producer::steady_with_acks_1(place));
    cluster.peers = (0..cluster.world.brokers()).map(of_host).collect();
    for election in elections {
        let replaced = replace_leader(cluster, place, *election);
        replaced.map_err(|problem| format!("{election:?}: {problem}"))?;
    }
    cluster.peers.clear();
    read_acknowledged(cluster)
}

fn replace_leader(
    cluster: &mut Cluster,
    place: PartitionIncarnation,
    election: Election,
) -> Result<(), String> {
    let topic = cluster.world.history.name(place);
    let mut hosts = [0, 1, 2];
    cluster.world.random.shuffle(&mut hosts);
    let [leader, successor, third] = hosts;
    let replicas = &hosts[..if election == Election::Move { 2 } else { 3 }];
    let errand = begin(cluster, Errand::reassign(topic, replicas));
    until(cluster, HEALING_MS_MAX, |it| {
        errand()?;
        check_whole(it)?;
        check_leader(it, place, |it| it == leader)
    })?;
    let before = cluster.world.produced_bytes;
    until(cluster, HEALING_MS_MAX, |it| {
        let has_produced = before < it.world.produced_bytes;
        let problem = || "nothing is acknowledged".to_owned();
        has_produced.then_some(()).ok_or_else(problem)
    })?;

    let now_ms = cluster.world.now_ms;
    let note = || format!("{election:?} of the hosts {hosts:?}");
    cluster.trace.note(now_ms, note);
    // The followers of a relayed topic are behind without a cut.
    if election != Election::PowerLoss || cluster.settings.relay.is_none() {
        cluster.network.cut(leader, successor);
        cluster.network.cut(successor, leader);
    }
    (0..HEAD_START_MS).try_for_each(|_| step(cluster))?;
    let errand = match election {
        Election::Shutdown => {
            cluster.hosts[leader].stop();
            None
        }
        Election::PowerLoss => {
            cluster.network.lose_power(leader);
            cluster.disconnect(leader);
            cluster.hosts[leader].crash(cluster.world.now_ms, true);
            None
        }
        Election::Drain => Some(Errand::drain(leader, true)),
        Election::Preferred => Some(Errand::reassign(topic, &[successor, leader, third])),
        Election::Shrink | Election::Move => Some(Errand::reassign(topic, &[successor, third])),
    };
    let errand = errand.map(|it| begin(cluster, it));
    let mut is_replaced = false;
    for _ in 0..CUT_MS[cluster.world.random.usize(..CUT_MS.len())] {
        step(cluster)?;
        is_replaced |= check_leader(cluster, place, |it| it != leader).is_ok();
    }
    cluster.network.mend();
    if !is_replaced {
        until(cluster, HEALING_MS_MAX, |it| {
            check_leader(it, place, |it| it != leader)
        })?;
    }
    until(cluster, HEALING_MS_MAX, |it| {
        errand.iter().try_for_each(|it| it())?;
        check_whole(it)
    })?;
    if election == Election::Drain {
        let errand = begin(cluster, Errand::drain(leader, false));
        until(cluster, HEALING_MS_MAX, |_| errand())?;
    }
    cluster.peers.truncate(cluster.world.brokers());
    Ok(())
}

/// Returns a check that succeeds when the errand is done.
fn begin(cluster: &mut Cluster, errand: Errand) -> impl Fn() -> Result<(), String> + use<> {
    let is_done = Rc::clone(&errand.is_done);
    cluster.peers.push(Peer::of_any("administrator", errand));
    move || {
        let problem = || "a change is not confirmed".to_owned();
        is_done.get().then_some(()).ok_or_else(problem)
    }
}

fn check_leader(
    cluster: &Cluster,
    place: PartitionIncarnation,
    is_right: impl Fn(usize) -> bool,
) -> Result<(), String> {
    let leader = leader_of(cluster, place)?;
    let problem = || format!("host {leader} still leads");
    is_right(leader).then_some(()).ok_or_else(problem)
}
