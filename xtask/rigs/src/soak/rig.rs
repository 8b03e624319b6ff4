//! Starts all processes of a run, and waits for them while it watches for a failure.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::preload::{self, Preload, Switch};
use odradek_harness::{
    cluster::{Cluster, Launch, network},
    port::first_free,
    power::Power,
};

use super::{
    alerts::{self, Alerts},
    crowd::Crowd,
    monitor::Monitor,
    plan::{Fault, Plan, SURVIVOR},
    programs::Programs,
    queue::{self, Queue},
    rules::{DEBUG_SECONDS_MAX, LIGHT_SECONDS_MAX},
    settings,
};
use crate::{
    credentials::Credentials,
    layout::Layout,
    loop_disk::LoopDisk,
    memory_limit::{BROKERS, MemoryLimit},
    relay::Store,
    witness::Witness,
    workspace,
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The deadline of any wait. The waits of the clients have shorter ones.
const WAIT_LIMIT: Duration = Duration::from_mins(5);

/// The most time that a majority may need to come back.
const OUTAGE_MAX: Duration = Duration::from_mins(2);

const DISK_MEGABYTES: u64 = 4000;

/// The distances from the first port.
const SECOND_LISTENERS: u16 = 18;
const STANDBY: u16 = 36;

/// The fields are dropped in this order, so the clients end first and the disks last.
pub(super) struct Rig<'a> {
    pub(super) plan: &'a Plan,
    pub(super) programs: &'a Programs,
    pub(super) folder: PathBuf,
    pub(super) random: fastrand::Rng,
    pub(super) kills: u32,
    pub(super) monitor: Monitor,
    pub(super) crowd: Option<Crowd>,
    pub(super) queue: Option<Queue>,
    pub(super) standby: Option<Cluster>,
    pub(super) cluster: Cluster,
    pub(super) store: Option<Store>,
    pub(super) machines: Machines,
}

/// The surroundings of the first three brokers.
pub(super) struct Machines {
    calls: BTreeMap<i32, Preload>,
    /// Empty if this machine cannot mount disks, or if no fault needs them.
    pub(super) disks: BTreeMap<i32, LoopDisk>,
    pub(super) power: Power,
    limit: Option<MemoryLimit>,
}

impl Machines {
    fn new(plan: &Plan, folder: &Path) -> anyhow::Result<Self> {
        let needs_disks = |it| matches!(it, &Fault::SlowDisk | &Fault::FullDisk);
        let power = Power::new()?;
        let notes = plan
            .faults
            .contains(&Fault::PowerCut)
            .then(|| power.notes());
        let mut calls = BTreeMap::new();
        let mut disks = BTreeMap::new();
        for id in BROKERS {
            let folder = folder.join(format!("machine-{id}"));
            calls.insert(
                id,
                Preload::build(&folder, plan.fsync_ms, notes.as_deref())?,
            );
            if network::is_own() && plan.faults.iter().any(needs_disks) {
                match LoopDisk::create(&folder.join("disk"), DISK_MEGABYTES) {
                    Ok(disk) => drop(disks.insert(id, disk)),
                    Err(error) => println!("broker {id} has no disk of its own: {error:#}"),
                }
            }
        }
        let crowd = plan.crowd.as_ref();
        Ok(Self {
            calls,
            disks,
            power,
            limit: crowd.map(|it| MemoryLimit::new(it.memory_mib, plan.port, it.no_cgroup)),
        })
    }

    fn launch(&self, plan: &Plan) -> Launch {
        let wrapper = |(&id, calls): (&i32, &Preload)| {
            let limit = self.limit.as_ref().map(|it| it.wrapper(id));
            (id, [limit.unwrap_or_default(), calls.wrapper()].concat())
        };
        let disks = self.disks.iter().map(|(id, it)| (*id, it.folder.clone()));
        Launch {
            has_tls: plan.crowd.is_some() || plan.has_everything && plan.seed % 2 == 1,
            second_listener: Some(SECOND_LISTENERS),
            has_racks: plan.has_store(),
            admin_token: plan.has_everything.then_some("the-token-of-a-test"),
            host: Some("localhost"),
            wrappers: self.calls.iter().map(wrapper).collect(),
            folders: disks.collect(),
        }
    }

    pub(super) fn set(&self, ids: &[i32], switch: Switch, is_on: bool) -> anyhow::Result<()> {
        let mut calls = ids.iter().filter_map(|id| self.calls.get(id));
        calls.try_for_each(|it| it.set(switch, is_on))
    }

    /// An OOM kill explains a death, so it is read later and reported first.
    fn check(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        let alive = cluster.check_alive();
        if let Some(limit) = &self.limit {
            limit.check_oom_kills()?;
            for id in BROKERS {
                let peak_mb = cluster
                    .process(id)
                    .and_then(|it| it.memory_mb("VmHWM").ok());
                limit.check_peak(id, peak_mb.unwrap_or_default() * 1e6 / 1_048_576.0)?;
            }
        }
        alive
    }
}

impl<'a> Rig<'a> {
    pub(super) fn start(
        plan: &'a Plan,
        programs: &'a Programs,
        folder: &Path,
    ) -> anyhow::Result<Self> {
        let machines = Machines::new(plan, folder)?;
        let credentials = Credentials::make(&folder.join("tls"))?;
        let store = programs.weed.as_ref().map(|it| Store::start(it, folder));
        let store = store.transpose()?;
        let mut settings = credentials.settings("broker");
        settings.extend(store.iter().flat_map(settings::of_store));
        let mut settings: Vec<_> = settings.iter().map(String::as_str).collect();
        settings.extend(settings::of_plan(plan));
        settings.extend(if plan.has_queue { queue::SETTINGS } else { &[] });
        if programs.last_release.is_none() {
            settings.extend(settings::AT_DEFAULTS);
        }
        let port = first_free(plan.port, STANDBY + 3)?;
        let first = programs.last_release.as_ref().unwrap_or(&programs.broker);
        let cluster =
            Cluster::start_with(machines.launch(plan), first, folder, port, 3, &settings)?;
        cluster.pids().try_for_each(preload::check_loaded)?;
        let standby = plan.has_everything.then(|| {
            let folder = folder.join("standby");
            Cluster::start(
                &programs.broker,
                &folder,
                port + STANDBY,
                1,
                settings::STANDBY,
            )
        });
        let standby = standby.transpose()?;

        let mut flags = programs.client_flags.clone();
        flags.extend([
            format!("--topics={}", plan.topics.join(",")),
            format!("--rate={}", plan.rate),
            format!("--seed={}", plan.seed),
            format!("--tls-servers={}", cluster.tls_servers()),
            format!("--credentials={}", credentials.path("")),
        ]);
        flags.extend(plan.has_transactions.then(|| "--transactions".to_owned()));
        flags.extend(plan.has_everything.then(|| "--acls".to_owned()));
        let of_standby = |it: &Cluster| format!("--standby={}", it.bootstrap_servers());
        flags.extend(standby.as_ref().map(of_standby));
        let witness = Witness::start(&programs.load.0, &cluster, folder, &flags)?;
        let alerts = Alerts::parse(&workspace::read(alerts::FILE)?)?;
        let ports = |it: &Cluster| it.ids().into_iter().map(|id| it.admin_port(id)).collect();
        let clusters = [Some(&cluster), standby.as_ref()].into_iter().flatten();
        let clusters = clusters.map(ports).collect::<anyhow::Result<_>>()?;
        let usual = if plan.is_release {
            LIGHT_SECONDS_MAX
        } else {
            DEBUG_SECONDS_MAX
        };
        let limit = plan.crowd.map_or(usual, |it| it.stall_seconds.into());
        let monitor = Monitor::start(witness, alerts, clusters, limit);
        let crowd = programs.crowd.as_ref().zip(plan.crowd);
        let crowd = crowd.map(|(it, size)| Crowd::start(it, &cluster, &credentials, size));
        let queue = plan
            .has_queue
            .then(|| Queue::start(&programs.load, &cluster, plan));
        Ok(Self {
            plan,
            programs,
            folder: folder.to_owned(),
            random: fastrand::Rng::with_seed(plan.seed),
            kills: 0,
            monitor,
            crowd: crowd.transpose()?,
            queue: queue.transpose()?,
            standby,
            cluster,
            store,
            machines,
        })
    }

    /// Waits for a moment, and fails if anything has failed.
    pub(super) fn poll(&mut self) -> anyhow::Result<()> {
        sleep(POLL_INTERVAL);
        self.machines.check(&mut self.cluster)?;
        self.standby.iter_mut().try_for_each(Cluster::check_alive)?;
        let ages = self.monitor.state().ages();
        self.crowd.iter_mut().try_for_each(|it| it.poll(ages))?;
        self.monitor.check()
    }

    pub(super) fn watch(&mut self, duration: Duration) -> anyhow::Result<()> {
        let end = Instant::now() + duration;
        while POLL_INTERVAL < end.saturating_duration_since(Instant::now()) {
            self.poll()?;
        }
        sleep(end.saturating_duration_since(Instant::now()));
        Ok(())
    }

    /// Like [`watch`](Self::watch), for a random number of milliseconds.
    pub(super) fn pause(&mut self, range_ms: std::ops::Range<u64>) -> anyhow::Result<()> {
        let duration = Duration::from_millis(self.random.u64(range_ms));
        self.watch(duration)
    }

    /// `is_met` also gets the start of the wait. `what` is the condition as a sentence.
    pub(super) fn until(
        &mut self,
        what: &str,
        mut is_met: impl FnMut(&Self, Instant) -> bool,
    ) -> anyhow::Result<()> {
        let begin = Instant::now();
        loop {
            self.poll()?;
            if is_met(self, begin) {
                return Ok(());
            }
            let is_in_time = begin.elapsed() < WAIT_LIMIT;
            ensure!(is_in_time, "waited {WAIT_LIMIT:?} in vain until {what}");
        }
    }

    /// Waits until the calls that the light clients have begun so far have ended.
    pub(super) fn await_progress(&mut self) -> anyhow::Result<()> {
        self.until("the clients make progress", |rig, begin| {
            let state = rig.monitor.state();
            let waited = state.asked.saturating_duration_since(begin).as_secs_f64();
            let mut light = state.status.waits.iter().filter(|it| it.is_light);
            let has_crowd_moved = rig.crowd.iter().all(|it| it.has_moved_since(begin));
            0.0 < waited && light.all(|it| it.seconds < waited) && has_crowd_moved
        })
    }

    /// Waits until all replicas are in sync, and the preferred ones lead.
    pub(super) fn heal(&mut self) -> anyhow::Result<Layout> {
        let Self {
            cluster, monitor, ..
        } = self;
        Layout::heal_while(&self.programs.load.0, cluster, || monitor.check())
    }

    /// Clients may wait from the start of `fault` until all replicas are in sync again.
    pub(super) fn without_majority(
        &mut self,
        fault: impl FnOnce(&mut Rig<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.monitor.excuse(OUTAGE_MAX);
        fault(self)?;
        self.heal()?;
        self.monitor.excuse(Duration::ZERO);
        Ok(())
    }

    /// Lets the witness read what is new in each log.
    pub(super) fn scan(&mut self) -> anyhow::Result<()> {
        self.monitor.command("scan")?;
        let is_idle = |rig: &Self, _| !rig.monitor.state().status.is_scanning();
        self.until("the scan has ended", is_idle)
    }

    /// Whether [`SURVIVOR`] must stay alive by now.
    pub(super) fn is_sparing(&self) -> bool {
        let age = self.monitor.state().begin.elapsed();
        self.plan.spares_after.is_some_and(|it| it <= age)
    }

    /// The brokers that may be restarted.
    pub(super) fn mortal(&self) -> BTreeSet<i32> {
        let ids = self.cluster.ids().into_iter();
        ids.filter(|id| *id != SURVIVOR || !self.is_sparing())
            .collect()
    }

    /// The command that runs a tool of `odradek` on a cluster. Spaces separate the `words`.
    pub(super) fn tool(&self, cluster: &Cluster, words: &str) -> Command {
        let mut command = Command::new(&self.programs.odradek);
        command.args(words.split(' '));
        command.args(["--bootstrap-server", &cluster.bootstrap_servers()]);
        command
    }

    /// Runs such a tool on the main cluster.
    pub(super) fn run_tool(&self, words: &str) -> anyhow::Result<String> {
        workspace::output(&mut self.tool(&self.cluster, words))
    }

    pub(super) fn store(&self) -> anyhow::Result<&Store> {
        self.store.as_ref().context("this run has no object store")
    }
}
