//! Consumers of one topic. Partitions are assigned manually, without a group.

use std::{collections::BTreeMap, time::Duration};

use anyhow::ensure;
use rdkafka::{
    Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
};

use crate::client;

/// A consumer that gets nothing for this long has lost its broker.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A consumer of all partitions of a topic, from their offsets in `next` or from their beginning.
pub(crate) fn assigned(
    broker: &str,
    topic: &str,
    next: &BTreeMap<i32, i64>,
) -> anyhow::Result<BaseConsumer> {
    let (consumer, partitions) = unassigned(broker, topic)?;
    let mut list = TopicPartitionList::new();
    for partition in 0..partitions {
        let from = next.get(&partition).copied();
        list.add_partition_offset(
            topic,
            partition,
            from.map_or(Offset::Beginning, Offset::Offset),
        )?;
    }
    consumer.assign(&list)?;
    Ok(consumer)
}

/// A consumer without partitions, and the number of partitions that the topic has.
pub(crate) fn unassigned(broker: &str, topic: &str) -> anyhow::Result<(BaseConsumer, i32)> {
    let mut config = client::config(broker);
    // librdkafka requires a group id even if no group is used.
    config
        .set("group.id", "load")
        .set("enable.auto.commit", "false");
    config.set("queued.min.messages", "1000000");
    let consumer: BaseConsumer = config.create()?;
    let metadata = consumer.fetch_metadata(Some(topic), Duration::from_secs(30))?;
    let found = metadata.topics().iter().find(|found| found.name() == topic);
    let partitions = found.map_or(0, |found| found.partitions().len());
    ensure!(0 < partitions, "there is no topic {topic}");
    Ok((consumer, partitions as i32))
}
