//! DeleteRecords: advances log start offsets.
//!
//! All partitions of a request are one job on the disk pool, and share one durable checkpoint.
//! Followers learn the new log start offset with their next fetch. The response is sent when every
//! live replica has deleted the records, or when the request times out.
//!
//! The new starts are first committed in the metadata, so that no later leader brings the records
//! back. No request goes to the bucket.

use std::{sync::Arc, time::Duration};

use odradek_metadata::{log_start::LogStartChange, topic_name};
use odradek_protocol::{
    ErrorCode,
    messages::delete_records::{
        DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
        DeleteRecordsResponse, DeleteRecordsTopicResult, TO_HIGH_WATERMARK,
    },
};
use tokio::time::{Instant, timeout_at};

use crate::{
    api::{context::RequestContext, error_code},
    fetch::interest::Interest,
    replica::{DeleteBelow, DeleteRecordsError, Partition, WatcherKey},
};

/// The least time for the commit of new log starts, also if the request has no time to wait.
const COMMIT_TIME_MIN: Duration = Duration::from_secs(5);

/// A partition, and the offset below which its records are deleted.
type Deletion = (Arc<Partition>, i64);

/// Deletes records. The response has a result for each partition, in the order of the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout;
    let mut deletions = Vec::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut prepared = Vec::with_capacity(topic.partitions.len());
        for asked in topic.partitions {
            let deletion = prepare(ctx, &topic.name, &asked);
            let admitted = deletion.map(|deletion| deletions.push(deletion));
            prepared.push((asked.partition_index, admitted));
        }
        topics.push((topic.name, prepared));
    }
    note(ctx, &deletions);
    let mut outcomes = delete(ctx, deletions, deadline).await.into_iter();
    let mut outcome_of = |admitted: Result<(), ErrorCode>| {
        admitted?;
        let closed = || Err(error_code::of_delete_records(&DeleteRecordsError::Closed));
        outcomes.next().unwrap_or_else(closed)
    };
    let topics = topics
        .into_iter()
        .map(|(name, prepared)| DeleteRecordsTopicResult {
            name,
            partitions: prepared
                .into_iter()
                .map(|(index, admitted)| result(index, outcome_of(admitted)))
                .collect(),
        });
    DeleteRecordsResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Notes the topics that lose records. This comes first, because a deletion also takes effect if
/// the request times out or the client disconnects.
fn note(ctx: &RequestContext, deletions: &[Deletion]) {
    let effective = deletions
        .iter()
        .filter(|(it, offset)| it.log_start() < *offset);
    let topics = effective.map(|(it, _)| Arc::clone(it.topic()));
    let now_ms = ctx.services.clock.now_ms();
    ctx.services.metrics.record_deletions.note(topics, now_ms);
}

/// Returns the low watermark of each partition.
async fn delete(
    ctx: &RequestContext,
    mut deletions: Vec<Deletion>,
    deadline: Instant,
) -> Vec<Result<i64, ErrorCode>> {
    let replicas = Arc::clone(&ctx.services.replicas);
    let tier = &ctx.services.tier;
    let all = deletions.clone();
    let raised = timeout_at(
        deadline.max(Instant::now() + COMMIT_TIME_MIN),
        commit_starts(ctx, &all),
    )
    .await;
    let raised = raised.unwrap_or_else(|_| vec![Err(ErrorCode::RequestTimedOut); all.len()]);
    let mut results = raised.iter();
    deletions.retain(|_| results.next().is_some_and(Result::is_ok));
    let local = deletions
        .into_iter()
        .map(|(it, offset)| (it, DeleteBelow::Offset(offset)));
    let local: Vec<_> = local.collect();
    let delete = move || replicas.delete_records(&local);
    // The pool loses a job only when the broker stops.
    let mut outcomes = ctx
        .services
        .disk
        .run(delete)
        .await
        .unwrap_or_default()
        .into_iter();
    let mut dropped = Vec::with_capacity(all.len());
    for (deletion, raised) in all.iter().zip(raised) {
        let finish = async {
            raised?;
            let outcome = outcomes.next().unwrap_or(Err(DeleteRecordsError::Closed));
            let log_start = outcome.map_err(|error| error_code::of_delete_records(&error))?;
            // The topic may have become tiered meanwhile.
            tier.raise_starts(std::slice::from_ref(deletion))
                .await
                .remove(0)?;
            let low = everywhere(&deletion.0, log_start, deadline).await?;
            Ok(low.min(deletion.0.log_start()))
        };
        dropped.push(finish.await);
    }
    dropped
}

/// Commits the log starts: in the pointer of a tiered partition, and in every partition's record.
async fn commit_starts(ctx: &RequestContext, deletions: &[Deletion]) -> Vec<Result<(), ErrorCode>> {
    let metadata = &ctx.services.metadata;
    let tiered = ctx.services.tier.raise_starts(deletions).await;
    let is_committed = |change: &LogStartChange| {
        let image = metadata.image();
        let topic = image.topic_by_id(change.topic_id);
        let partition = topic.and_then(|it| it.partition(change.partition));
        change.start.offset == 0 || partition.is_some_and(|it| it.log_start.covers(&change.start))
    };
    let propose = |((partition, offset), tiered): (&Deletion, Result<(), ErrorCode>)| {
        tiered?;
        let change = partition.propose_start(*offset);
        change.ok_or(ErrorCode::NotLeaderOrFollower)
    };
    let proposed: Vec<_> = deletions.iter().zip(tiered).map(propose).collect();
    let lacking = proposed.iter().flatten().filter(|it| !is_committed(it));
    let lacking: Vec<_> = lacking.cloned().collect();
    if !lacking.is_empty() {
        // The image shows which changes were committed.
        let _ = metadata.raise_log_starts(lacking).await;
    }
    let result = |change: Result<LogStartChange, ErrorCode>| {
        let is_committed = is_committed(&change?);
        is_committed
            .then_some(())
            .ok_or(ErrorCode::NotLeaderOrFollower)
    };
    proposed.into_iter().map(result).collect()
}

/// Waits until the log of every live replica starts at `log_start` or later. Returns the low
/// watermark: their lowest log start offset.
async fn everywhere(
    partition: &Arc<Partition>,
    log_start: i64,
    deadline: Instant,
) -> Result<i64, ErrorCode> {
    // In a tiered partition, every replica takes the start from the metadata.
    if partition
        .tier()
        .pointer()
        .is_some_and(|it| it.owns_log_start() && log_start <= it.start)
    {
        return Ok(log_start);
    }
    let news = Arc::new(Interest::default());
    let _watching = Watching {
        partition,
        key: partition.watch(Arc::clone(&news) as _, 0),
    };
    let dropped = async {
        loop {
            match partition.low_watermark() {
                _ if partition.is_deleted() => return Err(ErrorCode::UnknownTopicOrPartition),
                None => return Err(ErrorCode::NotLeaderOrFollower),
                Some(low) if log_start <= low => return Ok(low),
                Some(_) => {}
            }
            news.changed().await;
        }
    };
    let dropped = timeout_at(deadline, dropped).await;
    dropped.unwrap_or(Err(ErrorCode::RequestTimedOut))
}

/// Stops watching the partition when dropped, because the client may disconnect during the wait.
struct Watching<'a> {
    partition: &'a Partition,
    key: WatcherKey,
}

impl Drop for Watching<'_> {
    fn drop(&mut self) {
        self.partition.unwatch(self.key);
    }
}

fn prepare(
    ctx: &RequestContext,
    topic: &str,
    asked: &DeleteRecordsPartition,
) -> Result<Deletion, ErrorCode> {
    let partition = ctx
        .services
        .replicas
        .partition(topic, asked.partition_index)
        .map_err(error_code::of_partition)?;
    // Clients may not delete records from the broker's internal topics.
    if topic_name::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let below = match asked.offset {
        TO_HIGH_WATERMARK => DeleteBelow::HighWatermark,
        offset => DeleteBelow::Offset(offset),
    };
    let offset = partition.check_deletion(below);
    Ok((
        partition,
        offset.map_err(|error| error_code::of_delete_records(&error))?,
    ))
}

fn result(partition_index: i32, outcome: Result<i64, ErrorCode>) -> DeleteRecordsPartitionResult {
    let (low_watermark, error_code) = match outcome {
        Ok(log_start) => (log_start, ErrorCode::None),
        Err(code) => (-1, code),
    };
    DeleteRecordsPartitionResult {
        partition_index,
        low_watermark,
        error_code,
    }
}
