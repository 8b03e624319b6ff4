//! Producers flood one topic beside a light one, on disks of unequal bandwidth, with `--slow-disk`.
//!
//! `replica.lag.time.max.ms` has its default, and nothing fails.
//!
//! **Invariants:** no produce fails, every replica stays in sync, and the light topic's records are
//! acknowledged in [`LIGHT_MS_MAX`]. The flood gets about the bandwidth of the slowest disk.
//! That disk is reported as slow while the flood lasts, and no other one is.

use odradek_broker::simulation::SimulatedBroker;

use super::{
    Cluster,
    slow_store::{check_produces, check_whole, create_topics, leader_of},
    stepping::step,
};
use crate::{
    bandwidth::Device,
    clients::{flooder::Flooder, producer::Producer},
    outcome::RunOutcome,
    panics,
    peer::Peer,
};

/// The clients' links, the network and the disk's jobs have random delays, which fit into this.
const LIGHT_MS_MAX: u64 = 1500;

/// A produce of the flood has failed when the disk could have written this much meanwhile. That is
/// about what the page cache takes before the disk's rate is known.
const FLOOD_PATIENCE_BYTES: u64 = 20_000_000;

/// When the disk has written this much, it has caught up with the burst in the page cache.
const ONSET_BYTES: u64 = 60_000_000;
const MEASURED_BYTES: u64 = 30_000_000;
const CALM_MS: u64 = 12_000;

/// Runs the seed to its end, or until a check fails.
pub(crate) fn run(mut cluster: Cluster) -> RunOutcome {
    cluster.settings = cluster.settings.for_slow_disk(false);
    cluster.configure_hosts();
    let random = &mut cluster.world.random;
    let slow_host = random.usize(..cluster.hosts.len());
    let slowest = random.u64(500_000..1_000_000) << random.u32(..3);
    for (at, host) in cluster.hosts.iter_mut().enumerate() {
        let factor = if at == slow_host {
            1
        } else {
            random.u64(8..100)
        };
        host.device = Device::new(slowest * factor);
        host.budgets = cluster.settings.budgets;
    }
    cluster.network.calm_down();
    cluster.peers.clear();
    cluster.lasting_peers = 0;
    panics::forget();
    let result = go_through(&mut cluster, slow_host, slowest);
    RunOutcome::new(result, cluster.world, cluster.trace)
}

fn go_through(cluster: &mut Cluster, slow_host: usize, slowest: u64) -> Result<(), String> {
    let light_peers = begin_load(cluster)?;
    let ms_for = |bytes: u64| bytes * 1000 / slowest;
    let flood_ms_max = ms_for(FLOOD_PATIENCE_BYTES).min(Flooder::TIMEOUT_MS);
    cluster.patience_ms = flood_ms_max;
    watch(cluster, light_peers, ms_for(ONSET_BYTES))?;
    let before = cluster.world.produced_bytes;
    let measured_ms = ms_for(MEASURED_BYTES);
    watch(cluster, light_peers, measured_ms)?;
    let rate = (cluster.world.produced_bytes - before) as u64 * 1000 / measured_ms;
    if !(slowest * 60 / 100..slowest * 120 / 100).contains(&rate) {
        return Err(format!(
            "producers get {rate} bytes a second from a disk of {slowest}"
        ));
    }
    check_reports(cluster, &[slow_host])?;
    cluster.world.is_healing = true;
    watch(cluster, light_peers, flood_ms_max + CALM_MS)?;
    check_reports(cluster, &[])
}

/// Gives each partition a producer. Returns the number of the light ones, which come first.
fn begin_load(cluster: &mut Cluster) -> Result<usize, String> {
    create_topics(cluster)?;
    let mut flooders = Vec::new();
    for place in cluster.world.history.places() {
        let leader = leader_of(cluster, place)?;
        let name = format!("producer of {place:?}");
        if cluster.world.history.topics[place.topic].is_flushed {
            let producer = Producer::steady(place);
            cluster.peers.push(Peer::of(leader, name, producer));
        } else {
            flooders.push(Peer::of(leader, name, Flooder::of(place)));
        }
    }
    let light_peers = cluster.peers.len();
    cluster.peers.extend(flooders);
    Ok(light_peers)
}

fn watch(cluster: &mut Cluster, light_peers: usize, for_ms: u64) -> Result<(), String> {
    for _ in 0..for_ms {
        step(cluster)?;
        check_produces(cluster)?;
        check_whole(cluster)?;
        let is_late = |peer: &Peer| peer.has_lost_patience(cluster.world.now_ms, LIGHT_MS_MAX);
        if cluster.peers[..light_peers].iter().any(is_late) {
            return Err(format!("the light topic has waited {LIGHT_MS_MAX} ms"));
        }
    }
    Ok(())
}

fn check_reports(cluster: &Cluster, expected: &[usize]) -> Result<(), String> {
    let is_slow = |at: &usize| {
        cluster.hosts[*at]
            .broker()
            .is_some_and(SimulatedBroker::is_disk_slow)
    };
    let reported: Vec<_> = (0..cluster.hosts.len()).filter(is_slow).collect();
    if reported == expected {
        return Ok(());
    }
    Err(format!(
        "the hosts {reported:?} report a slow disk, and not {expected:?}"
    ))
}
