//! The requests of a redrive.
//!
//! It uses neither `Consumer` nor `Producer`: it must name topics by id, never create one, keep
//! header names that are not UTF-8, and limit the memory for a decompressed batch.

use bytes::Bytes;
use odradek_protocol::{
    ErrorCode, Records,
    messages::{
        fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic},
        produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData},
    },
    request::Request,
};

use crate::{
    Admin, Error, TopicPartition,
    admin::{
        leaders::Question,
        offsets::{ByPartition, OffsetSpec},
    },
    cluster::image::Topic,
};

const FETCH_BYTES: i32 = 1 << 20;

/// Only tiered records make a fetch wait.
const FETCH_WAIT_MS: i32 = 500;

pub(super) async fn topic(admin: &Admin, name: &str) -> Result<Topic, Error> {
    only(name, admin.describe_topics(&[name.to_owned()]).await?)
}

/// One offset for each partition, in order.
pub(super) async fn offsets(
    admin: &Admin,
    topic: &Topic,
    spec: OffsetSpec,
) -> Result<Vec<i64>, Error> {
    let wanted = topic
        .partitions
        .keys()
        .map(|it| (partition_of(topic, *it), spec));
    let found = admin.list_offsets(&wanted.collect()).await;
    found
        .into_values()
        .map(|it| Ok(it?.offset.unwrap_or(0)))
        .collect()
}

/// Fetches at least one batch. `offset` must be below the end of the partition.
pub(super) async fn fetch(
    admin: &Admin,
    topic: &Topic,
    partition: i32,
    offset: i64,
) -> Result<Bytes, Error> {
    let request = FetchRequest {
        max_wait_ms: FETCH_WAIT_MS,
        min_bytes: 1,
        topics: vec![FetchTopic {
            topic: topic.name.to_string(),
            topic_id: topic.id,
            partitions: vec![FetchPartition {
                partition,
                fetch_offset: offset,
                partition_max_bytes: FETCH_BYTES,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    let read = |mut answer: FetchResponse| {
        let data = answer.responses.pop()?.partitions.pop()?;
        match data.records {
            Records::Inline(batches) => Some((data.error_code, batches)),
            _ => data
                .error_code
                .is_error()
                .then(|| (data.error_code, Bytes::new())),
        }
    };
    ask_leader(admin, "read", partition_of(topic, partition), request, read).await
}

/// Returns when the ISR has the batch.
pub(super) async fn produce(
    admin: &Admin,
    topic: &Topic,
    index: i32,
    batch: Bytes,
) -> Result<(), Error> {
    let request = ProduceRequest {
        transactional_id: None,
        acks: -1,
        timeout_ms: admin.timeout_ms(),
        topic_data: vec![TopicProduceData {
            name: topic.name.to_string(),
            topic_id: topic.id,
            partition_data: vec![PartitionProduceData {
                index,
                records: Some(batch),
            }],
        }],
    };
    let read = |mut answer: ProduceResponse| {
        Some((
            answer
                .responses
                .pop()?
                .partition_responses
                .pop()?
                .error_code,
            (),
        ))
    };
    ask_leader(admin, "write to", partition_of(topic, index), request, read).await
}

/// Retries after a retriable error, and if `read` finds no result.
async fn ask_leader<R: Request + Clone, T>(
    admin: &Admin,
    verb: &str,
    partition: TopicPartition,
    request: R,
    read: impl Fn(R::Response) -> Option<(ErrorCode, T)>,
) -> Result<T, Error> {
    let what = &format!("{verb} {partition}");
    let question = Question {
        what,
        wanted: &ByPartition::from([(partition.clone(), request)]),
        ask: |asked: &[(&TopicPartition, &R)]| asked[0].1.clone(),
        read: |answer: R::Response| {
            let check = |(code, value)| Error::check(what.as_str(), code, None).map(|()| value);
            ByPartition::from_iter(read(answer).map(|it| (partition.clone(), check(it))))
        },
    };
    only(what, Box::pin(question.put(&admin.cluster)).await)
}

pub(super) fn partition_of(topic: &Topic, index: i32) -> TopicPartition {
    TopicPartition::new(topic.name.clone(), index)
}

/// The result of a request about one item.
pub(super) fn only<K, T>(
    what: &str,
    results: impl IntoIterator<Item = (K, Result<T, Error>)>,
) -> Result<T, Error> {
    results
        .into_iter()
        .next()
        .ok_or_else(|| Error::Incomplete(what.to_owned()))?
        .1
}
