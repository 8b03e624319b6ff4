//! Load through this project's own client.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::ensure;
use bytes::Bytes;
use odradek_client::{
    Consumer, Producer, Properties, TopicPartition,
    consumer::config::ConsumerConfig,
    producer::{config::ProducerConfig, delivery::Delivery, record::ProducerRecord},
};
use serde_json::Value;

use crate::{client, consume, produce};

/// The maximum number of deliveries that are not checked yet: more than `buffer.memory` holds.
const DELIVERIES_MAX: usize = 500_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    topic: String,
    /// Bytes of values to consume.
    #[arg(long)]
    bytes: u64,
    /// How many partitions the topic has.
    #[arg(long, default_value_t = 6)]
    partitions: i32,
}

pub(crate) fn produce(
    cluster: Properties,
    arguments: &produce::Arguments,
) -> anyhow::Result<Value> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    runtime.block_on(produce_all(cluster, arguments))
}

async fn produce_all(cluster: Properties, arguments: &produce::Arguments) -> anyhow::Result<Value> {
    let mut properties = cluster
        .with("linger.ms", arguments.linger_ms.to_string())
        .with("buffer.memory", client::BUFFER_BYTES.to_string());
    if let Some(bytes) = arguments.batch_bytes {
        properties = properties.with("batch.size", bytes.to_string());
    }
    let producer = Producer::new(ProducerConfig::from_properties(properties)?);
    let value = Bytes::from(produce::incompressible(arguments.size));
    let topic = Arc::from(arguments.topic.as_str());
    let records = arguments.records();
    let begin = Instant::now();
    send(&producer, &topic, &value, records).await?;
    Ok(client::report(
        records,
        records * arguments.size as u64,
        begin,
    ))
}

/// Sends `records` records, and waits until all are acknowledged.
async fn send(
    producer: &Producer,
    topic: &Arc<str>,
    value: &Bytes,
    records: u64,
) -> anyhow::Result<()> {
    let mut deliveries = VecDeque::<Delivery>::new();
    for _ in 0..records {
        let record = ProducerRecord::new(Arc::clone(topic), value.clone());
        deliveries.push_back(producer.send(record).await?);
        if DELIVERIES_MAX <= deliveries.len()
            && let Some(first) = deliveries.pop_front()
        {
            first.wait().await?;
        }
    }
    producer.flush().await;
    for delivery in deliveries {
        delivery.wait().await?;
    }
    Ok(())
}

pub(crate) fn consume(cluster: Properties, arguments: &Arguments) -> anyhow::Result<Value> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    runtime.block_on(consume_all(cluster, arguments))
}

async fn consume_all(cluster: Properties, arguments: &Arguments) -> anyhow::Result<Value> {
    let properties = cluster.with("auto.offset.reset", "earliest");
    let mut consumer = Consumer::new(ConsumerConfig::from_properties(properties)?);
    let partitions =
        (0..arguments.partitions).map(|it| TopicPartition::new(arguments.topic.as_str(), it));
    consumer.assign(&partitions.collect::<Vec<_>>())?;
    let begin = Instant::now();
    let (records, bytes) = read(&mut consumer, arguments.bytes).await?;
    Ok(client::report(records, bytes, begin))
}

/// Reads at least `bytes_wanted` bytes of values. Returns the number of records and of bytes.
async fn read(consumer: &mut Consumer, bytes_wanted: u64) -> anyhow::Result<(u64, u64)> {
    let mut records = 0;
    let mut bytes = 0;
    let mut silent_since = Instant::now();
    while bytes < bytes_wanted {
        let polled = consumer.poll(Duration::from_secs(1)).await?;
        if !polled.is_empty() {
            silent_since = Instant::now();
        }
        let is_silent = consume::SILENCE_MAX < silent_since.elapsed();
        ensure!(!is_silent, "the broker has stopped sending records");
        records += polled.len() as u64;
        let values = polled
            .iter()
            .map(|it| it.value.as_ref().map_or(0, Bytes::len) as u64);
        bytes += values.sum::<u64>();
    }
    Ok((records, bytes))
}
