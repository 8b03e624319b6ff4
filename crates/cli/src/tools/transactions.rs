//! `kafka-transactions`: lists transactions, and aborts hanging ones. A transaction hangs if it is
//! open in a partition and no coordinator will ever end it.

use std::{
    collections::BTreeMap,
    time::{SystemTime, UNIX_EPOCH},
};

use odradek_client::{
    Admin, Error, ErrorCode, TopicPartition,
    admin::{
        producers::ActiveProducer,
        transactions::{OpenTransaction, TransactionDescription, TransactionListing},
    },
};

use super::{print_listing, reason};
use crate::{ToolOutcome, connection::ConnectionOptions, output};

/// Prints transactions and producers, and aborts hanging transactions.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-transactions")]
pub(crate) struct Options {
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print the transactional ids that the cluster knows.
    List {
        /// Only ids whose transaction has been open for longer than this, in ms.
        #[arg(long, value_name = "MS")]
        duration_filter: Option<i64>,
        /// Only the ids that match this regular expression as a whole.
        #[arg(long, value_name = "PATTERN")]
        transactional_id_pattern: Option<String>,
    },
    /// Print the state of a transactional id.
    Describe {
        /// The transactional id.
        #[arg(long, value_name = "ID")]
        transactional_id: String,
    },
    /// Print the state of the producers of a partition.
    DescribeProducers {
        #[command(flatten)]
        partition: Partition,
    },
    /// Abort a hanging transaction in a partition.
    Abort {
        #[command(flatten)]
        partition: Partition,
        /// The first offset of the transaction in the partition.
        #[arg(long, value_name = "OFFSET", required_unless_present = "producer_id")]
        start_offset: Option<i64>,
        /// The producer id, instead of --start-offset.
        #[arg(long, value_name = "ID", conflicts_with = "start_offset")]
        #[arg(requires_all = ["producer_epoch", "coordinator_epoch"])]
        producer_id: Option<i64>,
        /// The producer's epoch.
        #[arg(long, value_name = "EPOCH")]
        producer_epoch: Option<i16>,
        /// The epoch of the coordinator that ended the producer's last transaction.
        #[arg(long, value_name = "EPOCH", allow_negative_numbers = true)]
        coordinator_epoch: Option<i32>,
    },
    /// Print hanging transactions: they are open in a partition, and no coordinator will end them.
    FindHanging {
        /// Check the partitions with a replica on this broker.
        #[arg(long, value_name = "ID", required_unless_present = "topic")]
        broker_id: Option<i32>,
        /// Check this topic.
        #[arg(long, value_name = "NAME")]
        topic: Option<String>,
        /// Check this partition of the topic.
        #[arg(long, value_name = "NUMBER", requires = "topic")]
        partition: Option<i32>,
        /// Skip transactions that wrote a record within this number of minutes.
        #[arg(long, value_name = "MINUTES", default_value_t = 15)]
        max_transaction_timeout: i64,
    },
}

#[derive(Debug, clap::Args)]
struct Partition {
    /// The topic.
    #[arg(long, value_name = "NAME")]
    topic: String,
    /// The partition.
    #[arg(long, value_name = "NUMBER")]
    partition: i32,
}

impl From<Partition> for TopicPartition {
    fn from(Partition { topic, partition }: Partition) -> Self {
        Self::new(topic, partition)
    }
}

pub(crate) async fn run(options: Options) -> ToolOutcome {
    let admin = Admin::new(options.connection.config("kafka-transactions"));
    let done = match options.command {
        Command::List {
            duration_filter,
            transactional_id_pattern,
        } => {
            let listed = list(&admin, duration_filter, transactional_id_pattern.as_deref()).await;
            return listed.unwrap_or_else(|problem| fail(&problem));
        }
        Command::Describe { transactional_id } => describe(&admin, &transactional_id).await,
        Command::DescribeProducers { partition } => {
            describe_producers(&admin, partition.into()).await
        }
        Command::Abort {
            partition,
            start_offset,
            producer_id,
            producer_epoch,
            coordinator_epoch,
        } => {
            let named = producer_id.map(|producer_id| OpenTransaction {
                producer_id,
                producer_epoch: producer_epoch.unwrap_or(0),
                coordinator_epoch: coordinator_epoch.unwrap_or(0).max(0),
            });
            let start_offset = start_offset.unwrap_or(-1);
            abort(&admin, partition.into(), named, start_offset).await
        }
        Command::FindHanging {
            broker_id,
            topic,
            partition,
            max_transaction_timeout,
        } => {
            let search = Search {
                broker_id,
                topic,
                partition,
            };
            find_hanging(&admin, search, max_transaction_timeout).await
        }
    };
    done.map_or_else(|problem| fail(&problem), |()| ToolOutcome::Done)
}

fn fail(problem: &str) -> ToolOutcome {
    output::error(problem);
    ToolOutcome::Failed
}

async fn list(
    admin: &Admin,
    longer_than_ms: Option<i64>,
    id_pattern: Option<&str>,
) -> Result<ToolOutcome, String> {
    let listed = admin.list_known_transactions(longer_than_ms, id_pattern);
    let failed = |error| format!("Failed to list transactions: {error}");
    let row = |it: TransactionListing| {
        let coordinator = it.coordinator_id.to_string();
        let producer = it.producer_id.to_string();
        [it.id, coordinator, producer, it.state]
    };
    let titles = [
        "TransactionalId",
        "Coordinator",
        "ProducerId",
        "TransactionState",
    ];
    let listed = listed.await.map_err(failed)?;
    Ok(print_listing(listed, |it| {
        print(titles, it.into_iter().map(row));
    }))
}

async fn describe(admin: &Admin, id: &str) -> Result<(), String> {
    let failed = |error: Error| {
        let reason = reason(&error);
        format!("Failed to describe transaction state of transactional-id `{id}`: {reason}")
    };
    let known = admin.describe_transaction(id).await.map_err(failed)?;
    let or_none =
        |number: Option<i64>| number.map_or_else(|| "None".to_owned(), |it| it.to_string());
    let duration_ms = known.started_ms.map(|started_ms| now_ms() - started_ms);
    let partitions: Vec<_> = known.partitions.iter().map(ToString::to_string).collect();
    let row = [
        known.coordinator_id.to_string(),
        id.to_owned(),
        known.producer_id.to_string(),
        known.producer_epoch.to_string(),
        known.state,
        known.timeout_ms.to_string(),
        or_none(known.started_ms),
        or_none(duration_ms),
        partitions.join(","),
    ];
    let titles = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    print(titles, [row]);
    Ok(())
}

async fn producers(
    admin: &Admin,
    partition: &TopicPartition,
) -> Result<Vec<ActiveProducer>, String> {
    let mut described = admin.describe_producers([partition.clone()]).await;
    let missing = || Err(Error::Incomplete(partition.to_string()));
    let described = described.remove(partition).unwrap_or_else(missing);
    described.map_err(|error| {
        let reason = reason(&error);
        format!("Failed to describe producers for partition {partition} on leader: {reason}")
    })
}

async fn describe_producers(admin: &Admin, partition: TopicPartition) -> Result<(), String> {
    let rows = producers(admin, &partition).await?.into_iter().map(|it| {
        [
            it.id.to_string(),
            it.epoch.to_string(),
            it.coordinator_epoch.unwrap_or(-1).to_string(),
            it.last_sequence.unwrap_or(-1).to_string(),
            it.last_timestamp.unwrap_or(-1).to_string(),
            it.transaction_start
                .map_or_else(|| "None".to_owned(), |start| start.to_string()),
        ]
    });
    let titles = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    print(titles, rows);
    Ok(())
}

async fn abort(
    admin: &Admin,
    partition: TopicPartition,
    named: Option<OpenTransaction>,
    start_offset: i64,
) -> Result<(), String> {
    let transaction = if let Some(named) = named {
        named
    } else {
        let producers = producers(admin, &partition).await?;
        let mut producers = producers.iter();
        let found = producers.find(|it| it.transaction_start == Some(start_offset));
        let found = found.ok_or_else(|| {
            format!(
                "Could not find any open transactions starting at offset {start_offset} on \
                 partition {partition}"
            )
        })?;
        OpenTransaction {
            producer_id: found.id,
            producer_epoch: i16::try_from(found.epoch).unwrap_or(i16::MAX),
            coordinator_epoch: found.coordinator_epoch.unwrap_or(0),
        }
    };
    let aborted = admin.abort_hanging_transaction(partition, transaction);
    aborted
        .await
        .map_err(|error| format!("Failed to abort transaction: {}", reason(&error)))
}

/// Where to look for hanging transactions.
struct Search {
    broker_id: Option<i32>,
    topic: Option<String>,
    partition: Option<i32>,
}

impl Search {
    async fn partitions(&self, admin: &Admin) -> Result<Vec<TopicPartition>, Error> {
        if let (Some(topic), Some(partition)) = (&self.topic, self.partition) {
            return Ok(vec![TopicPartition::new(topic.as_str(), partition)]);
        }
        let topics = admin.list_topics().await?;
        let is_wanted = |name: &str| self.topic.as_ref().is_none_or(|topic| topic == name);
        let wanted = topics.into_iter().filter(|(name, _)| is_wanted(name));
        let partitions = wanted.flat_map(|(name, topic)| {
            let partitions = topic.partitions.into_iter();
            let here = partitions.filter(|(_, partition)| {
                let mut brokers = self.broker_id.iter();
                brokers.all(|broker| partition.replicas.contains(broker))
            });
            let here: Vec<_> = here.map(|(index, _)| index).collect();
            here.into_iter()
                .map(move |index| TopicPartition::new(name.clone(), index))
        });
        Ok(partitions.collect())
    }
}

async fn find_hanging(admin: &Admin, search: Search, minutes_max: i64) -> Result<(), String> {
    let partitions = search.partitions(admin).await;
    let partitions = partitions.map_err(|error| format!("Failed to list topics: {error}"))?;
    let count = partitions.len();
    if count == 0 && (search.topic.is_some() || search.broker_id.is_some()) {
        return Err("No partition matches --topic and --broker-id.".to_owned());
    }
    let now_ms = now_ms();
    let mut open = Vec::new();
    for (partition, producers) in admin.describe_producers(partitions).await {
        let producers = producers.map_err(|error| {
            let reason = reason(&error);
            format!("Failed to describe producers for {count} partitions: {reason}")
        })?;
        let is_old = |it: &ActiveProducer| {
            let last_timestamp = it.last_timestamp.unwrap_or(-1);
            it.transaction_start.is_some() && minutes_max * 60_000 < now_ms - last_timestamp
        };
        let old = producers.into_iter().filter(is_old);
        open.extend(old.map(|producer| (partition.clone(), producer)));
    }
    let known = if open.is_empty() {
        BTreeMap::new()
    } else {
        known_transactions(admin).await.map_err(|error| {
            let reason = reason(&error);
            format!("Failed to list transactions: {reason}")
        })?
    };
    // A transaction does not hang if its coordinator lists the partition: the marker will come.
    open.retain(|(partition, producer)| {
        let known = known.get(&producer.id);
        known.is_none_or(|known| !known.partitions.contains(partition))
    });
    let rows = open.into_iter().map(|(partition, producer)| {
        let last_timestamp = producer.last_timestamp.unwrap_or(-1);
        [
            partition.topic.to_string(),
            partition.partition.to_string(),
            producer.id.to_string(),
            producer.epoch.to_string(),
            producer.coordinator_epoch.unwrap_or(-1).to_string(),
            producer.transaction_start.unwrap_or(-1).to_string(),
            last_timestamp.to_string(),
            ((now_ms - last_timestamp) / 60_000).to_string(),
        ]
    });
    let titles = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    print(titles, rows);
    Ok(())
}

/// The transactions that the coordinators know, by producer id.
async fn known_transactions(admin: &Admin) -> Result<BTreeMap<i64, TransactionDescription>, Error> {
    let mut known = BTreeMap::new();
    // The transactions of an offline partition would look as if they hung, so a gap fails.
    for listed in admin.list_transactions(None, None).await? {
        match admin.describe_transaction(&listed.id).await {
            Ok(description) => {
                known.insert(listed.producer_id, description);
            }
            // The transactional id has expired since the listing.
            Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(known)
}

/// Prints a table like Kafka's tool: each cell is padded to its column and followed by a tab.
fn print<const COLUMNS: usize>(
    titles: [&str; COLUMNS],
    rows: impl IntoIterator<Item = [String; COLUMNS]>,
) {
    for line in lines(titles, rows) {
        output::line(&line);
    }
}

fn lines<const COLUMNS: usize>(
    titles: [&str; COLUMNS],
    rows: impl IntoIterator<Item = [String; COLUMNS]>,
) -> Vec<String> {
    let titles = titles.map(str::to_owned);
    let rows: Vec<_> = std::iter::once(titles).chain(rows).collect();
    let mut widths = [0; COLUMNS];
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &[String; COLUMNS]| {
        let cells = row.iter().zip(widths);
        let cells = cells.map(|(cell, width)| format!("{cell:<width$}\t"));
        cells.collect::<Vec<_>>().concat()
    };
    rows.iter().map(line).collect()
}

#[expect(
    clippy::disallowed_methods,
    reason = "how long a transaction has been open is as seen from this machine's clock"
)]
fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_as_wide_as_its_column_with_a_tab_behind_it() {
        let rows = [["payments".to_owned(), "1".to_owned()]];
        let expected = ["Id      \tState\t", "payments\t1    \t"];
        assert_eq!(lines(["Id", "State"], rows), expected);
    }
}
