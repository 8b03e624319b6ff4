//! Injects one fault into a healthy cluster, and ends it.
//!
//! A fault that does not end by itself stays until the clients have made progress in spite of it.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use odradek_harness::cluster::{Listener, network};
use odradek_harness::preload::Switch;

use super::{
    crowd::{self, Job},
    damage,
    features::Features,
    operate::Operator,
    plan::{Fault, Feature},
    rig::Rig,
    settings::STORE_LATENCY,
    storage, topics,
};
use crate::{layout::Layout, memory_limit::BROKERS, s3::Outage};

/// The lengths of pauses, used in turn. Some are below the session timeout, some above it, and one
/// is above the maximum lag time of a follower.
const PAUSES_SECONDS: [u64; 10] = [5, 1, 5, 60, 1, 5, 3, 1, 5, 3];

/// One pause is shorter than `broker.session.timeout.ms`, and the other is longer.
const SHORT_PAUSE: Duration = Duration::from_secs(2);
const LONG_PAUSE: Duration = Duration::from_secs(4);

/// A leader notices absent followers after at most 1.5 times `replica.lag.time.max.ms`.
pub(super) const ISR_SHRINK_DELAY: Duration = Duration::from_secs(45);

/// The metric that counts decided transactions that still lack a committed marker.
const ENDING: &str = "odradek_transactions_ending";

/// The state that lasts from one fault to the next.
#[derive(Default)]
pub(super) struct Injector {
    pauses: usize,
    operator: Operator,
}

impl Injector {
    pub(super) fn inject(
        &mut self,
        rig: &mut Rig<'_>,
        features: &mut Features,
        fault: Fault,
    ) -> anyhow::Result<()> {
        let id = target(rig, fault)?;
        rig.monitor.note(format!("fault {fault}, at broker {id}"));
        match fault {
            Fault::KillLeader | Fault::KillController => {
                kill_for_a_moment(rig, id)?;
                kill_another(rig, id)
            }
            Fault::KillCoordinator => kill_coordinator(rig),
            Fault::KillAll => kill_all(rig),
            Fault::WipeDisk => {
                rig.cluster.kill(id)?;
                rig.kills += 1;
                let tool = || rig.programs.tools.command("metadata-quorum");
                rig.cluster.replace_disk(id, tool)?;
                kill_another(rig, id)
            }
            Fault::RollingRestart => roll(rig),
            Fault::Pause => {
                let seconds = PAUSES_SECONDS[self.pauses % PAUSES_SECONDS.len()];
                self.pauses += 1;
                freeze(rig, id, Duration::from_secs(seconds))
            }
            Fault::Flapping => (0..rig.plan.hold.as_secs() / 2).try_for_each(|_| {
                freeze(rig, id, LONG_PAUSE)?;
                rig.watch(SHORT_PAUSE)
            }),
            Fault::CutOneWay
            | Fault::CutBothWays
            | Fault::BlockedController
            | Fault::UnreachableLeader
            | Fault::DroppedConnections => drop_packets(rig, fault, id),
            Fault::SlowDns | Fault::FailingDns => break_dns(rig, fault, id),
            Fault::SlowDisk => storage::slow_disk(rig, id),
            Fault::SickDisk => storage::sicken_disk(rig, features, id),
            Fault::FullDisk => storage::full_disk(rig, id),
            Fault::HungDisk => storage::hang_disk(rig, id, ISR_SHRINK_DELAY),
            Fault::FailingSyncs => storage::fail_syncs(rig, features, id),
            Fault::WrongFiles => damage::wrong_files(rig, features, id),
            Fault::PowerCut => storage::cut_power(rig, features),
            Fault::StuckLog => {
                rig.machines.set(&BROKERS, Switch::StuckLog, true)?;
                topics::move_replicas(rig, id)?;
                endure(rig)?;
                rig.machines.set(&BROKERS, Switch::StuckLog, false)
            }
            Fault::SlowStore => {
                rig.store()?.proxy.set_latency(Duration::from_secs(2));
                endure(rig)?;
                rig.store()?.proxy.set_latency(STORE_LATENCY);
                Ok(())
            }
            Fault::StoreOutage => {
                let outage = [Outage::Closed, Outage::Silent][rig.random.usize(..2)];
                let length = Duration::from_millis(rig.random.u64(1000..6000));
                rig.store()?.proxy.begin_outage(outage, length);
                rig.pause(0..1000)?;
                kill_for_a_moment(rig, id)
            }
            Fault::Saturation => {
                // A store that fails would send all records directly.
                features.turn(rig, Feature::StoreFaults, false)?;
                topics::saturate_relay(rig)
            }
            Fault::Move => topics::move_replicas(rig, id),
            Fault::Undo => topics::undo_deletion(rig),
            Fault::Operate => self.operator.step(rig),
            Fault::Burst | Fault::Kill | Fault::SlowSenders | Fault::SlowReaders => {
                load_with_crowd(rig, fault, id)
            }
        }
    }
}

/// The broker at which the fault hurts most, unless that one must stay alive.
fn target(rig: &mut Rig<'_>, fault: Fault) -> anyhow::Result<i32> {
    let layout = Layout::ask(&rig.programs.load.0, &rig.cluster)?;
    let controller = layout.controller.context("there is no controller")?;
    let any = BROKERS[rig.random.usize(..BROKERS.len())];
    let (id, is_fatal) = match fault {
        Fault::BlockedController | Fault::HungDisk => (controller, false),
        Fault::KillController | Fault::SlowDns | Fault::FailingDns => (controller, true),
        Fault::KillLeader | Fault::Kill | Fault::StoreOutage => (layout.busiest_leader()?, true),
        Fault::WipeDisk | Fault::FailingSyncs | Fault::WrongFiles => (any, true),
        _ => (any, false),
    };
    let is_spared = is_fatal && !rig.mortal().contains(&id);
    Ok(id + i32::from(is_spared))
}

/// Lets a fault take effect, and demands progress while it lasts.
fn endure(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    rig.watch(rig.plan.hold)?;
    rig.await_progress()
}

/// A client with default settings waits 30 s or more for a broker that does not answer.
fn freeze(rig: &mut Rig<'_>, id: i32, length: Duration) -> anyhow::Result<()> {
    rig.monitor.excuse(length);
    rig.cluster.pause(id)?;
    rig.watch(length)?;
    rig.cluster.resume(id)
}

fn kill_for_a_moment(rig: &mut Rig<'_>, id: i32) -> anyhow::Result<()> {
    rig.cluster.kill(id)?;
    rig.kills += 1;
    rig.pause(0..2000)?;
    rig.cluster.spawn(id)
}

/// Sometimes kills another broker while `started` is catching up.
fn kill_another(rig: &mut Rig<'_>, started: i32) -> anyhow::Result<()> {
    let mut others = rig.mortal();
    others.remove(&started);
    let id = rig.random.choice(others).context("no other broker")?;
    if rig.random.bool() {
        return Ok(());
    }
    rig.monitor.note(format!("broker {id} is killed too"));
    rig.without_majority(|rig| {
        rig.pause(0..500)?;
        kill_for_a_moment(rig, id)
    })
}

fn kill_all(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    rig.kills += 1;
    rig.without_majority(|rig| {
        for _ in 0..2 {
            BROKERS.iter().try_for_each(|id| rig.cluster.kill(*id))?;
            BROKERS.iter().try_for_each(|id| rig.cluster.spawn(*id))?;
            rig.pause(0..800)?;
        }
        Ok(())
    })
}

/// Stops a broker, and kills a coordinator that cannot complete a decided transaction without it.
fn kill_coordinator(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let deadline = Instant::now() + Duration::from_mins(3);
    while Instant::now() < deadline {
        rig.pause(100..500)?;
        let stopped = BROKERS[rig.random.usize(..BROKERS.len())];
        rig.cluster.pause(stopped)?;
        // Markers that do not need the stopped broker are written meanwhile.
        rig.pause(100..150)?;
        let is_ending = |id: &i32| rig.cluster.metric(*id, ENDING).is_some_and(|it| 0.0 < it);
        let mut others = rig.mortal().into_iter().filter(|id| *id != stopped);
        let Some(id) = others.find(is_ending) else {
            rig.cluster.resume(stopped)?;
            continue;
        };
        rig.monitor.note(format!(
            "coordinator {id} is killed while broker {stopped} pauses"
        ));
        return rig.without_majority(|rig| {
            kill_for_a_moment(rig, id)?;
            rig.cluster.resume(stopped)
        });
    }
    bail!("no transaction was decided for three minutes");
}

/// Restarts one broker after the other, with the program that the cluster has now.
pub(super) fn roll(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    for id in BROKERS {
        rig.cluster.terminate(id)?;
        rig.cluster.spawn(id)?;
        rig.cluster.wait_until_ready(id)?;
        rig.heal()?;
    }
    Ok(())
}

fn drop_packets(rig: &mut Rig<'_>, fault: Fault, id: i32) -> anyhow::Result<()> {
    match fault {
        Fault::BlockedController => rig.cluster.block(id, Listener::Controller)?,
        Fault::DroppedConnections => rig.cluster.drop_connections(id)?,
        Fault::UnreachableLeader => {
            rig.monitor.excuse(ISR_SHRINK_DELAY);
            rig.cluster.block(id, Listener::Broker)?;
        }
        _ => {
            let is_outward = rig.random.bool();
            for other in BROKERS.into_iter().filter(|other| *other != id) {
                if fault == Fault::CutBothWays || is_outward {
                    rig.cluster.cut(id, other)?;
                }
                if fault == Fault::CutBothWays || !is_outward {
                    rig.cluster.cut(other, id)?;
                }
            }
            rig.pause(1000..8000)?;
            return network::mend();
        }
    }
    endure(rig)?;
    network::mend()
}

fn break_dns(rig: &mut Rig<'_>, fault: Fault, id: i32) -> anyhow::Result<()> {
    let is_slow = fault == Fault::SlowDns;
    let switch = if is_slow {
        Switch::SlowDns
    } else {
        Switch::FailingDns
    };
    rig.machines.set(&BROKERS, switch, true)?;
    rig.cluster.kill(id)?;
    // A new process knows no addresses, so it needs lookups that work.
    if is_slow {
        rig.cluster.spawn(id)?;
    }
    endure(rig)?;
    rig.machines.set(&BROKERS, switch, false)?;
    if !is_slow {
        rig.cluster.spawn(id)?;
    }
    Ok(())
}

fn load_with_crowd(rig: &mut Rig<'_>, fault: Fault, id: i32) -> anyhow::Result<()> {
    complete(rig, Job::Prepare { leader: id })?;
    match fault {
        Fault::Burst => {
            rig.cluster.pause(id)?;
            crowd::of(&mut rig.crowd)?.begin(Job::Burst)?;
            rig.watch(SHORT_PAUSE)?;
            rig.cluster.resume(id)?;
        }
        Fault::Kill => {
            rig.cluster.kill(id)?;
            crowd::of(&mut rig.crowd)?.begin(Job::Burst)?;
            endure(rig)?;
            await_crowd(rig)?;
            rig.cluster.spawn(id)?;
        }
        _ => {
            // No leader changes, and the other clients should hardly notice.
            crowd::of(&mut rig.crowd)?.stall_seconds /= 2.0;
            let is_sending = fault == Fault::SlowSenders;
            complete(
                rig,
                [Job::SlowReaders, Job::SlowSenders][usize::from(is_sending)],
            )?;
            endure(rig)?;
            crowd::of(&mut rig.crowd)?.stall_seconds *= 2.0;
        }
    }
    await_crowd(rig)?;
    rig.heal()?;
    complete(rig, Job::CleanUp)
}

/// Gives the crowd a job, and waits for its end.
pub(super) fn complete(rig: &mut Rig<'_>, job: Job) -> anyhow::Result<()> {
    crowd::of(&mut rig.crowd)?.begin(job)?;
    await_crowd(rig).with_context(|| format!("{job:?}"))
}

fn await_crowd(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let is_idle = |rig: &Rig<'_>, _| rig.crowd.iter().all(|it| !it.status.is_busy);
    rig.until("the crowd has finished its job", is_idle)
}
