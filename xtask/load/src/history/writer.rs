//! An idempotent producer with acks=all that remembers the acknowledged records.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use rdkafka::{
    ClientContext, Message,
    config::RDKafkaLogLevel,
    error::{KafkaError, RDKafkaErrorCode},
    message::DeliveryResult,
    producer::{BaseProducer, BaseRecord, Producer, ProducerContext},
};

use super::checker::{Id, RecordPosition};
use crate::client::{self, Detached};

/// Longer than any fault lasts: a record that has no outcome by then is a failure of the brokers.
const DELIVERY_LIMIT: Duration = Duration::from_mins(2);

/// The maximum number of pending records of one writer. It must cover a whole fault at the usual
/// rate, or the writer would pause.
const PENDING_MAX: usize = 100_000;

/// The rest of a value, after writer and sequence.
const PADDING: &str = "................................................................";

/// The records that a writer sent, and their acknowledgements.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) writer: u32,
    pub(super) sent: u64,
    pub(super) acknowledged: Vec<(Id, RecordPosition)>,
}

/// The outcomes so far.
#[derive(Debug, Default)]
struct Outcomes {
    acknowledged: Vec<(Id, RecordPosition)>,
    failure: Option<String>,
}

#[derive(Debug, Default)]
struct Memory(Mutex<Outcomes>);

impl ClientContext for Memory {
    /// Prints a new producer epoch with its reason, because batches with an unknown outcome at that
    /// moment are stored twice.
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        if facility == "ERRSEQ" || message.contains("epoch bump") {
            eprintln!("librdkafka: {message}");
        }
    }

    /// Ignores errors: lost connections are expected.
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ProducerContext for Memory {
    type DeliveryOpaque = Box<Id>;

    fn delivery(&self, result: &DeliveryResult<'_>, id: Box<Id>) {
        let mut outcomes = self.0.lock().expect("no holder panics");
        match result {
            Ok(message) => {
                let place = RecordPosition {
                    partition: message.partition(),
                    offset: message.offset(),
                };
                outcomes.acknowledged.push((*id, place));
            }
            Err((error, _)) => {
                let failure = || format!("{id:?}: {error}");
                outcomes.failure.get_or_insert_with(failure);
            }
        }
    }
}

/// A record's value: its writer and its sequence number.
fn value(id: Id) -> String {
    format!("{} {} {PADDING}", id.writer, id.sequence)
}

/// Parses the output of [`value`].
pub(super) fn id(value: &[u8]) -> Option<Id> {
    let mut words = std::str::from_utf8(value).ok()?.split(' ');
    let id = Id {
        writer: words.next()?.parse().ok()?,
        sequence: words.next()?.parse().ok()?,
    };
    (words.next() == Some(PADDING)).then_some(id)
}

/// Writes `rate` records per second until `stop` is set, and waits for all outcomes. A record that
/// fails permanently is an error: the faults leave a majority of brokers alive.
pub(super) fn write(
    broker: &str,
    topic: &str,
    writer: u32,
    rate: u32,
    stop: &AtomicBool,
) -> anyhow::Result<Written> {
    let producer: BaseProducer<Memory> = client::producer_config(broker)
        .set("enable.idempotence", "true")
        .set("linger.ms", "5")
        .set("debug", "eos")
        .set_log_level(RDKafkaLogLevel::Debug)
        .set("message.timeout.ms", DELIVERY_LIMIT.as_millis().to_string())
        .set("queue.buffering.max.messages", PENDING_MAX.to_string())
        .create_with_context(Memory::default())?;
    let producer = Detached::new(producer);
    let begin = Instant::now();
    let mut sent = 0;
    while !stop.load(Ordering::Relaxed) {
        let due = (begin.elapsed().as_secs_f64() * f64::from(rate)) as u64;
        while sent < due {
            let id = Id {
                writer,
                sequence: sent,
            };
            let value = value(id);
            let key = sent.to_string();
            let record = BaseRecord::with_opaque_to(topic, Box::new(id))
                .key(&key)
                .payload(&value);
            match producer.send(record) {
                Ok(()) => sent += 1,
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => break,
                Err((error, _)) => bail!("writer {writer}: {error}"),
            }
        }
        producer.poll(Duration::ZERO);
        thread::sleep(Duration::from_millis(2));
    }
    producer.flush(DELIVERY_LIMIT + Duration::from_secs(10))?;
    let memory = &producer.context().0;
    let outcomes = std::mem::take(&mut *memory.lock().expect("no holder panics"));
    if let Some(failure) = outcomes.failure {
        bail!("a record was refused: {failure}");
    }
    let count = outcomes.acknowledged.len() as u64;
    ensure!(
        count == sent,
        "{} records have no delivery report",
        sent - count
    );
    Ok(Written {
        writer,
        sent,
        acknowledged: outcomes.acknowledged,
    })
}
