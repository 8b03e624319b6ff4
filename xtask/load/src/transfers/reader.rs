//! Reads the committed records of a topic while no transaction is open.

use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    error::KafkaError,
};

use super::{
    desk::{Entry, Journal, entry},
    losses::Position,
};
use crate::client::{self, Detached};

/// The time limit for the last markers to reach every partition, and for the read. A broker may
/// have to restart first.
const LIMIT: Duration = Duration::from_mins(2);

/// The timeout of one request.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// The end offset of each partition.
pub(super) type Ends = BTreeMap<i32, i64>;

fn consumer(broker: &str, isolation: &str) -> anyhow::Result<Detached<BaseConsumer>> {
    let consumer = client::config(broker)
        .set("group.id", "auditor")
        .set("enable.auto.commit", "false")
        .set("isolation.level", isolation)
        .set("enable.partition.eof", "true")
        .set("fetch.wait.max.ms", "10")
        .create()?;
    Ok(Detached::new(consumer))
}

/// Reads every partition from its offset in `next`, or from its beginning, and updates `next`.
/// Fails if a last stable offset stays below its high watermark: a transaction hangs there.
pub(super) fn read(broker: &str, topic: &str, next: &mut Ends) -> anyhow::Result<Journal> {
    let entries = read_with_positions(broker, topic, next)?;
    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}

/// Like [`read`].
pub(super) fn read_with_positions(
    broker: &str,
    topic: &str,
    next: &mut Ends,
) -> anyhow::Result<Vec<(Position, (String, Entry))>> {
    let committed = consumer(broker, "read_committed")?;
    let everything = consumer(broker, "read_uncommitted")?;
    let deadline = Instant::now() + LIMIT;
    let partitions = loop {
        let stable = ends(&committed, topic);
        let all = ends(&everything, topic);
        if let (Ok(stable), Ok(all)) = (&stable, &all)
            && stable == all
        {
            break all.keys().copied().collect::<Vec<_>>();
        }
        if deadline < Instant::now() {
            bail!("a transaction hangs: committed records end at {stable:?}, the logs at {all:?}");
        }
        thread::sleep(Duration::from_millis(20));
    };
    let mut assignment = TopicPartitionList::new();
    for partition in &partitions {
        let from = next.get(partition).copied().unwrap_or(0);
        assignment.add_partition_offset(topic, *partition, Offset::Offset(from))?;
    }
    committed.assign(&assignment)?;
    let mut left = partitions;
    let mut entries = Vec::new();
    while !left.is_empty() {
        ensure!(
            Instant::now() < deadline,
            "partitions {left:?} cannot be read to their end"
        );
        match committed.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => {
                let key = message.key().context("a record has no key")?;
                let value = message.payload().context("a record has no value")?;
                let read = entry(std::str::from_utf8(value)?);
                let read = read.context("a record has an invalid value")?;
                let position = (message.partition(), message.offset());
                entries.push((position, (String::from_utf8(key.to_vec())?, read)));
                next.insert(message.partition(), message.offset() + 1);
            }
            Some(Err(KafkaError::PartitionEOF(partition))) => left.retain(|it| *it != partition),
            // Errors are expected while brokers restart. The client recovers by itself.
            Some(Err(_)) | None => {}
        }
    }
    Ok(entries)
}

fn ends(consumer: &BaseConsumer, topic: &str) -> anyhow::Result<Ends> {
    let metadata = consumer.fetch_metadata(Some(topic), ANSWER_LIMIT)?;
    let mut ends = Ends::new();
    for topic in metadata.topics() {
        for partition in topic.partitions() {
            let watermarks = consumer.fetch_watermarks(topic.name(), partition.id(), ANSWER_LIMIT);
            ends.insert(partition.id(), watermarks?.1);
        }
    }
    ensure!(!ends.is_empty(), "the topic {topic} is not known");
    Ok(ends)
}
