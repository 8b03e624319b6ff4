//! One seed of a cluster: clients, network, brokers and checks, millisecond by millisecond.
//!
//! Faults are injected for [`TROUBLE_MS`]. Then they end, and every partition has a limited time to
//! get a leader, all its replicas in sync, and a new record. Last comes the final read of all
//! records.

mod checks;
mod failed_operation;
mod trouble;

use std::sync::Arc;

use odradek_broker::voters::InitialVoters;
use odradek_storage::uuid_text;
use uuid::Uuid;

use crate::{
    clients::{
        World,
        administrator::Administrator,
        attendant::Attendant,
        auditor::Auditor,
        member::Member,
        mover::Mover,
        operator::{LostDisk, Operator},
        producer::Producer,
        reader::Reader,
        remover::Remover,
        rescuer::{Rescue, Rescuer},
        transactor::Transactor,
    },
    clock,
    faults::Event,
    history::{History, PARTITIONS},
    host::{Host, News},
    invariants::{Start, acknowledged_records, error_lines},
    logged,
    network::{self, CLIENT_PORT, Network},
    outcome::Outcome,
    panics,
    peer::{Interrupted, Peer},
    trace::Trace,
};
use checks::Checks;
use trouble::Trouble;

/// How long faults are injected, in virtual time.
const TROUBLE_MS: u64 = 15_000;

/// The time after the faults within which every partition must be in sync and writable again.
const HEALING_MS_MAX: u64 = 30_000;

/// The time limit of the final read.
const READING_MS_MAX: u64 = 20_000;

/// A client that waits longer for a response closes its connection and reconnects.
const PATIENCE_MS: u64 = 4_000;

/// How often the simulated person looks for partitions without a leader, and for removed voters.
const RESCUE_INTERVAL_MS: u64 = 100;

/// Two clocks may be an hour apart.
const CLOCK_ERROR_MS_MAX: i64 = 30 * 60 * 1000;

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

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Cluster {
    world: World,
    hosts: Vec<Host>,
    network: Network,
    /// The [`LASTING_PEERS`] come first.
    peers: Vec<Peer>,
    trouble: Trouble,
    checks: Checks,
    trace: Trace,
    stage: Stage,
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
    Reading {
        until_ms: u64,
    },
}

impl Cluster {
    pub(crate) fn new(brokers: usize, seed: u64, trace: Trace) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let network = Network::new(random.fork());
        // With synced records the power may fail on all machines at once.
        let is_synced = random.u32(..4) == 0;
        let mut hosts: Vec<_> = (0..brokers)
            .map(|host| {
                let settings = settings(host, brokers, is_synced);
                Host::new(random.fork(), &settings, network.cable(host))
            })
            .collect();
        let voters = voters(brokers);
        for host in &mut hosts {
            host.set_clock(random.i64(-CLOCK_ERROR_MS_MAX..=CLOCK_ERROR_MS_MAX));
            host.format(CLUSTER_ID, voters.clone());
        }
        let mut peers: Vec<_> = (0..GROUPS)
            .map(|number| {
                let retires_ms = random.u64(2000..TROUBLE_MS);
                let member = Member::new(group(number), retires_ms);
                Peer::of_any(format!("member of {}", group(number)), member)
            })
            .collect();
        for (name, is_newer) in TRANSACTORS {
            let transactor = Transactor::new(name, is_newer);
            peers.push(Peer::of_any(format!("transactor {name}"), transactor));
        }
        peers.extend((0..PARTITIONS).map(|it| Peer::of_any("auditor", Auditor::new(it))));
        peers.extend([
            Peer::of_any("administrator", Administrator::default()),
            Peer::of_any("operator", Operator::default()),
            Peer::of_any("attendant", Attendant::new(brokers)),
            Peer::of_any("mover", Mover::new(brokers)),
            Peer::of_any("remover", Remover::default()),
        ]);
        for host in 0..brokers {
            let name = network::name(host);
            peers.push(Peer::of(
                host,
                format!("producer at {name}"),
                Producer::default(),
            ));
            peers.push(Peer::of(
                host,
                format!("reader at {name}"),
                Reader::default(),
            ));
        }
        let trouble = Trouble::new(brokers, is_synced);
        Self {
            world: World::new(random, History::new(false), REPLICATION_FACTOR),
            hosts,
            network,
            peers,
            trouble,
            checks: Checks::default(),
            trace,
            stage: Stage::Trouble,
        }
    }

    /// Runs the seed to its end, or until a check fails.
    pub(crate) fn run(mut self) -> Outcome {
        let result = self.go_through();
        Outcome::new(result, self.world, self.trace)
    }

    fn go_through(&mut self) -> Result<(), String> {
        panics::forget();
        loop {
            self.world.now_ms += 1;
            self.step()?;
            if let Some(panic) = panics::last() {
                return Err(panic);
            }
            if self.world.is_read() && self.world.ledger.check_end().is_ok() {
                return acknowledged_records::check_end(&self.world.history);
            }
        }
    }

    fn step(&mut self) -> Result<(), String> {
        self.go_on()?;
        self.trouble
            .restart_failed(&mut self.hosts, &mut self.world);
        let processes = self.hosts.iter().enumerate().map(|(host, machine)| {
            let number = machine.starts();
            machine.is_up().then_some(Start { host, number })
        });
        self.world.processes = processes.collect();
        self.world.metadata = Arc::clone(self.checks.newest_image());
        for peer in &mut self.peers {
            peer.send(&mut self.world, &mut self.trace);
        }
        for host in 0..self.hosts.len() {
            self.tick(host)?;
        }
        let now_ms = self.world.now_ms;
        for event in self.network.tick(now_ms, &self.hosts, &mut self.trace) {
            self.world.count(event);
        }
        self.serve_clients()?;
        self.checks
            .look(&self.hosts, &self.network, &mut self.world)
    }

    /// Injects faults, and moves the run to its next stage when it is time.
    fn go_on(&mut self) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        match self.stage {
            Stage::Trouble if now_ms < TROUBLE_MS => {
                let (world, trace) = (&mut self.world, &mut self.trace);
                self.trouble
                    .cause(&mut self.hosts, &self.network, world, trace);
            }
            Stage::Trouble => {
                self.trace.note(now_ms, || "healed".to_owned());
                self.trouble.end(&mut self.hosts, &mut self.world);
                self.world.is_healing = true;
                self.network.calm_down();
                if self.trouble.may_need_rescue() {
                    self.peers.push(Peer::of_any("rescuer", Rescuer::default()));
                }
                self.stage = Stage::Healing {
                    until_ms: now_ms + HEALING_MS_MAX,
                    is_whole: false,
                };
            }
            Stage::Healing { until_ms, is_whole } => {
                if now_ms.is_multiple_of(RESCUE_INTERVAL_MS) {
                    self.look_for_manual_work();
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
                    self.read_everything();
                }
            }
            Stage::Reading { until_ms } if until_ms < now_ms => {
                self.world.ledger.check_end()?;
                let (unread, unproven) = (&self.world.unread, &self.world.unproven);
                return Err(format!(
                    "the faults have ended, but these partitions and groups cannot be read: \
                     {unread:?}, {unproven:?}"
                ));
            }
            Stage::Reading { .. } => {}
        }
        Ok(())
    }

    /// Finds the repairs that the cluster leaves to a person.
    fn look_for_manual_work(&mut self) {
        let world = &mut self.world;
        world.rescue = Rescue::find(&world.metadata, &self.hosts);
        if world.lost_disk.is_none()
            && let Some(removed) = LostDisk::of_removed(&self.hosts, world)
        {
            world.lost_disk = Some(removed);
            // Only a new process registers again.
            self.hosts[removed.host].disk().stop_after(0);
        }
    }

    fn read_everything(&mut self) {
        let now_ms = self.world.now_ms;
        self.trace.note(now_ms, || "reading everything".to_owned());
        self.world.read_everything();
        self.world.unproven = (0..GROUPS).map(group).collect();
        let readers = (0..self.hosts.len()).map(|host| {
            let name = format!("last reader at {}", network::name(host));
            Peer::of(host, name, Reader::of_everything())
        });
        self.peers.truncate(LASTING_PEERS);
        self.peers.extend(readers);
        self.stage = Stage::Reading {
            until_ms: now_ms + READING_MS_MAX,
        };
    }

    /// Advances one machine by a millisecond.
    fn tick(&mut self, host: usize) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        let name = network::name(host);
        clock::set(now_ms, host);
        let (news, errors) = logged::errors_of(|| self.hosts[host].tick(now_ms));
        if self.trace.is_wanted() {
            for event in self.hosts[host].disk_events() {
                self.trace.note(now_ms, || format!("{name} disk: {event}"));
            }
        }
        if self.hosts[host].disk().has_stopped() {
            self.crash(host);
            return Ok(());
        }
        error_lines::check(&errors, self.hosts[host].had_bad_disk())
            .map_err(|problem| format!("{name} {problem}"))?;
        match news {
            News::Nothing => {}
            News::Started => {
                self.trace.note(now_ms, || format!("{name} started"));
                let broker = self.hosts[host].broker();
                if broker.is_some_and(|broker| broker.bytes_truncated() > 0) {
                    self.world.count(Event::Truncation);
                }
            }
            // The first start on a new disk needs room for its files. It is repeated.
            News::StartFailed(_)
                if self.world.full_disks.contains(&host)
                    && self.world.lost_disk.is_some_and(|it| it.host == host) =>
            {
                self.hosts[host].disk().release_locks();
            }
            // A late UnregisterBroker has removed the new broker, which now starts again.
            News::StartFailed(reason) if reason.contains("source: Unregistered") => {
                self.hosts[host].disk().release_locks();
            }
            News::StartFailed(_) if self.hosts[host].had_failing_disk() => {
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

    /// Handles a process that died in the middle of a disk operation.
    fn crash(&mut self, host: usize) {
        let now_ms = self.world.now_ms;
        let power_fails = self.trouble.has_died(host, self.hosts[host].starts());
        self.trace.note(now_ms, || {
            let name = network::name(host);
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
                Ok(()) if !peer.has_lost_patience(now_ms, PATIENCE_MS) => {}
                // A broker that stops closes its connections.
                Ok(()) | Err(Interrupted::Closed(_)) => peer.disconnect(&mut self.world),
                Err(Interrupted::BrokenPromise(problem)) => return Err(problem),
            }
            peer.reconnect(&self.hosts, &mut self.world);
        }
        Ok(())
    }
}

/// The name of a group.
fn group(number: usize) -> String {
    format!("group-{number}")
}

/// The settings of one broker of the cluster, with times that fit into a short run. `is_synced`
/// says whether all replicas sync records before they are acknowledged.
fn settings(host: usize, brokers: usize, is_synced: bool) -> Vec<String> {
    let name = network::name(host);
    let controllers: Vec<_> = (0..brokers).map(controller).collect();
    vec![
        format!("node.id={}", host + 1),
        format!(
            "listeners=PLAINTEXT://{name}:{CLIENT_PORT},CONTROLLER://{}",
            controller(host)
        ),
        format!(
            "controller.quorum.bootstrap.servers={}",
            controllers.join(",")
        ),
        format!("min.insync.replicas={MIN_IN_SYNC}"),
        format!(
            "log.flush.interval.messages={}",
            if is_synced { 1 } else { i64::MAX }
        ),
        "group.initial.rebalance.delay.ms=0".to_owned(),
        "transaction.state.log.num.partitions=2".to_owned(),
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=500".to_owned(),
        "replica.lag.time.max.ms=1500".to_owned(),
        "leader.imbalance.check.interval.seconds=3".to_owned(),
    ]
}

/// The address of the controller listener on this host.
fn controller(host: usize) -> String {
    format!("{}:{}", network::name(host), CLIENT_PORT + 1)
}

/// Every broker is a voter.
fn voters(brokers: usize) -> InitialVoters {
    let voter = |host: usize| {
        let directory = uuid_text::encode(Uuid::from_u128(host as u128 + 1));
        format!("{}@{}:{directory}", host + 1, controller(host))
    };
    let voters: Vec<_> = (0..brokers).map(voter).collect();
    let voters = voters.join(",").parse();
    voters.expect("the list is written as it is read")
}
