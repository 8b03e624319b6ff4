//! The rows for three brokers: the load that franz-go makes for each row, and the row's figures.
//!
//! **Invariant:** a row returns figures only after the client has read every record back.

use std::{
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::anyhow;
use serde_json::Value;

use super::{
    report::{BUSY, COMPILER, OTHERS, THROUGHPUT},
    rows::{Row, number},
    testbed::Testbed,
    usage::{Meter, Reading, system_calls_per_second},
};

pub(super) const LARGE_BATCHES: &str = "batches of 1 MB";
pub(super) const SINGLE_RECORDS: &str = "single records";
pub(super) const IDLE: &str = "idle";
pub(super) const TLS_BATCHES: &str = "TLS, batches of 1 MB";
pub(super) const WIDE_BATCHES: &str = "TLS, 600 partitions, batches of 16 KiB";
pub(super) const WIDE_RECORDS: &str = "TLS, 600 partitions, 3 000 records/s";
pub(super) const LEADER_KILL: &str = "SIGKILL of a leader";
pub(super) const CONTROLLER_KILL: &str = "SIGKILL of the controller";
pub(super) const FREEZE: &str = "SIGSTOP of the controller";
pub(super) const NEW_CLUSTER: &str = "new cluster";

pub(super) const CPU_PER_GB: &str = "CPU time, s/GB";
pub(super) const CPU_SHARE: &str = "CPU time, % of a core";
pub(super) const LATENCY: &str = "acknowledgement p50, ms";
pub(super) const TAIL_LATENCY: &str = "acknowledgement p99, ms";
pub(super) const PAUSE: &str = "pause of writes, ms";
pub(super) const MEMORY: &str = "memory of an idle broker, MB";
pub(super) const START: &str = "start, ms";

/// A load of batches ends early after this many megabytes for each second of its duration. So a
/// fast broker does not measure the disk instead of itself.
pub(super) const MEGABYTES_PER_SECOND: u32 = 100;

/// The row, the name and the value of each figure.
pub(super) type Measured = Vec<(&'static str, &'static str, f64)>;

pub(super) fn under(
    title: &'static str,
    figures: impl IntoIterator<Item = (&'static str, f64)>,
) -> Measured {
    figures
        .into_iter()
        .map(|(name, value)| (title, name, value))
        .collect()
}

/// Runs the load of a row for at most `seconds`.
pub(super) fn run(
    testbed: &Testbed,
    row: Row,
    title: &'static str,
    seconds: f64,
) -> anyhow::Result<Measured> {
    match row {
        Row::SingleRecords | Row::WideRecords | Row::Synced => {
            single_records(testbed, row, title, seconds)
        }
        Row::Idle => idle(testbed, seconds),
        _ => batches(testbed, row, title, seconds),
    }
}

/// Counts in a load of its own, because counting makes each call slower. Returns no figure if
/// `perf` cannot count here.
pub(super) fn system_calls(testbed: &Testbed) -> anyhow::Result<Measured> {
    const SECONDS: f64 = 3.5;
    let (mut load, _) =
        testbed.begin(&mut testbed.command("steady", Row::SingleRecords, SECONDS))?;
    let (calls, written) = thread::scope(|scope| {
        let calls = scope.spawn(|| system_calls_per_second(&testbed.cluster));
        let written = load.ask::<Value>();
        (calls.join(), written)
    });
    let rate = number(&written?, "records")? / SECONDS;
    load.finish::<Value>()?;
    let calls = calls.map_err(|_| anyhow!("a thread panicked"))?;
    let calls = calls.inspect_err(|error| println!("without system calls: {error:#}"));
    Ok(under(
        SINGLE_RECORDS,
        calls.map(|calls| ("system calls for a record", calls / rate)),
    ))
}

fn batches(
    testbed: &Testbed,
    row: Row,
    title: &'static str,
    seconds: f64,
) -> anyhow::Result<Measured> {
    let mut command = testbed.command("batches", row, seconds);
    let bytes_max = seconds * f64::from(MEGABYTES_PER_SECOND) * 1e6;
    let (mut load, _) = testbed.begin(command.arg(format!("-bytes={bytes_max:.0}")))?;
    let (written, writing) = testbed.step(&mut load)?;
    let size = size(testbed, title)?;
    let (read, reading) = testbed.step(&mut load)?;
    let gb = number(&written, "bytes")? / 1e9;
    let mut measured = vec![
        (
            title,
            THROUGHPUT,
            gb * 1000.0 / number(&written, "seconds")?,
        ),
        (title, CPU_PER_GB, writing.brokers.cpu_seconds / gb),
    ];
    measured.extend(size);
    measured.extend(conditions(title, &writing, client_seconds(&written)?));
    let title = match row {
        Row::LargeBatches => "consume",
        Row::TlsBatches => "TLS, consume",
        _ => return Ok(measured),
    };
    let cost = reading.brokers.cpu_seconds * 1e9 / number(&read, "bytes")?;
    measured.push((title, CPU_PER_GB, cost));
    measured.extend(conditions(title, &reading, client_seconds(&read)?));
    Ok(measured)
}

/// The size of the largest broker at the end of a load, before its idle threads end.
pub(super) fn size(testbed: &Testbed, title: &'static str) -> anyhow::Result<Measured> {
    let figures = [
        ("threads of a broker", testbed.threads()?),
        ("memory of a broker, MB", testbed.memory_mb()?),
    ];
    Ok(under(title, figures))
}

fn single_records(
    testbed: &Testbed,
    row: Row,
    title: &'static str,
    seconds: f64,
) -> anyhow::Result<Measured> {
    let (mut load, _) = testbed.begin(&mut testbed.command("steady", row, seconds))?;
    let (written, writing) = testbed.step(&mut load)?;
    let delays = load.finish()?;
    let cores = writing.brokers.cpu_seconds / number(&written, "seconds")?;
    let mut measured = vec![
        (title, CPU_SHARE, cores * 100.0),
        (title, LATENCY, number(&delays, "p50_ms")?),
        (title, TAIL_LATENCY, number(&delays, "p99_ms")?),
    ];
    if row == Row::SingleRecords {
        let switches = writing.brokers.switches / number(&written, "records")?;
        measured.extend([
            (
                title,
                "to the consumer p50, ms",
                number(&delays, "consumer_p50_ms")?,
            ),
            (title, "context switches for a record", switches),
        ]);
    }
    measured.extend(conditions(title, &writing, client_seconds(&written)?));
    Ok(measured)
}

fn idle(testbed: &Testbed, seconds: f64) -> anyhow::Result<Measured> {
    // The last requests of the previous load end in this time.
    sleep(Duration::from_secs(1));
    let meter = Meter::begin(&testbed.cluster)?;
    sleep(Duration::from_secs_f64(seconds));
    let idle = meter.end(&testbed.cluster)?;
    let wake_ups = idle.brokers.wake_ups / testbed.cluster.ids().len() as f64;
    let mut measured = vec![
        (
            IDLE,
            CPU_SHARE,
            idle.brokers.cpu_seconds / idle.seconds * 100.0,
        ),
        (
            IDLE,
            "wake-ups of a broker a second",
            wake_ups / idle.seconds,
        ),
        (
            IDLE,
            "memory of a broker after load, MB",
            testbed.memory_mb()?,
        ),
    ];
    measured.extend(conditions(IDLE, &idle, 0.0));
    Ok(measured)
}

/// Creates 10 000 partitions in one request. Fails if that makes a broker miss its heartbeats.
pub(super) fn create_idle(testbed: &Testbed, title: &'static str) -> anyhow::Result<Measured> {
    let before_mb = testbed.memory_mb()?;
    let begin = Instant::now();
    let mut create = testbed.command("create", Row::Idle, 0.0);
    testbed.complete(create.args(["-partitions=10000", "-patience=10m"]))?;
    let seconds = begin.elapsed().as_secs_f64();
    let fenced = testbed.cluster.count_in_logs("fenced a broker")?;
    anyhow::ensure!(fenced == 0, "creating the topic has stalled heartbeats");
    let figures = [
        ("creation, s", seconds),
        (
            "memory of a replica, KB",
            (testbed.memory_mb()? - before_mb) / 10.0,
        ),
        (
            "open files of a broker",
            testbed.cluster.open_files()? as f64,
        ),
    ];
    Ok(under(title, figures))
}

/// The failed broker does not return.
pub(super) fn failover(
    testbed: &mut Testbed,
    row: Row,
    title: &'static str,
) -> anyhow::Result<Measured> {
    let (mut load, prepared) = testbed.begin(&mut testbed.command("pause", row, 1.0))?;
    let victim = number(&prepared, "victim")? as i32;
    // A random moment, because the pause may depend on the time since the last heartbeat.
    sleep(Duration::from_millis(fastrand::u64(500..1500)));
    if row == Row::Freeze {
        testbed.cluster.pause(victim)?;
    } else {
        testbed.cluster.kill(victim)?;
    }
    let (written, writing) = testbed.step(&mut load)?;
    if row == Row::Freeze {
        // The consumer that checks the records would wait for it.
        testbed.cluster.kill(victim)?;
    }
    load.finish::<Value>()?;
    Ok(under(
        title,
        [
            (PAUSE, number(&written, "pause_ms")?),
            (BUSY, writing.busy_percent()),
        ],
    ))
}

fn client_seconds(report: &Value) -> anyhow::Result<f64> {
    number(report, "client_cpu_seconds")
}

/// The figures that show how much a measurement was disturbed.
fn conditions(title: &'static str, reading: &Reading, client_seconds: f64) -> Measured {
    let others = (reading.rest_seconds - client_seconds).max(0.0);
    vec![
        (title, OTHERS, others / reading.seconds),
        (
            title,
            COMPILER,
            reading.brokers.compiler_seconds / reading.seconds,
        ),
        (title, BUSY, reading.busy_percent()),
    ]
}
