//! Measures a producer's latency with and without a consumer that reads old records from the disk.
//!
//! The consumer reads the history in parts, and pauses after each. So both cases see the same
//! machine.

use std::{
    fs::{self, File},
    path::Path,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{anyhow, ensure};
use rustix::fs::{Advice, fadvise};

use super::{
    page::Row,
    requests::{RECORD_BYTES, TOPIC, batch},
    subject::Subject,
    wire::Connection,
};
use crate::statistics::percentile;

const HISTORY: &str = "history";
const BATCH_BYTES: usize = 1_000_000;
const PARTS: i64 = 10;
const PAUSE: Duration = Duration::from_secs(1);
const PRODUCE_INTERVAL: Duration = Duration::from_millis(1);

pub(super) fn run(gigabytes: u16, program: &Path, port: u16) -> anyhow::Result<Vec<Row>> {
    let batches = i64::from(gigabytes) * 1000;
    let broker = write_history(Subject::start(program, port)?, batches)?;
    let mut producer = broker.connect()?;
    let mut consumer = broker.connect()?;
    // The first append opens files.
    produce_until(&mut producer, || true)?;
    let mut alone = Vec::new();
    let mut disturbed = Vec::new();
    let mut reading = Duration::ZERO;
    for part in 0..PARTS {
        let begin = Instant::now();
        alone.extend(produce_until(&mut producer, || PAUSE < begin.elapsed())?);
        let mut offsets = batches * part / PARTS..batches * (part + 1) / PARTS;
        let begin = Instant::now();
        thread::scope(|scope| {
            let reader = scope.spawn(|| offsets.try_for_each(|it| consumer.fetch(HISTORY, it)));
            disturbed.extend(produce_until(&mut producer, || reader.is_finished())?);
            reader.join().map_err(|_| anyhow!("the reader panicked"))?
        })?;
        reading += begin.elapsed();
    }
    let read = broker.disk_read_bytes()?;
    let all = batches as u64 * BATCH_BYTES as u64;
    ensure!(
        all / 10 * 9 <= read,
        "the history was not cold: {read} of {all} bytes came from the disk"
    );
    broker.check_log()?;
    let mut rows = [50, 99].map(|percent| {
        let of = |latencies| percentile(latencies, percent).expect("each part has a produce");
        let figure = format!("produce, p{percent}: elapsed µs");
        Row::new(&figure, [of(&alone), of(&disturbed)])
    });
    let speed = all as f64 / 1e6 / reading.as_secs_f64();
    rows[0].heading = format!("without and with a reader of {gigabytes} GB ({speed:.0} MB/s)");
    Ok(rows.into())
}

/// Afterwards neither the broker nor the page cache has anything of the history in memory.
fn write_history(broker: Subject, batches: i64) -> anyhow::Result<Subject> {
    let mut client = broker.connect()?;
    let batch = batch(BATCH_BYTES, 0, None);
    client.create_topic(HISTORY, 1, &[])?;
    for _ in 0..batches {
        client.produce(HISTORY, 0, &batch)?;
    }
    drop(client);
    let broker = broker.restart()?;
    for file in fs::read_dir(broker.data().join(format!("{HISTORY}-0")))? {
        fadvise(File::open(file?.path())?, 0, None, Advice::DontNeed)?;
    }
    Ok(broker)
}

/// Produces at a fixed rate, and returns the latencies in µs. A record that is due before the
/// previous response counts this wait too. Otherwise a long stall would count only once.
fn produce_until(client: &mut Connection, is_done: impl Fn() -> bool) -> anyhow::Result<Vec<f64>> {
    let batch = batch(RECORD_BYTES, 0, None);
    let mut latencies = Vec::new();
    let mut due = Instant::now();
    loop {
        client.produce(TOPIC, 0, &batch)?;
        latencies.push(due.elapsed().as_secs_f64() * 1e6);
        if is_done() {
            return Ok(latencies);
        }
        due += PRODUCE_INTERVAL;
        if let Some(rest) = due.checked_duration_since(Instant::now()) {
            sleep(rest);
            // The broker is not to blame if this thread wakes late.
            due = Instant::now();
        }
    }
}
