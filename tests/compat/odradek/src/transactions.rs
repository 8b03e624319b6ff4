//! Transactions.

use std::collections::BTreeMap;

use odradek_client::{
    ErrorCode, TopicPartition,
    admin::group_offsets::CommittedOffset,
    producer::{
        record::ProducerRecord,
        transactional::{Transaction, TransactionalProducer, config::TransactionalConfig},
    },
};

use crate::client::{Client, Settings, equal, properties, value};

const READ_COMMITTED: Settings<'_> = &[("isolation.level", "read_committed")];

pub(crate) async fn abort(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let mut producer = transactional(client).await?;
    for (value, is_commit) in [("first", true), ("second", false), ("third", true)] {
        end(begin_with(client, &mut producer, value).await?, is_commit).await?;
    }
    expect_committed(client, &["first", "third"]).await
}

pub(crate) async fn offsets(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let partition = TopicPartition::new(client.name.as_str(), 0);
    let mut producer = transactional(client).await?;
    for (offset, is_commit) in [(1, true), (2, false)] {
        let transaction = begin_with(client, &mut producer, "copy").await?;
        let offset = CommittedOffset {
            offset,
            leader_epoch: None,
            metadata: String::new(),
        };
        let offsets = BTreeMap::from([(partition.clone(), offset)]);
        transaction
            .commit_assigned_offsets(&client.name, &offsets)
            .await?;
        end(transaction, is_commit).await?;
    }
    let consumer = client.group_consumer(READ_COMMITTED)?;
    let committed = consumer.committed(&[partition]).await?;
    equal(committed.values().next().map(|it| it.offset), Some(1))
}

pub(crate) async fn fencing(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let mut first = transactional(client).await?;
    let mut zombie = begin_with(client, &mut first, "zombie").await?;
    let mut second = transactional(client).await?;
    let mut successor = begin_with(client, &mut second, "successor").await?;
    let told = zombie.commit().await.map_err(|failed| failed.error.code());
    equal(told, Err(Some(ErrorCode::ProducerFenced)))?;
    successor.commit().await?;
    expect_committed(client, &["successor"]).await
}

async fn transactional(client: &Client) -> anyhow::Result<TransactionalProducer> {
    let properties = properties(&client.bootstrap, &[("transactional.id", &client.name)]);
    let config = TransactionalConfig::from_properties(properties)?;
    Ok(TransactionalProducer::new(config).await?)
}

async fn begin_with<'a>(
    client: &Client,
    producer: &'a mut TransactionalProducer,
    value: &'static str,
) -> anyhow::Result<Transaction<'a>> {
    let transaction = producer.begin().await?;
    let record = ProducerRecord::new(client.name.as_str(), value);
    transaction.send(record).await?.wait().await?;
    Ok(transaction)
}

async fn end(mut transaction: Transaction<'_>, is_commit: bool) -> anyhow::Result<()> {
    if is_commit {
        Ok(transaction.commit().await?)
    } else {
        Ok(transaction.abort().await?)
    }
}

async fn expect_committed(client: &Client, values: &[&str]) -> anyhow::Result<()> {
    let mut reader = client.reader(READ_COMMITTED)?;
    reader.assign(&[TopicPartition::new(client.name.as_str(), 0)])?;
    let records = client.read(&mut reader, values.len()).await?;
    let found: Vec<_> = records.iter().map(value).collect();
    equal(found.join(" "), values.join(" "))
}
