//! Measures the cost of replication on three brokers, for Odradek and for Apache Kafka.
//!
//! Three replicas, at least two in sync, `acks=all`. The two clusters take turns and never run at
//! the same time.

use std::{path::Path, process::Command, thread::sleep, time::Duration};

use serde_json::Value;

use super::{
    report::{Figures, OTHERS, Table},
    rows::{GB, number, warm},
};
use crate::{
    cluster::{Cluster, Program},
    layout::Layout,
    peer::Peer,
    process::machine_busy_seconds,
    workspace,
};

/// The bytes that each cluster gets before it is measured: a Java program is slow at first.
const WARM_UP_BYTES: u64 = 2 * GB;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Runs on each cluster.
    #[arg(long, default_value_t = 3)]
    runs: u32,
    /// Measure Odradek alone.
    #[arg(long)]
    no_kafka: bool,
    /// The first of nine ports, below 32768.
    #[arg(long, default_value_t = 21092)]
    port: u16,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the client");
    let load = workspace::build_load()?;
    let mut programs = vec![Program::Odradek(workspace::build_release(
        "odradek-broker",
    )?)];
    match Peer::missing() {
        _ if arguments.no_kafka => {}
        Some(missing) => println!("without Apache Kafka: {missing}"),
        None => programs.push(Program::Kafka(Peer::fetch()?)),
    }
    let mut figures = Figures::default();
    for run in 1..=arguments.runs {
        for program in &programs {
            println!("run {run}: {}", program.name());
            measure(program, &load, arguments.port, &mut figures)?;
        }
    }
    println!("\n{}", figures.tables());
    Ok(())
}

fn measure(program: &Program, load: &Path, port: u16, figures: &mut Figures) -> anyhow::Result<()> {
    warm()?;
    let folder = workspace::target_folder("replication")?;
    let mut cluster = Cluster::start(program, &folder, port, 3, &[])?;
    let name = match program {
        Program::Odradek(_) => "odradek",
        Program::Kafka(_) => "kafka",
    };
    let mut add = |row, figure, value| figures.add(Table::Products, row, figure, name, value);

    sleep(Duration::from_secs(5));
    let memory = cluster.memory_mb()?.into_iter().fold(0.0, f64::max);
    add("three idle brokers", "memory MB, the largest", memory);

    let create = [
        "topics",
        "--name",
        "copied",
        "--partitions",
        "6",
        "--replicas",
        "3",
    ];
    client(load, &cluster, &create)?;
    Layout::heal(load, &mut cluster)?;
    let bytes = WARM_UP_BYTES.to_string();
    client(
        load,
        &cluster,
        &["produce", "--topic", "copied", "--bytes", &bytes],
    )?;

    // The warm-up has filled the warm memory with its page cache.
    warm()?;
    let (cpu, busy) = (cluster.cpu()?, machine_busy_seconds()?);
    let bytes = GB.to_string();
    let report = client(
        load,
        &cluster,
        &["produce", "--topic", "copied", "--bytes", &bytes],
    )?;
    let spent = cluster.cpu()?.since(cpu);
    let gb = number(&report, "bytes")? / GB as f64;
    let seconds = number(&report, "seconds")?;
    let others = machine_busy_seconds()? - busy - spent.total();
    let others = others - number(&report, "client_cpu_seconds")?;
    let row = "produce 1 KB, 3 replicas";
    add(row, "MB/s", gb * 1000.0 / seconds);
    add(row, "all brokers user+system s/GB", spent.total() / gb);
    add(row, OTHERS, (others / seconds).max(0.0));

    warm()?;
    let report = client(load, &cluster, &["latency", "--topic", "copied"])?;
    let row = "ack latency at 5 000/s, 3 replicas";
    for (figure, field) in [("p50 ms", "p50_ms"), ("p99 ms", "p99_ms")] {
        add(row, figure, number(&report, field)?);
    }
    Ok(())
}

/// Runs the client, and returns its report.
fn client(load: &Path, cluster: &Cluster, arguments: &[&str]) -> anyhow::Result<Value> {
    let mut command = Command::new(load);
    command.args(["--broker", &cluster.bootstrap_servers()]);
    let report = workspace::output(command.args(arguments))?;
    Ok(serde_json::from_str(&report).unwrap_or_default())
}
