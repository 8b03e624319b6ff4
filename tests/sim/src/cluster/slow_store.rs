//! Ten minutes of steady load on relayed topics with a slow store, with `--slow-store`.
//!
//! The relay's times and `replica.lag.time.max.ms` have their defaults. Nothing fails in the first
//! half, and only the store in the second.
//!
//! **Invariants:** no produce fails, and no ISR changes. In the first half, under 2 % of the
//! produced bytes pass between brokers. The network counts them, not the brokers.

use super::{
    Cluster, HEALING_MS_MAX,
    settings::RelaySettings,
    stepping::{read_acknowledged, until},
};
use crate::{
    clients::{
        administrator::Administrator,
        producer::{FILLER, Producer},
    },
    faults::{Event, RelayEvent},
    history::{PartitionIncarnation, Standing},
    outcome::RunOutcome,
    panics,
    peer::Peer,
    store::relay::RelayStore,
};

/// The events of such a run.
pub(crate) const EVENTS: &[Event] = &[
    Event::Relay(RelayEvent::Download),
    Event::Relay(RelayEvent::Hang),
    Event::Relay(RelayEvent::Failure),
];

const HALF_MS: u64 = 5 * 60 * 1000;
const LATENCY_MS: u64 = 400;

/// The time in which new replicas open their logs and begin to fetch.
const WARM_UP_MS: u64 = 2000;

/// A produce that takes longer has failed.
const PRODUCE_MS_MAX: u64 = 10_000;

const DIRECT_PERCENT_MAX: usize = 2;

/// Only the values of records have these bytes.
const VALUE_PART: &[u8] = &[FILLER; 8];

/// Runs the seed to its end, or until a check fails.
pub(crate) fn run(mut cluster: Cluster) -> RunOutcome {
    let settings = RelaySettings::DEFAULT_TIMES;
    let random = cluster.world.random.fork();
    let store = RelayStore::new(random, LATENCY_MS, settings.effective_wait_ms());
    cluster.settings = cluster.settings.for_long_run();
    for host in &mut cluster.hosts {
        host.budgets = cluster.settings.budgets;
    }
    cluster.connect_relay(settings, store.clone());
    cluster.network.calm_down();
    cluster.peers.clear();
    cluster.lasting_peers = 0;
    cluster.patience_ms = PRODUCE_MS_MAX;
    panics::forget();
    let result = go_through(&mut cluster, &store);
    RunOutcome::new(result, cluster.world, cluster.trace)
}

fn go_through(cluster: &mut Cluster, store: &RelayStore) -> Result<(), String> {
    begin_load(cluster)?;
    cluster.network.watch_for(VALUE_PART);
    watch(cluster, HALF_MS)?;
    let direct = cluster.network.watched_bytes();
    let produced = cluster.world.produced_bytes;
    if produced * DIRECT_PERCENT_MAX <= direct * 100 {
        return Err(format!(
            "{produced} bytes were produced, and {direct} passed between brokers"
        ));
    }
    store.begin_faults();
    watch(cluster, HALF_MS)?;
    if cluster.network.watched_bytes() == direct {
        return Err("the store had faults, but no record passed between brokers".to_owned());
    }
    cluster.world.is_healing = true;
    watch(cluster, PRODUCE_MS_MAX)?;
    read_acknowledged(cluster)?;
    cluster.check_relay_cleanup()
}

/// Creates the topics once all brokers serve.
pub(super) fn create_topics(cluster: &mut Cluster) -> Result<(), String> {
    until(cluster, HEALING_MS_MAX, check_whole)?;
    cluster.peers = vec![Peer::of_any("administrator", Administrator::default())];
    until(cluster, HEALING_MS_MAX, |it| {
        let mut topics = it.world.history.topics.iter();
        match topics.find(|topic| topic.standing != Standing::Present) {
            Some(topic) => Err(format!("{} cannot be created", topic.name)),
            None => check_whole(it),
        }
    })?;
    cluster.peers.clear();
    watch(cluster, WARM_UP_MS)
}

pub(super) fn leader_of(cluster: &Cluster, place: PartitionIncarnation) -> Result<usize, String> {
    let topic = cluster.world.history.name(place);
    let leader = cluster.world.leader_of(topic, place.partition);
    leader.ok_or_else(|| format!("{topic}-{} has no leader", place.partition))
}

/// Gives each partition a producer.
fn begin_load(cluster: &mut Cluster) -> Result<(), String> {
    create_topics(cluster)?;
    for place in cluster.world.history.places() {
        let topic = cluster.world.history.name(place);
        let index = place.partition;
        let leader = leader_of(cluster, place)?;
        let name = format!("producer of {topic}-{index}");
        cluster
            .peers
            .push(Peer::of(leader, name, Producer::steady(place)));
    }
    Ok(())
}

pub(super) fn check_whole(cluster: &Cluster) -> Result<(), String> {
    cluster.checks.missing(&cluster.hosts).map_or(Ok(()), Err)
}

/// Runs the cluster with all its usual checks, and with those of the produces and the ISRs.
fn watch(cluster: &mut Cluster, for_ms: u64) -> Result<(), String> {
    let isr_changes = |it: &Cluster| it.world.events.get(&Event::IsrChange).copied();
    let before = isr_changes(cluster);
    for _ in 0..for_ms {
        cluster.world.now_ms += 1;
        cluster.work()?;
        cluster.deliver();
        cluster.observe()?;
        panics::last().map_or(Ok(()), Err)?;
        if isr_changes(cluster) != before {
            let missing = cluster.checks.missing(&cluster.hosts).unwrap_or_default();
            return Err(format!("an ISR has changed: {missing}"));
        }
        check_produces(cluster)?;
    }
    Ok(())
}

pub(super) fn check_produces(cluster: &Cluster) -> Result<(), String> {
    cluster
        .world
        .failed_produce
        .map_or(Ok(()), |(place, code)| {
            let topic = cluster.world.history.name(place);
            Err(format!(
                "a produce to {topic}-{} has failed: {code}",
                place.partition
            ))
        })
}
