//! The rows for three brokers: the load that franz-go makes for each row, and the row's figures.
//!
//! **Invariant:** a row returns figures only after the client has read every record back.

use std::{
    fs::{self, File},
    path::Path,
    process::Command,
    thread::{self, sleep},
    time::Duration,
};

use anyhow::{Context, anyhow};
use serde_json::Value;

use super::{
    report::{COMPILER, OTHERS, THROUGHPUT},
    rows::{Row, number},
    usage::{Meter, Reading, system_calls_per_second},
};
use crate::{cluster::Cluster, dialogue::Dialogue, workspace};

pub(super) const LARGE_BATCHES: &str = "batches of 1 MB";
pub(super) const SMALL_BATCHES: &str = "batches of 16 KiB";
pub(super) const LZ4: &str = "batches with lz4";
pub(super) const SINGLE_RECORDS: &str = "single records";
pub(super) const IDLE: &str = "idle";
pub(super) const LEADER_KILL: &str = "SIGKILL of a leader";
pub(super) const NEW_CLUSTER: &str = "new cluster";

pub(super) const CPU_PER_GB: &str = "CPU time, s/GB";
pub(super) const CPU_SHARE: &str = "CPU time, % of a core";
pub(super) const LATENCY: &str = "acknowledgement p50, ms";
pub(super) const PAUSE: &str = "pause of writes, ms";
pub(super) const MEMORY: &str = "memory of an idle broker, MB";
pub(super) const START: &str = "start, ms";

/// A load of batches ends early after this many megabytes for each second of its duration. So a
/// fast broker does not measure the disk instead of itself.
pub(super) const MEGABYTES_PER_SECOND: u32 = 100;
const RECORDS_PER_SECOND: f64 = 1000.0;
/// Each of these rows has a topic of six partitions.
const TOPICS: [Row; 4] = [
    Row::LargeBatches,
    Row::SmallBatches,
    Row::Lz4,
    Row::SingleRecords,
];

/// The names and the values of a row's figures.
pub(super) type Measured = Vec<(&'static str, f64)>;

/// A running cluster and its client.
pub(super) struct Loads<'a> {
    pub(super) cluster: Cluster,
    pub(super) client: &'a Path,
    /// The file for the error output of the client.
    pub(super) errors: &'a Path,
}

impl Loads<'_> {
    pub(super) fn create_topics(&self) -> anyhow::Result<()> {
        for row in TOPICS {
            workspace::output(&mut self.command("create", row, 0.0))?;
        }
        Ok(())
    }

    /// The resident memory of the largest broker.
    pub(super) fn memory_mb(&self) -> anyhow::Result<f64> {
        Ok(self.cluster.memory_mb()?.into_iter().fold(0.0, f64::max))
    }

    /// Runs the load of a row for at most `seconds`.
    pub(super) fn run(&mut self, row: Row, seconds: f64) -> anyhow::Result<Measured> {
        self.cluster.check_alive()?;
        File::create(self.errors)?;
        let measured = match row {
            Row::SingleRecords => self.single_records(seconds),
            Row::Idle => self.idle(seconds),
            Row::LeaderKill => self.leader_kill(),
            _ => self.batches(row, seconds),
        };
        self.cluster.check_alive()?;
        let errors = fs::read_to_string(self.errors)?;
        let reason = errors.lines().next();
        measured.map_err(|error| reason.map_or(error, |reason| anyhow!("{reason}")))
    }

    /// Counts in a load of its own, because counting makes each call slower. Returns `None` if
    /// `perf` cannot count here.
    pub(super) fn system_calls_per_record(&self) -> anyhow::Result<Option<f64>> {
        let (mut load, _) = self.prepare(self.command("steady", Row::SingleRecords, 3.5))?;
        let (calls, written) = thread::scope(|scope| {
            let calls = scope.spawn(|| system_calls_per_second(&self.cluster));
            let written = load.ask::<Value>();
            (calls.join(), written)
        });
        written?;
        load.finish::<Value>()?;
        let calls = calls.map_err(|_| anyhow!("a thread panicked"))?;
        let calls = calls.inspect_err(|error| println!("without system calls: {error:#}"));
        Ok(calls.ok().map(|calls| calls / RECORDS_PER_SECOND))
    }

    fn batches(&self, row: Row, seconds: f64) -> anyhow::Result<Measured> {
        let mut command = self.command("batches", row, seconds);
        let bytes_max = seconds * f64::from(MEGABYTES_PER_SECOND) * 1e6;
        command.arg(format!("-bytes={bytes_max:.0}"));
        command.args((row == Row::SmallBatches).then_some("-batch-bytes=16384"));
        command.args((row == Row::Lz4).then_some("-lz4"));
        let (mut load, _) = self.prepare(command)?;
        let (written, writing) = self.step(&mut load)?;
        let (read, reading) = self.step(&mut load)?;
        let gb = number(&written, "bytes")? / 1e9;
        let mut measured = vec![
            (THROUGHPUT, gb * 1000.0 / number(&written, "seconds")?),
            (CPU_PER_GB, writing.brokers.cpu_seconds / gb),
        ];
        if row == Row::LargeBatches {
            let cost = reading.brokers.cpu_seconds * 1e9 / number(&read, "bytes")?;
            measured.push(("CPU time to consume, s/GB", cost));
        }
        measured.extend(conditions(
            &writing,
            number(&written, "client_cpu_seconds")?,
        ));
        Ok(measured)
    }

    fn single_records(&self, seconds: f64) -> anyhow::Result<Measured> {
        let (mut load, _) = self.prepare(self.command("steady", Row::SingleRecords, seconds))?;
        let (written, writing) = self.step(&mut load)?;
        let delays = load.finish()?;
        let cores = writing.brokers.cpu_seconds / number(&written, "seconds")?;
        let switches = writing.brokers.switches / number(&written, "records")?;
        let mut measured = vec![
            (CPU_SHARE, cores * 100.0),
            (LATENCY, number(&delays, "p50_ms")?),
            ("acknowledgement p99, ms", number(&delays, "p99_ms")?),
            (
                "to the consumer p50, ms",
                number(&delays, "consumer_p50_ms")?,
            ),
            ("context switches for a record", switches),
        ];
        measured.extend(conditions(
            &writing,
            number(&written, "client_cpu_seconds")?,
        ));
        Ok(measured)
    }

    fn idle(&self, seconds: f64) -> anyhow::Result<Measured> {
        // The last requests of the previous load end in this time.
        sleep(Duration::from_secs(1));
        let meter = Meter::begin(&self.cluster)?;
        sleep(Duration::from_secs_f64(seconds));
        let idle = meter.end(&self.cluster)?;
        let wake_ups = idle.brokers.wake_ups / self.cluster.ids().len() as f64;
        let mut measured = vec![
            (CPU_SHARE, idle.brokers.cpu_seconds / idle.seconds * 100.0),
            ("wake-ups of a broker a second", wake_ups / idle.seconds),
            ("memory of a broker after load, MB", self.memory_mb()?),
        ];
        measured.extend(conditions(&idle, 0.0));
        Ok(measured)
    }

    /// The killed broker does not return.
    fn leader_kill(&mut self) -> anyhow::Result<Measured> {
        let (mut load, prepared) = self.prepare(self.command("pause", Row::SingleRecords, 1.0))?;
        // A random moment, because the pause may depend on the time since the last heartbeat.
        sleep(Duration::from_millis(fastrand::u64(500..1500)));
        self.cluster.kill(number(&prepared, "victim")? as i32)?;
        let written = load.ask()?;
        load.finish::<Value>()?;
        Ok(vec![(PAUSE, number(&written, "pause_ms")?)])
    }

    fn command(&self, job: &str, topic: Row, seconds: f64) -> Command {
        let mut command = Command::new(self.client);
        command.args(["cluster", "-job", job, "-brokers"]);
        command.arg(self.cluster.bootstrap_servers());
        command.args([format!("-topic={topic:?}"), format!("-for={seconds:.3}s")]);
        command.arg(format!("-rate={RECORDS_PER_SECOND}"));
        command
    }

    /// Starts the client, and waits until it has connected.
    fn prepare(&self, mut command: Command) -> anyhow::Result<(Dialogue, Value)> {
        let mut load = Dialogue::start(command.stderr(File::create(self.errors)?))?;
        let report = load.ask().context("prepare the load")?;
        Ok((load, report))
    }

    fn step(&self, load: &mut Dialogue) -> anyhow::Result<(Value, Reading)> {
        let meter = Meter::begin(&self.cluster)?;
        Ok((load.ask()?, meter.end(&self.cluster)?))
    }
}

/// The figures that show how much a measurement was disturbed.
fn conditions(reading: &Reading, client_seconds: f64) -> [(&'static str, f64); 2] {
    let others = (reading.rest_seconds - client_seconds).max(0.0);
    [
        (OTHERS, others / reading.seconds),
        (COMPILER, reading.brokers.compiler_seconds / reading.seconds),
    ]
}
