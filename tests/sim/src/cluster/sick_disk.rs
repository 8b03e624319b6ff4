//! The disk of one broker pauses, and then becomes very slow or hangs, with `--sick-disk`. The
//! brokers sync, and `replica.lag.time.max.ms` has its default.
//!
//! **Invariants:** a pause changes no ISR. A sick disk is reported, and leads and is in sync
//! nowhere after [`EVICTION_MS`]. From then on no produce waits for it. It is in sync again after
//! its recovery. No acknowledged record is lost, also if all machines then lose power.

use odradek_broker::simulation::SimulatedBroker;
use odradek_protocol::BrokerId;

use super::{
    Cluster, HEALING_MS_MAX,
    slow_store::{check_whole, create_topics},
    stepping::{read_acknowledged, step, until},
};
use crate::{clients::producer::Producer, outcome::RunOutcome, panics, peer::Peer};

const PAUSE_MS: u64 = 2000;
const EVICTION_MS: u64 = 5000;
const SICK_MS: u64 = 15_000;

/// The clients' links, the network and the disk's jobs have random delays, which fit into this.
const PRODUCE_MS_MAX: u64 = 1500;

/// Runs the seed to its end, or until a check fails.
pub(crate) fn run(mut cluster: Cluster) -> RunOutcome {
    cluster.settings = cluster.settings.for_slow_disk(true);
    cluster.configure_hosts();
    for host in &mut cluster.hosts {
        host.budgets = cluster.settings.budgets;
    }
    cluster.network.calm_down();
    cluster.peers.clear();
    cluster.lasting_peers = 0;
    panics::forget();
    let result = go_through(&mut cluster);
    RunOutcome::new(result, cluster.world, cluster.trace)
}

fn go_through(cluster: &mut Cluster) -> Result<(), String> {
    create_topics(cluster)?;
    // Any broker may lead, so each gets a producer for each partition.
    for place in cluster.world.history.places() {
        let of_host = |host| Peer::of(host, format!("producer {place:?}"), Producer::steady(place));
        cluster.peers.extend((0..cluster.hosts.len()).map(of_host));
    }
    let sick = cluster.world.random.usize(..cluster.hosts.len());
    cluster.hosts[sick].hang_disk(cluster.world.now_ms + PAUSE_MS);
    for _ in 0..3 * PAUSE_MS {
        step(cluster)?;
        check_whole(cluster)?;
    }
    let job_ms = [1000, 2000, 10_000, SICK_MS][cluster.world.random.usize(..4)];
    let mut produced = 0;
    for passed_ms in 0..SICK_MS {
        // Each job that begins now takes this long.
        cluster.hosts[sick].hang_disk(cluster.world.now_ms + job_ms);
        step(cluster)?;
        if passed_ms < EVICTION_MS {
            produced = cluster.world.produced_bytes;
        } else {
            check_left_out(cluster, sick)?;
        }
    }
    if cluster.world.produced_bytes == produced {
        return Err("nothing was acknowledged beside the sick disk".to_owned());
    }
    cluster.hosts[sick].hang_disk(0);
    until(cluster, HEALING_MS_MAX, check_whole)?;
    for host in &mut cluster.hosts {
        host.crash(cluster.world.now_ms, true);
    }
    cluster.world.is_healing = true;
    until(cluster, HEALING_MS_MAX, check_whole)?;
    read_acknowledged(cluster)
}

fn check_left_out(cluster: &Cluster, sick: usize) -> Result<(), String> {
    for (at, host) in cluster.hosts.iter().enumerate() {
        if host.broker().is_some_and(SimulatedBroker::is_disk_slow) != (at == sick) {
            return Err(format!(
                "host {sick} is sick, and host {at} reports otherwise"
            ));
        }
    }
    let id = BrokerId(sick as i32 + 1);
    let topics = cluster.world.metadata.topics.iter();
    let mut partitions = topics.flat_map(|it| &it.partitions);
    if let Some(partition) = partitions.find(|it| it.isr.contains(&id) || it.isr.len() != 2) {
        return Err(format!(
            "broker {id} is sick, and a partition is {partition:?}"
        ));
    }
    let now_ms = cluster.world.now_ms;
    let is_late = |it: &Peer| it.host() != sick && it.has_lost_patience(now_ms, PRODUCE_MS_MAX);
    if cluster.peers.iter().any(is_late) {
        return Err(format!("a produce has waited {PRODUCE_MS_MAX} ms"));
    }
    Ok(())
}
