//! The metrics by topic, partition and client.

use std::collections::BTreeMap;

use odradek_harness::{broker::Broker, http, wait};

use super::admin_port::metric;
use crate::{
    cli::said,
    librdkafka::client::{create_topic, producer, send_all, topic_id, values},
    raw::{
        fetch::fetch,
        produce::{batch_of, produce},
        wire::Wire,
    },
};

pub(crate) const BYTES_OUT: &str = "kafka_server_brokertopicmetrics_bytesout_total";
const BYTES_IN: &str = "kafka_server_brokertopicmetrics_bytesin_total";
const MESSAGES_IN: &str = "kafka_server_brokertopicmetrics_messagesin_total";
const LOG_SIZE: &str = "kafka_log_log_size";
const PRODUCED: &str = "odradek_client_produced_bytes_total";

/// The series of a metric by their labels, which lose their braces and quotes.
pub(crate) fn series(broker: &Broker, name: &str) -> BTreeMap<String, u64> {
    let (_, body) = http::get(broker.admin_port(), "/metrics").unwrap();
    let samples = body.lines().filter_map(|line| {
        let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
        Some((labels.replace(['{', '}', '"'], ""), value.parse().unwrap()))
    });
    samples.collect()
}

#[track_caller]
fn assert_series(broker: &Broker, name: &str, expected: &[(&str, u64)]) {
    let expected = expected.iter().map(|it| (it.0.to_owned(), it.1));
    assert_eq!(series(broker, name), expected.collect());
}

/// Creates a topic with two partitions, and writes to the first one. Returns the bytes.
async fn fill(broker: &Broker, wire: &mut Wire, topic: &str, records: usize) -> u64 {
    create_topic(broker, topic, 2, &[]).await;
    let id = topic_id(wire, topic);
    let batch = batch_of(records, 100);
    produce(wire, id, 0, batch.clone()).unwrap();
    batch.len() as u64
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_loses_its_series_and_stays_in_the_total() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let bytes = fill(&broker, &mut wire, "t", 3).await;
    let id = topic_id(&mut wire, "t");
    fetch(&mut wire, id, 0, 0);
    fetch(&mut Wire::connect(&broker), id, 0, 0);
    let client = "user=ANONYMOUS,client_id=wire";
    let read = 2 * bytes;
    assert_series(&broker, BYTES_IN, &[("", bytes), ("topic=t", bytes)]);
    assert_series(&broker, BYTES_OUT, &[("", read), ("topic=t", read)]);
    assert_series(&broker, PRODUCED, &[(client, bytes)]);
    assert_series(
        &broker,
        "odradek_client_fetched_bytes_total",
        &[(client, read)],
    );

    assert_eq!(said(&broker, "topics --delete --topic t", "").0, 0);
    wait::until("the logs are gone", || {
        series(&broker, LOG_SIZE).is_empty().then_some(())
    });
    assert_series(&broker, MESSAGES_IN, &[("", 3)]);
    fill(&broker, &mut wire, "t", 1).await;
    assert_series(&broker, MESSAGES_IN, &[("", 4), ("topic=t", 1)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn beyond_the_limits_only_the_busiest_topics_and_clients_have_series() {
    let broker = Broker::start_with(&[
        ("metrics.topics.max", "2"),
        ("metrics.partitions.max", "3"),
        ("metrics.clients.max", "1"),
    ]);
    let mut wire = Wire::connect(&broker);
    fill(&broker, &mut wire, "a", 1).await;
    let medium = fill(&broker, &mut wire, "b", 2).await;
    let large = fill(&broker, &mut wire, "c", 3).await;
    assert_series(
        &broker,
        MESSAGES_IN,
        &[("", 6), ("topic=b", 2), ("topic=c", 3)],
    );
    let sizes = [
        ("topic=b", medium),
        ("topic=c,partition=0", large),
        ("topic=c,partition=1", 0),
    ];
    assert_series(&broker, LOG_SIZE, &sizes);

    let busier = producer(&broker, &[("client.id", "x\"\\\ny")]);
    send_all(&busier, "a", Some(0), &values(&"v".repeat(1000), 2)).await;
    let clients: Vec<_> = series(&broker, PRODUCED).into_keys().collect();
    assert_eq!(clients, ["user=ANONYMOUS,client_id=x\\\\\\\u{fffd}y"]);
    for kind in ["topics", "clients"] {
        let omitted = metric(&broker, &format!("odradek_metrics_{kind}_omitted"));
        assert_eq!(omitted as u64, 1);
    }
}
