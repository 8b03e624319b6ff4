//! ShareFetch: updates the session, stores its acknowledgements, and then acquires records. The
//! response has file ranges, like that of Fetch.
//!
//! Records are acquired last, so that no lock is held while the acknowledgements are stored.

use std::{sync::Arc, time::Duration};

use odradek_coordinator::share_partition::acquire::Room;
use odradek_protocol::{
    Records,
    messages::share_fetch::{
        PartitionData, ShareFetchRequest, ShareFetchResponse, ShareFetchableTopicResponse,
    },
};
use odradek_storage::read::LogSlice;
use tokio::time::{Instant, sleep_until};

use super::share_request::{Acknowledgements, Caller, describe, leader};
use crate::{
    api::{context::RequestContext, records::leader_hint::LeaderHints, throttle},
    coordinator::share_state::{SharePartitionId, wire::by_topic},
    share::{
        error::ShareError,
        requests::{Results, Wanted},
        seat::Delivery,
        session::{CLOSE, Member, OPEN, PAUSE, Session},
    },
    telemetry::traffic::{Cause, Distance},
};

/// The values of `share_acquire_mode` (KIP-1206).
const WHOLE_BATCHES: i8 = 0;
const EXACT: i8 = 1;

/// The longest pause before a session is refused. Clients ask again at once.
const REFUSAL_PAUSE_MAX: Duration = Duration::from_millis(500);

/// The slices fill the gaps of the response, in order.
type Answer = (ShareFetchResponse, Vec<LogSlice>);

/// The response has the partitions of the request, and those with records or an error.
pub(in crate::api) async fn handle(ctx: &RequestContext, request: ShareFetchRequest) -> Answer {
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    if let (PAUSE, Some(peer)) = (request.share_session_epoch, ctx.connection.broker.get()) {
        let [group, id] = [request.group_id, request.member_id].map(Option::unwrap_or_default);
        let paused = ctx
            .services
            .queues
            .pause((group.into(), id), peer.node_id, wait);
        let response = ShareFetchResponse {
            error_code: paused.code(),
            ..Default::default()
        };
        return (response, Vec::new());
    }
    let began = Instant::now();
    let error = match serve(ctx, request, began + wait).await {
        Ok(answer) => return answer,
        Err(error) => error,
    };
    if error == ShareError::SessionLimit {
        sleep_until(began + wait.min(REFUSAL_PAUSE_MAX)).await;
    }
    let (error_code, error_message) = describe(Some(error));
    (
        ShareFetchResponse {
            error_code,
            error_message,
            ..Default::default()
        },
        Vec::new(),
    )
}

async fn serve(
    ctx: &RequestContext,
    mut request: ShareFetchRequest,
    deadline: Instant,
) -> Result<Answer, ShareError> {
    let caller = Caller::admit(ctx, request.group_id.take(), request.member_id.take())?;
    let mut asked = Acknowledgements::new();
    for topic in std::mem::take(&mut request.topics) {
        for it in topic.partitions {
            let id = SharePartitionId {
                topic_id: topic.topic_id,
                partition: it.partition_index,
            };
            asked
                .entry(id)
                .or_default()
                .extend(it.acknowledgement_batches);
        }
    }
    check(&request, &asked).map_err(ShareError::Malformed)?;
    let session = session(ctx, &caller.member, &request, &asked)?;
    let limits = Limits {
        records: request.max_records,
        bytes_min: request.min_bytes,
        is_exact: request.share_acquire_mode == EXACT,
    };
    let bytes_max = request.max_bytes;
    let is_renewal = request.is_renew_ack;
    // Free the request now: it may be large, and the wait may be long.
    drop(request);
    let acknowledged = caller.acknowledge(&session, asked, is_renewal).await;
    let mut bytes = bytes_max.min(ctx.services.config.fetch.response_bytes_max);
    if limits.records <= 0 || !throttle::may_lock(ctx, &mut bytes, deadline).await {
        return Ok(respond(ctx, &caller, acknowledged, Results::new()));
    }
    let wanted = limits.wanted(bytes, deadline);
    let services = &ctx.services;
    let may_read = |id| caller.rights.check(id);
    let fetched = services.queues.fetch(&session, wanted, may_read).await;
    count_distance(ctx, &fetched);
    let (response, slices) = respond(ctx, &caller, acknowledged, fetched);
    let bytes = slices.iter().map(|it| u64::from(it.len)).sum();
    throttle::after_lock(ctx, bytes);
    for traffic in ctx.traffic() {
        traffic.count_fetched(bytes);
    }
    Ok((response, slices))
}

fn count_distance(ctx: &RequestContext, fetched: &Results<Delivery>) {
    if ctx.services.config.rack.is_none() || ctx.distance("") == Distance::SameRack {
        return;
    }
    let replicas = &ctx.services.replicas;
    for (id, delivery) in fetched {
        if let Ok(delivery) = delivery
            && let Ok(partition) = replicas.partition_by_id(id.topic_id, id.partition)
        {
            let bytes = delivery.slices.iter().map(|it| u64::from(it.len)).sum();
            ctx.count_distance(partition.traffic(), Cause::Consumer, "", bytes);
        }
    }
}

fn check(request: &ShareFetchRequest, asked: &Acknowledgements) -> Result<(), &'static str> {
    let limits = [
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ];
    if request.is_renew_ack && limits != [0; 4] {
        Err("a fetch that renews locks must not ask for records")
    } else if ![WHOLE_BATCHES, EXACT].contains(&request.share_acquire_mode) {
        Err("the acquire mode is unknown")
    } else if request.share_session_epoch == OPEN && asked.values().any(|it| !it.is_empty()) {
        Err("the first request of a session cannot acknowledge records")
    } else {
        Ok(())
    }
}

fn session(
    ctx: &RequestContext,
    member: &Member,
    request: &ShareFetchRequest,
    asked: &Acknowledgements,
) -> Result<Arc<Session>, ShareError> {
    let sessions = &ctx.services.queues.sessions;
    let connection = &ctx.connection;
    let owner = connection
        .share_sessions
        .get_or_init(|| sessions.owner(connection.id));
    let session = match request.share_session_epoch {
        OPEN => sessions.open(member, owner)?,
        epoch => sessions.resume(member, epoch)?,
    };
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        let id = |&partition| SharePartitionId {
            topic_id: topic.topic_id,
            partition,
        };
        topic.partitions.iter().map(id)
    });
    let updated = session.update(asked.keys().copied(), forgotten);
    updated.inspect_err(|_| drop(sessions.resume(member, CLOSE)))?;
    Ok(session)
}

/// The limits in a request, other than its most bytes.
struct Limits {
    records: i32,
    bytes_min: i32,
    is_exact: bool,
}

impl Limits {
    fn wanted(&self, bytes_max: i32, deadline: Instant) -> Wanted {
        let bytes = |count| u32::try_from(count).unwrap_or(0);
        let room = Room::new(self.records.into(), bytes(bytes_max), self.is_exact);
        Wanted {
            room,
            bytes_min: bytes(self.bytes_min).min(room.bytes),
            deadline,
        }
    }
}

fn respond(
    ctx: &RequestContext,
    caller: &Caller<'_>,
    mut acknowledged: Results<()>,
    mut fetched: Results<Delivery>,
) -> Answer {
    for id in fetched.keys() {
        acknowledged.entry(*id).or_insert(Ok(()));
    }
    let mut hints = LeaderHints::new(ctx);
    let mut all_slices = Vec::new();
    let topics = by_topic(acknowledged, |id, acknowledged| {
        let fetched = fetched.remove(&id).transpose();
        let (error_code, error_message) = describe(fetched.as_ref().err().copied());
        let (acknowledge_error_code, acknowledge_error_message) = describe(acknowledged.err());
        let Delivery { acquired, slices } = fetched.ok().flatten().unwrap_or_default();
        let records = match slices.iter().map(|it| it.len).sum() {
            0 => Records::Empty,
            bytes => Records::Gap(bytes),
        };
        all_slices.extend(slices);
        PartitionData {
            partition_index: id.partition,
            error_code,
            error_message,
            acknowledge_error_code,
            acknowledge_error_message,
            current_leader: leader(&mut hints, id, &[error_code, acknowledge_error_code]),
            records,
            acquired_records: acquired,
        }
    });
    let topics = topics.map(|(topic_id, partitions)| ShareFetchableTopicResponse {
        topic_id,
        partitions,
    });
    let response = ShareFetchResponse {
        acquisition_lock_timeout_ms: caller.lock_ms(),
        responses: topics.collect(),
        node_endpoints: hints.into_endpoints(),
        ..Default::default()
    };
    (response, all_slices)
}
