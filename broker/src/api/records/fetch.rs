//! Fetch: checks the request, looks for new data, waits if there is too little, and responds with
//! file ranges.
//!
//! Consumers and followers use the same code path. They differ in how far they may read. Only a
//! connection that has identified its broker may fetch as a follower, because a follower's fetch
//! offset commits records.

use std::{sync::Arc, time::Duration, vec::Drain};

use odradek_protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Records,
    messages::{
        fetch::{
            AbortedTransaction, Compacted, EpochEndOffset, FetchRequest, FetchResponse, FetchTopic,
            FetchableTopicResponse, PartitionData,
        },
        relay_fetch::RelayFetchResponse,
    },
};
use odradek_replication::relay::Offer;
use odradek_storage::read::LogSlice;
use tokio::{sync::Notify, time::Instant};

use super::leader_hint::LeaderHints;
use crate::{
    api::{context::RequestContext, error_code},
    disk::DiskPool,
    fetch::{
        SessionCache, SessionId,
        nearest::Nearest,
        pass::{Limits, MayRead, Pass},
        reading::{Reader, Reading},
        relayed,
        scratch::PartitionRead,
        session::Session,
        subscription::{PartitionKey, TopicKey, Wanted},
    },
    replica::{FollowerIdentity, Partition, Replicas},
    telemetry::traffic::Cause,
};

/// From this version on, topics are named by id (KIP-516).
const TOPIC_IDS_FROM: i16 = 13;

/// From this version on, clients understand leader hints in the response (KIP-951).
const LEADER_HINTS_FROM: i16 = 16;

/// The parts of the broker that a fetch uses.
#[derive(Clone, Copy)]
pub(crate) struct FetchParts<'a> {
    pub(crate) replicas: &'a Replicas,
    pub(crate) sessions: &'a SessionCache,
    pub(crate) disk: &'a DiskPool,
    pub(crate) now_ms: i64,
    /// `fetch.max.bytes`.
    pub(crate) response_bytes_max: i32,
    /// Decides which replicas may serve a consumer.
    pub(crate) nearest: &'a Nearest,
    /// Whether consumers may read from followers, and so wait for the followers' high watermarks.
    pub(crate) is_rack_aware: bool,
    pub(crate) may_read: MayRead<'a>,
    /// Ends the wait for records early.
    pub(crate) end_poll: &'a Notify,
    /// Is told the bytes of each partition with records in the response.
    pub(crate) count: &'a (dyn Fn(&Partition, &Offer, u64) + Sync),
}

/// A response, the slices that fill its gaps in order, and the references for a relayed follower.
pub(crate) type Fetched = (
    FetchResponse,
    Vec<LogSlice>,
    Option<Box<RelayFetchResponse>>,
);

/// Handles a fetch.
///
/// Cancellation safe: the session keeps unsent changes for the client's next request.
pub(crate) async fn handle(
    ctx: &RequestContext,
    request: FetchRequest,
    may_read: MayRead<'_>,
) -> Fetched {
    let services = &ctx.services;
    let reader = reader(ctx, &request);
    let nearest = nearest(ctx, &request);
    let rack = request.rack_id.clone();
    let count_partition = |partition: &Partition, offer: &Offer, bytes| {
        let cause = match reader {
            Ok(Reader::Follower(_) | Reader::Scrub) => Cause::Replication,
            _ => Cause::Consumer,
        };
        ctx.count_distance(partition.traffic(), cause, &rack, bytes);
        if let Offer::Direct(reason) = offer {
            services.relay.report.count_direct(*reason, bytes);
        }
    };
    let parts = FetchParts {
        count: &count_partition,
        replicas: &services.replicas,
        sessions: &services.fetch_sessions,
        disk: &services.disk,
        now_ms: services.clock.monotonic_ms(),
        response_bytes_max: services.config.fetch.response_bytes_max,
        nearest: &nearest,
        is_rack_aware: services.config.replication.is_rack_aware,
        may_read,
        end_poll: &ctx.connection.end_poll,
    };
    let by_topic_id = TOPIC_IDS_FROM <= ctx.api_version;
    let (mut response, slices, relayed) = answer(parts, by_topic_id, reader, request).await;
    if LEADER_HINTS_FROM <= ctx.api_version {
        add_leader_hints(ctx, &mut response);
    }
    count(ctx, reader, &response, &slices);
    (response, slices, relayed)
}

/// Returns the kind of reader. Fails if the peer claims to be a follower but has not identified
/// itself as that broker.
fn reader(ctx: &RequestContext, request: &FetchRequest) -> Result<Reader, ErrorCode> {
    let claimed = request.replica_id.max(request.replica_state.replica_id);
    let Some(broker) = BrokerId::from_wire(claimed) else {
        return Ok(match request.isolation_level {
            _ if ctx.is_scrub(request) => Reader::Scrub,
            1 => Reader::ReadCommitted,
            _ if request.is_mirror => Reader::Mirror,
            _ => Reader::ReadUncommitted,
        });
    };
    let peer = ctx.connection.broker.get();
    if peer.is_none_or(|peer| peer.node_id != broker) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    Ok(Reader::Follower(FollowerIdentity {
        broker,
        broker_epoch: u64::try_from(request.replica_state.replica_epoch).ok(),
    }))
}

/// Decides which replicas may serve a consumer.
fn nearest(ctx: &RequestContext, request: &FetchRequest) -> Nearest {
    let config = &ctx.services.config;
    let mut nearest = Nearest::default();
    if request.rack_id.is_empty() {
        nearest.reads_followers = ctx.is_scrub(request);
        return nearest;
    }
    if config.replication.is_rack_aware {
        let image = ctx.services.metadata.image();
        let listener = &ctx.connection.listener;
        nearest = Nearest::new(&image, config.node_id, &request.rack_id, listener);
    }
    // The selector of the leader has sent the consumer here, even if this broker has none yet.
    nearest.reads_followers = true;
    let lost = ctx.services.replicas.lost_leaders.lost().into_iter();
    nearest.lost_leaders = lost.map(|(leader, _)| leader).collect();
    nearest
}

/// Adds the current leader to each partition for which the client asked the wrong broker or used an
/// old leader epoch.
fn add_leader_hints(ctx: &RequestContext, response: &mut FetchResponse) {
    let mut hints = None;
    for topic in &mut response.responses {
        for partition in &mut topic.partitions {
            if matches!(
                partition.error_code,
                ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
            ) {
                let hints = hints.get_or_insert_with(|| LeaderHints::new(ctx));
                let index = partition.partition_index;
                partition.current_leader = hints.leader_by_id(topic.topic_id, index);
            }
        }
    }
    response.node_endpoints = hints.map_or_default(LeaderHints::into_endpoints);
}

/// Handles a fetch from `reader`. If `reader` is an error, every partition in the response gets
/// that error.
pub(crate) async fn answer(
    parts: FetchParts<'_>,
    by_topic_id: bool,
    reader: Result<Reader, ErrorCode>,
    request: FetchRequest,
) -> Fetched {
    let follower = match reader {
        Ok(Reader::Follower(follower)) => Some(follower.broker),
        _ => None,
    };
    let FetchRequest {
        session_id,
        session_epoch,
        ..
    } = request;
    let sessions = parts.sessions;
    let opened = sessions.open(
        SessionId(session_id),
        session_epoch,
        by_topic_id,
        follower,
        parts.now_ms,
    );
    let session = match opened {
        Ok(session) => session,
        Err(error_code) => return refused(error_code),
    };
    let resolve = |key: &PartitionKey| {
        let is_consumer = !matches!(reader?, Reader::Follower(_));
        let wants_leader = !(is_consumer && parts.nearest.reads_followers);
        find(parts.replicas, key, wants_leader)
    };
    let deadline = Instant::now() + wait_max(&request);
    let followed = subscribe(&session, by_topic_id, &request);
    let session_id = if sessions.keep(&session, followed) {
        session.id
    } else {
        0
    };
    if let (Some(follower), 0, 0) = (follower, followed, session.id) {
        // An empty fetch without a session asks to end the wait of this follower's other fetches.
        sessions.hurry(follower);
    }
    let limits = limits(parts, reader, &request);
    let asking = limits.reader;
    // Free the request now: it may be large, and the wait may be long.
    drop(request);
    let mut pass = Pass::new(&session, limits);
    pass.look(&resolve, parts.may_read, parts.disk).await;
    let waiting = sessions.wait();
    while 0 < followed && !pass.is_enough() && !session.take_hurry() {
        let has_changed = tokio::select! {
            biased; // Records first.
            has_changed = pass.wait(deadline) => has_changed,
            () = parts.end_poll.notified() => false,
        };
        if !has_changed {
            break;
        }
        pass.look(&resolve, parts.may_read, parts.disk).await;
    }
    drop(waiting);
    if pass.mark_rest_of_object() {
        pass.look(&resolve, parts.may_read, parts.disk).await;
    }
    respond(parts, session_id, pass.answer(), asking)
}

fn refused(error_code: ErrorCode) -> Fetched {
    let response = FetchResponse {
        error_code,
        ..Default::default()
    };
    (response, Vec::new(), None)
}

/// Applies the request's added, changed and forgotten partitions to the session. Returns the number
/// of partitions in the session.
fn subscribe(session: &Session, by_topic_id: bool, request: &FetchRequest) -> usize {
    let mut subscription = session.subscription.lock();
    for topic in &request.forgotten_topics_data {
        let name = topic_key(by_topic_id, &topic.topic, topic.topic_id);
        for &index in &topic.partitions {
            subscription.forget(&PartitionKey {
                topic: name.clone(),
                index,
            });
        }
    }
    for topic in &request.topics {
        let name = topic_key(by_topic_id, &topic.topic, topic.topic_id);
        for (index, wanted) in wanted(topic) {
            subscription.want(
                PartitionKey {
                    topic: name.clone(),
                    index,
                },
                wanted,
            );
        }
    }
    subscription.len()
}

fn count(
    ctx: &RequestContext,
    reader: Result<Reader, ErrorCode>,
    response: &FetchResponse,
    slices: &[LogSlice],
) {
    let metrics = &ctx.services.metrics;
    let bytes = slices.iter().map(|slice| u64::from(slice.len)).sum();
    if let Ok(Reader::Follower(_)) = reader {
        metrics.replication_bytes_out.inc_by(bytes);
        return;
    }
    for traffic in ctx.traffic() {
        traffic.count_fetched(bytes);
    }
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    if partitions.any(|partition| partition.error_code.is_error()) {
        metrics.fetch_requests_failed.inc();
    }
}

fn find(
    replicas: &Replicas,
    key: &PartitionKey,
    wants_leader: bool,
) -> Result<Arc<Partition>, ErrorCode> {
    let found = match &key.topic {
        TopicKey::Name(name) if wants_leader => replicas.partition(name, key.index),
        TopicKey::Name(name) => replicas.replica(name, key.index),
        TopicKey::Id(id) if wants_leader => replicas.partition_by_id(*id, key.index),
        TopicKey::Id(id) => replicas.replica_by_id(*id, key.index),
    };
    found.map_err(error_code::of_partition)
}

fn topic_key(by_topic_id: bool, name: &str, id: uuid::Uuid) -> TopicKey {
    if by_topic_id {
        TopicKey::Id(id)
    } else {
        TopicKey::Name(name.into())
    }
}

fn wanted(topic: &FetchTopic) -> impl Iterator<Item = (i32, Wanted)> {
    topic.partitions.iter().map(|asked| {
        let wanted = Wanted {
            fetch_offset: asked.fetch_offset,
            log_start: asked.log_start_offset,
            max_bytes: u32::try_from(asked.partition_max_bytes).unwrap_or(0),
            current_leader_epoch: LeaderEpoch::from_wire(asked.current_leader_epoch),
            last_fetched_epoch: LeaderEpoch::from_wire(asked.last_fetched_epoch),
        };
        (asked.partition, wanted)
    })
}

fn wait_max(request: &FetchRequest) -> Duration {
    Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0))
}

fn limits<'a>(
    parts: FetchParts<'a>,
    reader: Result<Reader, ErrorCode>,
    request: &FetchRequest,
) -> Limits<'a> {
    let bytes_max = request.max_bytes.min(parts.response_bytes_max);
    let bytes_max = u32::try_from(bytes_max).unwrap_or(0);
    Limits {
        bytes_min: u32::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
        bytes_max,
        reader: reader.unwrap_or(Reader::ReadUncommitted),
        nearest: parts.nearest,
        high_watermark_lingers: !parts.is_rack_aware,
        takes_chunks: matches!(reader, Ok(Reader::Follower(_))) && !request.rack_id.is_empty(),
    }
}

fn respond(
    parts: FetchParts<'_>,
    session_id: i32,
    results: Drain<'_, PartitionRead>,
    reader: Reader,
) -> Fetched {
    let mut slices = Vec::new();
    let relayed = relayed::fields(results.as_slice()).map(Box::new);
    // Only followers are throttled here. Our followers apply this time only to the throttled
    // partitions.
    let held_back = results
        .as_slice()
        .iter()
        .map(|results| results.reading.held_back)
        .max();
    let throttle_time_ms = held_back.unwrap_or_default().as_millis() as i32;
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    let mut current: Option<TopicKey> = None;
    for PartitionRead { candidate, reading } in results {
        let topic = &candidate.key.topic;
        if current.as_ref() != Some(topic) {
            responses.push(topic_response(topic));
            current = Some(topic.clone());
        }
        let partition = partition_data(candidate.key.index, &reading, reader);
        if let (Ok(source), Some(slice)) = (&candidate.partition, &reading.slice) {
            (parts.count)(source, &reading.offer, slice.len.into());
            if !matches!(reader, Reader::Follower(_)) {
                source.count_fetched(slice.len.into());
            }
        }
        slices.extend(reading.slice);
        if let Some(response) = responses.last_mut() {
            response.partitions.push(partition);
        }
    }
    (
        FetchResponse {
            throttle_time_ms,
            session_id,
            responses,
            ..Default::default()
        },
        slices,
        relayed,
    )
}

fn topic_response(topic: &TopicKey) -> FetchableTopicResponse {
    match topic {
        TopicKey::Name(name) => FetchableTopicResponse {
            topic: name.to_string(),
            ..Default::default()
        },
        TopicKey::Id(topic_id) => FetchableTopicResponse {
            topic_id: *topic_id,
            ..Default::default()
        },
    }
}

fn partition_data(index: i32, reading: &Reading, reader: Reader) -> PartitionData {
    let diverging_epoch = reading
        .diverging
        .map_or_else(EpochEndOffset::default, |end| EpochEndOffset {
            epoch: end.epoch.0,
            end_offset: end.end_offset,
        });
    PartitionData {
        partition_index: index,
        error_code: reading.error,
        high_watermark: reading.high_watermark,
        last_stable_offset: reading.last_stable,
        log_start_offset: reading.log_start,
        diverging_epoch,
        aborted_transactions: (reader == Reader::ReadCommitted).then(|| {
            let aborted = reading.aborted.iter();
            let told = aborted.map(|it| AbortedTransaction {
                producer_id: it.producer_id,
                first_offset: it.first_offset,
            });
            told.collect()
        }),
        preferred_read_replica: BrokerId::to_wire(reading.nearer),
        first_batch_epoch: reading.first_batch_epoch.map_or(-1, |epoch| epoch.0),
        is_verified: reading.is_verified,
        history_state: reading.history_state.clone(),
        records: reading
            .slice
            .as_ref()
            .map_or(Records::Empty, |slice| Records::Gap(slice.len)),
        compacted: match reader {
            Reader::Follower(_) | Reader::Scrub | Reader::Mirror => compacted(reading),
            Reader::ReadCommitted | Reader::ReadUncommitted => Compacted::default(),
        },
        ..Default::default()
    }
}

fn compacted(reading: &Reading) -> Compacted {
    let purge_point = reading.purge_point.unwrap_or_default();
    Compacted {
        purge_offset: purge_point.offset,
        purge_id: purge_point.id,
        first_epoch: LeaderEpoch::to_wire(reading.first_epoch),
    }
}
