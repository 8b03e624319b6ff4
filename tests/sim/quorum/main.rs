//! Simulates the voters of the metadata quorum in virtual time, with injected faults.
//!
//! Each seed is one run of five machines: the production quorum code on a simulated disk and
//! network. While clients write and read, processes die, power fails, disks are slow or wiped,
//! messages are late or lost, and voters join and leave. Then all faults end, and `checks` reports
//! any violated invariant. The same seed always gives the same run.
//!
//! - `life`: one seed from beginning to end
//! - `machine`: a disk and the voter on it
//! - `network`: messages between the voters
//! - `clients`: the writers and readers
//! - `trouble`: the faults, and the operator who changes voters
//! - `checks`: the invariants
//! - `trace`: the events of a run, as a hash to compare and as counts
#![expect(clippy::print_stdout, reason = "it talks to a person")]

mod checks;
mod clients;
mod life;
mod machine;
mod network;
mod trace;
mod trouble;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use anyhow::{bail, ensure};
use clap::{Parser, ValueEnum};
use parking_lot::Mutex;

use life::{SeedOutcome, live};

/// Runs seeds until one violates an invariant.
#[derive(Parser)]
struct Arguments {
    /// How many seeds.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// How many seeds run at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Runs each seed twice and compares every message, disk operation and answer.
    #[arg(long)]
    twice: bool,
    /// A fault that must be noticed: the run fails if it is not.
    #[arg(long)]
    plant: Option<Plant>,
    /// Stops after this many minutes, even if seeds are left.
    #[arg(long)]
    minutes: Option<u64>,
    /// Passes although some kind of event never happened, which is likely in a short run.
    #[arg(long)]
    allow_missing_events: bool,
}

/// A known fault, to check the checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Plant {
    /// The disk reports a successful sync, but the data is not durable.
    LyingSyncs,
    /// A leader continues to lead after a restart without an election.
    LeaderRestore,
}

/// A run fails if one of these events never happened.
const MUST_HAPPEN: [&str; 14] = [
    "process killed",
    "power lost",
    "power lost everywhere",
    "disk wiped",
    "disk slow",
    "network cut",
    "message lost",
    "message late",
    "voters are 1",
    "voters are 3",
    "voters are 5",
    "snapshot restored",
    "leadership transfer requested",
    "linearizable read",
];

thread_local! {
    /// tokio catches the panic of a task, but the seed must fail.
    static HAS_PANICKED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

fn note_panics() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        HAS_PANICKED.set(true);
        report(info);
    }));
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if arguments.plant == Some(Plant::LeaderRestore) {
        odradek_quorum::simulation::plant_leader_restore();
    }
    note_panics();
    let begun = Instant::now();
    let next = AtomicU64::new(arguments.seed);
    let counts = Arc::new(Mutex::new(BTreeMap::<&str, u64>::new()));
    let broken = Mutex::new(Vec::new());
    let done = AtomicU64::new(0);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            let is_late = arguments
                .minutes
                .is_some_and(|minutes| minutes * 60 <= begun.elapsed().as_secs());
            if arguments.seed + arguments.seeds <= seed || is_late {
                return;
            }
            let outcome = live(seed, arguments.plant);
            let problem = problem_of(seed, &outcome, arguments.twice, arguments.plant);
            if let Some(problem) = problem {
                println!("seed {seed}: {problem}");
                println!(
                    "  again: cargo xtask sim-quorum --seeds 1 --seed {seed} --allow-missing-events"
                );
                broken.lock().push(seed);
            }
            for (event, count) in outcome.counts {
                *counts.lock().entry(event).or_default() += count;
            }
            let done = 1 + done.fetch_add(1, Ordering::Relaxed);
            if done.is_multiple_of(100) {
                println!("{done} seeds in {} s", begun.elapsed().as_secs());
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..arguments.jobs {
            scope.spawn(work);
        }
    });
    let done = done.into_inner();
    let broken = broken.into_inner();
    println!("{done} seeds in {} s", begun.elapsed().as_secs());
    let counts = counts.lock();
    for (event, count) in &*counts {
        println!("{count:>10}  {event}");
    }
    if let Some(plant) = arguments.plant {
        ensure!(
            !broken.is_empty(),
            "the planted fault {plant:?} was not noticed"
        );
        println!("{plant:?} was noticed in {} of {done} seeds", broken.len());
        return Ok(());
    }
    if !broken.is_empty() {
        bail!(
            "{} of {done} seeds violated an invariant: {broken:?}",
            broken.len()
        );
    }
    check_events(&counts, arguments.allow_missing_events)
}

/// Fails if an event of [`MUST_HAPPEN`] never happened.
fn check_events(counts: &BTreeMap<&str, u64>, allow_missing: bool) -> anyhow::Result<()> {
    let mut missing = MUST_HAPPEN.to_vec();
    missing.retain(|event| !counts.contains_key(event));
    ensure!(
        missing.is_empty() || allow_missing,
        "the run proves too little, because these events never happened: {missing:?}; run more \
         seeds, or add --allow-missing-events"
    );
    Ok(())
}

fn problem_of(
    seed: u64,
    outcome: &SeedOutcome,
    twice: bool,
    plant: Option<Plant>,
) -> Option<String> {
    if HAS_PANICKED.take() {
        return Some("a task panicked".to_owned());
    }
    if let Some(problem) = &outcome.problem {
        return Some(problem.clone());
    }
    let again = twice.then(|| live(seed, plant))?;
    (again.trace != outcome.trace).then(|| {
        format!(
            "two runs differ: {:016x} and {:016x}",
            outcome.trace, again.trace
        )
    })
}
