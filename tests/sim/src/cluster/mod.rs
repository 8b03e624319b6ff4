//! One seed of a cluster: clients, network, brokers and checks, millisecond by millisecond.
//!
//! Faults and accidents are injected for [`TROUBLE_MS`]. Then they end, and every partition has a
//! limited time to get a leader, all its replicas in sync, and a new record. Some seeds then have
//! a [`GreyFailure`], and heal again. Last comes the final read of all records.

mod accidents;
pub(crate) mod blackouts;
mod bucket;
mod checks;
pub(crate) mod elections;
mod failed_operation;
mod grey_failure;
pub(crate) mod mirror;
mod object_loss;
mod peers;
pub(crate) mod relay;
mod restore;
mod settings;
pub(crate) mod sick_disk;
pub(crate) mod slow_disk;
pub(crate) mod slow_store;
mod stepping;
mod trouble;

use std::sync::Arc;

use crate::{
    clients::{World, archivist::Archivist, reader::Reader},
    clock,
    faults::{AccidentKind, Event},
    history::{History, PARTITIONS},
    host::{Host, News},
    invariants::{Start, acknowledged_records, error_lines, freed_space},
    logged,
    network::{self, Network},
    outcome::RunOutcome,
    panics,
    peer::{Interrupted, Peer},
    store::relay::RelayStore,
    trace::Trace,
    workloads::Workload,
};
use accidents::{Accidents, Scene};
use bucket::Bucket;
use checks::Checks;
use grey_failure::GreyFailure;
use settings::Settings;
use trouble::Trouble;

/// How long faults are injected, in virtual time.
const TROUBLE_MS: u64 = 15_000;

/// The time after the faults within which every partition must be in sync and writable again.
const HEALING_MS_MAX: u64 = 30_000;

/// The time limit of the final read.
const READING_MS_MAX: u64 = 20_000;

/// A client that waits longer for a response closes its connection and reconnects.
const PATIENCE_MS: u64 = 4_000;

/// How often the simulated person looks for removed voters.
const PERSON_INTERVAL_MS: u64 = 100;

/// How often the disks are searched for the corrupt batches.
const DAMAGE_INTERVAL_MS: u64 = 100;

/// The largest error of a clock: in most seeds, and in the seeds whose clocks nobody sets.
const CLOCK_ERRORS_MS_MAX: [i64; 2] = [50, 30 * 60 * 1000];

const REPLICATION_FACTOR: i16 = 3;

/// `min.insync.replicas`.
pub(crate) const MIN_IN_SYNC: usize = 2;

/// The number of groups. Each has one member.
const GROUPS: usize = 6;

/// Transactional ids, and whether each uses the newer protocol.
const TRANSACTORS: [(char, bool); 3] = [('a', true), ('b', true), ('c', false)];

/// The number of clients that stay during the final read: group members, transactors and auditors.
const LASTING_PEERS: usize = GROUPS + TRANSACTORS.len() + PARTITIONS as usize;

const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// The id of the second cluster in a network.
const SECOND_CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAg";

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Cluster {
    world: World,
    /// The brokers, then the controller-only nodes.
    hosts: Vec<Host>,
    /// Machines that run copies of the brokers' folders. No invariant applies to them, and they
    /// cannot reach the bucket.
    copies: Vec<Host>,
    settings: Settings,
    network: Network,
    bucket: Option<Bucket>,
    relay: Option<RelayStore>,
    peers: Vec<Peer>,
    /// How long they wait for a response.
    patience_ms: u64,
    /// The number of first `peers` that stay during the final read.
    lasting_peers: usize,
    trouble: Trouble,
    accidents: Accidents,
    checks: Checks,
    trace: Trace,
    stage: Stage,
    is_grey_failure_due: bool,
}

/// The stage of a run.
#[derive(Debug)]
enum Stage {
    Trouble,
    /// Every partition must get a leader and all its replicas in sync, and then a new record.
    Healing {
        until_ms: u64,
        is_whole: bool,
    },
    Grey(GreyFailure),
    Reading {
        until_ms: u64,
    },
}

impl Cluster {
    /// Only accidents of these `kinds` happen.
    pub(crate) fn new(
        brokers: usize,
        controllers: usize,
        kinds: &[AccidentKind],
        has_bucket: bool,
        seed: u64,
        trace: Trace,
    ) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let network = Network::new(random.fork());
        Self {
            trace,
            ..Self::on(network, brokers, controllers, kinds, has_bucket, random)
        }
    }

    #[allow(clippy::needless_for_each)]
    fn on(
        network: Network,
        brokers: usize,
        controllers: usize,
        kinds: &[AccidentKind],
        has_bucket: bool,
        mut random: fastrand::Rng,
    ) -> Self {
        let id = [CLUSTER_ID, SECOND_CLUSTER_ID][network.index(0).min(1)];
        let nodes = brokers + controllers;
        let first_voter = if controllers == 0 { 0 } else { brokers };
        let settings = Settings::draw(&mut random, has_bucket, first_voter);
        let bucket = has_bucket.then(|| Bucket::new(random.fork()));
        let names: Vec<_> = (0..nodes)
            .map(|it| network::name(network.index(it)))
            .collect();
        let error_ms = CLOCK_ERRORS_MS_MAX[usize::from(random.u32(..4) == 0)];
        let host = |at| {
            let lines = settings.lines(at, &names[at], &names[first_voter..]);
            let mut host = Host::new(random.fork(), &lines, network.cable(at));
            host.budgets = settings.budgets;
            bucket
                .iter()
                .for_each(|it| host.connect_store(it.cloud.access(at, None)));
            host.move_clock(random.i64(-error_ms..=error_ms));
            host.format(id, settings::voters(first_voter, &names));
            host
        };
        let hosts = (0..nodes).map(host).collect();
        let mut peers = peers::usual(brokers, &mut random);
        let archivist = bucket
            .as_ref()
            .map(|it| Archivist::new(!it.loses_objects()));
        peers.extend(archivist.map(|it| Peer::of_any("archivist", it)));
        let accidents = Accidents::new(kinds, &mut random);
        let mut world = World::new(random, History::new(false), REPLICATION_FACTOR);
        world.host_names = names;
        world.has_bucket = has_bucket;
        world.first_voter = first_voter;
        Self {
            is_grey_failure_due: world.random.u32(..3) == 0,
            world,
            hosts,
            copies: Vec::new(),
            settings,
            network,
            bucket,
            relay: None,
            peers,
            patience_ms: PATIENCE_MS,
            lasting_peers: LASTING_PEERS,
            trouble: Trouble::new(nodes, settings.is_synced),
            accidents,
            checks: Checks::default(),
            trace: Trace::default(),
            stage: Stage::Trouble,
        }
    }

    /// Gives each host the lines of the present settings, from its next start on.
    fn configure_hosts(&mut self) {
        let names = &self.world.host_names;
        let voters = &names[self.world.first_voter..];
        for (at, host) in self.hosts.iter_mut().enumerate() {
            host.configure(&self.settings.lines(at, &names[at], voters));
        }
    }

    pub(crate) fn with_workloads(mut self, workloads: impl Iterator<Item = Workload>) -> Self {
        for peer in workloads.flat_map(|it| it.peers(&mut self.world)) {
            self.peers.insert(self.lasting_peers, peer);
            self.lasting_peers += 1;
        }
        self
    }

    /// Runs the seed to its end, or until a check fails.
    pub(crate) fn run(mut self) -> RunOutcome {
        let result = self.go_through().and_then(|()| self.check_relay_cleanup());
        RunOutcome::new(result, self.world, self.trace)
    }

    fn go_through(&mut self) -> Result<(), String> {
        panics::forget();
        loop {
            self.world.now_ms += 1;
            self.step()?;
            if let Some(panic) = panics::last() {
                return Err(panic);
            }
            if self.world.is_read() && self.check_end().is_ok() {
                break;
            }
        }
        acknowledged_records::check_end(&self.world.history)?;
        for _ in 0..self.world.unclean.check_end(&self.hosts)? {
            self.world.count(Event::UncleanLoss);
        }
        let checks = &self.checks;
        let world = &mut self.world;
        let trace = &mut self.trace;
        self.bucket
            .iter_mut()
            .try_for_each(|it| it.check_restores(checks, world, trace))
    }

    /// This must succeed some time after the final read has begun.
    fn check_end(&self) -> Result<(), String> {
        self.world.check_ledger()?;
        freed_space::check_end(&self.hosts)?;
        self.world.queue.check_end(&self.world.history)?;
        self.world
            .group
            .check_end(&self.world.history, self.world.now_ms)?;
        self.bucket
            .iter()
            .try_for_each(|it| it.check_end(self.world.now_ms))?;
        self.checks
            .uncompared(&self.hosts, &self.world)
            .map_or(Ok(()), Err)?;
        self.world.unclean.check_end(&self.hosts).map(drop)
    }

    fn step(&mut self) -> Result<(), String> {
        self.go_on()?;
        self.work()?;
        self.deliver();
        self.observe()
    }

    /// The network works for a millisecond.
    fn deliver(&mut self) {
        let now_ms = self.world.now_ms;
        let machines: Vec<_> = self.hosts.iter().chain(&self.copies).collect();
        for event in self.network.tick(now_ms, &machines, &mut self.trace) {
            self.world.count(event);
        }
    }

    /// Clients send, and the machines run for a millisecond.
    fn work(&mut self) -> Result<(), String> {
        self.serve_relay();
        self.trouble
            .restart_failed(&mut self.hosts, &mut self.world);
        let processes = self.hosts.iter().enumerate().map(|(host, machine)| {
            let number = machine.starts();
            machine.is_up().then_some(Start { host, number })
        });
        self.world.processes = processes.take(self.world.brokers()).collect();
        self.world.metadata = Arc::clone(self.checks.newest_image());
        for peer in &mut self.peers {
            peer.send(&mut self.world, &mut self.trace);
        }
        for host in 0..self.hosts.len() {
            self.tick(host)?;
        }
        let now_ms = self.world.now_ms;
        for (at, copy) in (self.hosts.len()..).zip(&mut self.copies) {
            clock::set(now_ms, at);
            if let News::StartFailed(_) = copy.tick(now_ms) {
                copy.disk().release_locks();
            }
        }
        Ok(())
    }

    /// The part of a millisecond after the network has delivered.
    fn observe(&mut self) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        if now_ms.is_multiple_of(DAMAGE_INTERVAL_MS) {
            for _ in 0..self.world.damage.look(&self.hosts, &self.world.metadata) {
                self.trace
                    .note(now_ms, || "a corrupt batch is gone".to_owned());
                self.world.count(Event::Repair);
            }
        }
        self.serve_clients()?;
        self.checks
            .look(&self.hosts, &self.network, &mut self.world)?;
        let checks = &self.checks;
        let world = &mut self.world;
        let trace = &mut self.trace;
        self.bucket
            .iter_mut()
            .try_for_each(|it| it.tick(&self.hosts, checks, world, trace))
    }

    /// Injects faults, and moves the run to its next stage when it is time.
    fn go_on(&mut self) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        match self.stage {
            Stage::Trouble if now_ms < TROUBLE_MS || self.accidents.is_unfinished() => {
                let (accidents, mut scene) = self.scene();
                let accident = accidents.go_on(&mut scene)?;
                let world = &mut self.world;
                let trace = &mut self.trace;
                self.trouble
                    .cause(accident, &mut self.hosts, &self.network, world, trace);
            }
            Stage::Trouble => {
                self.trace.note(now_ms, || "healed".to_owned());
                let (accidents, mut scene) = self.scene();
                accidents.end(&mut scene);
                self.trouble.end(&mut self.hosts, &mut self.world);
                self.world.is_healing = true;
                self.heal();
            }
            Stage::Grey(failure) => {
                if failure.check_progress(&mut self.world)? {
                    self.world.count(Event::Progress);
                    self.heal();
                }
            }
            Stage::Healing { until_ms, is_whole } => {
                if now_ms.is_multiple_of(PERSON_INTERVAL_MS) {
                    self.scene().1.look_for_removed_voter();
                }
                let missing = self.checks.missing(&self.hosts);
                let missing = missing.or_else(|| self.trouble.unfinished());
                if until_ms < now_ms {
                    let missing = missing.unwrap_or_else(|| {
                        format!("no new record can be written to {:?}", self.world.unwritten)
                    });
                    return Err(format!(
                        "{HEALING_MS_MAX} ms after the last fault, {missing}"
                    ));
                }
                if missing.is_none() && !is_whole {
                    self.trace.note(now_ms, || "whole".to_owned());
                    self.world.write_everywhere();
                    self.stage = Stage::Healing {
                        until_ms,
                        is_whole: true,
                    };
                } else if is_whole && missing.is_none() && self.world.unwritten.is_empty() {
                    self.end_healing();
                }
            }
            Stage::Reading { until_ms } if until_ms < now_ms => {
                self.check_end()?;
                let unread = &self.world.unread;
                let unproven = &self.world.unproven;
                return Err(format!(
                    "the faults have ended, but these partitions and groups cannot be read: \
                     {unread:?}, {unproven:?}"
                ));
            }
            Stage::Reading { .. } => {}
        }
        Ok(())
    }

    fn heal(&mut self) {
        self.network.calm_down();
        self.stage = Stage::Healing {
            until_ms: self.world.now_ms + HEALING_MS_MAX,
            is_whole: false,
        };
    }

    fn end_healing(&mut self) {
        // With fewer voters, a blocked port leaves no majority.
        let has_voters = 3 <= self.world.voters && self.world.lost_disk.is_none();
        if std::mem::take(&mut self.is_grey_failure_due) && has_voters {
            let world = &mut self.world;
            let trace = &mut self.trace;
            self.stage = Stage::Grey(GreyFailure::inject(
                &self.hosts,
                &self.network,
                world,
                trace,
            ));
        } else {
            self.read_everything();
        }
    }

    fn scene(&mut self) -> (&mut Accidents, Scene<'_>) {
        let scene = Scene {
            hosts: &mut self.hosts,
            copies: &mut self.copies,
            network: &self.network,
            world: &mut self.world,
            trace: &mut self.trace,
            settings: self.settings,
            trouble: &mut self.trouble,
            checks: &self.checks,
        };
        (&mut self.accidents, scene)
    }

    fn read_everything(&mut self) {
        let now_ms = self.world.now_ms;
        self.trace.note(now_ms, || "reading everything".to_owned());
        self.world.read_everything();
        self.checks.compare_states_again();
        self.world.unproven = (0..GROUPS).map(peers::group).collect();
        let readers = (0..self.world.brokers()).map(|host| {
            let name = format!("last reader at {}", network::name(host));
            Peer::of(host, name, Reader::of_everything())
        });
        self.peers.truncate(self.lasting_peers);
        self.peers.extend(readers);
        self.stage = Stage::Reading {
            until_ms: now_ms + READING_MS_MAX,
        };
    }

    /// Advances one machine by a millisecond.
    fn tick(&mut self, host: usize) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        let name = network::name(self.network.index(host));
        clock::set(now_ms, self.network.index(host));
        let (news, mut errors) = logged::errors_of(|| self.hosts[host].tick(now_ms));
        if self.bucket.as_ref().is_some_and(Bucket::loses_objects) {
            errors.retain(|it| !error_lines::is_unclean_loss(it));
        }
        if self.trace.is_wanted() {
            for event in self.hosts[host].disk_events() {
                self.trace.note(now_ms, || format!("{name} disk: {event}"));
            }
        }
        if self.hosts[host].disk().has_stopped() {
            self.crash(host);
            return Ok(());
        }
        let damage = &self.world.damage;
        let has_damaged_metadata = damage.in_metadata_log == Some(host);
        if has_damaged_metadata || damage.is_on_host(host) {
            self.hosts[host].note_damage();
        }
        error_lines::check(&errors, self.hosts[host].had_bad_disk())
            .map_err(|problem| format!("{name} {problem}"))?;
        match news {
            News::Nothing
                if self.hosts[host]
                    .broker()
                    .is_some_and(odradek_broker::simulation::SimulatedBroker::is_superseded) =>
            {
                self.hosts[host].stop();
            }
            News::Nothing => {}
            News::Started => {
                self.trace.note(now_ms, || format!("{name} started"));
                self.world.note_start(host);
                let broker = self.hosts[host].broker();
                if broker.is_some_and(|broker| broker.bytes_truncated() > 0) {
                    self.world.count(Event::Truncation);
                }
            }
            // The broker refuses its corrupt metadata log, so a person wipes the folder.
            News::StartFailed(reason) if has_damaged_metadata && reason.contains("__quorum") => {
                self.trace
                    .note(now_ms, || format!("{name} is wiped: {reason}"));
                self.world.damage.in_metadata_log = None;
                self.trouble
                    .lose_disk(host, &mut self.hosts[host], &mut self.world);
            }
            News::StartFailed(reason) if self.may_fail_to_start(host, &reason) => {
                self.hosts[host].disk().release_locks();
            }
            News::StartFailed(reason) => return Err(format!("{name} cannot start: {reason}")),
            News::Stopped => {
                self.trace.note(now_ms, || format!("{name} stopped"));
                self.world.count(Event::CleanStop);
                self.disconnect(host);
            }
        }
        Ok(())
    }

    /// Whether a failed start has a known cause. It is then repeated.
    fn may_fail_to_start(&self, host: usize, reason: &str) -> bool {
        // The first start on a new disk needs room for its files.
        let lacks_room = self.world.full_disks.contains(&host)
            && self.world.lost_disk.is_some_and(|it| it.host == host);
        // A late UnregisterBroker has removed the new broker, or the quorum was recovered without
        // it.
        let is_removed = reason.contains("source: Unregistered") || reason.contains("Superseded");
        lacks_room || is_removed || self.hosts[host].had_failing_disk()
    }

    /// Handles a process that died in the middle of a disk operation.
    fn crash(&mut self, host: usize) {
        let now_ms = self.world.now_ms;
        let power_fails = self.trouble.has_died(host, self.hosts[host].starts());
        self.trace.note(now_ms, || {
            let name = network::name(self.network.index(host));
            format!("{name} crashed, power fails: {power_fails}")
        });
        self.world.count(if power_fails {
            self.network.lose_power(host);
            Event::PowerLoss
        } else {
            Event::ProcessDeath
        });
        self.disconnect(host);
        self.hosts[host].crash(now_ms, power_fails);
    }

    fn disconnect(&mut self, host: usize) {
        for peer in self.peers.iter_mut().filter(|peer| peer.host() == host) {
            peer.disconnect(&mut self.world);
        }
    }

    fn serve_clients(&mut self) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        for peer in &mut self.peers {
            match peer.receive(&mut self.world, &mut self.trace) {
                Ok(()) if !peer.has_lost_patience(now_ms, self.patience_ms) => {}
                // A broker that stops closes its connections.
                Ok(()) | Err(Interrupted::Closed(_)) => peer.disconnect(&mut self.world),
                Err(Interrupted::BrokenPromise(problem)) => return Err(problem),
            }
            peer.reconnect(&self.hosts[..self.world.brokers()], &mut self.world);
        }
        Ok(())
    }
}
