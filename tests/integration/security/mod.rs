//! Authentication and authorization: TLS, SASL and ACLs, with clients that use Java's configuration
//! keys.

mod acl_traps;
mod acls;
mod admin_port;
pub(crate) mod audit;
mod audit_changes;
mod audit_gaps;
mod changes;
mod floods;
mod fuzz_seeds;
mod group_acls;
mod listeners;
mod oauth;
mod revocation;
mod sasl;
mod tls;

use std::time::Duration;

use odradek_client::{
    Admin, ClientConfig, Consumer, Error, Producer, Properties, TopicPartition,
    admin::topics::NewTopic,
    consumer::{config::ConsumerConfig, config::OffsetReset},
    producer::{config::ProducerConfig, record::ProducerRecord},
};
use odradek_harness::wait::PATIENCE;

/// The timeout of a call that must fail, in milliseconds.
const SHORT: &str = "2000";

/// A client's configuration in Java's config names.
type Keys<'a> = Vec<(&'a str, String)>;

fn keys<'a>(port: u16, more: &[(&'a str, &str)]) -> Keys<'a> {
    let mut keys = vec![("bootstrap.servers", format!("127.0.0.1:{port}"))];
    keys.extend(more.iter().map(|(key, value)| (*key, (*value).to_owned())));
    keys
}

fn properties(keys: &Keys<'_>) -> Properties {
    keys.iter().cloned().collect()
}

fn admin(keys: &Keys<'_>) -> Admin {
    Admin::new(ClientConfig::from_properties(properties(keys)).unwrap())
}

/// The error of a client that is refused permanently, and so does not retry.
async fn refusal(keys: &Keys<'_>) -> String {
    let error = admin(keys).list_topics().await.unwrap_err();
    assert!(!matches!(error, Error::TimedOut { .. }), "{error}");
    error.to_string()
}

/// The error of a client whose connections are closed, after a short time of retries.
async fn refused(keys: &Keys<'_>) -> String {
    let properties = properties(keys).with("default.api.timeout.ms", SHORT);
    let admin = Admin::new(ClientConfig::from_properties(properties).unwrap());
    admin.list_topics().await.unwrap_err().to_string()
}

async fn create(admin: &Admin, topic: &str) -> Result<(), Error> {
    let created = admin.create_topics(vec![NewTopic::new(topic)]).await?;
    created
        .into_iter()
        .try_for_each(|(_, created)| created.map(drop))
}

/// Writes a record.
async fn write(keys: &Keys<'_>, topic: &str, value: &[u8]) -> Result<(), Error> {
    let properties = properties(keys)
        .with("request.timeout.ms", "10000")
        .with("delivery.timeout.ms", "20000");
    let producer = Producer::new(ProducerConfig::from_properties(properties).unwrap());
    let record = ProducerRecord::new(topic, value.to_vec());
    let delivery = producer.send(record).await?;
    let delivered = delivery.wait().await;
    producer.close().await?;
    delivered.map(drop)
}

/// Reads the first `count` records of a partition.
async fn read(keys: &Keys<'_>, topic: &str, count: usize) -> Result<Vec<Vec<u8>>, Error> {
    let cluster = ClientConfig::from_properties(properties(keys)).unwrap();
    let mut consumer = Consumer::new(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::new(cluster)
    });
    consumer.assign(&[TopicPartition::new(topic, 0)])?;
    let deadline = std::time::Instant::now() + PATIENCE;
    let mut values = Vec::new();
    while values.len() < count && std::time::Instant::now() < deadline {
        let records = consumer.poll(Duration::from_millis(500)).await?;
        let records = records.into_iter();
        values.extend(records.map(|record| record.value.unwrap_or_default().to_vec()));
    }
    Ok(values)
}
