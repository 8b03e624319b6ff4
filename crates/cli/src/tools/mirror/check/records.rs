//! Looks into the logs of a source: at the first batch of each partition, which has its oldest
//! message format, and at its oldest open transaction.

use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use odradek_client::{Admin, Error, ErrorCode};
use odradek_protocol::{
    Records,
    messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData},
    records::{BatchError, BatchHeader},
};

use super::survey::{Log, Survey};

/// The last version of Fetch with the names of topics.
const BY_NAME_VERSION: i16 = 12;

const PARTITIONS_IN_FLIGHT: usize = 16;

/// Kafka's default for `transaction.max.timeout.ms`.
const HANGING_AFTER_MS: i64 = 15 * 60 * 1000;

const OLD_FORMAT: &str = "Records in the message formats 0 and 1 cannot be mirrored. Write them to \
    the source again and delete the old ones, or copy the topic with MirrorMaker 2";
const HANGING: &str = "A hanging transaction will block the promotion; abort it in the source with \
    kafka-transactions.sh";

#[derive(Default)]
struct Look {
    is_old: bool,
    is_hanging: bool,
    /// Its size, if all batches are like the first.
    bytes: Option<u64>,
}

impl Survey<'_> {
    pub(super) async fn records(&mut self, logs: Vec<Log>) {
        let source = self.source;
        let looks =
            stream::iter(logs).map(async |log| (Box::pin(look(source, &log)).await, log.at));
        let looks: Vec<_> = looks.buffered(PARTITIONS_IN_FLIGHT).collect().await;
        for (look, at) in looks {
            let look = look.unwrap_or_else(|error| {
                self.unread(&format!("the records of {at}"), &error, true);
                Look::default()
            });
            if look.is_old {
                self.problems.add(OLD_FORMAT, &*at.topic);
            }
            if look.is_hanging {
                self.problems.add(HANGING, at.to_string());
            }
            let topics = &mut self.findings.topics;
            if let Ok(place) = topics.binary_search_by(|it| it.name.as_str().cmp(&at.topic)) {
                let total = &mut topics[place].estimated_bytes;
                *total = total
                    .zip(look.bytes)
                    .map(|(total, bytes)| total.saturating_add(bytes));
            }
        }
    }
}

async fn look(source: &Admin, log: &Log) -> Result<Look, Error> {
    let mut data = fetch(source, log, log.start).await?;
    if data.error_code == ErrorCode::OffsetOutOfRange {
        // Retention has just deleted the first segment.
        data = fetch(
            source,
            log,
            if log.start < data.log_start_offset {
                data.log_start_offset
            } else {
                log.end - 1
            },
        )
        .await?;
    }
    match data.error_code {
        ErrorCode::None => {}
        // The missing permission is reported already.
        ErrorCode::TopicAuthorizationFailed => return Ok(Look::default()),
        code => return Err(Error::Incomplete(format!("{} ({code})", log.at))),
    }
    let first = header(&data);
    let mut look = Look {
        is_old: matches!(first, Err(BatchError::UnsupportedMagic { magic: 0 | 1 })),
        is_hanging: false,
        bytes: first.ok().map(|it| {
            let offsets = (i64::from(it.last_offset_delta) + 1).max(1);
            (it.total_len() as f64 / offsets as f64 * (log.end - log.start) as f64) as u64
        }),
    };
    if (0..data.high_watermark).contains(&data.last_stable_offset) {
        let open = fetch(source, log, data.last_stable_offset.max(log.start)).await?;
        let oldest_ms = Timestamp::now().as_millisecond() - HANGING_AFTER_MS;
        look.is_hanging = header(&open).is_ok_and(|it| it.max_timestamp < oldest_ms);
    }
    Ok(look)
}

fn header(data: &PartitionData) -> Result<BatchHeader, BatchError> {
    match &data.records {
        Records::Inline(bytes) => BatchHeader::parse(bytes),
        Records::Empty | Records::Gap(_) => BatchHeader::parse(&[]),
    }
}

/// Fetches one batch.
async fn fetch(source: &Admin, log: &Log, fetch_offset: i64) -> Result<PartitionData, Error> {
    let partition = FetchPartition {
        partition: log.at.partition,
        fetch_offset,
        partition_max_bytes: 1,
        ..Default::default()
    };
    let topic = FetchTopic {
        topic: log.at.topic.to_string(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        max_bytes: 1,
        topics: vec![topic],
        ..Default::default()
    };
    let connection = source.connection(Some(log.leader)).await?;
    let topics = connection
        .call_up_to(BY_NAME_VERSION, &request)
        .await?
        .responses;
    let data = topics.into_iter().flat_map(|it| it.partitions).next();
    data.ok_or_else(|| Error::Incomplete(log.at.to_string()))
}
