//! Measures replication through the bucket beside direct replication. The method is in
//! docs/internals/measuring.md.
//!
//! - [`subject`]: one cluster, and a round of load on it
//! - [`sockets`]: the bytes between its brokers
//! - [`report`]: the figures, and the targets
//! - [`clients`]: unmodified producers

mod clients;
mod report;
mod sockets;
mod subject;

use std::time::Duration;

use anyhow::{Context, ensure};
use odradek_harness::server::Program;

use self::{
    report::Comparison,
    subject::{BUCKET, DIRECT, Setup, Subject},
};
use crate::{load::Load, relay::Store, s3, workspace};

const MB: u64 = 1_000_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The numbers of partitions, separated by commas. Each gets a new cluster.
    #[arg(long, value_delimiter = ',', num_args = 0.., default_value = "6,300")]
    #[arg(value_parser = clap::value_parser!(i32).range(3..=10_000))]
    partitions: Vec<i32>,
    /// The rounds of each path. The backfill gets one.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The duration of each of the two halves of a round.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u64).range(1..=300))]
    seconds: u64,
    /// The producer's megabytes a second.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(2..=1000))]
    rate_mb: u64,
    /// The delay of each request to the store.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(..=5000))]
    latency_ms: u64,
    /// The size of the remote segments that the backfill reads again and again. 0 leaves the
    /// backfill out.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(..=5000))]
    backfill_mb: u64,
    #[command(flatten)]
    clients: clients::Arguments,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let has_ss = workspace::is_installed("ss", "-V");
    ensure!(has_ss, "install ss (package iproute2)");
    println!("building the broker and the clients");
    let folder = workspace::target_folder("bench/relay")?;
    // A real store takes neither the disk nor the CPUs from the brokers.
    let in_memory = tempfile::tempdir_in("/dev/shm").context("make a folder in /dev/shm")?;
    let setup = Setup {
        program: Program::Odradek(workspace::build_release("odradek-broker")?),
        load: Load(workspace::build_debug("odradek-load")?),
        client: workspace::build_go("franz-go")?,
        store: Store::start(&s3::weed()?, in_memory.path())?,
        folder,
        bytes_per_second: arguments.rate_mb * MB,
        half: Duration::from_secs(arguments.seconds),
    };
    let latency = Duration::from_millis(arguments.latency_ms);
    setup.store.proxy.set_latency(latency);
    let logs = || format!("the logs are in {}", setup.folder.display());
    let of_clients = clients::measure(&setup, &arguments.clients).with_context(logs)?;
    println!("{of_clients}");
    // Not earlier: a client that starts takes both cores, and the store would then have an outage.
    setup.store.server.use_only_idle_cpu()?;
    let mut comparisons = Vec::new();
    let measured = measure(&setup, arguments, &mut comparisons);
    println!("\n{}", report::tables(&comparisons));
    measured.with_context(logs)
}

fn measure(
    setup: &Setup,
    arguments: &Arguments,
    comparisons: &mut Vec<Comparison>,
) -> anyhow::Result<()> {
    for &partitions in &arguments.partitions {
        let subject = Subject::start(setup, partitions, 0)?;
        let title = format!("{partitions} partitions");
        comparisons.push(compare(&subject, title, arguments.runs)?);
        subject.delete()?;
    }
    if let Some(&partitions) = arguments.partitions.first()
        && 0 < arguments.backfill_mb
    {
        let subject = Subject::start(setup, partitions, arguments.backfill_mb * MB)?;
        let title = format!("{partitions} partitions and a backfill");
        comparisons.push(compare(&subject, title, 1)?);
        subject.delete()?;
    }
    Ok(())
}

fn compare(subject: &Subject<'_>, title: String, runs: u32) -> anyhow::Result<Comparison> {
    println!("{title}: warming up");
    subject.warm_up(DIRECT)?;
    subject.warm_up(BUCKET)?;
    let mut direct = Vec::new();
    let mut bucket = Vec::new();
    for round in 1..=runs {
        for (topic, rounds) in [(DIRECT, &mut direct), (BUCKET, &mut bucket)] {
            println!("{title}: {topic}, round {round}");
            rounds.push(subject.round(topic)?);
        }
    }
    Ok(Comparison {
        title,
        direct,
        bucket,
    })
}
