//! Single records beside a consumer that reads old records from disk, with and without a quota.

use std::{
    fs,
    process::Command,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow};

use super::{
    loads::{Measured, TAIL_LATENCY, under},
    report::{BUSY, DISK_READS},
    rows::{Row, number},
    testbed::Testbed,
};

/// With the default of 11 windows, the burst that a quota allows would outlast the row.
pub(super) const SETTING: &str = "quota.window.num=2";
/// `consumer_byte_rate`, which applies to each broker.
const QUOTA: &str = "-quota=20000000";
/// The reader uses up its burst before the measurement.
const HEAD_START: Duration = Duration::from_secs(1);
const TOPIC: &str = "History";

pub(super) fn write_history(testbed: &Testbed, megabytes: u64) -> anyhow::Result<()> {
    testbed.complete(&mut command(testbed, "create", 0.0))?;
    testbed.complete(command(testbed, "set-quota", 0.0).arg(QUOTA))?;
    testbed.complete(command(testbed, "batches", 120.0).arg(format!("-bytes={megabytes}000000")))
}

pub(super) fn run(
    testbed: &Testbed,
    row: Row,
    title: &'static str,
    seconds: f64,
) -> anyhow::Result<Measured> {
    let (mut load, _) = testbed.begin(&mut testbed.command("steady", row, seconds))?;
    let duration = HEAD_START + Duration::from_secs_f64(seconds);
    let disk_before = disk_bytes(testbed)?;
    let (step, bytes) = thread::scope(|scope| {
        let reader = scope.spawn(|| read_history(testbed, row, duration));
        sleep(HEAD_START);
        (testbed.step(&mut load), reader.join())
    });
    let (_, writing) = step?;
    let bytes = bytes.map_err(|_| anyhow!("a thread panicked"))??;
    let rate = |bytes: f64| bytes / 1e6 / duration.as_secs_f64();
    let figures = [
        (TAIL_LATENCY, number(&load.finish()?, "p99_ms")?),
        ("the reader's MB/s", rate(bytes)),
        (DISK_READS, rate(disk_bytes(testbed)? - disk_before)),
        (BUSY, writing.busy_percent()),
    ];
    Ok(under(title, figures))
}

/// Evicts and reads the history again and again. Returns the bytes read.
fn read_history(testbed: &Testbed, row: Row, duration: Duration) -> anyhow::Result<f64> {
    let begin = Instant::now();
    let mut bytes = 0.0;
    loop {
        testbed.evict(TOPIC)?;
        let Some(left) = duration.checked_sub(begin.elapsed()) else {
            return Ok(bytes);
        };
        let mut command = command(testbed, "history", left.as_secs_f64());
        let (_, read) = testbed.begin(command.args((row == Row::PacedReader).then_some(QUOTA)))?;
        bytes += number(&read, "bytes")?;
    }
}

/// Only leaders are read, so the history needs no followers.
fn command(testbed: &Testbed, job: &str, seconds: f64) -> Command {
    let mut command = testbed.command(job, Row::ColdReader, seconds);
    command.args(["-topic", TOPIC, "-replicas=1"]);
    command
}

/// The bytes that the brokers have read from disk so far.
fn disk_bytes(testbed: &Testbed) -> anyhow::Result<f64> {
    let of = |pid| {
        let text = fs::read_to_string(format!("/proc/{pid}/io"))?;
        let bytes = text.lines().find_map(|it| it.strip_prefix("read_bytes: "));
        Ok(bytes.context("find read_bytes")?.parse::<f64>()?)
    };
    testbed.cluster.pids().map(of).sum()
}
