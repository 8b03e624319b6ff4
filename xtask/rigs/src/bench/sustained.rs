//! A load that outgrows the brokers' memory and retention, and the same bytes written by `dd`.
//!
//! Sizes and rates count all three replicas, as the disk does. Times include the final sync.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::Context;
use odradek_harness::{process::Running, wait};

use super::{
    loads::{Measured, under},
    report::{BUSY, RETAINED},
    rows::{Row, number},
    testbed::{Setup, Testbed},
};
use crate::memory_limit::{BROKERS, MemoryLimit};

pub(super) const TITLE: &str = "sustained";
pub(super) const THROTTLED: &str = "sustained, on a disk of 125 MB/s";
pub(super) const THROTTLED_BYTES_PER_SECOND: u64 = 125_000_000;
pub(super) const DD: &str = "dd";
pub(super) const RATE: &str = "all replicas, MB/s";
pub(super) const TAIL: &str = "acknowledgement p99.9, ms";

/// The limit of each broker, with its page cache. Kafka's heap takes half.
pub(super) const MEMORY_MIB: u32 = 2048;
/// A slower load fails.
const DURATION_MAX: Duration = Duration::from_mins(8);

/// Retention keeps two fifths. At the default size that exceeds the memory, so no segment is
/// deleted before it has reached the disk.
pub(super) fn setup(limit: &MemoryLimit, megabytes: u64) -> Setup<'_> {
    // Six partitions have three replicas each.
    let segment_bytes = (megabytes * 1_000_000 / 18 / 10).clamp(2 << 20, 1 << 30);
    Setup {
        name: TITLE,
        limit: Some(limit),
        settings: vec![
            format!("log.segment.bytes={segment_bytes}"),
            format!("log.retention.bytes={}", 4 * segment_bytes),
            "log.retention.check.interval.ms=1000".to_owned(),
            "log.segment.delete.delay.ms=1000".to_owned(),
        ],
        ..Setup::default()
    }
}

pub(super) fn run(
    testbed: &mut Testbed,
    title: &'static str,
    megabytes: u64,
) -> anyhow::Result<Measured> {
    testbed.create_topic(Row::Sustained)?;
    let mut command = testbed.command("sustained", Row::Sustained, DURATION_MAX.as_secs_f64());
    let (mut load, _) =
        testbed.begin(command.arg(format!("-bytes={}", megabytes * 1_000_000 / 3)))?;
    let begin = Instant::now();
    let (written, writing) = testbed.step(&mut load)?;
    rustix::fs::sync();
    let rate = 3.0 * number(&written, "bytes")? / 1e6 / begin.elapsed().as_secs_f64();
    // Retention may delete a segment after the listing.
    let segments = testbed.segments("")?;
    let retained: u64 = segments
        .iter()
        .flat_map(|it| it.metadata())
        .map(|it| it.len())
        .sum();
    let figures = [
        (RATE, rate),
        (TAIL, number(&load.finish()?, "p999_ms")?),
        (RETAINED, retained as f64 / 1e9),
        (BUSY, writing.busy_percent()),
    ];
    Ok(under(title, figures))
}

/// One `dd` takes the place of each broker.
pub(super) fn dd(folder: &Path, limit: &MemoryLimit, megabytes: u64) -> anyhow::Result<Measured> {
    let folder = tempfile::tempdir_in(folder)?;
    let count = megabytes.div_ceil(3);
    rustix::fs::sync();
    let begin = Instant::now();
    let mut writers = Vec::new();
    for id in BROKERS {
        let wrapper = limit.wrapper(id);
        let (program, arguments) = wrapper.split_first().context("find the wrapper")?;
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&folder);
        command.args([
            DD,
            "if=/dev/zero",
            "bs=1MB",
            "conv=fdatasync",
            "status=none",
        ]);
        command.args([format!("of={id}"), format!("count={count}")]);
        writers.push(Running::start(DD, &mut command)?);
    }
    for writer in &mut writers {
        wait::try_until("dd ends", DURATION_MAX, || writer.has_succeeded())?;
    }
    Ok(vec![(
        DD,
        RATE,
        (3 * count) as f64 / begin.elapsed().as_secs_f64(),
    )])
}
