//! Topics, configuration, groups from outside, and the errors of each.

use std::{thread, time::Duration};

use anyhow::{Context, bail, ensure};
use rdkafka::{
    Message, Offset,
    admin::{
        AdminOptions, AlterConfig, ConfigResource, ConfigSource, NewPartitions, NewTopic,
        ResourceSpecifier, TopicReplication,
    },
    consumer::Consumer,
    metadata::Metadata,
    producer::FutureRecord,
    types::RDKafkaErrorCode,
};

use crate::client::{CALL, Client, code, equal, only, value};

pub(crate) async fn offsets(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    client.produce_values(10).await?;
    let consumer = client.subscriber()?;
    client.read(&consumer, 5)?;
    client.commit(&consumer, &client.at(0, 5)?).await?;
    drop(consumer);
    wait_for_state(client, Some("Empty")).await?;
    // A commit without membership changes the offsets of an empty group.
    let outside = client.consumer()?;
    client.commit(&outside, &client.at(0, 2)?).await?;
    equal(client.committed(&outside).await?.0, Offset::Offset(2))?;
    drop(outside);
    let delete = async || delete_group(client).await;
    client
        .change(RDKafkaErrorCode::GroupIdNotFound, delete)
        .await?;
    wait_for_state(client, None).await
}

async fn wait_for_state(client: &Client, expected: Option<&str>) -> anyhow::Result<()> {
    loop {
        let list = async || Ok(client.admin.inner().fetch_group_list(None, CALL)?);
        let listed = client.retry(list).await?;
        let group = listed.groups().iter().find(|it| it.name() == client.name);
        let state = group.map(rdkafka::groups::GroupInfo::state);
        if state == expected {
            return Ok(());
        }
        client.check_time(&format!("expected {expected:?}, found {state:?}"))?;
        thread::sleep(Duration::from_millis(200));
    }
}

async fn delete_group(client: &Client) -> anyhow::Result<()> {
    let options = AdminOptions::new();
    only(
        client
            .admin
            .delete_groups(&[&client.name], &options)
            .await?,
    )?;
    Ok(())
}

pub(crate) async fn create_topic(client: &Client) -> anyhow::Result<()> {
    client
        .create_topic(3, &[("retention.ms", "3600000")])
        .await?;
    equal(client.partition_count().await?, 3)?;
    let config = topic_config(client).await?;
    let value = config
        .get("retention.ms")
        .and_then(|entry| entry.value.as_deref());
    equal(value, Some("3600000"))
}

pub(crate) async fn create_partitions(client: &Client) -> anyhow::Result<()> {
    client.create_topic(2, &[]).await?;
    let add = async || grow(client, 4).await;
    client
        .change(RDKafkaErrorCode::InvalidPartitions, add)
        .await?;
    while client.partition_count().await? < 4 {
        client.check_time("the topic does not grow")?;
        thread::sleep(Duration::from_millis(50));
    }
    let record = FutureRecord::to(&client.name)
        .partition(3)
        .payload(&b"new"[..]);
    client.produce(vec![record], &[]).await?;
    let found = client.read_from(3, 0, 1)?;
    equal(found.first().map(value), Some("new".to_owned()))
}

async fn grow(client: &Client, partitions: usize) -> anyhow::Result<()> {
    let wanted = NewPartitions::new(&client.name, partitions);
    let options = AdminOptions::new();
    only(client.admin.create_partitions([&wanted], &options).await?)?;
    Ok(())
}

pub(crate) async fn delete_topic(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    client.produce_values(10).await?;
    let options = AdminOptions::new();
    let names = [client.name.as_str()];
    let delete = async || only(client.admin.delete_topics(&names, &options).await?).map(drop);
    client
        .change(RDKafkaErrorCode::UnknownTopicOrPartition, delete)
        .await?;
    loop {
        let metadata = metadata(client).await?;
        if metadata
            .topics()
            .iter()
            .all(|topic| topic.name() != client.name)
        {
            return Ok(());
        }
        client.check_time("it is still there")?;
        thread::sleep(Duration::from_millis(50));
    }
}

pub(crate) async fn delete_records(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    client.produce_values(10).await?;
    let below = client.at(0, 4)?;
    let options = AdminOptions::new();
    let delete = async || {
        // The library keeps its cached leader after NOT_LEADER. This asks for the leader again.
        client.partition_count().await?;
        Ok(client.admin.delete_records(&below, &options).await?)
    };
    equal(client.offset(delete).await?.0, Offset::Offset(4))?;
    equal(watermarks(client).await?, (4, 10))?;
    let found = client.read(&client.subscriber()?, 1)?;
    equal(found.first().map(Message::offset), Some(4))
}

async fn metadata(client: &Client) -> anyhow::Result<Metadata> {
    let fetch = async || Ok(client.admin.inner().fetch_metadata(None, CALL)?);
    client.retry(fetch).await
}

async fn watermarks(client: &Client) -> anyhow::Result<(i64, i64)> {
    let inner = client.admin.inner();
    let fetch = async || Ok(inner.fetch_watermarks(&client.name, 0, CALL)?);
    client.retry(fetch).await
}

async fn config(client: &Client, of: ResourceSpecifier<'_>) -> anyhow::Result<ConfigResource> {
    // Attempts are short and begin with new metadata, so that a restarted broker is found.
    let options = AdminOptions::new().request_timeout(Some(Duration::from_secs(10)));
    let describe = async || {
        metadata(client).await?;
        let described = client.admin.describe_configs([&of], &options).await?;
        let config = described.into_iter().next().context("no result")??;
        // The crate drops the error of a resource.
        ensure!(!config.entries.is_empty(), RDKafkaErrorCode::Partial);
        Ok(config)
    };
    client.retry(describe).await
}

async fn topic_config(client: &Client) -> anyhow::Result<ConfigResource> {
    config(client, ResourceSpecifier::Topic(&client.name)).await
}

pub(crate) async fn describe_configs(client: &Client) -> anyhow::Result<()> {
    client
        .create_topic(1, &[("retention.ms", "3600000")])
        .await?;
    let topic = topic_config(client).await?;
    let source = |key| topic.get(key).map(|entry| &entry.source);
    equal(source("retention.ms"), Some(&ConfigSource::DynamicTopic))?;
    equal(source("cleanup.policy"), Some(&ConfigSource::Default))?;
    let metadata = metadata(client).await?;
    let node = metadata
        .brokers()
        .first()
        .context("a broker is listed")?
        .id();
    let broker = config(client, ResourceSpecifier::Broker(node)).await?;
    let limit = broker
        .get("message.max.bytes")
        .context("message.max.bytes")?;
    equal(limit.value.as_deref(), Some("1048588"))?;
    ensure!(
        broker.get("node.id").context("node.id")?.is_read_only,
        "node.id can be changed"
    );
    Ok(())
}

pub(crate) async fn alter_configs(client: &Client) -> anyhow::Result<()> {
    client
        .create_topic(1, &[("retention.ms", "3600000")])
        .await?;
    let wanted = AlterConfig::new(ResourceSpecifier::Topic(&client.name));
    let wanted = wanted.set("max.message.bytes", "2000");
    let options = AdminOptions::new();
    let alter = async || only(client.admin.alter_configs([&wanted], &options).await?);
    client.retry(alter).await?;
    loop {
        let config = topic_config(client).await?;
        let value = |key| config.get(key).and_then(|entry| entry.value.clone());
        let found = (value("max.message.bytes"), value("retention.ms"));
        // Keys that are not in the request go back to their defaults.
        if found == (Some("2000".to_owned()), Some("604800000".to_owned())) {
            return Ok(());
        }
        client.check_time(&format!("found {found:?}"))?;
    }
}

pub(crate) async fn list_offsets(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    client.produce_values(10).await?;
    equal(watermarks(client).await?, (0, 10))?;
    let found = client.offset_at(client.first_timestamp + 4500).await?;
    equal(found, Offset::Offset(5))
}

pub(crate) fn describe_cluster(client: &Client) -> anyhow::Result<()> {
    let id = client.admin.inner().fetch_cluster_id(CALL);
    ensure!(id.is_some_and(|id| !id.is_empty()), "no cluster id");
    let metadata = client.admin.inner().fetch_metadata(None, CALL)?;
    let nodes = metadata.brokers().iter();
    let addresses: Vec<_> = nodes
        .map(|node| format!("{}:{}", node.host(), node.port()))
        .collect();
    equal(addresses, vec![client.bootstrap.clone()])
}

/// The result has to be this error.
fn refused<T>(result: anyhow::Result<T>, expected: RDKafkaErrorCode) -> anyhow::Result<()> {
    let Err(error) = result else {
        bail!("no error")
    };
    ensure!(code(&error) == Some(expected), "told as {error:#}");
    Ok(())
}

pub(crate) fn unknown_topic(client: &Client) -> anyhow::Result<()> {
    let settings = [("allow.auto.create.topics", "false")];
    let consumer: rdkafka::consumer::BaseConsumer = client.consumer_config(&settings).create()?;
    consumer.subscribe(&[&client.name])?;
    refused(
        client.read(&consumer, 1),
        RDKafkaErrorCode::UnknownTopicOrPartition,
    )
}

pub(crate) async fn too_large_record(client: &Client) -> anyhow::Result<()> {
    client
        .create_topic(1, &[("max.message.bytes", "10000")])
        .await?;
    let value = vec![0; 20_000];
    let record = FutureRecord::to(&client.name)
        .partition(0)
        .payload(&value[..]);
    let result = client.produce(vec![record], &[]).await;
    refused(result, RDKafkaErrorCode::MessageSizeTooLarge)
}

pub(crate) async fn invalid_topic_name(client: &Client) -> anyhow::Result<()> {
    let topic = NewTopic::new("not a name", 1, TopicReplication::Fixed(1));
    let options = AdminOptions::new();
    let create = async || only(client.admin.create_topics([&topic], &options).await?);
    refused(client.retry(create).await, RDKafkaErrorCode::InvalidTopic)
}

pub(crate) async fn duplicate_topic(client: &Client) -> anyhow::Result<()> {
    client.create_topic(1, &[]).await?;
    let create = async || client.request_topic(1, &[]).await;
    refused(
        client.retry(create).await,
        RDKafkaErrorCode::TopicAlreadyExists,
    )
}

pub(crate) async fn bad_partition_count(client: &Client) -> anyhow::Result<()> {
    client.create_topic(3, &[]).await?;
    let result = client.retry(async || grow(client, 2).await).await;
    refused(result, RDKafkaErrorCode::InvalidPartitions)
}

pub(crate) async fn unknown_group(client: &Client) -> anyhow::Result<()> {
    refused(
        client.retry(async || delete_group(client).await).await,
        RDKafkaErrorCode::GroupIdNotFound,
    )
}
