//! ListOffsets: offsets by timestamp, and the start and end offsets of partitions.
//!
//! All lookups of a request are one job on the disk pool. Results are limited to the high
//! watermark, or to the last stable offset under `read_committed` (KIP-98). A new leader does not
//! report this limit until it has caught up with its predecessor (KIP-207). Otherwise offsets could
//! go backwards.
//!
//! A search by time then continues in the bucket, if the partition has remote segments there.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use hashbrown::HashSet;
use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::list_offsets::{
        EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
        LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition,
        ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
        ListOffsetsTopicResponse, MAX_TIMESTAMP,
    },
};
use odradek_replication::{Purpose, Unserved};
use odradek_storage::error::ReadError;
use odradek_storage::timestamps::{TimestampOffset, TimestampQuery};

use crate::{
    api::{context::RequestContext, error_code},
    diagnostics::error_chain::ErrorChain,
    fetch::checks::stale_epoch,
    replica::Partition,
    tier::Tier,
};

/// From this version on, clients know the retriable error `OffsetNotAvailable` (KIP-207).
const OFFSET_NOT_AVAILABLE_FROM: i16 = 5;

/// The time for a search in the bucket, if the request names none. It is Kafka's default for
/// `remote.list.offsets.request.timeout.ms`.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(30);

/// The meaning of a timestamp in a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Query {
    Log(TimestampQuery),
    /// The last offset that is tiered.
    LatestTiered,
    /// The first offset that is not tiered yet.
    EarliestPendingUpload,
}

/// An offset, or the answer that there is none.
type Found = Result<Option<TimestampOffset>, ErrorCode>;

/// Returns the offset up to which the client may see a partition.
type VisibleEnd = fn(&Partition) -> i64;

/// Answers each partition, in the order of the request.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let visible_end: VisibleEnd = if request.isolation_level == 1 {
        Partition::last_stable
    } else {
        Partition::high_watermark
    };
    let mut seen = HashSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut lookups = Vec::with_capacity(topic.partitions.len());
        for asked in topic.partitions {
            let first = seen.insert((topic.name.clone(), asked.partition_index));
            let prepared = if first {
                prepare(ctx, &topic.name, &asked, visible_end)
            } else {
                Err(ErrorCode::InvalidRequest)
            };
            lookups.push((asked.partition_index, prepared));
        }
        topics.push((topic.name, lookups));
    }
    let lookups = topics.iter().flat_map(|(_, lookups)| lookups);
    let mut lookups = lookups.filter_map(|(_, it)| it.as_ref().ok());
    let is_in_memory = !lookups.any(|it| {
        use TimestampQuery::{AtOrAfter, MaxTimestamp};
        matches!(it.query, Query::Log(AtOrAfter(_) | MaxTimestamp))
    });
    let find_all = move || {
        let lookups = topics.iter_mut().flat_map(|(_, lookups)| lookups);
        lookups
            .filter_map(|(_, it)| it.as_mut().ok())
            .for_each(Lookup::find_local);
        topics
    };
    // The pool loses a job only when the broker stops, and then no client gets the response.
    let finding = ctx.services.disk.run_request(is_in_memory, find_all);
    let topics = finding.await.unwrap_or_default();
    let time_max = u64::try_from(request.timeout_ms).ok().filter(|it| 0 < *it);
    let time_max = time_max.map_or(SEARCH_TIME_MAX, Duration::from_millis);
    let answer = |(name, lookups)| answer(&ctx.services.tier, name, lookups, time_max);
    ListOffsetsResponse {
        throttle_time_ms: 0,
        topics: join_all(topics.into_iter().map(answer)).await,
    }
}

/// A validated lookup in one partition.
struct Lookup {
    partition: Arc<Partition>,
    query: Query,
    /// The offset up to which the client may see the partition, and whether the leader is sure.
    end: (i64, bool),
    /// The result on this disk.
    local: Found,
    /// The error while the leader does not know the end yet.
    not_available: ErrorCode,
}

fn prepare(
    ctx: &RequestContext,
    topic: &str,
    asked: &ListOffsetsPartition,
    visible_end: VisibleEnd,
) -> Result<Lookup, ErrorCode> {
    let query = query(asked.timestamp, ctx.api_version)?;
    let partition = ctx
        .services
        .replicas
        .partition(topic, asked.partition_index)
        .map_err(error_code::of_partition)?;
    match stale_epoch(
        &partition,
        LeaderEpoch::from_wire(asked.current_leader_epoch),
    ) {
        Some(code) => Err(code),
        None => Ok(Lookup {
            // In this order: a leader that has caught up has the right end.
            end: {
                let knows_end = partition.serves(Purpose::LatestOffset).is_ok();
                (visible_end(&partition), knows_end)
            },
            partition,
            query,
            local: Ok(None),
            not_available: if OFFSET_NOT_AVAILABLE_FROM <= ctx.api_version {
                ErrorCode::OffsetNotAvailable
            } else {
                ErrorCode::LeaderNotAvailable
            },
        }),
    }
}

/// Converts a request's timestamp to a query. Some special values need a newer API version.
fn query(timestamp: i64, api_version: i16) -> Result<Query, ErrorCode> {
    match timestamp {
        0.. => Ok(Query::Log(TimestampQuery::AtOrAfter(timestamp))),
        LATEST_TIMESTAMP => Ok(Query::Log(TimestampQuery::Latest)),
        EARLIEST_TIMESTAMP => Ok(Query::Log(TimestampQuery::Earliest)),
        MAX_TIMESTAMP if 7 <= api_version => Ok(Query::Log(TimestampQuery::MaxTimestamp)),
        EARLIEST_LOCAL_TIMESTAMP if 8 <= api_version => {
            Ok(Query::Log(TimestampQuery::EarliestLocal))
        }
        LATEST_TIERED_TIMESTAMP if 9 <= api_version => Ok(Query::LatestTiered),
        EARLIEST_PENDING_UPLOAD_TIMESTAMP if 11 <= api_version => Ok(Query::EarliestPendingUpload),
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

/// Completes the lookups of one topic.
async fn answer(
    tier: &Tier,
    name: String,
    lookups: Vec<(i32, Result<Lookup, ErrorCode>)>,
    time_max: Duration,
) -> ListOffsetsTopicResponse {
    let each = lookups
        .into_iter()
        .map(async |(partition_index, prepared)| {
            let (error_code, found) = match async { prepared?.finish(tier, time_max).await }.await {
                Ok(found) => (ErrorCode::None, found),
                Err(code) => (code, None),
            };
            ListOffsetsPartitionResponse {
                partition_index,
                error_code,
                timestamp: found.map_or(-1, |found| found.timestamp),
                offset: found.map_or(-1, |found| found.offset),
                leader_epoch: LeaderEpoch::to_wire(found.and_then(|found| found.leader_epoch)),
            }
        });
    ListOffsetsTopicResponse {
        partitions: join_all(each).await,
        name,
    }
}

impl Lookup {
    /// Blocks.
    fn find_local(&mut self) {
        let partition = &self.partition;
        let view = self.partition.view();
        let history = partition.tier().pointer().and_then(|it| it.history());
        let report = |error| {
            if matches!(&error, ReadError::Io(it) if it.is_bad_block()) {
                partition.scrub().met_bad_block(0);
            }
            tracing::error!(
                partition = %partition.identity(), error = %ErrorChain(&error),
                "cannot find an offset by its timestamp"
            );
            error_code::of_read(&error)
        };
        self.local = match self.query {
            Query::LatestTiered => Ok(history.map(|it| view.plain_offset(it.end - 1))),
            Query::EarliestPendingUpload if !partition.tier().is_tiered() => Ok(None),
            Query::EarliestPendingUpload => {
                let offset = history.map_or_else(|| partition.log_start(), |it| it.end);
                Ok(Some(view.plain_offset(offset)))
            }
            Query::Log(TimestampQuery::Latest) => Ok(Some(TimestampOffset {
                offset: self.end.0,
                timestamp: -1,
                leader_epoch: partition.state(|it| it.latest_epoch(self.end.0, view)),
            })),
            // On a busy partition, the newest record is seldom committed yet.
            Query::Log(TimestampQuery::MaxTimestamp) => {
                view.max_timestamp_below(self.end.0).map_err(report)
            }
            Query::Log(query) => view.offset_for_timestamp(query).map_err(report),
        };
    }

    async fn finish(self, tier: &Tier, time_max: Duration) -> Found {
        use TimestampQuery::{AtOrAfter, Earliest, Latest, MaxTimestamp};
        let (end, knows_end) = self.end;
        let lacks_start = matches!(
            self.partition.serves(Purpose::EarliestOffset),
            Err(Unserved::MissingStart | Unserved::Starting)
        );
        let is_start = |it: TimestampOffset| it.offset <= self.partition.local_start().0;
        let visible = match self.query {
            // Another replica may have a better answer.
            Query::Log(MaxTimestamp) if !knows_end => None,
            Query::Log(Earliest | AtOrAfter(_))
                if lacks_start && self.local?.is_none_or(is_start) =>
            {
                return Err(self.not_available);
            }
            Query::Log(Latest) => self.local?.filter(|_| knows_end),
            // A record is visible only after it is committed.
            Query::Log(query @ (AtOrAfter(_) | MaxTimestamp)) => {
                let found = tier.search_history(&self.partition, query, self.local?, time_max);
                found.await?.filter(|found| found.offset < end)
            }
            // A start is visible even if the log is empty.
            _ => return self.local,
        };
        if visible.is_none() && !knows_end {
            return Err(self.not_available);
        }
        Ok(visible)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_timestamps_are_understood_from_their_version_on() {
        for (timestamp, version, expected) in [
            (0, 1, Ok(Query::Log(TimestampQuery::AtOrAfter(0)))),
            (-1, 1, Ok(Query::Log(TimestampQuery::Latest))),
            (-2, 1, Ok(Query::Log(TimestampQuery::Earliest))),
            (-3, 6, Err(ErrorCode::UnsupportedVersion)),
            (-3, 7, Ok(Query::Log(TimestampQuery::MaxTimestamp))),
            (-4, 7, Err(ErrorCode::UnsupportedVersion)),
            (-4, 8, Ok(Query::Log(TimestampQuery::EarliestLocal))),
            (-5, 8, Err(ErrorCode::UnsupportedVersion)),
            (-5, 9, Ok(Query::LatestTiered)),
            (-6, 10, Err(ErrorCode::UnsupportedVersion)),
            (-6, 11, Ok(Query::EarliestPendingUpload)),
        ] {
            assert_eq!(
                query(timestamp, version),
                expected,
                "{timestamp} in version {version}"
            );
        }
    }
}
