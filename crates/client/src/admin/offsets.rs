//! Finds offsets of partitions: the first, the last, or by time.

use std::sync::Arc;

use odradek_protocol::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse,
    ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic, MAX_TIMESTAMP,
};

pub use super::leaders::ByPartition;
use super::{Admin, leaders::Question};
use crate::{LeaderEpoch, by_topic::by_topic, cluster::Cluster, error::Error};

/// The isolation level that sees up to the high watermark.
const READ_UNCOMMITTED: i8 = 0;

/// The isolation level that sees up to the last stable offset.
const READ_COMMITTED: i8 = 1;

/// The wanted offset of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The first offset that can be read.
    Earliest,
    /// The offset of the next record.
    Latest,
    /// The offset of the record with the highest timestamp (KIP-734).
    MaxTimestamp,
    /// The first offset on the broker's own disk. Older records may be in tiered storage (KIP-405).
    EarliestLocal,
    /// The last offset in tiered storage (KIP-1005); absent if there is none.
    LatestTiered,
    /// The first offset with this timestamp or a later one, in ms since the Unix epoch.
    Timestamp(i64),
}

/// An offset that was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset; absent if no record has such a timestamp.
    pub offset: Option<i64>,
    /// The record's timestamp, if the search was by timestamp.
    pub timestamp: Option<i64>,
    /// The leader epoch in which the record was written, if the broker returns it.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// A topic's name and a partition's number, as a pair. Functions and fields have the struct
/// [`crate::TopicPartition`], and `into()` converts in both directions.
pub type TopicPartition = (String, i32);

type FoundOffsets = ByPartition<Result<FoundOffset, Error>>;

impl Admin {
    /// Finds an offset of each partition.
    pub async fn list_offsets(&self, wanted: &ByPartition<OffsetSpec>) -> FoundOffsets {
        list_offsets(&self.cluster, wanted, READ_UNCOMMITTED).await
    }

    /// Like [`list_offsets`](Self::list_offsets), up to the last stable offset, as a consumer with
    /// `read_committed` sees the partitions.
    pub async fn list_stable_offsets(&self, wanted: &ByPartition<OffsetSpec>) -> FoundOffsets {
        list_offsets(&self.cluster, wanted, READ_COMMITTED).await
    }
}

/// Finds an offset of each partition, with one request to each leader. Retries after retriable
/// errors until `default.api.timeout.ms` is over.
pub(crate) async fn list_offsets(
    cluster: &Cluster,
    wanted: &ByPartition<OffsetSpec>,
    isolation_level: i8,
) -> FoundOffsets {
    ask(cluster, wanted, isolation_level, true).await
}

/// Like [`list_offsets`], without retries.
pub(crate) async fn try_list_offsets(
    cluster: &Cluster,
    wanted: &ByPartition<OffsetSpec>,
    isolation_level: i8,
) -> FoundOffsets {
    ask(cluster, wanted, isolation_level, false).await
}

async fn ask(
    cluster: &Cluster,
    wanted: &ByPartition<OffsetSpec>,
    isolation_level: i8,
    may_retry: bool,
) -> FoundOffsets {
    let timeout_ms = cluster.config().request_timeout.as_millis();
    let timeout_ms = timeout_ms.try_into().unwrap_or(i32::MAX);
    let question = Question {
        what: "find offsets",
        wanted,
        ask: |partitions: &[(&crate::TopicPartition, &OffsetSpec)]| ListOffsetsRequest {
            isolation_level,
            ..request(partitions, timeout_ms)
        },
        read: found,
    };
    if may_retry {
        question.put(cluster).await
    } else {
        question.try_put(cluster).await
    }
}

fn request(
    partitions: &[(&crate::TopicPartition, &OffsetSpec)],
    timeout_ms: i32,
) -> ListOffsetsRequest {
    let each = partitions
        .iter()
        .map(|(crate::TopicPartition { topic, partition }, spec)| {
            let wanted = ListOffsetsPartition {
                partition_index: *partition,
                timestamp: spec.timestamp(),
                ..Default::default()
            };
            (topic, wanted)
        });
    let topics = by_topic(each).map(|(name, partitions)| ListOffsetsTopic {
        name: name.to_string(),
        partitions,
    });
    ListOffsetsRequest {
        topics: topics.collect(),
        timeout_ms,
        ..Default::default()
    }
}

fn found(answer: ListOffsetsResponse) -> FoundOffsets {
    let topics = answer.topics.into_iter().flat_map(|topic| {
        let name = Arc::<str>::from(topic.name);
        topic.partitions.into_iter().map(move |found| {
            let partition = crate::TopicPartition::new(Arc::clone(&name), found.partition_index);
            let outcome = read(partition.to_string(), &found);
            (partition, outcome)
        })
    });
    topics.collect()
}

fn read(what: String, found: &ListOffsetsPartitionResponse) -> Result<FoundOffset, Error> {
    Error::check(what, found.error_code, None)?;
    Ok(FoundOffset {
        offset: (0 <= found.offset).then_some(found.offset),
        timestamp: (0 <= found.timestamp).then_some(found.timestamp),
        leader_epoch: LeaderEpoch::from_wire(found.leader_epoch),
    })
}

impl OffsetSpec {
    /// The first offset that is not yet in tiered storage (KIP-1023); absent if the topic is not
    /// tiered. It is a constant, because a new variant would break each `match` on this enum.
    pub const EARLIEST_PENDING_UPLOAD: Self = Self::Timestamp(EARLIEST_PENDING_UPLOAD_TIMESTAMP);

    /// The timestamp value that encodes this spec in the protocol.
    const fn timestamp(self) -> i64 {
        match self {
            Self::Earliest => EARLIEST_TIMESTAMP,
            Self::Latest => LATEST_TIMESTAMP,
            Self::MaxTimestamp => MAX_TIMESTAMP,
            Self::EarliestLocal => EARLIEST_LOCAL_TIMESTAMP,
            Self::LatestTiered => LATEST_TIERED_TIMESTAMP,
            Self::Timestamp(ms) => ms,
        }
    }
}
