//! Writes a few transactions with chosen timestamps to partition 0, aborts every second one, and
//! reports each record. So a check knows what every tool must print.

use std::time::Duration;

use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use serde_json::{Value, json};

use crate::client;

const LIMIT: Duration = Duration::from_mins(1);

const TRANSACTIONS: i64 = 3;
const RECORDS_PER_TRANSACTION: i64 = 4;

/// The time between two records.
const STEP_MS: i64 = 10;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    topic: String,
    /// The timestamp of the first record. Each value contains its timestamp.
    #[arg(long)]
    timestamp: i64,
}

pub(crate) fn run(broker: &str, arguments: &Arguments) -> anyhow::Result<Value> {
    let producer: FutureProducer = client::producer_config(broker)
        .set("transactional.id", "samples")
        .set("linger.ms", "0")
        .create()?;
    producer.init_transactions(LIMIT)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut timestamp = arguments.timestamp;
    let mut samples = Vec::new();
    for transaction in 0..TRANSACTIONS {
        let is_committed = transaction % 2 == 0;
        producer.begin_transaction()?;
        for _ in 0..RECORDS_PER_TRANSACTION {
            let value = format!("sample-{timestamp}");
            let record = FutureRecord::<(), _>::to(&arguments.topic).payload(&value);
            let sent = producer.send(record.partition(0).timestamp(timestamp), LIMIT);
            let delivery = runtime.block_on(sent).map_err(|(error, _)| error)?;
            samples.push(json!({
                "offset": delivery.offset,
                "timestamp": timestamp,
                "value": value,
                "is_committed": is_committed,
            }));
            timestamp += STEP_MS;
        }
        if is_committed {
            producer.commit_transaction(LIMIT)?;
        } else {
            producer.abort_transaction(LIMIT)?;
        }
    }
    Ok(samples.into())
}
