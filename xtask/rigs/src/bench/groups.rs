//! Measures the groups of docs/benchmarks.md. docs/internals/measuring.md has the method.
//!
//! One broker of each kind runs for the whole time, so that Java is warmed up only once. The two
//! brokers take turns, and are never under load together.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, server::Program};
use serde_json::Value;

use super::{
    loads::{CPU_PER_GB, CPU_SHARE},
    report::{COMPILER, Figures, OTHERS, Table},
    results::Results,
    rows::number,
    usage::{Meter, Reading},
};
use crate::{dialogue::Dialogue, markdown, peer::Peer, workspace};

const PAGE: &str = "docs/benchmarks.md";
const BEGIN: &str = "<!-- Written by `cargo xtask bench groups --save`, from here -->";

/// With the default timers, each death of a member would take 50 s.
const SETTINGS: &[&str] = &[
    "group.consumer.min.heartbeat.interval.ms=10",
    "group.consumer.heartbeat.interval.ms=1000",
    "group.consumer.min.session.timeout.ms=4000",
    "group.consumer.session.timeout.ms=4000",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.heartbeat.interval.ms=500",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
];

/// A join and a death take less than these 8 s.
const REBALANCE: &[&str] = &["-topic=wide", "-job=rebalance", "-for=8s"];
const QUEUE: &[&str] = &["-topic=queue", "-for=3s"];
const MINIMAL_JOB: &str = "-job=minimal-queue";
const QUEUE_ROWS: [(&str, &str); 2] = [
    ("8 share consumers, minimal", MINIMAL_JOB),
    ("8 share consumers, franz-go", "-job=queue"),
];
const QUEUE_WARM_UPS: usize = 4;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Only this part.
    #[arg(long, value_enum, conflicts_with = "save")]
    only: Option<Part>,
    /// The number of rounds.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The size of the queue.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    queue_mb: u32,
    /// Measure Odradek alone.
    #[arg(long, conflicts_with = "save")]
    no_kafka: bool,
    /// Write the table into docs/benchmarks.md.
    #[arg(long)]
    save: bool,
    /// The first of six ports, below 32768.
    #[arg(long, default_value_t = 19792, value_parser = clap::value_parser!(u16).range(1..32763))]
    port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Queue,
    Rebalance,
}

/// A running broker and its client.
struct Subject<'a> {
    name: &'static str,
    broker: Cluster,
    client: &'a Path,
    queue_mb: u32,
}

/// The results of one job of the client.
struct Job {
    /// The client's report of the measured step, and the broker's counters in that step.
    measured: Value,
    reading: Reading,
    /// The report of the step after it.
    last: Value,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let is_debug = workspace::is_debug_wanted();
    ensure!(
        !(arguments.save && is_debug),
        "--save needs an optimised broker"
    );
    let odradek = Program::Odradek(workspace::build_release("odradek-broker")?);
    let mut programs = vec![("odradek", odradek)];
    if !arguments.no_kafka {
        programs.push(("kafka", Peer::fetch()?.program()));
    }
    let client = &workspace::build_go("franz-go")?;
    let mut subjects = Vec::new();
    for ((name, program), port) in programs.into_iter().zip((arguments.port..).step_by(3)) {
        let folder = workspace::target_folder(&format!("bench/groups-{name}"))?;
        let broker = Cluster::start(&program, &folder, port, 1, SETTINGS)?;
        subjects.push(Subject {
            name,
            broker,
            client,
            queue_mb: arguments.queue_mb,
        });
    }
    let mut results = Results::begin(0, 0)?;
    results.rounds = arguments.runs;
    for part in [Part::Queue, Part::Rebalance] {
        if arguments.only.is_none_or(|only| only == part) {
            measure(part, &subjects, arguments.runs, &mut results.figures)?;
        }
    }
    let folders = subjects.into_iter().map(|it| it.broker.data(1));
    for data in folders.collect::<anyhow::Result<Vec<PathBuf>>>()? {
        fs::remove_dir_all(data)?;
    }
    println!("\n{}", results.figures.tables());
    let failures = results.figures.failures();
    ensure!(failures.is_empty(), "rows failed:\n{}", failures.join("\n"));
    if arguments.save {
        let page = markdown::with_part(&workspace::read(PAGE)?, BEGIN, &results.summary());
        let page = page.with_context(|| format!("find the marks in {PAGE}"))?;
        fs::write(workspace::root().join(PAGE), page)?;
        println!("wrote {PAGE}");
    }
    Ok(())
}

fn measure(
    part: Part,
    subjects: &[Subject<'_>],
    runs: u32,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    for subject in subjects {
        println!("{}: {part:?}, topic and warm-up", subject.name);
        subject.prepare(part)?;
    }
    rustix::fs::sync();
    for round in 1..=runs {
        for subject in subjects {
            let title = format!("{}: {part:?}, round {round}", subject.name);
            println!("{title}");
            let result = match part {
                Part::Queue => subject.queue(figures),
                Part::Rebalance => subject.rebalance(figures),
            };
            figures.note_failure(&title, result);
        }
    }
    Ok(())
}

impl Subject<'_> {
    fn prepare(&self, part: Part) -> anyhow::Result<()> {
        // Without an input, the client runs all steps at once. The last value of a flag counts.
        let run = |flags, more: &[&str]| workspace::output(self.command(flags).args(more));
        let is_java = self.name == "kafka";
        match part {
            Part::Queue => {
                run(
                    QUEUE,
                    &["-job=create-queue", "-batch-bytes=16384", "-for=2m"],
                )?;
                for _ in 0..if is_java { QUEUE_WARM_UPS } else { 1 } {
                    run(QUEUE, &[MINIMAL_JOB])?;
                }
            }
            Part::Rebalance => {
                run(REBALANCE, &["-job=create-wide"])?;
                if is_java {
                    run(REBALANCE, &["-heartbeat=25ms"])?;
                }
            }
        }
        Ok(())
    }

    fn queue(&self, figures: &mut Figures) -> anyhow::Result<()> {
        for (row, flag) in QUEUE_ROWS {
            let job = self.run(self.command(QUEUE).arg(flag), row, figures)?;
            let get = |key| number(&job.measured, key);
            let mut add = |name, value| figures.add(Table::Products, row, name, self.name, value);
            let gb = get("bytes")? / 1e9;
            add("records/s", get("records")? / get("seconds")?);
            add(CPU_PER_GB, job.reading.brokers.cpu_seconds / gb);
            let name = "the client's time, s/GB";
            let cost = get("client_cpu_seconds")? / gb;
            figures.add(Table::Conditions, row, name, self.name, cost);
        }
        Ok(())
    }

    fn rebalance(&self, figures: &mut Figures) -> anyhow::Result<()> {
        const BOTH: &str = "a join and a death";
        let job = self.run(&mut self.command(REBALANCE), BOTH, figures)?;
        let mut add = |row, name, value| figures.add(Table::Products, row, name, self.name, value);
        let calm = number(&job.last, "calm_delay_ms")?;
        add("100 members, no change", "longest delay, ms", calm);
        for (row, change) in [("one joins", "join"), ("one dies", "death")] {
            for (name, report, key) in [
                ("time to settle, ms", &job.measured, "settle_ms"),
                ("partitions that move", &job.last, "moved"),
                ("other partitions: revoked", &job.last, "interrupted"),
                ("other partitions: longest delay, ms", &job.last, "delay_ms"),
            ] {
                add(row, name, number(report, &format!("{change}_{key}"))?);
            }
        }
        let share = job.reading.brokers.cpu_seconds / job.reading.seconds;
        add(BOTH, CPU_SHARE, 100.0 * share);
        Ok(())
    }

    /// Runs the three steps of a job, and notes the conditions of the second step.
    fn run(
        &self,
        command: &mut Command,
        row: &'static str,
        figures: &mut Figures,
    ) -> anyhow::Result<Job> {
        let mut client = Dialogue::start(command)?;
        client.ask::<Value>()?;
        let meter = Meter::begin(&self.broker)?;
        let measured = client.ask()?;
        let reading = meter.end(&self.broker)?;
        let others = reading.rest_seconds - number(&measured, "client_cpu_seconds")?;
        for (name, seconds) in [
            (OTHERS, others),
            (COMPILER, reading.brokers.compiler_seconds),
        ] {
            let cores = seconds.max(0.0) / reading.seconds;
            figures.add(Table::Conditions, row, name, self.name, cores);
        }
        let last = client.finish()?;
        Ok(Job {
            measured,
            reading,
            last,
        })
    }

    fn command(&self, flags: &[&str]) -> Command {
        let mut command = Command::new(self.client);
        command.args(["-brokers", &self.broker.bootstrap_servers()]);
        command.arg(format!("-bytes={}000000", self.queue_mb));
        command.args(flags);
        command
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn saving_replaces_the_earlier_figures_of_the_page() {
        let page = markdown::with_part(&workspace::read(PAGE).unwrap(), BEGIN, "OLD").unwrap();
        let page = markdown::with_part(&page, BEGIN, "NEW").unwrap();
        assert!(page.contains("NEW") && !page.contains("OLD") && page.contains("## Mirrors"));
    }
}
