//! Three brokers with TLS, slow fsyncs and a memory limit, under a load of production size.
//!
//! A run fails on a lost record or topic, a stall, an OOM kill, an ERROR, or memory that keeps
//! growing. The seed decides the order of the faults, but not the timing of the processes.
//!
//! - [`faults`]: each fault, and their order.
//! - [`overload`]: instead of faults, twice the load that the cluster can take.
//! - [`monitor`]: all waits; it checks the brokers and the clients meanwhile.
//! - [`verdict`]: the pure decisions about stalls, memory and overload.
//! - [`clients`]: the process with the clients, which also compares the records.

mod clients;
mod faults;
mod monitor;
mod overload;
mod verdict;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::{ValueEnum, value_parser};
use odradek_harness::{
    cluster::{Cluster, Launch, network},
    port::first_free,
    server::Program,
};

use self::{
    clients::{Clients, Job},
    faults::{Fault, Injector, NEVER_KILLED},
    monitor::Monitor,
};
use crate::{
    credentials::Credentials,
    memory_limit::{BROKERS, MemoryLimit},
    slow_calls::{self, SlowCalls},
    workspace,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// About two minutes on a debug build: each fault once, with 150 clients and 400 partitions.
    #[arg(long)]
    quick: bool,
    /// Instead of faults: finds the peak throughput, and offers twice as much.
    #[arg(long, conflicts_with_all = ["faults", "minutes", "seed"])]
    overload: bool,
    /// How long the faults go on. Each fault happens at least once.
    #[arg(long, default_value_t = 20, default_value_if("quick", "true", "0"))]
    minutes: u16,
    /// Only these faults, separated by commas. Without a value: none.
    #[arg(long, value_delimiter = ',', num_args = 0..)]
    faults: Option<Vec<Fault>>,
    /// Decides the order of the faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Up to a quarter of the clients consume. The others each produce one record a second.
    #[arg(long, default_value_t = 1000, default_value_if("quick", "true", "150"))]
    #[arg(value_parser = value_parser!(u32).range(4..))]
    clients: u32,
    /// A tenth of the topics is deleted and replaced all the time.
    #[arg(long, default_value_t = 500, default_value_if("quick", "true", "80"))]
    #[arg(value_parser = value_parser!(u32).range(2..))]
    topics: u32,
    /// The partitions of all topics together. Each has three replicas.
    #[arg(long, default_value_t = 5000, default_value_if("quick", "true", "400"))]
    partitions: u32,
    /// The memory limit of each broker.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u32).range(1..))]
    memory_mib: u32,
    /// Compares the RSS with the limit, even where a cgroup could enforce the limit.
    #[arg(long)]
    no_cgroup: bool,
    /// The least duration of an fsync.
    #[arg(long, default_value_t = 5)]
    fsync_ms: u16,
    /// A record that waits longer for its acknowledgement or its consumer is a stall.
    #[arg(long, default_value_t = 30, default_value_if("quick", "true", "60"))]
    #[arg(value_parser = value_parser!(u16).range(1..))]
    stall_seconds: u16,
    /// The first port to try. Runs at the same time need different values.
    #[arg(long, default_value_t = 27300)]
    port: u16,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments {
        clients,
        topics,
        partitions,
        port,
        ..
    } = *arguments;
    ensure!(
        topics <= partitions,
        "{topics} topics need at least {topics} partitions"
    );
    let program = Program::Odradek(if arguments.quick {
        workspace::build_debug("odradek-broker")?
    } else {
        workspace::build_release("odradek-broker")?
    });
    let folder = workspace::target_folder(&format!("stress/{port}"))?;
    let client_program = clients::build(&folder)?;
    network::enter()?;
    let faults = possible_faults(arguments)?;
    let slow_calls = SlowCalls::build(&folder, arguments.fsync_ms)?;
    let credentials = Credentials::make(&folder.join("tls"))?;
    let limit = MemoryLimit::new(arguments.memory_mib, arguments.port, arguments.no_cgroup);

    let wrappers = BROKERS.map(|id| (id, [limit.wrapper(id), slow_calls.wrapper()].concat()));
    let launch = Launch {
        has_tls: true,
        has_racks: false,
        host: Some("localhost"),
        wrappers: wrappers.into(),
        ..Launch::default()
    };
    let settings = credentials.settings("broker");
    let mut settings: Vec<_> = settings.iter().map(String::as_str).collect();
    settings.extend(arguments.overload.then_some(overload::SETTING));
    let port = first_free(port, 9)?;
    let cluster = Cluster::start_with(launch, &program, &folder, port, 3, &settings);
    limit.check_oom_kills()?;
    let cluster = cluster?;
    cluster.pids().try_for_each(slow_calls::check_loaded)?;

    println!("starting {clients} clients on {partitions} partitions in {topics} topics");
    let clients = Clients::start(&client_program, &cluster, &credentials, arguments)?;
    let mut monitor = Monitor::new(cluster, clients, &limit, arguments.stall_seconds);
    if let Err(error) = exercise(&mut monitor, &slow_calls, &faults, arguments) {
        monitor.print_diagnosis();
        println!("the brokers' logs and data are in {}", folder.display());
        return Err(error);
    }
    println!("passed");
    monitor.cluster.delete_data()
}

fn possible_faults(arguments: &Arguments) -> anyhow::Result<Vec<Fault>> {
    let is_possible = |fault: &Fault| network::is_own() || !fault.drops_packets();
    let Some(chosen) = &arguments.faults else {
        return Ok(Fault::value_variants()
            .iter()
            .copied()
            .filter(is_possible)
            .collect());
    };
    for fault in chosen {
        ensure!(is_possible(fault), "{fault} needs a network namespace");
    }
    Ok(chosen.clone())
}

fn exercise(
    monitor: &mut Monitor,
    slow_calls: &SlowCalls,
    faults: &[Fault],
    arguments: &Arguments,
) -> anyhow::Result<()> {
    monitor.warm_up().context("at the start")?;
    if arguments.overload {
        let outcome = overload::measure(monitor)?;
        println!("{outcome}");
        verify(monitor)?;
        return outcome.check();
    }
    let seed = arguments.seed;
    let end = Instant::now() + Duration::from_mins(arguments.minutes.into());
    let (hold, rest) = if arguments.quick { (5, 0) } else { (15, 10) };
    for (number, fault) in faults::order(faults, seed).enumerate() {
        if faults.len() <= number && end <= Instant::now() {
            break;
        }
        let hold = Duration::from_secs(hold);
        let result = Injector {
            monitor,
            slow_calls,
            hold,
        }
        .run(fault);
        let result = result.and_then(|()| monitor.watch(Duration::from_secs(rest)));
        result.with_context(|| format!("{fault} (fault {} of seed {seed})", number + 1))?;
    }
    monitor.watch(end.saturating_duration_since(Instant::now()))?;
    let trend = verdict::memory_trend(monitor.memory_of(NEVER_KILLED));
    verify(monitor)?;
    let name = format!("the memory of broker {NEVER_KILLED}, which is never killed");
    println!("{name}: {}", trend.context(name.clone())?);
    Ok(())
}

fn verify(monitor: &mut Monitor) -> anyhow::Result<()> {
    monitor.complete(Job::Finish).context("at the end")?;
    monitor.print_progress();
    let status = &monitor.status;
    let acknowledged = status.acknowledged;
    let verified = status.verified;
    ensure!(
        acknowledged == verified,
        "{acknowledged} records were acknowledged, but {verified} were read back"
    );
    println!(
        "all {verified} acknowledged records were read back; {} topics were replaced",
        status.replaced_topics
    );
    monitor.cluster.check_logs()
}
