//! Single records for 600 partitions, on a disk with slow syncs. Apache Kafka syncs too.

use super::{
    loads::{self, Measured, TAIL_LATENCY, under},
    rows::{Row, number},
    testbed::{Setup, Testbed},
};
use odradek_harness::preload::Preload;

pub(super) const TITLE: &str = "fsync of 5 ms, 600 partitions, 3 000 records/s";
pub(super) const SYNC_MS: u16 = 5;
pub(super) const MOST: &str = "most with a p99 under 100 ms, records/s";

/// The rates that are tried, until one is too slow.
const RATES: [u32; 8] = [375, 750, 1500, 3000, 6000, 12_000, 24_000, 48_000];
const CARRIED_MS: f64 = 100.0;

pub(super) fn setup<'a>(slow_calls: &Preload) -> Setup<'a> {
    Setup {
        name: "synced",
        wrapper: slow_calls.wrapper(),
        settings: vec!["log.flush.interval.messages=1".to_owned()],
        ..Setup::default()
    }
}

pub(super) fn run(testbed: &Testbed, seconds: f64) -> anyhow::Result<Measured> {
    let mut measured = loads::run(testbed, Row::Synced, TITLE, 2.0 * seconds)?;
    let mut most = 0;
    for rate in RATES {
        let mut command = testbed.command("steady", Row::Synced, seconds);
        let (mut load, _) = testbed.begin(command.arg(format!("-rate={rate}")))?;
        testbed.step(&mut load)?;
        let tail = number(&load.finish()?, "p99_ms")?;
        println!("    {rate} records/s, {TAIL_LATENCY}: {tail:.1}");
        if CARRIED_MS <= tail {
            break;
        }
        most = rate;
    }
    measured.extend(under(TITLE, [(MOST, f64::from(most))]));
    Ok(measured)
}
