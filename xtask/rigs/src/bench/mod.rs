//! Measures the figures of docs/benchmarks.md. Odradek and Apache Kafka take turns on one machine
//! in one run, under load from an independent client.
//!
//! - [`rows`]: the list of measurements.
//! - [`round`], [`loads`]: the order of the rounds, and their rows.
//! - [`commits`]: the clients that wait for a coordinator.
//! - [`testbed`]: three brokers and their client.
//! - [`sustained`], [`bystander`], [`slow_disks`], [`synced`], [`cold_reader`]: the rows that
//!   reach the disk; [`slow_disk`]: a disk of limited bandwidth.
//! - [`usage`], [`limit`], [`machine`]: the processor time of brokers, of a minimal program, and of
//!   all processes.
//! - [`balance`]: the planner that balances by load.
//! - [`bucket`]: new brokers, restores and cold reads with an object store.
//! - [`groups`]: the rebalances of a large consumer group, and a share group at full speed.
//! - [`growth`]: the cost of requests when a broker has ten times as much of something.
//! - [`mirror`]: a mirror of Apache Kafka, compared with MirrorMaker 2.
//! - [`relay`]: replication through the bucket, compared with direct replication.
//! - [`audit`]: the cost of the audit log.
//! - [`training`]: some of the loads, for profile-guided optimization.
//! - [`report`]: the figures as tables.
//! - [`results`], [`charts`]: the figures as JSON, and in the documents.
//!
//! Known sources of error, and how they are avoided:
//!
//! - A virtual machine is slow on memory that its host took back, so memory is warmed before every
//!   run.
//! - A Java program is slow for its first gigabytes, so both brokers are warmed up first.
//! - Other work on the machine affects all times. Its processor use is reported beside each figure,
//!   and processor time is compared before throughput.
//! - A program's resident memory depends on how its file came into the page cache. So the files of
//!   our brokers are removed from the page cache first. That works only if no other process runs
//!   these programs.
//! - Two brokers are never under load at the same time.

mod audit;
mod balance;
mod bucket;
mod bystander;
mod charts;
mod cold_reader;
mod commits;
mod groups;
mod growth;
mod limit;
mod loads;
mod machine;
mod mirror;
mod relay;
mod report;
mod results;
mod round;
mod rows;
mod slow_disks;
mod sustained;
mod synced;
mod testbed;
mod training;
mod usage;

use std::{
    fs::File,
    path::{Path, PathBuf},
    time::Instant,
};

use anyhow::{Context, ensure};
use clap::ValueEnum;
use rustix::fs::{Advice, fadvise};

use self::{results::Results, round::Rounds, rows::Row};
pub(crate) use self::{results::files, training::train};
use crate::{other_commit, peer::Peer, workspace};

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<BenchCommand>,
    /// Only these rows, separated by commas. The default is all but `lz4` and `many-partitions`.
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Row>,
    /// Runs of each row and broker: 3, or 5 with `--against`, or 2 with `--quick`.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Fewer and shorter runs on three brokers, which take about a quarter of an hour.
    #[arg(long)]
    quick: bool,
    /// The longest load of batches on three brokers: 5, or 3 with `--quick`. Single records
    /// are measured twice as long.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=120))]
    seconds: Option<u32>,
    /// The warm-up of three Kafka brokers: 100, or 20 with `--quick`. Odradek gets a tenth.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(..=1000))]
    warm_up: Option<u32>,
    /// Measure another Odradek instead of Apache Kafka: a commit, or the path of a built broker.
    #[arg(long, value_name = "COMMIT|FILE", conflicts_with = "save")]
    against: Option<String>,
    /// Also measure this commit, in the rows of producers without a failover.
    #[arg(long, value_name = "COMMIT", conflicts_with = "against")]
    baseline: Option<String>,
    /// The optimised broker of the baseline, if it is built already.
    #[arg(long, value_name = "FILE", requires = "baseline")]
    baseline_broker: Option<PathBuf>,
    /// Also measure this build with a setting, such as `log.write.caching=true`, in the same rows.
    #[arg(long, value_name = "KEY=VALUE", conflicts_with_all = ["against", "baseline"])]
    baseline_setting: Option<String>,
    /// Megabytes of all replicas in the row `sustained`: 20 000, or 2 000 with `--quick`.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    sustained_mb: Option<u64>,
    /// Measure Odradek alone.
    #[arg(long)]
    no_kafka: bool,
    /// Replace the figures of docs/benchmarks.md, its charts and the README, after each row.
    #[arg(long)]
    save: bool,
    /// The first of 27 ports, below 32768.
    #[arg(long, default_value_t = 19492, value_parser = clap::value_parser!(u16).range(1..32768))]
    port: u16,
}

#[derive(Debug, clap::Subcommand)]
enum BenchCommand {
    /// Measures the CPU time that the audit of reads and writes costs.
    Audit,
    /// Measures the planner that balances by load, on generated clusters.
    Balance,
    /// Measures new brokers, restores and cold reads, with two amounts of remote segments in an S3
    /// server.
    Bucket(bucket::Arguments),
    /// Measures the lists of the web console, its memory, and its effect on producers.
    Console(growth::console::Arguments),
    /// Measures a large consumer group and a share group, and compares them with Apache Kafka.
    Groups(groups::Arguments),
    /// Measures a broker at a usual size and at ten times that size.
    Growth(growth::Arguments),
    /// Measures a mirror of Apache Kafka, and compares it with MirrorMaker 2.
    Mirror(mirror::Arguments),
    /// Measures replication through an S3 server, and compares it with direct replication.
    Relay(relay::Arguments),
}

/// The programs and the folder of one bench.
#[derive(Debug)]
pub(crate) struct Bench {
    odradek: PathBuf,
    peer: Option<Peer>,
    /// The broker of `--against`.
    other_broker: Option<PathBuf>,
    /// The broker of `--baseline`.
    baseline: Option<PathBuf>,
    baseline_setting: Option<String>,
    folder: PathBuf,
    port: u16,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    match &arguments.command {
        Some(BenchCommand::Audit) => return audit::run(),
        Some(BenchCommand::Balance) => return balance::run(),
        Some(BenchCommand::Bucket(arguments)) => return bucket::run(arguments),
        Some(BenchCommand::Console(arguments)) => return growth::console::run(arguments),
        Some(BenchCommand::Groups(arguments)) => return groups::run(arguments),
        Some(BenchCommand::Growth(arguments)) => return growth::run(arguments),
        Some(BenchCommand::Mirror(arguments)) => return mirror::run(arguments),
        Some(BenchCommand::Relay(arguments)) => return relay::run(arguments),
        None => {}
    }
    let results = measure(arguments)?;
    println!("\n{}", results.figures.tables());
    print!("{}", results.baseline_table());
    let failures = results.figures.failures();
    ensure!(failures.is_empty(), "rows failed:\n{}", failures.join("\n"));
    Ok(())
}

fn measure(arguments: &Arguments) -> anyhow::Result<Results> {
    let (runs, seconds, warm_up) = match arguments.against {
        _ if arguments.quick => (2, 3, 20),
        Some(_) => (5, 5, 100),
        None => (3, 5, 100),
    };
    let runs = arguments.runs.unwrap_or(runs);
    let mut usual = Row::value_variants().to_vec();
    usual.retain(|row| !matches!(row, Row::Lz4 | Row::ManyPartitions));
    let rows = match &arguments.rows[..] {
        [] => &usual,
        chosen => chosen,
    };
    let bench = Bench::prepare(arguments)?;
    let mut results = Results::begin(
        arguments.seconds.unwrap_or(seconds),
        arguments.warm_up.unwrap_or(warm_up),
    )?;
    let sustained_mb = if arguments.quick { 2_000 } else { 20_000 };
    results.sustained_mb = arguments.sustained_mb.unwrap_or(sustained_mb);
    let setting = arguments.baseline_setting.as_ref();
    results.baseline = arguments.baseline.as_ref().or(setting).cloned();
    let store = |results: &Results| {
        results.write(&bench.folder.join("results.json"))?;
        if arguments.save {
            results.publish()?;
        }
        anyhow::Ok(())
    };
    let mut rounds = Rounds {
        bench: &bench,
        client: &workspace::build_go("franz-go")?,
        rows,
        count: runs,
        results: &mut results,
        store: &store,
        begin: Instant::now(),
    };
    rounds.run()?;
    println!("deleting the data");
    testbed::delete_data(&bench);
    Ok(results)
}

fn remove_from_page_cache(program: &Path) -> anyhow::Result<()> {
    let file = File::open(program).with_context(|| format!("open {}", program.display()))?;
    // The kernel keeps pages that it has not written yet.
    file.sync_all()?;
    Ok(fadvise(&file, 0, None, Advice::DontNeed)?)
}

impl Bench {
    fn prepare(arguments: &Arguments) -> anyhow::Result<Self> {
        let other_broker = match arguments.against.as_deref() {
            Some(file) if Path::new(file).is_file() => Some(std::path::absolute(file)?),
            name => name.map(other_commit::release_broker).transpose()?,
        };
        let baseline = match (&arguments.baseline_broker, &arguments.baseline) {
            (Some(file), _) => Some(std::path::absolute(file)?),
            (None, name) => name
                .as_deref()
                .map(other_commit::release_broker)
                .transpose()?,
        };
        let peer = match Peer::missing() {
            _ if arguments.no_kafka || other_broker.is_some() => None,
            Some(missing) => {
                println!("without Apache Kafka: {missing}");
                None
            }
            None => Some(Peer::fetch()?),
        };
        println!("building the broker");
        let odradek = workspace::build_release("odradek-broker")?;
        remove_from_page_cache(&odradek)?;
        for other in other_broker.iter().chain(&baseline) {
            remove_from_page_cache(other)?;
        }
        let baseline_setting = arguments.baseline_setting.clone();
        Ok(Self {
            baseline: baseline.or_else(|| baseline_setting.as_ref().map(|_| odradek.clone())),
            baseline_setting,
            odradek,
            other_broker,
            peer,
            folder: workspace::target_folder("bench")?,
            port: arguments.port,
        })
    }

    /// A bench without another broker.
    fn alone(odradek: PathBuf, folder: &str, port: u16) -> anyhow::Result<Self> {
        Ok(Self {
            odradek,
            peer: None,
            other_broker: None,
            baseline: None,
            baseline_setting: None,
            folder: workspace::target_folder(folder)?,
            port,
        })
    }

    fn empty_folder(&self, name: &str) -> anyhow::Result<PathBuf> {
        let folder = self.folder.join(name);
        if folder.exists() {
            std::fs::remove_dir_all(&folder)
                .with_context(|| format!("empty {}", folder.display()))?;
        }
        Ok(folder)
    }
}
