//! One seed with a single broker: clients, network, broker and checks, millisecond by millisecond.
//!
//! Faults are injected for [`TROUBLE_MS`]. Then the disk is healthy again, the clients finish, and
//! all records are read once more.

use std::{collections::BTreeMap, io};

use odradek_connection::Network;

use crate::{
    budgets::Budgets,
    clients::{
        World, administrator::Administrator, committer::Committer, producer::Producer,
        reader::Reader,
    },
    clock,
    faults::{Event, Fault},
    history::History,
    host::{Host, News},
    invariants::{PartitionId, acknowledged_records, error_lines, offset_order},
    logged,
    outcome::RunOutcome,
    panics,
    peer::{Interrupted, Peer},
    trace::Trace,
};

/// How long faults are injected, in virtual time.
const TROUBLE_MS: u64 = 12_000;

/// The deadline of the final read.
const END_MS: u64 = TROUBLE_MS + 20_000;

/// See the module's documentation.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools)]
pub(crate) struct Simulation {
    world: World,
    host: Host,
    peers: Vec<Peer>,
    trace: Trace,
    next_fault_ms: u64,
    /// `Some` if the process will die at one of its next disk operations, and `Some(true)` if the
    /// power will fail too.
    dying: Option<bool>,
    /// The disk is full until this time.
    full_until_ms: Option<u64>,
    /// A disk operation is about to fail.
    is_failing: bool,
    /// A disk operation failed since the broker started. Logs that it could not open stay closed.
    has_failed: bool,
    /// A disk fault was injected since the broker started, so its start or stop may fail.
    is_disturbed: bool,
    /// The power failed before this start.
    power_failed: bool,
    /// The last epoch in which the broker led each partition.
    epochs: BTreeMap<PartitionId, i32>,
}

impl Simulation {
    pub(crate) fn new(seed: u64, trace: Trace) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let budgets = Budgets::draw(&mut random);
        // The topics that promise durability have `write.caching=false`.
        let settings = [
            "listeners=PLAINTEXT://127.0.0.1:9092",
            "log.write.caching=true",
        ];
        let mut settings = settings.map(str::to_owned).to_vec();
        settings.extend(budgets.lines());
        let mut host = Host::new(random.fork(), &settings, Network::System);
        host.budgets = budgets;
        let world = World::new(random, History::new(true), 1);
        Self {
            world,
            host,
            peers: vec![
                Peer::of(0, "producer 1", Producer::default()),
                Peer::of(0, "producer 2", Producer::default()),
                Peer::of(0, "reader 1", Reader::default()),
                Peer::of(0, "reader 2", Reader::default()),
                Peer::of(0, "administrator", Administrator::default()),
                Peer::of(0, "committer", Committer::default()),
            ],
            trace,
            next_fault_ms: 1500,
            dying: None,
            full_until_ms: None,
            is_failing: false,
            has_failed: false,
            is_disturbed: false,
            power_failed: false,
            epochs: BTreeMap::new(),
        }
    }

    /// Runs the seed to its end, or until a check fails.
    pub(crate) fn run(mut self) -> RunOutcome {
        let result = self.go_through();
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
            if self.world.is_read() {
                return acknowledged_records::check_end(&self.world.history);
            }
            if END_MS <= self.world.now_ms {
                return Err("some records cannot be read after the faults have ended".to_owned());
            }
        }
    }

    fn step(&mut self) -> Result<(), String> {
        if self.world.now_ms < TROUBLE_MS {
            self.cause_trouble();
        } else {
            self.calm_down();
        }
        for peer in &mut self.peers {
            peer.send(&mut self.world, &mut self.trace);
        }
        let now_ms = self.world.now_ms;
        clock::set(now_ms, 0);
        let (news, errors) = logged::errors_of(|| self.host.tick(now_ms));
        if self.trace.is_wanted() {
            for event in self.host.disk_events() {
                self.trace.note(now_ms, || format!("disk: {event}"));
            }
        }
        if self.host.disk().has_stopped() {
            let power_fails = self.dying.take().unwrap_or(false);
            self.crash(power_fails);
            return Ok(());
        }
        error_lines::check(&errors, self.is_disturbed)
            .map_err(|problem| format!("the broker {problem}"))?;
        self.hear(news)?;
        for peer in &mut self.peers {
            let received = peer.receive(&mut self.world, &mut self.trace);
            // A broker that is short of descriptors cannot finish such a response
            // (docs/design/threads-and-overload.md#reserved-threads-and-descriptors).
            if matches!(received, Err(Interrupted::Closed(_)))
                && (peer.client.reads_deleted_topic(&mut self.world)
                    || peer.client.uses_older_transactions())
            {
                peer.disconnect(&mut self.world);
                continue;
            }
            received.map_err(|interrupted| match interrupted {
                Interrupted::Closed(name) => {
                    format!("the broker closed the connection of {name}")
                }
                Interrupted::BrokenPromise(problem) => problem,
            })?;
        }
        self.look_at_broker()
    }

    fn cause_trouble(&mut self) {
        let now_ms = self.world.now_ms;
        if self.full_until_ms.is_some_and(|until| until <= now_ms) {
            self.make_room();
        }
        if now_ms < self.next_fault_ms || self.host.broker().is_none() {
            return;
        }
        self.next_fault_ms = now_ms + self.world.random.u64(200..2500);
        let fault = Fault::draw(&mut self.world.random);
        self.trace.note(now_ms, || format!("fault: {fault:?}"));
        let operations = self.world.random.usize(..60);
        match fault {
            Fault::ProcessDeath | Fault::PowerLoss => {
                self.dying = Some(fault == Fault::PowerLoss);
                self.host.disk().stop_after(operations);
            }
            Fault::CleanStop => {
                self.disconnect();
                self.host.stop();
            }
            Fault::FullDisk => {
                self.host.disk().fill();
                self.full_until_ms = Some(now_ms + self.world.random.u64(100..2000));
                self.world.full_disks.insert(0);
                self.is_disturbed = true;
            }
            Fault::FailedOperation => {
                self.host.disk().fail(operations, io::ErrorKind::Other);
                self.is_failing = true;
                self.is_disturbed = true;
            }
        }
    }

    fn make_room(&mut self) {
        self.host.disk().set_total_bytes(u64::MAX);
        self.full_until_ms = None;
        self.world.full_disks.clear();
    }

    /// Ends the faults, and starts the final read once the broker serves.
    fn calm_down(&mut self) {
        if self.full_until_ms.is_some() {
            self.make_room();
        }
        if self.is_failing || self.has_failed {
            // Restart the broker, as an operator does after a disk repair.
            self.crash(false);
        }
        let is_ending = self.world.unread.is_some();
        if !is_ending && self.host.broker().is_some() && self.dying.is_none() {
            self.world.read_everything();
            self.peers = vec![Peer::of(0, "last reader", Reader::of_everything())];
        }
    }

    fn crash(&mut self, power_fails: bool) {
        let now_ms = self.world.now_ms;
        self.trace
            .note(now_ms, || format!("crash, power fails: {power_fails}"));
        self.world.count(if power_fails {
            Event::PowerLoss
        } else {
            Event::ProcessDeath
        });
        self.disconnect();
        self.host.crash(now_ms, power_fails);
        if power_fails {
            self.power_failed = true;
            for peer in &mut self.peers {
                peer.client.lose_power();
            }
        }
        self.dying = None;
        self.full_until_ms = None;
        self.world.full_disks.clear();
        self.is_failing = false;
        self.has_failed = false;
        self.is_disturbed = false;
    }

    fn disconnect(&mut self) {
        for peer in &mut self.peers {
            peer.disconnect(&mut self.world);
        }
    }

    fn hear(&mut self, news: News) -> Result<(), String> {
        let now_ms = self.world.now_ms;
        match news {
            News::Nothing => {}
            News::Started => {
                self.trace.note(now_ms, || "started".to_owned());
                let Some(broker) = self.host.broker() else {
                    return Ok(());
                };
                if broker.bytes_truncated() > 0 {
                    self.world.count(Event::Truncation);
                }
                let partitions = broker.partitions();
                let power_failed = std::mem::take(&mut self.power_failed);
                let history = &mut self.world.history;
                if acknowledged_records::check_start(history, &partitions, power_failed)? {
                    self.world.count(Event::LostRecords);
                }
            }
            News::StartFailed(reason) if self.is_disturbed => {
                self.trace
                    .note(now_ms, || format!("start failed: {reason}"));
                self.crash(true);
            }
            News::StartFailed(reason) => return Err(format!("the broker cannot start: {reason}")),
            News::Stopped => {
                self.trace.note(now_ms, || "stopped".to_owned());
                self.has_failed = false;
                self.world.count(Event::CleanStop);
            }
        }
        Ok(())
    }

    /// Connects clients, checks the broker's offsets, and restarts a machine whose disk has failed.
    fn look_at_broker(&mut self) -> Result<(), String> {
        if self.is_failing && !self.host.disk().fault_pending() {
            self.is_failing = false;
            self.has_failed = true;
            self.world.count(Event::FailedOperation);
        }
        let Some(broker) = self.host.broker() else {
            return Ok(());
        };
        let partitions = broker.partitions();
        offset_order::check(&partitions)?;
        for led in partitions.iter().filter(|it| it.is_leader) {
            let before = self.epochs.insert(PartitionId::of(led), led.leader_epoch);
            if before.is_some_and(|before| before < led.leader_epoch) {
                self.world.count(Event::NewLeaderEpoch);
            }
        }
        if let Some(failure) = broker.disk_failure() {
            if !self.is_disturbed {
                return Err(format!(
                    "the disk is healthy, but the broker reports: {failure}"
                ));
            }
            self.crash(true);
            return Ok(());
        }
        for peer in &mut self.peers {
            peer.reconnect(std::slice::from_ref(&self.host), &mut self.world);
        }
        Ok(())
    }
}
