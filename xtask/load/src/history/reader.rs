//! A consumer of the whole topic that remembers the records that it read.
//!
//! librdkafka's consumer can deadlock when it drops a broker while it validates an offset
//! (librdkafka issue 5476). So the consumer runs on a detached thread. If that thread hangs,
//! another consumer continues from the same offsets. A consumer that works and gets no records is
//! not replaced: that would hide a fault of the brokers.

use std::{
    sync::{
        OnceLock,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, Consumer},
};

use super::{
    checker::{Id, RecordPosition},
    writer,
};
use crate::{
    client::Detached,
    consume::{self, SILENCE_MAX},
};

/// How long the thread of a consumer may be silent. A working thread reports every 100 ms.
const STANDSTILL_MAX: Duration = Duration::from_secs(20);

/// A record as a consumer sees it.
type Record = (Option<Id>, RecordPosition);

pub(super) struct Reader {
    broker: String,
    topic: String,
    /// Records from the consumer's thread. `None` only shows that the thread is alive.
    inbox: Receiver<Option<Record>>,
    shown: Vec<Record>,
    /// When the last record came, or the consumer started.
    last: Instant,
}

impl Reader {
    /// A reader of all partitions, from their beginning.
    pub(super) fn new(broker: &str, topic: &str) -> anyhow::Result<Self> {
        Ok(Self {
            broker: broker.to_owned(),
            topic: topic.to_owned(),
            inbox: start(broker, topic, &[])?,
            shown: Vec::new(),
            last: Instant::now(),
        })
    }

    /// Reads until it has `length` records, or no more records arrive. Another thread sets `length`
    /// later.
    pub(super) fn read_until(mut self, length: &OnceLock<usize>) -> anyhow::Result<Vec<Record>> {
        loop {
            self.read_one()?;
            let is_over = |length| length <= self.shown.len() || SILENCE_MAX < self.last.elapsed();
            if length.get().copied().is_some_and(is_over) {
                return Ok(self.shown);
            }
        }
    }

    /// Reads up to the current high watermarks.
    pub(super) fn read_to_end(mut self) -> anyhow::Result<Vec<Record>> {
        let length = self.length()?;
        self.last = Instant::now();
        while self.shown.len() < length {
            self.read_one()?;
            let count = self.shown.len();
            let goes_on = self.last.elapsed() < SILENCE_MAX;
            ensure!(goes_on, "only {count} of {length} records were read");
        }
        self.shown.sort_by_key(|(_, place)| *place);
        Ok(self.shown)
    }

    /// How many records the topic has.
    fn length(&self) -> anyhow::Result<usize> {
        let (consumer, partitions) = consume::unassigned(&self.broker, &self.topic)?;
        let consumer = Detached::new(consumer);
        let mut length = 0;
        for partition in 0..partitions {
            let (low, high) = consumer.fetch_watermarks(&self.topic, partition, SILENCE_MAX)?;
            ensure!(low == 0, "partition {partition} begins at {low}");
            length += high as usize;
        }
        Ok(length)
    }

    fn read_one(&mut self) -> anyhow::Result<()> {
        match self.inbox.recv_timeout(STANDSTILL_MAX) {
            Ok(None) => return Ok(()),
            Ok(Some(record)) => self.shown.push(record),
            Err(RecvTimeoutError::Timeout) => {
                eprintln!("librdkafka's consumer is deadlocked; a new consumer continues");
                self.inbox = start(&self.broker, &self.topic, &self.shown)?;
            }
            Err(RecvTimeoutError::Disconnected) => bail!("the consumer's thread has ended"),
        }
        self.last = Instant::now();
        Ok(())
    }
}

/// Starts a consumer that continues after the records in `shown`.
fn start(broker: &str, topic: &str, shown: &[Record]) -> anyhow::Result<Receiver<Option<Record>>> {
    let next = shown.iter().map(|(_, at)| (at.partition, at.offset + 1));
    let consumer = consume::assigned(broker, topic, &next.collect())?;
    let (outbox, inbox) = mpsc::channel();
    thread::spawn(move || forward(&consumer, &outbox));
    Ok(inbox)
}

/// Ends when the receiver is dropped. Ignores errors: they are about dead brokers, and librdkafka
/// recovers by itself.
fn forward(consumer: &BaseConsumer, outbox: &Sender<Option<Record>>) {
    loop {
        let message = consumer.poll(Duration::from_millis(100));
        let record = message.and_then(Result::ok).map(|message| {
            let place = RecordPosition {
                partition: message.partition(),
                offset: message.offset(),
            };
            (message.payload().and_then(writer::id), place)
        });
        if record.is_none() {
            // Unlike `poll`, this call blocks when librdkafka's own thread does.
            drop(consumer.assignment());
        }
        if outbox.send(record).is_err() {
            return;
        }
    }
}
