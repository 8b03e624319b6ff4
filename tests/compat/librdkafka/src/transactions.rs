//! Transactions. Consumers of librdkafka use `read_committed` by default.

use anyhow::{Context, bail};
use rdkafka::{
    Offset,
    consumer::Consumer,
    error::{KafkaError, RDKafkaErrorCode},
    producer::{FutureProducer, Producer},
};

use crate::client::{CALL, Client, Record, config, equal, is_new_protocol, value};

pub(crate) async fn abort(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let producer = transactional(client)?;
    begin_with(client, &producer, "first").await?;
    producer.commit_transaction(CALL)?;
    begin_with(client, &producer, "second").await?;
    producer.abort_transaction(CALL)?;
    begin_with(client, &producer, "third").await?;
    producer.commit_transaction(CALL)?;
    expect_committed(client, &["first", "third"])
}

pub(crate) async fn offsets(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let producer = transactional(client)?;
    let consumer = client.consumer()?;
    if is_new_protocol() {
        // The offsets of a member carry its epoch, which the coordinator checks.
        client.produce_values(1).await?;
        consumer.subscribe(&[&client.name])?;
        client.read(&consumer, 1)?;
    }
    let group = consumer.group_metadata().context("it has a group")?;
    begin_with(client, &producer, "copy").await?;
    producer.send_offsets_to_transaction(&client.at(0, 1)?, &group, CALL)?;
    producer.commit_transaction(CALL)?;
    begin_with(client, &producer, "copy").await?;
    producer.send_offsets_to_transaction(&client.at(0, 2)?, &group, CALL)?;
    producer.abort_transaction(CALL)?;
    equal(client.committed(&consumer).await?.0, Offset::Offset(1))
}

pub(crate) async fn fencing(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let zombie = transactional(client)?;
    begin_with(client, &zombie, "zombie").await?;
    let successor = transactional(client)?;
    begin_with(client, &successor, "successor").await?;
    match zombie.commit_transaction(CALL) {
        Err(KafkaError::Transaction(error)) => equal(error.code(), RDKafkaErrorCode::Fenced)?,
        other => bail!("told as {other:?}"),
    }
    successor.commit_transaction(CALL)?;
    expect_committed(client, &["successor"])
}

fn transactional(client: &Client) -> anyhow::Result<FutureProducer> {
    let producer: FutureProducer = config(&client.bootstrap)
        .set("transactional.id", &client.name)
        .create()?;
    producer.init_transactions(CALL)?;
    Ok(producer)
}

async fn begin_with(client: &Client, producer: &FutureProducer, value: &str) -> anyhow::Result<()> {
    producer.begin_transaction()?;
    let record = Record::to(&client.name).payload(value.as_bytes());
    producer
        .send(record, CALL)
        .await
        .map_err(|(error, _)| error)?;
    Ok(())
}

fn expect_committed(client: &Client, values: &[&str]) -> anyhow::Result<()> {
    let found: Vec<_> = client
        .read_from(0, 0, values.len())?
        .iter()
        .map(value)
        .collect();
    equal(found.join(" "), values.join(" "))
}
