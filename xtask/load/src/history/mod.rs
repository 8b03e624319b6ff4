//! Records and checks the history of producers and consumers while another process kills brokers.
//!
//! - [`writer`]: idempotent producers that remember each acknowledged record and its offset.
//! - [`reader`]: consumers that remember the records that they read.
//! - [`checker`]: compares these observations, without I/O.
//!
//! The program writes until its standard input ends. Then it waits for every outcome, reads the
//! topic again from the beginning, and reports the checker's findings. First of all, the checker
//! must find planted anomalies, which proves that it works.

mod checker;
mod reader;
mod writer;

use std::{
    io::Read,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, ScopedJoinHandle},
};

use anyhow::{Context, anyhow};
use serde_json::{Value, json};

use self::{
    checker::{Anomalies, History},
    reader::Reader,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    topic: String,
    /// Producers, each with a thread.
    #[arg(long, default_value_t = 2)]
    writers: u32,
    /// Records per second of all producers together.
    #[arg(long, default_value_t = 2500)]
    rate: u32,
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    checker::prove()?;
    let history = record(broker, arguments)?;
    let anomalies = Anomalies::of(&history);
    for example in &anomalies.examples {
        eprintln!("{example}");
    }
    Ok(json!({
        "sent": history.sent.values().sum::<u64>(),
        "acknowledged": history.acknowledged.len(),
        "in_the_log": history.log.len(),
        "shown": history.shown.len(),
        "lost": anomalies.lost,
        "moved": anomalies.moved,
        "duplicated": anomalies.duplicated,
        "reordered": anomalies.reordered,
        "phantom": anomalies.phantom,
        "taken_back": anomalies.taken_back,
        "unseen": anomalies.unseen,
    }))
}

/// Runs the clients until the input ends, and then reads the whole topic again.
fn record(broker: &str, arguments: &Arguments) -> anyhow::Result<History> {
    let topic = &arguments.topic;
    let stop = AtomicBool::new(false);
    let length = OnceLock::new();
    let write = |writer| {
        let rate = arguments.rate / arguments.writers;
        writer::write(broker, topic, writer, rate, &stop)
    };
    let write = &write;
    thread::scope(|scope| {
        let writers: Vec<_> = (0..arguments.writers)
            .map(|writer| scope.spawn(move || write(writer)))
            .collect();
        let live = scope.spawn(|| Reader::new(broker, topic)?.read_until(&length));
        let input = std::io::stdin().read_to_end(&mut Vec::new());
        stop.store(true, Ordering::Relaxed);
        let written: Vec<_> = writers.into_iter().map(ScopedJoinHandle::join).collect();
        let log = Reader::new(broker, topic).and_then(Reader::read_to_end);
        // The live reader needs a length to stop, even if the final read failed.
        length.get_or_init(|| log.as_ref().map_or(0, Vec::len));
        let shown = live.join().map_err(|_| anyhow!("a reader panicked"))?;
        input?;
        let mut history = History::default();
        for written in written {
            let written = written.map_err(|_| anyhow!("a writer panicked"))??;
            history.sent.insert(written.writer, written.sent);
            history.acknowledged.extend(written.acknowledged);
        }
        history.log = log.context("read the log after the last write")?;
        history.shown = shown?;
        Ok(history)
    })
}
