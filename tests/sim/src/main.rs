//! Runs the production broker code on simulated machines: `cargo xtask sim --seeds N`.
//!
//! One thread, virtual time, disks in memory. A seed decides the requests of the clients, the
//! delays of disk and network, and when a process dies or the power fails. It also decides the
//! faults of disks. With `--brokers 3` or `5`, the network fails too, and accidents happen.
//!
//! The modules, in the order of one millisecond of a run:
//! - [`simulation`], [`cluster`]: the main loop for one broker, and for several: clients, network,
//!   brokers, checks.
//! - [`cluster::mirror`]: two clusters and a mirror between them, with `--mirror`.
//! - [`cluster::blackouts`]: power losses that take committed records, with `--blackouts`.
//! - [`cluster::relay`]: replication through the bucket, in a third of the seeds.
//! - [`cluster::slow_store`]: the same under a long and steady load, with `--slow-store`.
//! - [`cluster::sick_disk`]: a disk that takes seconds for each job, with `--sick-disk`.
//! - [`cluster::elections`]: a producer with `acks=1` and changing leaders, with `--elections`.
//! - [`cluster::slow_disk`]: a flood on disks of unequal [`bandwidth`], with `--slow-disk`.
//! - [`clients`]: requests and the handling of responses; [`peer`]: the choice of the broker.
//! - [`workloads`]: the clients that only some seeds have.
//! - [`link`]: a client's connection, with delays.
//! - [`host`]: one machine with its disk and its broker, which can die.
//! - [`network`]: the connections between brokers.
//! - [`store`]: the object store, with `--bucket` or the relay.
//! - [`faults`]: the faults, and the events that are counted.
//! - [`damage`]: the bits that were flipped on disks.
//! - [`history`]: the records that were acknowledged or read.
//! - [`read_committed`]: how a consumer skips aborted transactions.
//! - [`invariants`]: the invariants, one in each file.
//! - [`trace`]: all events, to compare two runs of one seed.
//! - [`logged`], [`clock`], [`panics`]: the log lines and the panics of brokers.

// The proof that the start of a broker is `Send` nests deeply.
#![recursion_limit = "256"]
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "it talks to a person"
)]

mod bandwidth;
mod budgets;
mod clients;
mod clock;
mod cluster;
mod damage;
mod faults;
mod history;
mod host;
mod invariants;
mod link;
mod logged;
mod network;
mod outcome;
mod panics;
mod peer;
mod read_committed;
mod simulation;
mod store;
mod trace;
mod workloads;

use std::{
    collections::BTreeMap,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use clap::{Parser, ValueEnum};
use parking_lot::Mutex;

use cluster::{Cluster, blackouts, elections, mirror, relay, sick_disk, slow_disk, slow_store};
use faults::{AccidentKind, Event, RelayEvent};
use outcome::RunOutcome;
use simulation::Simulation;
use trace::Trace;
use workloads::Workload;

/// The limit for one seed, in real time. A seed needs a few seconds on an idle machine.
const SEED_TIME_MAX: Duration = Duration::from_mins(15);

/// Runs seeds until one violates an invariant.
#[derive(Debug, Parser)]
#[allow(clippy::struct_excessive_bools)]
struct Arguments {
    /// How many brokers: one with a bad disk, or several with a bad network.
    #[arg(long, default_value_t = 1, value_parser = brokers)]
    brokers: usize,
    /// Only these accidents happen in a cluster, separated by commas. Without a value none happens.
    #[arg(long, value_delimiter = ',', num_args = 0.., value_name = "KINDS")]
    accidents: Option<Vec<AccidentKind>>,
    /// Every seed of a cluster has exactly these workloads, separated by commas. By default, each
    /// workload runs in a share of the seeds.
    #[arg(long, value_delimiter = ',', num_args = 0.., value_name = "KINDS")]
    workloads: Option<Vec<Workload>>,
    /// Gives a cluster tiered topics, a backup, and a store with faults. Each seed also restores.
    #[arg(long)]
    bucket: bool,
    /// Gives the votes of a cluster to three more nodes, which are only controllers.
    #[arg(long)]
    controllers: bool,
    /// Runs two clusters, and moves an application from one to the other with a mirror.
    #[arg(long, conflicts_with_all = ["bucket", "controllers", "workloads"])]
    mirror: bool,
    /// All machines lose power several times, mostly with records that are not synced.
    #[arg(long, conflicts_with_all = ["mirror", "accidents", "workloads"])]
    blackouts: bool,
    /// Every seed of a cluster replicates through a bucket with faults. By default, a third do.
    #[arg(long)]
    relay: bool,
    /// No seed replicates through a bucket.
    #[arg(long, conflicts_with = "relay")]
    no_relay: bool,
    /// Ten minutes of steady load on relayed topics, with a store that takes 400 ms for a request.
    /// The store has faults in the second half, and nothing else has any.
    #[arg(long, conflicts_with_all = [
        "accidents", "workloads", "bucket", "controllers", "mirror", "blackouts", "no_relay",
    ])]
    slow_store: bool,
    /// Producers flood one topic beside a light one. One disk is much slower than the others.
    #[arg(long, conflicts_with_all = [
        "accidents", "workloads", "bucket", "controllers", "mirror", "blackouts", "relay",
        "slow_store",
    ])]
    slow_disk: bool,
    /// The disk of one broker takes seconds for each job, and then all machines lose power.
    #[arg(long, conflicts_with_all = [
        "accidents", "workloads", "bucket", "controllers", "mirror", "blackouts", "relay",
        "slow_store", "slow_disk",
    ])]
    sick_disk: bool,
    /// A producer with `acks=1` writes while leaders are replaced, and their successors lag.
    #[arg(long, conflicts_with_all = [
        "accidents", "workloads", "bucket", "controllers", "mirror", "blackouts", "relay",
        "no_relay", "slow_store", "slow_disk", "sick_disk",
    ])]
    elections: bool,
    /// How many seeds. The default is 100, unless --seconds is given.
    #[arg(long)]
    seeds: Option<u64>,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// How many seeds run at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Stops after this many seconds, even if seeds are left.
    #[arg(long)]
    seconds: Option<u64>,
    /// Continues with the next seed after a seed has failed.
    #[arg(long)]
    keep_going: bool,
    /// Passes although some kind of event never happened, which is likely in a short run.
    #[arg(long)]
    allow_missing_events: bool,
    /// Prints everything that happened.
    #[arg(long)]
    trace: bool,
    /// Prints the brokers' logs to standard error, with a filter such as `info` or
    /// `odradek_broker=debug`.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
}

impl Arguments {
    fn check(&self) -> anyhow::Result<()> {
        if let Some(flag) = self.cluster_flags().next() {
            ensure!(1 < self.brokers, "{flag} needs --brokers 3 or 5");
        }
        let fits_mirror = |it: &AccidentKind| mirror::ACCIDENTS.contains(it);
        ensure!(
            !(self.slow_disk || self.sick_disk || self.elections) || self.brokers == 3,
            "--slow-disk, --sick-disk and --elections need --brokers 3"
        );
        ensure!(
            !self.mirror || self.accidents().iter().all(fits_mirror),
            "--mirror has only the accidents {:?}",
            mirror::ACCIDENTS
        );
        Ok(())
    }

    /// The given flags that only a cluster can have.
    fn cluster_flags(&self) -> impl Iterator<Item = &'static str> {
        let flags = [
            (self.blackouts, "--blackouts"),
            (self.mirror, "--mirror"),
            (self.bucket, "--bucket"),
            (self.controllers, "--controllers"),
            (self.relay, "--relay"),
            (self.no_relay, "--no-relay"),
            (self.slow_store, "--slow-store"),
            (self.slow_disk, "--slow-disk"),
            (self.sick_disk, "--sick-disk"),
            (self.elections, "--elections"),
        ];
        flags.into_iter().filter(|it| it.0).map(|it| it.1)
    }

    /// Whether each seed is a long and steady load, without the usual faults.
    const fn is_load(&self) -> bool {
        self.slow_store || self.slow_disk || self.sick_disk || self.elections
    }

    /// Whether seeds may add the relay to their other faults.
    const fn may_relay(&self) -> bool {
        1 < self.brokers && !self.no_relay && !self.is_load()
    }

    /// The random numbers for the relay, if this seed has one.
    fn relay_of(&self, seed: u64) -> Option<fastrand::Rng> {
        let (is_chosen, random) = relay::draw(seed);
        (self.may_relay() && (self.relay || is_chosen)).then_some(random)
    }

    /// The kinds of accidents that may happen.
    fn accidents(&self) -> &[AccidentKind] {
        match &self.accidents {
            _ if self.brokers == 1 || self.blackouts || self.is_load() => &[],
            Some(kinds) => kinds,
            None if self.mirror => mirror::ACCIDENTS,
            None => AccidentKind::value_variants(),
        }
    }

    /// The workloads that may run.
    fn workloads(&self) -> &[Workload] {
        match &self.workloads {
            _ if self.brokers == 1 || self.mirror || self.blackouts || self.is_load() => &[],
            Some(kinds) => kinds,
            None => Workload::value_variants(),
        }
    }

    fn workloads_of(&self, seed: u64) -> impl Iterator<Item = Workload> {
        let all = self.workloads().iter().copied();
        all.filter(move |it| self.workloads.is_some() || it.is_in(seed))
    }
}

/// Replication needs three brokers, and five survive the loss of two.
fn brokers(text: &str) -> Result<usize, String> {
    let number = text.parse().ok();
    let number = number.filter(|number| [1, 3, 5].contains(number));
    number.ok_or_else(|| "one, three or five brokers can be simulated".to_owned())
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    arguments.check()?;
    logged::begin(arguments.log.as_deref());
    panics::note();
    // Two traces of such a long run would triple its time. `--relay` repeats the same code.
    if !arguments.is_load() {
        check_repetition(&arguments)?;
    }
    let begun = Instant::now();
    let limit = arguments.seconds.map(Duration::from_secs);
    let without_number = if limit.is_some() { u64::MAX } else { 100 };
    let seeds = arguments.seeds.unwrap_or(without_number);
    let next = AtomicU64::new(arguments.seed);
    let done = AtomicU64::new(0);
    let events = Mutex::new(BTreeMap::new());
    let broken = Mutex::new(Vec::new());
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            let is_late = limit.is_some_and(|limit| limit <= begun.elapsed());
            let has_failed = !arguments.keep_going && !broken.lock().is_empty();
            if seeds <= seed - arguments.seed || is_late || has_failed {
                return;
            }
            let outcome = live(&arguments, seed, Trace::new(arguments.trace));
            if let Some(problem) = outcome.problem {
                println!("seed {seed} {problem}");
                println!("{}", replay(&arguments, seed));
                broken.lock().push(seed);
            }
            for (event, count) in outcome.events {
                *events.lock().entry(event).or_insert(0) += count;
            }
            done.fetch_add(1, Ordering::Relaxed);
        }
    };
    thread::scope(|scope| {
        for _ in 0..arguments.jobs {
            scope.spawn(work);
        }
    });
    let done = done.into_inner();
    let events = events.into_inner();
    println!("{done} seeds in {} s", begun.elapsed().as_secs());
    let missing = print_events(&arguments, &events);
    if let Some(seed) = broken.lock().first() {
        bail!("seed {seed} violated an invariant");
    }
    ensure!(
        missing.is_empty() || arguments.allow_missing_events,
        "the run proves too little, because it had no {}; run more seeds, or add \
         --allow-missing-events",
        missing.join(", no ")
    );
    Ok(())
}

/// Prints how often each event happened. Returns the names of those that never did.
fn print_events(arguments: &Arguments, events: &BTreeMap<Event, u64>) -> Vec<String> {
    let brokers = arguments.brokers;
    let possible = match brokers {
        1 => Event::OF_ONE,
        _ if arguments.blackouts => blackouts::EVENTS,
        _ if arguments.slow_store => slow_store::EVENTS,
        _ if arguments.is_load() => &[],
        _ if arguments.mirror => Event::OF_MIRROR,
        _ => Event::OF_SEVERAL,
    };
    // The controller refuses a removal while a partition has a replica on every broker.
    let possible = possible
        .iter()
        .copied()
        .filter(|event| (*event, brokers) != (Event::Removal, 3));
    let accidents = arguments.accidents().iter().copied().map(Event::Accident);
    let workloads = arguments.workloads().iter().flat_map(|it| it.events());
    let of_relay = RelayEvent::ALL.iter().copied().map(Event::Relay);
    let has_flips = arguments.accidents().contains(&AccidentKind::FlippedBit);
    let possible = possible
        .chain(workloads.copied())
        .chain(accidents)
        .chain(of_relay.filter(|_| arguments.may_relay()))
        .chain(
            Event::OF_BUCKET
                .iter()
                .copied()
                .filter(|_| arguments.bucket && !arguments.blackouts),
        )
        .chain(has_flips.then_some(Event::Repair));
    let mut missing = Vec::new();
    for event in possible {
        let count = events.get(&event).copied().unwrap_or(0);
        println!("{count:>10}  {event}");
        if count == 0 {
            missing.push(event.to_string());
        }
    }
    missing
}

#[allow(clippy::disallowed_methods)]
fn live(arguments: &Arguments, seed: u64, trace: Trace) -> RunOutcome {
    // A task that never waits stops the virtual clock, so no virtual deadline notices it.
    let (_running, end) = mpsc::channel::<()>();
    let replay = replay(arguments, seed);
    thread::spawn(move || {
        if end.recv_timeout(SEED_TIME_MAX) == Err(RecvTimeoutError::Timeout) {
            println!("seed {seed} has not ended after {SEED_TIME_MAX:?}\n{replay}");
            std::process::exit(1);
        }
    });
    let relay = arguments.relay_of(seed);
    match arguments.brokers {
        1 => Simulation::new(seed, trace).run(),
        brokers if arguments.mirror => {
            mirror::run(brokers, arguments.accidents(), seed, relay, trace)
        }
        brokers => {
            let controllers = 3 * usize::from(arguments.controllers || arguments.elections);
            let mut cluster = Cluster::new(
                brokers,
                controllers,
                arguments.accidents(),
                arguments.bucket,
                seed,
                trace,
            );
            if let Some(mut random) = relay {
                cluster.add_relay(&mut random);
            }
            if arguments.slow_store {
                slow_store::run(cluster)
            } else if arguments.slow_disk {
                slow_disk::run(cluster)
            } else if arguments.sick_disk {
                sick_disk::run(cluster)
            } else if arguments.elections {
                elections::run(cluster, seed)
            } else if arguments.blackouts {
                blackouts::run(cluster)
            } else {
                cluster.with_workloads(arguments.workloads_of(seed)).run()
            }
        }
    }
}

/// Runs one seed twice. If the runs differ, failures cannot be reproduced.
fn check_repetition(arguments: &Arguments) -> anyhow::Result<()> {
    let seed = arguments.seed;
    // The run that follows reports any violated invariant.
    let traced = || live(arguments, seed, Trace::remembering()).trace;
    match traced().first_difference(&traced()) {
        None => Ok(()),
        Some(difference) => {
            println!("{}", replay(arguments, seed));
            bail!("seed {seed} gives two different traces, {difference}")
        }
    }
}

/// The command that runs only this seed.
fn replay(arguments: &Arguments, seed: u64) -> String {
    let brokers = arguments.brokers;
    let flags: String = arguments.cluster_flags().flat_map(|it| [" ", it]).collect();
    format!(
        "  again: cargo xtask sim --brokers {brokers} --seeds 1 --seed {seed} \
         --allow-missing-events --trace{flags}{}{}",
        list_option("accidents", arguments.accidents.as_deref()),
        list_option("workloads", arguments.workloads.as_deref())
    )
}

/// An option with a list of values, or nothing if it was not given.
fn list_option(name: &str, kinds: Option<&[impl ValueEnum]>) -> String {
    kinds.map_or_else(String::new, |kinds| {
        let values = kinds.iter().filter_map(ValueEnum::to_possible_value);
        let names: Vec<_> = values.map(|it| it.get_name().to_owned()).collect();
        format!(" --{name} {}", names.join(","))
    })
}
