//! A few single records beside a producer at full speed, while disks are the limit.

use std::{thread, time::Instant};

use anyhow::anyhow;
use serde_json::Value;

use super::{
    bystander,
    loads::{LATENCY, Measured, size, under},
    report::BUSY,
    rows::{Row, number},
    sustained::TAIL,
    testbed::Testbed,
};

/// The disks of a row.
pub(super) struct Disks {
    pub(super) row: Row,
    pub(super) title: &'static str,
    /// The brokers with such a disk.
    pub(super) brokers: &'static [i32],
    pub(super) bytes_per_second: u64,
    /// Zero is no limit.
    pub(super) writes_per_second: u64,
    /// The least duration of a sync.
    pub(super) sync_ms: u16,
    /// The row lasts this many times `--seconds`.
    pub(super) length: f64,
}

pub(super) const ONE_SLOW: Disks = Disks {
    row: Row::OneSlowDisk,
    title: "beside a heavy producer, with one disk of 20 MB/s",
    brokers: &[3],
    bytes_per_second: 20_000_000,
    writes_per_second: 0,
    sync_ms: 0,
    length: 25.0,
};

pub(super) const CLOUD_VOLUMES: Disks = Disks {
    row: Row::CloudVolumes,
    title: "beside a heavy producer with 300 partitions, on cloud volumes",
    brokers: &[1, 2, 3],
    bytes_per_second: 125_000_000,
    writes_per_second: 3000,
    sync_ms: 2,
    length: 8.0,
};

pub(super) const HEAVY_RATE: &str = "the heavy producer, MB/s";
const HEAVY_TAIL: &str = "the heavy producer's p99.9, ms";

/// The heavy producer sends what the slow disk writes in `seconds`. Its rate includes the final
/// sync.
pub(super) fn run(testbed: &mut Testbed, disks: &Disks, seconds: f64) -> anyhow::Result<Measured> {
    testbed.create_topic(disks.row)?;
    testbed.create_topic(Row::SingleRecords)?;
    let mut heavy = testbed.command("sustained", disks.row, 2.0 * seconds);
    heavy.arg(format!(
        "-bytes={:.0}",
        disks.bytes_per_second as f64 * seconds
    ));
    let (mut heavy, _) = testbed.begin(&mut heavy)?;
    let mut light = bystander::begin_light(testbed, seconds)?;
    let begin = Instant::now();
    let (written, step) = thread::scope(|scope| {
        let heavy = scope.spawn(|| {
            let written = heavy.ask::<Value>()?;
            rustix::fs::sync();
            anyhow::Ok(number(&written, "bytes")? / 1e6 / begin.elapsed().as_secs_f64())
        });
        let step = testbed.step(&mut light);
        (heavy.join(), step)
    });
    let size = size(testbed, disks.title)?;
    let rate = written.map_err(|_| anyhow!("a thread panicked"))??;
    let heavy_delays: Value = heavy.finish()?;
    let delays: Value = light.finish()?;
    let figures = [
        (LATENCY, number(&delays, "p50_ms")?),
        (TAIL, number(&delays, "p999_ms")?),
        (HEAVY_RATE, rate),
        (HEAVY_TAIL, number(&heavy_delays, "p999_ms")?),
        (BUSY, step?.1.busy_percent()),
    ];
    Ok([under(disks.title, figures), size].concat())
}
