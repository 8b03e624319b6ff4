//! Sends single Fetch, ListOffsets and OffsetForLeaderEpoch requests for one partition to its
//! leader in a mirror's source cluster. The checks outside the main fetch loop use it.
//!
//! **Invariant:** each request has the same `current_leader_epoch`, so all responses are about the
//! same log.

use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode,
    messages::{
        fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData},
        list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
};
use tokio::time::Instant;

use super::{context::Context, problem::Problem, session::SourcePartition};

/// The last version of Fetch with the names of topics.
pub(super) const BY_NAME_VERSION: i16 = 12;

/// The error for a response that lacks the partition or its offset.
const LEFT_OUT: Problem = Problem::Refused(ErrorCode::UnknownServerError);

/// The `isolation_level` of a fetch.
#[derive(Debug, Clone, Copy)]
pub(super) enum Isolation {
    Uncommitted = 0,
    Committed = 1,
}

/// One source partition, at its leader in the leader epoch `epoch`.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    pub(super) context: &'a Context,
    pub(super) connection: &'a Connection,
    pub(super) name: &'a SourcePartition,
    pub(super) epoch: i32,
}

impl Reader<'_> {
    /// Fetches without a session and without waiting. The first batch may have any size.
    pub(super) async fn fetch(
        &self,
        fetch_offset: i64,
        max_bytes: i32,
        isolation: Isolation,
    ) -> Result<PartitionData, Problem> {
        let request = FetchRequest {
            max_bytes,
            isolation_level: isolation as i8,
            is_mirror: matches!(isolation, Isolation::Uncommitted),
            topics: vec![FetchTopic {
                topic: self.name.topic.to_string(),
                topic_id: self.name.topic_id,
                partitions: vec![FetchPartition {
                    partition: self.name.index,
                    current_leader_epoch: self.epoch,
                    fetch_offset,
                    partition_max_bytes: max_bytes,
                    ..FetchPartition::default()
                }],
            }],
            ..FetchRequest::default()
        };
        loop {
            let asked_at = Instant::now();
            let response = self
                .connection
                .call_up_to(version_max(self.name), &request)
                .await;
            let response = response.map_err(Problem::of_source)?;
            Problem::check(response.error_code)?;
            let data = response
                .responses
                .into_iter()
                .flat_map(|it| it.partitions)
                .next();
            let bytes = data.as_ref().map_or(0, |it| it.records.len());
            // A quota empties the response. The connection delays the next request.
            if 0 < bytes || response.throttle_time_ms <= 0 {
                self.context.throttle.lock().spend(bytes, asked_at);
                let data = data.ok_or(LEFT_OUT)?;
                if 0 <= data.preferred_read_replica {
                    return Err(Problem::Withheld(fetch_offset));
                }
                return Problem::check(data.error_code).map(|()| data);
            }
        }
    }

    /// ListOffsets for `EARLIEST_TIMESTAMP` or `LATEST_TIMESTAMP`.
    pub(super) async fn offset(&self, timestamp: i64) -> Result<i64, Problem> {
        let request = ListOffsetsRequest {
            topics: vec![ListOffsetsTopic {
                name: self.name.topic.to_string(),
                partitions: vec![ListOffsetsPartition {
                    partition_index: self.name.index,
                    current_leader_epoch: self.epoch,
                    timestamp,
                }],
            }],
            ..ListOffsetsRequest::default()
        };
        let response = self
            .connection
            .call(&request)
            .await
            .map_err(Problem::of_source)?;
        let found = response.topics.iter().flat_map(|it| &it.partitions).next();
        let found = found.ok_or(LEFT_OUT)?;
        Problem::check(found.error_code)?;
        (0 <= found.offset).then_some(found.offset).ok_or(LEFT_OUT)
    }

    /// The highest epoch of the log that is not above `leader_epoch`, and its end. Both are -1 if
    /// the source does not know.
    pub(super) async fn end_of_epoch(&self, leader_epoch: i32) -> Result<(i32, i64), Problem> {
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: vec![OffsetForLeaderTopic {
                topic: self.name.topic.to_string(),
                partitions: vec![OffsetForLeaderPartition {
                    partition: self.name.index,
                    current_leader_epoch: self.epoch,
                    leader_epoch,
                }],
            }],
        };
        let response = self
            .connection
            .call(&request)
            .await
            .map_err(Problem::of_source)?;
        let found = response.topics.iter().flat_map(|it| &it.partitions).next();
        let found = found.ok_or(LEFT_OUT)?;
        Problem::check(found.error_code).map(|()| (found.leader_epoch, found.end_offset))
    }
}

/// The highest version of Fetch that can name this partition.
pub(super) const fn version_max(name: &SourcePartition) -> i16 {
    if name.topic_id.is_nil() {
        BY_NAME_VERSION
    } else {
        i16::MAX
    }
}
