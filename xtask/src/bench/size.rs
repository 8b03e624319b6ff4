//! Measures the cost of idle partitions on three brokers: creation time, memory, open files, and
//! the extra time to start a broker and to elect new leaders.
//!
//! The failover is the one of [`failover`](super::failover): a few partitions are written to, and
//! their leader is killed. It must not last longer because of those that are idle.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use super::failover::{Failover, Fault, Role, Row, Writer};
use crate::{cluster::Program, peer::Peer, process::Running, workspace};
use anyhow::Context;

/// Topics that are created while a producer keeps the disks busy.
const NEW_TOPICS: u32 = 15;

/// What that producer writes, at most.
const LOAD_BYTES: u64 = 8_000_000_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// How many partitions, each with three replicas; one cluster for each number.
    #[arg(long, value_delimiter = ',', default_value = "1000,10000")]
    partitions: Vec<u32>,
    /// How often a leader is killed on each cluster.
    #[arg(long, default_value_t = 5)]
    kills: u32,
    /// Measure Apache Kafka, too.
    #[arg(long)]
    kafka: bool,
    /// The first of nine ports, below 32768.
    #[arg(long, default_value_t = 23192)]
    port: u16,
}

/// Names and values, in the order of the table.
type Figures = Vec<(&'static str, f64)>;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the client");
    let broker = workspace::build_release("odradek-broker")?;
    let load = workspace::build_load()?;
    let mut programs = vec![Program::Odradek(broker)];
    if arguments.kafka {
        programs.push(Program::Kafka(Peer::fetch()?));
    }
    let mut columns = Vec::new();
    for program in &programs {
        for count in &arguments.partitions {
            let title = format!("{}, {count}", program.name());
            println!("{title} partitions");
            let figures = measure(program, &load, *count, arguments)?;
            columns.push((title, figures));
        }
    }
    println!("\n{}", table(&columns));
    Ok(())
}

fn measure(
    program: &Program,
    load: &Path,
    count: u32,
    arguments: &Arguments,
) -> anyhow::Result<Figures> {
    let mut failover =
        Failover::prepare(program, load.to_owned(), arguments.port, &[Writer::Probe])?;
    let largest = |values: Vec<f64>| values.into_iter().fold(0.0, f64::max);
    let before = largest(failover.cluster.memory_mb()?);
    let created = failover.create("idle", count)?;
    // Every broker has its replicas, and leaders no longer move.
    failover.heal()?;
    let fenced = failover.cluster.count_in_logs("fenced a broker")?;
    anyhow::ensure!(fenced == 0, "the creation has stalled heartbeats");
    let after = largest(failover.cluster.memory_mb()?);
    let mut figures = vec![
        ("creation, s", created),
        (
            "memory per replica, KB",
            (after - before) * 1000.0 / f64::from(count),
        ),
        (
            "open files of a broker",
            failover.cluster.open_files()? as f64,
        ),
    ];
    let (mut silences, mut returns) = (Vec::new(), Vec::new());
    for _ in 0..arguments.kills {
        for (row, ms) in failover.strike(Fault::KillLeader)? {
            match row {
                Row::After(Role::Leader, _) => silences.push(ms),
                Row::Return => returns.push(ms),
                _ => {}
            }
        }
    }
    figures.push((
        "longest silence after SIGKILL of a leader, ms",
        median(silences),
    ));
    figures.push(("restart after SIGKILL, ms", median(returns)));
    figures.push(("a new topic under full load, ms", new_topic_ms(&failover)?));
    for (name, value) in &figures {
        println!("    {name}: {value:.1}");
    }
    Ok(figures)
}

/// How long a topic takes to be created while a producer writes as fast as it can.
fn new_topic_ms(failover: &Failover) -> anyhow::Result<f64> {
    failover.create("loaded", 6)?;
    let mut produce = Command::new(&failover.load);
    produce.args(["--broker", &failover.cluster.bootstrap_servers(), "produce"]);
    produce.args(["--topic", "loaded", "--bytes", &LOAD_BYTES.to_string()]);
    produce.stdout(Stdio::null());
    let mut producer = Running::start("the producer", &mut produce)?;
    let mut times = Vec::new();
    for number in 0..NEW_TOPICS {
        producer
            .check_alive()
            .context("it should write all the time")?;
        times.push(failover.create(&format!("new-{number}"), 1)? * 1000.0);
    }
    Ok(median(times))
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

fn table(columns: &[(String, Figures)]) -> String {
    let titles: Vec<_> = columns.iter().map(|(title, _)| title.as_str()).collect();
    let mut lines = vec![
        format!("| Three brokers, partitions | {} |", titles.join(" | ")),
        format!("|---|{}", "---:|".repeat(columns.len())),
    ];
    let names = columns.first().map(|(_, figures)| figures.iter());
    for (row, (name, _)) in names.into_iter().flatten().enumerate() {
        let values = columns.iter().filter_map(|(_, figures)| figures.get(row));
        let values: Vec<_> = values.map(|(_, value)| format!("{value:.1}")).collect();
        lines.push(format!("| {name} | {} |", values.join(" | ")));
    }
    lines.push(String::new());
    lines.join("\n")
}
