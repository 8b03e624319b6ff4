//! One seed in which all machines lose power several times, with `--blackouts`.
//!
//! Only the transactional producers write. In most seeds their topic is synced, by the brokers'
//! default or by its own config, and nothing may be lost or reported. In the others it has
//! `write.caching=true`, and each log loses its end independently. Then no uncommitted record may
//! show, no transaction may hang, and each lost record is reported.

use super::{
    Cluster, HEALING_MS_MAX, PATIENCE_MS, READING_MS_MAX, TRANSACTORS, TROUBLE_MS,
    accidents::Progress,
    stepping::{step, until},
    trouble::Trouble,
};
use crate::{
    clients::{auditor::Auditor, transactor::Transactor},
    faults::Event,
    history::PARTITIONS,
    invariants::{reported_losses::Losable, transactions},
    outcome::RunOutcome,
    panics,
    peer::Peer,
};

/// The events of such a run.
pub(crate) const EVENTS: &[Event] = &[
    Event::Blackout,
    Event::Commit,
    Event::Abort,
    Event::UnansweredEnd,
    Event::ReportedLoss,
];

/// Runs the seed to its end, or until a check fails.
pub(crate) fn run(mut cluster: Cluster) -> RunOutcome {
    let transactor = |(name, is_newer)| {
        Peer::of_any(
            format!("transactor {name}"),
            Transactor::new(name, is_newer),
        )
    };
    cluster.peers = TRANSACTORS.map(transactor).into();
    cluster.add_switcher();
    cluster.trouble = Trouble::new(cluster.hosts.len(), true);
    let world = &mut cluster.world;
    world.syncs_ledger = world.random.u32(..3) == 0;
    if !world.syncs_ledger && !cluster.settings.is_synced {
        world.losable = Losable::Records;
    }
    panics::forget();
    let result = disturb(&mut cluster)
        .and_then(|()| heal(&mut cluster))
        .and_then(|()| cluster.check_relay_cleanup());
    RunOutcome::new(result, cluster.world, cluster.trace)
}

fn disturb(cluster: &mut Cluster) -> Result<(), String> {
    let random = &mut cluster.world.random;
    let mut next_ms = random.u64(1000..5000);
    let mut off_ms = 0;
    let has_other_faults = random.bool();
    while cluster.world.now_ms < TROUBLE_MS {
        let Cluster {
            world,
            hosts,
            trouble,
            network,
            trace,
            ..
        } = cluster;
        if world.now_ms == next_ms {
            trace.note(next_ms, || "fault: Blackout".to_owned());
            trouble.cut_all_power(hosts, world);
            off_ms = next_ms + world.random.u64(..100);
            next_ms += world.random.u64(300..7000);
        }
        if world.now_ms == off_ms {
            // A machine whose disk is idle goes off too.
            trouble.cause(Progress::Alone, hosts, network, world, trace);
        } else if has_other_faults {
            trouble.cause(Progress::AmongFaults, hosts, network, world, trace);
        }
        step(cluster)?;
    }
    Ok(())
}

fn heal(cluster: &mut Cluster) -> Result<(), String> {
    cluster.network.calm_down();
    cluster.trouble.end(&mut cluster.hosts, &mut cluster.world);
    cluster.world.is_healing = true;
    until(cluster, HEALING_MS_MAX, |cluster| {
        // A machine may be about to lose its power.
        let is_early = cluster.world.now_ms < TROUBLE_MS + PATIENCE_MS;
        let missing = cluster
            .checks
            .missing(&cluster.hosts)
            .or_else(|| cluster.trouble.unfinished());
        missing
            .or_else(|| is_early.then(String::new))
            .map_or(Ok(()), Err)
    })?;
    let auditors = (0..PARTITIONS).map(|it| Peer::of_any("auditor", Auditor::new(it)));
    cluster.peers.extend(auditors);
    for _ in 0..until(cluster, READING_MS_MAX, |it| it.world.check_ledger())? {
        cluster.world.count(Event::ReportedLoss);
    }
    check_no_false_report(cluster)
}

/// A synced topic has lost nothing, so it must have no report either.
fn check_no_false_report(cluster: &Cluster) -> Result<(), String> {
    if cluster.world.losable != Losable::Nothing {
        return Ok(());
    }
    let ledger = cluster.checks.newest_image().topic(transactions::TOPIC);
    let mut partitions = ledger.into_iter().flat_map(|it| &it.partitions);
    match partitions.find(|it| !it.losses.is_empty()) {
        Some(reported) => Err(format!("a synced partition reports a loss: {reported:?}")),
        None => Ok(()),
    }
}
