//! OffsetForLeaderEpoch: where a leader epoch ends in this leader's log (KIP-101, KIP-320).
//!
//! A follower uses it to learn where to truncate its log. A consumer uses it to learn whether its
//! position was truncated. The response needs no disk access.

use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::offset_for_leader_epoch::{
        EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
        OffsetForLeaderPartition, OffsetForLeaderTopicResult,
    },
};
use odradek_replication::Purpose;

use crate::{
    api::{context::RequestContext, error_code},
    fetch::checks::stale_epoch,
};

/// Answers each partition, in the order of the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            epoch_end(ctx, &topic.topic, asked).unwrap_or_else(|error_code| EpochEndOffset {
                error_code,
                partition: asked.partition,
                ..Default::default()
            })
        });
        OffsetForLeaderTopicResult {
            partitions: partitions.collect(),
            topic: topic.topic,
        }
    });
    OffsetForLeaderEpochResponse {
        throttle_time_ms: 0,
        topics: topics.collect(),
    }
}

fn epoch_end(
    ctx: &RequestContext,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> Result<EpochEndOffset, ErrorCode> {
    let partition = ctx
        .services
        .replicas
        .partition(topic, asked.partition)
        .map_err(error_code::of_partition)?;
    if let Some(code) = stale_epoch(
        &partition,
        LeaderEpoch::from_wire(asked.current_leader_epoch),
    ) {
        return Err(code);
    }
    let epoch = LeaderEpoch::from_wire(asked.leader_epoch);
    let view = partition.view();
    let end = partition.state(|state| {
        let end = epoch.and_then(|epoch| state.end_of_epoch(epoch, view));
        let offset = end.map_or(i64::MAX, |end| end.end_offset);
        state.serves(Purpose::EpochEnd(offset)).map(|_| end)
    });
    // As for a fetch, every client refreshes its metadata, and asks again.
    let end = end.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
    Ok(EpochEndOffset {
        error_code: ErrorCode::None,
        partition: asked.partition,
        leader_epoch: LeaderEpoch::to_wire(end.map(|end| end.epoch)),
        end_offset: end.map_or(-1, |end| end.end_offset),
    })
}
