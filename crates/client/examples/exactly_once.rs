//! Reads lines from one topic, and writes each in capital letters to another, exactly once:
//!
//! ```text
//! cargo run --example exactly_once -- 127.0.0.1:9092 first quiet loud
//! ```
//!
//! The output records and the input offsets are committed together. Kill the program at any time
//! and restart it under the same name, or run several with different names. A consumer of `loud`
//! with `isolation.level=read_committed` sees every line of `quiet` once.

#![expect(clippy::print_stdout, reason = "it is a tool")]

use std::{collections::BTreeMap, time::Duration};

use odradek_client::{
    Address, ClientConfig, Consumer,
    consumer::{
        config::{ConsumerConfig, IsolationLevel, OffsetReset},
        group::GroupMembership,
        record::ConsumerRecord,
    },
    producer::{
        config::ProducerConfig,
        record::ProducerRecord,
        transactional::{
            Transaction, TransactionalProducer,
            config::TransactionalConfig,
            error::{Remedy, TransactionError},
        },
    },
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [servers, name, from, to] = &arguments[..] else {
        return Err("usage: exactly_once HOST:PORT NAME FROM TO".into());
    };
    let cluster = ClientConfig::new(Address::parse_list(servers)?);
    // A process that restarts under its old name aborts its open transaction and gets its old
    // partitions back, without waiting for a time-out.
    let config = TransactionalConfig::new(name, ProducerConfig::new(cluster.clone()));
    let mut producer = TransactionalProducer::new(config).await?;
    let mut consumer = Consumer::new(ConsumerConfig {
        isolation: IsolationLevel::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        auto_commit: false,
        group_instance_id: Some(name.clone()),
        ..ConsumerConfig::new(cluster).in_group(format!("{from}-to-{to}"))
    });
    consumer.subscribe(std::slice::from_ref(from))?;
    loop {
        let records = tokio::select! {
            records = consumer.poll(Duration::from_secs(1)) => records?,
            _ = tokio::signal::ctrl_c() => break,
        };
        if records.is_empty() {
            continue;
        }
        let group = consumer.group_membership().ok_or("not subscribed")?;
        let mut transaction = producer.begin().await?;
        match copy(&mut transaction, &group, &records, to).await {
            Ok(()) => println!("{} lines", records.len()),
            Err(error) if error.remedy == Remedy::Close => return Err(error.into()),
            Err(error) => {
                println!("once more: {error}");
                // Abort first: the group's offsets cannot be fetched while a transaction may change
                // them.
                transaction.abort().await?;
                rewind(&consumer).await?;
            }
        }
    }
    consumer.close().await?;
    Ok(())
}

/// One transaction: writes the lines and commits the input offsets.
async fn copy(
    transaction: &mut Transaction<'_>,
    group: &GroupMembership,
    records: &[ConsumerRecord],
    to: &str,
) -> Result<(), TransactionError> {
    for record in records {
        let line = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
        // The commit reports whether the record was delivered.
        let _ = transaction
            .send(ProducerRecord::new(to, line.to_uppercase()))
            .await?;
    }
    // The last record of each partition gives the offset to commit.
    let read: BTreeMap<_, _> = records.iter().map(ConsumerRecord::position_after).collect();
    transaction.commit_offsets(group, &read).await?;
    while let Err(error) = transaction.commit().await {
        if error.remedy != Remedy::Retry {
            return Err(error);
        }
    }
    Ok(())
}

/// Seeks back to the committed offsets.
async fn rewind(consumer: &Consumer) -> Result<(), odradek_client::Error> {
    let assigned = consumer.assignment();
    let committed = consumer.committed(&assigned).await?;
    for partition in assigned {
        let offset = committed.get(&partition).map_or(0, |it| it.offset);
        consumer.seek(&partition.topic, partition.partition, offset)?;
    }
    Ok(())
}
