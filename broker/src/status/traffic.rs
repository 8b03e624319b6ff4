//! The series by topic, partition and client, and the same data for the console.
//!
//! As in Kafka, the series without the label `topic` is the total of the broker. It includes the
//! topics that are omitted or deleted.
//!
//! **Bound:** the keys `metrics.*.max`. The busiest or largest ones have the series.

use std::{cmp::Reverse, fmt, sync::Arc};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};
use serde_json::{Value, json};

use crate::{
    api::context::Services,
    telemetry::{
        metrics::encode_gauge,
        traffic::{ClientKey, Counts, TopicKey, Usage},
    },
};

/// The console adds up this many topics and clients of each broker, and shows far fewer.
const DOCUMENT_ROWS_MAX: usize = 200;

/// The recent rates of the busiest topics and clients.
pub(crate) fn document(services: &Services) -> Value {
    let clients = services.metrics.clients.busiest();
    json!({
        "topics": rows(&topics(services), |(name, _)| json!(**name)),
        "clients": rows(&clients, |it| json!({ "user": *it.user, "client_id": *it.client_id })),
    })
}

fn rows<K>(usages: &[Usage<K>], key: fn(&K) -> Value) -> Value {
    let active = usages.iter().take_while(|it| 0 < it.recent.bytes());
    let rows = active.take(DOCUMENT_ROWS_MAX).map(|usage| {
        let seconds = usage.since.elapsed().as_secs_f64().max(1.0);
        json!({
            "key": key(&usage.key),
            "bytes_in": usage.recent.bytes_in as f64 / seconds,
            "bytes_out": usage.recent.bytes_out as f64 / seconds,
            "messages_in": usage.recent.messages_in as f64 / seconds,
        })
    });
    rows.collect()
}

/// The existing topics, the busiest first.
pub(super) fn topics(services: &Services) -> Vec<Usage<TopicKey>> {
    let image = services.metadata.image();
    let mut topics = services.metrics.topics.busiest();
    topics.retain(|Usage { key, .. }| image.topic(&key.0).is_some_and(|it| it.id == key.1));
    topics
}

/// Shows the series to Prometheus.
#[derive(Debug)]
pub(super) struct TrafficMetrics(pub(super) Arc<Services>);

impl Collector for TrafficMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        encode_topics(&self.0, &mut encoder)?;
        encode_clients(&self.0, &mut encoder)?;
        encode_log_sizes(&self.0, &mut encoder)
    }
}

fn encode_topics(services: &Services, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let mut topics = topics(services);
    let omitted = truncate(&mut topics, services.config.monitoring.topics_max);
    let help = "Topics without series of their own, because of metrics.topics.max";
    encode_gauge(encoder, "odradek_metrics_topics_omitted", help, omitted)?;
    let total = services.metrics.traffic.counts();
    let family = encoder.encode_descriptor(
        "kafka_server_brokertopicmetrics_bytesin",
        "Bytes of record batches appended. The series without a topic is the total",
        None,
        MetricType::Counter,
    )?;
    by_topic(family, total, &topics, |it| it.bytes_in)?;
    let family = encoder.encode_descriptor(
        "kafka_server_brokertopicmetrics_bytesout",
        "Bytes of record batches sent to clients. The series without a topic is the total",
        None,
        MetricType::Counter,
    )?;
    by_topic(family, total, &topics, |it| it.bytes_out)?;
    let family = encoder.encode_descriptor(
        "kafka_server_brokertopicmetrics_messagesin",
        "Records appended. The series without a topic is the total",
        None,
        MetricType::Counter,
    )?;
    by_topic(family, total, &topics, |it| it.messages_in)
}

fn by_topic(
    mut family: MetricEncoder<'_>,
    total: Counts,
    topics: &[Usage<TopicKey>],
    value: fn(Counts) -> u64,
) -> fmt::Result {
    family.encode_counter::<NoLabelSet, _, u64>(&value(total), None)?;
    topics.iter().try_for_each(|topic| {
        let labels = [("topic", &*topic.key.0)];
        ConstCounter::new(value(topic.total)).encode(family.encode_family(&labels)?)
    })
}

fn encode_clients(services: &Services, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let mut clients = services.metrics.clients.busiest();
    let omitted = truncate(&mut clients, services.config.monitoring.clients_max);
    let help = "Clients without series of their own, because of metrics.clients.max";
    encode_gauge(encoder, "odradek_metrics_clients_omitted", help, omitted)?;
    let family = encoder.encode_descriptor(
        "odradek_client_produced_bytes",
        "Bytes of record batches appended for a client",
        None,
        MetricType::Counter,
    )?;
    by_client(family, &clients, |it| it.bytes_in)?;
    let family = encoder.encode_descriptor(
        "odradek_client_fetched_bytes",
        "Bytes of record batches sent to a client",
        None,
        MetricType::Counter,
    )?;
    by_client(family, &clients, |it| it.bytes_out)
}

fn by_client(
    mut family: MetricEncoder<'_>,
    clients: &[Usage<ClientKey>],
    value: fn(Counts) -> u64,
) -> fmt::Result {
    clients.iter().try_for_each(|Usage { key, total, .. }| {
        let labels = [("user", &*key.user), ("client_id", &*key.client_id)];
        ConstCounter::new(value(*total)).encode(family.encode_family(&labels)?)
    })
}

/// A topic has either a series for each partition or one for their sum, so that the sum by topic is
/// right in both cases.
fn encode_log_sizes(services: &Services, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let limits = services.config.monitoring;
    let online = services.replicas.online();
    let topics = online.chunk_by(|one, other| one.topic() == other.topic());
    let sized = topics.map(|partitions| {
        let bytes: u64 = partitions.iter().map(|it| it.view().size_bytes()).sum();
        (bytes, partitions)
    });
    let mut topics: Vec<_> = sized.collect();
    topics.sort_by_key(|(bytes, _)| Reverse(*bytes));
    let mut family = encoder.encode_descriptor(
        "kafka_log_log_size",
        "Bytes of a replica on this broker's disk. Beyond metrics.partitions.max, a topic has one \
         series without a partition",
        None,
        MetricType::Gauge,
    )?;
    let mut room = limits.partitions_max;
    for (bytes, partitions) in topics.into_iter().take(limits.topics_max) {
        let topic = &**partitions[0].topic();
        if room < partitions.len() {
            ConstGauge::new(bytes).encode(family.encode_family(&[("topic", topic)])?)?;
            continue;
        }
        room -= partitions.len();
        for partition in partitions {
            let index = partition.index().to_string();
            let bytes = partition.view().size_bytes();
            let labels = [("topic", topic), ("partition", &index)];
            ConstGauge::new(bytes).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

/// Returns the number of removed items.
fn truncate<T>(items: &mut Vec<T>, len_max: usize) -> u64 {
    items.drain(len_max.min(items.len())..).len() as u64
}
