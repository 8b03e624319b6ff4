//! Produces numbered records at a steady rate while the cluster is disturbed. Reports the longest
//! time in which a partition acknowledged nothing, and whether every acknowledged record is still
//! there.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    thread::{self, JoinHandle},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context, ensure};
use rdkafka::{
    ClientContext, Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaResult,
    message::DeliveryResult,
    producer::{BaseProducer, BaseRecord, Producer, ProducerContext},
};
use serde_json::{Value, json};

use crate::client;

/// The time limit for delivering the last records, and for reading all records.
const LIMIT: Duration = Duration::from_mins(2);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    topic: String,
    /// How many records in all.
    #[arg(long, default_value_t = 10_000)]
    records: usize,
    /// Records per second.
    #[arg(long, default_value_t = 500)]
    rate: u32,
    /// Stops producing early, when standard input has a line or ends.
    #[arg(long)]
    until_input: bool,
}

#[derive(Default)]
struct Deliveries(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    acknowledged: BTreeSet<usize>,
    failed: usize,
    /// When each partition last acknowledged a record. A failure stops only some partitions.
    last: BTreeMap<i32, Instant>,
    longest_gap: Duration,
}

impl ClientContext for Deliveries {
    /// Logs nothing: lost connections are expected.
    fn log(&self, _: rdkafka::config::RDKafkaLogLevel, _: &str, _: &str) {}
}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, number: usize) {
        let mut seen = self.0.lock().expect("no holder panics");
        let Ok(record) = result else {
            seen.failed += 1;
            return;
        };
        if seen.last.is_empty() {
            // The scenario waits for this line before it disturbs the cluster.
            println!("{}", json!({ "began": true }));
        }
        let now = Instant::now();
        if let Some(last) = seen.last.insert(record.partition(), now) {
            seen.longest_gap = seen.longest_gap.max(now - last);
        }
        seen.acknowledged.insert(number);
    }
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    // Records of earlier runs may be in the topic.
    let run = SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos();
    let producer: BaseProducer<Deliveries> = client::producer_config(broker)
        .set("enable.idempotence", "true")
        .create_with_context(Deliveries::default())?;
    let ask = || {
        producer
            .client()
            .fetch_metadata(Some(&arguments.topic), LIMIT)
    };
    let metadata = insist(Instant::now() + LIMIT, ask)?;
    let partitions = metadata
        .topics()
        .first()
        .map_or(0, |it| it.partitions().len());
    ensure!(0 < partitions, "there is no topic {}", arguments.topic);
    let read_line = || thread::spawn(|| std::io::stdin().lines().next());
    let input = arguments.until_input.then(read_line);
    let is_stopped = || input.as_ref().is_some_and(JoinHandle::is_finished);
    let begin = Instant::now();
    let mut sent = 0;
    for number in (0..arguments.records).take_while(|_| !is_stopped()) {
        let due = begin + Duration::from_secs(1) * number as u32 / arguments.rate;
        loop {
            producer.poll(due.saturating_duration_since(Instant::now()));
            if due <= Instant::now() {
                break;
            }
        }
        let payload = format!("{run} {number}");
        let record = BaseRecord::<(), _, _>::with_opaque_to(&arguments.topic, number)
            .partition((number % partitions) as i32)
            .payload(&payload);
        producer.send(record).map_err(|(error, _)| error)?;
        sent += 1;
    }
    producer.flush(LIMIT)?;
    let seen = std::mem::take(&mut *producer.context().0.lock().expect("no holder panics"));
    let found = read(broker, &arguments.topic, &format!("{run} "))?;
    let lost = seen.acknowledged.iter().filter(|it| !found.contains(it));
    Ok(json!({
        "records": sent,
        "acknowledged": seen.acknowledged.len(),
        "failed": seen.failed,
        "lost": lost.count(),
        "longest_gap_ms": seen.longest_gap.as_millis() as u64,
        "seconds": begin.elapsed().as_secs_f64(),
    }))
}

/// The numbers of all records in the topic whose text begins with `prefix`.
fn read(broker: &str, topic: &str, prefix: &str) -> anyhow::Result<BTreeSet<usize>> {
    let consumer: BaseConsumer = client::config(broker)
        .set("group.id", "odradek-load")
        .set("enable.auto.commit", "false")
        .create()?;
    let deadline = Instant::now() + LIMIT;
    let metadata = insist(deadline, || consumer.fetch_metadata(Some(topic), LIMIT))?;
    let partitions = metadata.topics().first().context("find the topic")?;
    let mut assignment = TopicPartitionList::new();
    let mut left = 0;
    for partition in partitions.partitions() {
        let ask = || consumer.fetch_watermarks(topic, partition.id(), LIMIT);
        let (start, end) = insist(deadline, ask)?;
        left += end - start;
        assignment.add_partition_offset(topic, partition.id(), Offset::Beginning)?;
    }
    consumer.assign(&assignment)?;
    let mut found = BTreeSet::new();
    while 0 < left {
        ensure!(
            Instant::now() < deadline,
            "{left} records were not received"
        );
        // librdkafka reports a restarting broker as an error, and recovers by itself.
        let Some(Ok(record)) = consumer.poll(Duration::from_millis(100)) else {
            continue;
        };
        left -= 1;
        let text = record.payload_view::<str>().and_then(Result::ok);
        let number = text.and_then(|text| text.strip_prefix(prefix));
        found.extend(number.and_then(|number| number.parse::<usize>().ok()));
    }
    Ok(found)
}

/// Retries until `deadline`: librdkafka fails a request when its broker leaves the cluster.
fn insist<T>(deadline: Instant, ask: impl Fn() -> KafkaResult<T>) -> KafkaResult<T> {
    loop {
        match ask() {
            Err(_) if Instant::now() < deadline => thread::sleep(Duration::from_millis(50)),
            outcome => return outcome,
        }
    }
}
