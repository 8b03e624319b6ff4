//! Three real brokers with all features, unmodified clients and unequal parts, through one fault
//! after the other. docs/internals/testing.md has the checks and their limits.
//!
//! - [`presets`] make a [`plan`] from the flags.
//! - [`programs`], [`settings`] and [`rig`] start the processes.
//! - The clients: [`crate::witness`] in each run, and the [`crowd`] or the [`queue`] in some.
//! - [`features`] are turned on and off. [`faults`] injects the faults, with [`storage`],
//!   [`damage`], [`topics`] and [`operate`]. [`overload`] takes their place in one preset.
//! - The [`monitor`] checks all the time, by the pure [`rules`] and [`alerts`]. [`health`] checks
//!   after each fault, and at the end.
//! - [`report`] writes the page of a run, and explains a failure.

mod alerts;
mod crowd;
mod damage;
mod faults;
mod features;
mod health;
mod metadata_log;
mod monitor;
mod operate;
mod overload;
mod plan;
pub(crate) mod presets;
mod programs;
mod queue;
mod report;
mod rig;
mod rules;
mod settings;
mod storage;
mod topics;

use std::{fs, process::Command};

use anyhow::Context;
use odradek_harness::cluster::network;

use self::{
    crowd::Job,
    faults::Injector,
    features::Features,
    health::Health,
    plan::{End, Fault, Feature, Plan},
    programs::Programs,
    rig::Rig,
};
use crate::{upgrade, workspace};

/// How many features change before each fault.
const CHANGES_PER_FAULT: usize = 2;

pub(crate) fn run(plan: &Plan) -> anyhow::Result<()> {
    let folder = workspace::target_folder("soak")?.join(plan.port.to_string());
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let programs = Programs::build(plan)?;
    network::enter()?;
    let seed = plan.seed;
    let place = || format!("with --seed {seed}; the logs are in {}", folder.display());
    let mut rig = Rig::start(plan, &programs, &folder).with_context(place)?;
    let result = exercise(&mut rig);
    let title = format!(
        "Seed {seed}: {}",
        ["failed", "passed"][usize::from(result.is_ok())]
    );
    let page = folder.join("report.html");
    fs::write(&page, report::page(&title, &rig.monitor.state().history))?;
    if result.is_err() {
        report::explain(&rig);
        keep_disks(&rig);
    }
    result.with_context(place)?;
    if rig.store.is_some() {
        health::check_restore(rig).with_context(place)?;
    } else {
        rig.cluster.delete_data()?;
    }
    println!("passed with --seed {seed}; see {}", page.display());
    Ok(())
}

/// The disks end with the run, so their data is copied beside the logs.
fn keep_disks(rig: &Rig<'_>) {
    for (id, disk) in &rig.machines.disks {
        let mut copy = Command::new("cp");
        copy.arg("-r").arg(disk.folder.join("data"));
        // The brokers still run, and delete files.
        let _ = workspace::output(copy.arg(rig.folder.join(format!("node-{id}"))));
    }
}

fn exercise(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let mut health = Health::default();
    warm_up(rig, &mut health).context("at the start")?;
    let mut features = Features::start(rig)?;
    if let End::Overload = rig.plan.end {
        overload::run(rig)?;
    } else {
        disturb(rig, &mut features, &mut health)?;
    }
    conclude(rig, &mut features, &mut health).context("at the end")
}

fn warm_up(rig: &mut Rig<'_>, health: &mut Health) -> anyhow::Result<()> {
    if let Some(store) = &rig.store {
        store.proxy.set_latency(settings::STORE_LATENCY);
    }
    if let Some(standby) = &rig.standby {
        let source = rig.cluster.bootstrap_servers();
        let words =
            format!("mirror create --mirror main --source {source} --topics plain,compacted");
        workspace::output(&mut rig.tool(standby, &words))?;
    }
    if rig.crowd.is_some() {
        faults::complete(rig, Job::Start)?;
    }
    health.await_recovery(rig, false)?;
    if rig.programs.last_release.is_some() {
        rig.monitor
            .note("the upgrade from the last release".to_owned());
        rig.cluster.change_program(&rig.programs.broker);
        for id in rig.cluster.ids() {
            for line in settings::AT_DEFAULTS {
                rig.cluster
                    .set_override(id, line.trim_end_matches('='), "")?;
            }
        }
        faults::roll(rig)?;
        upgrade::raise_features(&rig.programs.odradek, &rig.cluster)?;
        health.await_recovery(rig, false)?;
    }
    rig.monitor.end_warm_up();
    // The last release forgets a producer with old timestamps, and stores its retries again.
    rig.monitor.command("replay")
}

fn disturb(rig: &mut Rig<'_>, features: &mut Features, health: &mut Health) -> anyhow::Result<()> {
    let plan = rig.plan;
    let possible = possible_faults(rig);
    let round = possible.len();
    let mut faults = plan::rounds(possible, plan.seed);
    let mut changes = plan::rounds(plan.features.clone(), plan.seed);
    let mut injector = Injector::default();
    for number in 0.. {
        let is_over = match plan.end {
            End::Time(length) => round <= number && length <= rig.monitor.state().begin.elapsed(),
            End::Kills(kills) => kills <= rig.kills,
            End::Faults(count) => count as usize <= number,
            End::Overload => true,
        };
        if is_over {
            break;
        }
        // A mirror rightly fails if it pauses for longer than its source keeps records or markers.
        if rig.standby.is_some() {
            features.turn(rig, Feature::Standby, true)?;
        }
        for feature in changes.by_ref().take(CHANGES_PER_FAULT) {
            features.toggle(rig, feature)?;
        }
        rig.pause(0..1000)?;
        let fault = faults
            .next()
            .filter(|it| !(it.restarts_all() && rig.is_sparing()));
        let Some(fault) = fault else {
            health.await_recovery(rig, false)?;
            continue;
        };
        let done = injector.inject(rig, features, fault);
        let done = done.and_then(|()| health.await_recovery(rig, fault.causes_errors()));
        let done = done.and_then(|()| rig.scan());
        done.with_context(|| format!("fault {} ({fault})", number + 1))?;
    }
    Ok(())
}

/// The faults of the plan, without those that this machine cannot have.
fn possible_faults(rig: &Rig<'_>) -> Vec<Fault> {
    let disks = &rig.machines.disks;
    let has_disks = disks.len() == rig.cluster.ids().len();
    let mut faults = rig.plan.faults.clone();
    faults.retain(|fault| {
        let (is_possible, need) = match fault {
            Fault::FullDisk => (has_disks, "loop devices"),
            Fault::SlowDisk => {
                let has_limits = disks.values().all(|it| it.limit(0).is_ok());
                (
                    has_disks && has_limits,
                    "loop devices and blkio of cgroup v1",
                )
            }
            _ => (network::is_own() || !fault.drops_packets(), "nftables"),
        };
        if !is_possible {
            println!("skipped: the fault {fault} needs root and {need}");
        }
        is_possible
    });
    faults
}

fn conclude(rig: &mut Rig<'_>, features: &mut Features, health: &mut Health) -> anyhow::Result<()> {
    for feature in [Feature::Standby, Feature::Tiering] {
        if rig.plan.features.contains(&feature) {
            features.turn(rig, feature, true)?;
        }
    }
    health::check_trends(rig)?;
    if rig.crowd.is_some() {
        faults::complete(rig, Job::Finish)?;
    }
    rig.crowd.take().map_or(Ok(()), |it| it.check_verified())?;
    rig.queue.take().map_or(Ok(()), queue::Queue::finish)?;
    rig.monitor.finish()?;
    health::check_replicas(rig)?;
    if rig.store.is_some() {
        health::check_store(rig)?;
    }
    health.await_recovery(rig, false)
}
