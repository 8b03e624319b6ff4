//! A few single records beside a producer at full speed, while one of three disks is slow.

use std::{thread, time::Instant};

use anyhow::anyhow;
use serde_json::Value;

use super::{
    bystander,
    loads::{LATENCY, Measured, under},
    report::BUSY,
    rows::{Row, number},
    sustained::TAIL,
    testbed::Testbed,
};

pub(super) const TITLE: &str = "beside a heavy producer, with one disk of 20 MB/s";
pub(super) const BYTES_PER_SECOND: u64 = 20_000_000;

const HEAVY_RATE: &str = "the heavy producer, MB/s";
const HEAVY_TAIL: &str = "the heavy producer's p99.9, ms";

/// The heavy producer sends what the slow disk writes in `seconds`. Its rate includes the final
/// sync.
pub(super) fn run(testbed: &mut Testbed, seconds: f64) -> anyhow::Result<Measured> {
    testbed.create_topic(Row::OneSlowDisk)?;
    testbed.create_topic(Row::SingleRecords)?;
    let mut heavy = testbed.command("sustained", Row::OneSlowDisk, 2.0 * seconds);
    heavy.arg(format!("-bytes={:.0}", BYTES_PER_SECOND as f64 * seconds));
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
    Ok(under(TITLE, figures))
}
