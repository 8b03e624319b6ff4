//! A few single records beside the producer of another topic, which takes most of the disk.

use std::{fs::File, io::Write, path::Path, thread, time::Instant};

use anyhow::anyhow;
use serde_json::Value;

use super::{
    loads::{LATENCY, Measured, under},
    report::{BUSY, TIMELINE},
    rows::{Row, number},
    sustained::TAIL,
    testbed::{Setup, Testbed},
};
use crate::dialogue::Dialogue;

pub(super) const TITLE: &str = "beside a heavy producer";
pub(super) const WIDE_TITLE: &str = "beside a heavy producer with 600 partitions";
pub(super) const WRITTEN: &str = "the heavy producer, all replicas, MB/s";

/// The heavy producer's share of the disk's bandwidth.
const SHARE: f64 = 0.6;
/// Faster than this, a small machine lacks CPU and not disk.
const BYTES_PER_SECOND_MAX: f64 = 180e6;

pub(super) fn setup<'a>() -> Setup<'a> {
    Setup {
        name: "bystander",
        // Segments roll during the load.
        settings: vec![format!("log.segment.bytes={}", 256 << 20)],
        ..Setup::default()
    }
}

/// The bytes a second that the heavy producer's three replicas write to the disk of `folder`.
pub(super) fn pace(folder: &Path) -> anyhow::Result<f64> {
    const BYTES: usize = 1 << 30;
    let mut file: File = tempfile::tempfile_in(folder)?;
    let chunk = vec![0; 1 << 20];
    rustix::fs::sync();
    let begin = Instant::now();
    (0..BYTES / chunk.len()).try_for_each(|_| file.write_all(&chunk))?;
    file.sync_data()?;
    Ok((SHARE * BYTES as f64 / begin.elapsed().as_secs_f64()).min(BYTES_PER_SECOND_MAX))
}

/// Connects the producer of the single records.
pub(super) fn begin_light(testbed: &Testbed, seconds: f64) -> anyhow::Result<Dialogue> {
    let mut light = testbed.command("steady", Row::SingleRecords, seconds);
    Ok(testbed.begin(light.arg("-rate=200"))?.0)
}

pub(super) fn run(
    testbed: &mut Testbed,
    (row, title): (Row, &'static str),
    pace: f64,
    seconds: f64,
) -> anyhow::Result<Measured> {
    testbed.create_topic(row)?;
    testbed.create_topic(Row::SingleRecords)?;
    let mut heavy = testbed.command("sustained", row, 2.0 * seconds);
    heavy.arg(format!("-pace={:.0}", pace / 3.0));
    heavy.arg(format!("-bytes={:.0}", pace / 3.0 * seconds));
    let (mut heavy, _) = testbed.begin(&mut heavy)?;
    let mut light = begin_light(testbed, seconds)?;
    let (written, step) = thread::scope(|scope| {
        let heavy = scope.spawn(|| heavy.ask::<Value>());
        let step = testbed.step(&mut light);
        (heavy.join(), step)
    });
    let written = written.map_err(|_| anyhow!("a thread panicked"))??;
    heavy.finish::<Value>()?;
    let delays: Value = light.finish()?;
    let rate = 3.0 * number(&written, "bytes")? / 1e6 / number(&written, "seconds")?;
    let figures = [
        (LATENCY, number(&delays, "p50_ms")?),
        (TAIL, number(&delays, "p999_ms")?),
        (WRITTEN, rate),
        (BUSY, step?.1.busy_percent()),
    ];
    let each_second = (0..).map_while(|it| delays[format!("second_{it}_ms")].as_f64());
    let timeline = each_second.map(|it| (TIMELINE, it));
    Ok(under(title, figures.into_iter().chain(timeline)))
}
