//! Measures the longest silence (time without an acknowledged write) of each partition, while
//! another process kills brokers.
//!
//! Every partition gets one record after the other with acks=all. The producer is this project's
//! own client, which here retries after 20 ms, or librdkafka with its defaults. Each partition has
//! its own producer: records of one request wait for each other, so one silent partition would
//! silence all partitions of its leader.
//!
//! For each line on standard input, the program prints one line with the longest silence of each
//! partition since the previous line. A silence that began earlier counts in full. The program ends
//! with its input.

use std::{
    io::BufRead,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use odradek_client::{
    Admin, Producer, TopicPartition,
    producer::{config::ProducerConfig, record::ProducerRecord},
};
use rdkafka::producer::{FutureProducer, FutureRecord};
use serde_json::{Value, json};

use crate::{client, layout};

/// The pause between an acknowledgement and the next record of the partition.
const PAUSE: Duration = Duration::from_millis(5);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The topics whose partitions are written to.
    #[arg(long = "topic", required = true)]
    topics: Vec<String>,
    /// Write through librdkafka with its defaults.
    #[arg(long)]
    librdkafka: bool,
}

/// The producer of one partition.
enum Writer {
    Own(Producer),
    Librdkafka(FutureProducer),
}

/// The acknowledgement times of one partition.
#[derive(Debug)]
struct Pulse {
    partition: TopicPartition,
    beats: Mutex<Beats>,
}

#[derive(Debug, Clone, Copy)]
struct Beats {
    last: Instant,
    /// The longest time between two acknowledgements since the last report.
    longest: Duration,
}

impl Pulse {
    fn beat(&self) {
        let now = Instant::now();
        let mut beats = self.beats.lock().expect("no holder panics");
        beats.longest = beats.longest.max(now - beats.last);
        beats.last = now;
    }

    fn answer(&self) -> Value {
        let mut beats = self.beats.lock().expect("no holder panics");
        let ongoing = beats.last.elapsed();
        let longest = std::mem::take(&mut beats.longest).max(ongoing);
        json!({
            "topic": &*self.partition.topic,
            "partition": self.partition.partition,
            "longest_ms": longest.as_secs_f64() * 1000.0,
            "ongoing_ms": ongoing.as_secs_f64() * 1000.0,
        })
    }
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let pulses = runtime.block_on(start(broker, arguments))?;
    for question in std::io::stdin().lock().lines() {
        question?;
        let answers: Vec<_> = pulses.iter().map(|pulse| pulse.answer()).collect();
        println!("{}", Value::from(answers));
    }
    runtime.shutdown_background();
    Ok(Value::Null)
}

/// Writes to every partition of the topics, each from a task of its own.
async fn start(broker: &str, arguments: &Arguments) -> anyhow::Result<Vec<Arc<Pulse>>> {
    let mut config = ProducerConfig::new(layout::patient_config(broker)?);
    config.linger = Duration::ZERO;
    let admin = Admin::new(config.client.clone());
    let mut pulses = Vec::new();
    for (name, topic) in admin.describe_topics(&arguments.topics).await? {
        for &partition in topic?.partitions.keys() {
            let pulse = Arc::new(Pulse {
                partition: TopicPartition::new(name.as_str(), partition),
                beats: Mutex::new(Beats {
                    last: Instant::now(),
                    longest: Duration::ZERO,
                }),
            });
            let writer = if arguments.librdkafka {
                Writer::Librdkafka(client::config(broker).create()?)
            } else {
                Writer::Own(Producer::new(config.clone()))
            };
            tokio::spawn(write(writer, Arc::clone(&pulse)));
            pulses.push(pulse);
        }
    }
    Ok(pulses)
}

/// After a failed record the silence continues, and the next record is sent.
async fn write(writer: Writer, pulse: Arc<Pulse>) {
    loop {
        match writer.write(&pulse.partition).await {
            Ok(()) => pulse.beat(),
            Err(error) => eprintln!("{}: {error}", pulse.partition),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

impl Writer {
    /// Writes one record and waits until it is acknowledged.
    async fn write(&self, to: &TopicPartition) -> anyhow::Result<()> {
        match self {
            Self::Own(producer) => {
                let record =
                    ProducerRecord::new(Arc::clone(&to.topic), "pulse").partition(to.partition);
                producer.send(record).await?.wait().await?;
            }
            Self::Librdkafka(producer) => {
                let record = FutureRecord::<(), _>::to(&to.topic)
                    .partition(to.partition)
                    .payload("pulse");
                let sent = producer.send(record, Duration::ZERO).await;
                sent.map_err(|(error, _)| error)?;
            }
        }
        Ok(())
    }
}
