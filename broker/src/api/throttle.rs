//! Charges each request to its client's quotas. [`crate::quota`] tracks the usage.
//!
//! A response tells the client how long to wait, and the connection is muted for that time
//! (KIP-219). Only a share fetch waits in the broker.

use std::{future::poll_fn, sync::Arc};

use odradek_metadata::{
    MetadataImage,
    decide::{
        Refusal, create_partitions::Growth, create_topics::NewTopic, delete_topics::TopicReference,
    },
};
use odradek_protocol::{
    ApiKey, ErrorCode,
    quota::QuotaKind::{self, ControllerMutation},
};
use odradek_storage::read::LogSlice;
use tokio::time::{Instant, sleep_until};

use super::{Answer, CloseConnection, Request, context::RequestContext};
use crate::{metadata::request::ChangeError, quota::Meter};

/// Starts a request with `start`, and counts its time and its produced bytes. If the client has a
/// quota, `start` finds a meter in the context.
pub(super) fn metered(
    mut ctx: RequestContext,
    request: &Request,
    start: impl FnOnce(RequestContext) -> Result<Answer, CloseConnection>,
) -> Result<Answer, CloseConnection> {
    let Some(meter) = meter(&ctx, request) else {
        return start(ctx);
    };
    ctx.meter = Some(Arc::clone(&meter));
    if request.api() == ApiKey::Produce {
        // Charge before the append, so that the requests behind this one do not start.
        meter.charge(QuotaKind::Produce, request.frame.len() as f64);
        meter.enforce(QuotaKind::Produce);
    }
    if meter.burst(QuotaKind::Request).is_none() {
        return start(ctx);
    }
    // The time of a request is known only when its response is encoded. So each response reports
    // the wait that the earlier requests have caused.
    meter.enforce(QuotaKind::Request);
    let mut answer = timed(&meter, || start(ctx))?;
    Ok(Box::pin(poll_fn(move |context| {
        timed(&meter, || answer.as_mut().poll(context))
    })))
}

/// The client's quota meter. Brokers are exempt, and so are the handshake requests that come before
/// the client is identified.
fn meter(ctx: &RequestContext, request: &Request) -> Option<Arc<Meter>> {
    let connection = &ctx.connection;
    if request.is_handshake() || connection.broker.get().is_some() {
        return None;
    }
    let user = connection.principal().name();
    let client_id = ctx.client_id.as_deref().unwrap_or_default();
    ctx.services.quotas.meter(user, client_id, &connection.mute)
}

/// Counts the time of `work` in percent of a second, the unit of `request_percentage`.
fn timed<T>(meter: &Meter, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = work();
    meter.charge(QuotaKind::Request, 100.0 * began.elapsed().as_secs_f64());
    result
}

/// Limits a fetch to the client's burst. Returns false if the fetch must get no records.
///
/// A connection is throttled after it has received its records. While the quota is exceeded, a
/// fetch that has not waited for that throttle time gets nothing. Otherwise a client could avoid
/// the wait by reconnecting or by pipelining. No fetch is served while the excess is more than the
/// longest throttle time covers. Otherwise each additional connection would raise the client's
/// rate.
pub(super) fn may_fetch(ctx: &RequestContext, bytes_max: &mut i32) -> bool {
    let Some(meter) = &ctx.meter else { return true };
    let Some(burst) = meter.burst(QuotaKind::Fetch) else {
        return true;
    };
    *bytes_max = (*bytes_max).min(burst as i32);
    let mut paid_at = ctx.connection.fetch_paid_at.lock();
    let has_waited = paid_at.is_some_and(|paid_at| paid_at <= Instant::now());
    let has_paid = has_waited && !meter.is_far_exceeded(QuotaKind::Fetch);
    if has_paid || !meter.is_exceeded(QuotaKind::Fetch) {
        return true;
    }
    *paid_at = Some(Instant::now() + meter.enforce(QuotaKind::Fetch));
    false
}

/// Counts the records that a fetch returns.
pub(super) fn after_fetch(ctx: &RequestContext, records: &[LogSlice]) {
    if let Some(meter) = &ctx.meter {
        let bytes = records.iter().map(|slice| f64::from(slice.len)).sum();
        meter.charge(QuotaKind::Fetch, bytes);
        let paid_at = Instant::now() + meter.enforce(QuotaKind::Fetch);
        *ctx.connection.fetch_paid_at.lock() = Some(paid_at);
    }
}

/// Like [`may_fetch`], for a share fetch. It waits for its turn before it locks records, until
/// `deadline`. A muted connection could not acknowledge them before their locks expire.
pub(super) async fn may_lock(ctx: &RequestContext, bytes_max: &mut i32, deadline: Instant) -> bool {
    let Some(meter) = &ctx.meter else { return true };
    let Some(burst) = meter.burst(QuotaKind::Fetch) else {
        return true;
    };
    *bytes_max = (*bytes_max).min(burst as i32);
    let paid_at = &ctx.connection.fetch_paid_at;
    if meter.is_exceeded(QuotaKind::Fetch) {
        let first_turn = || Instant::now() + meter.throttle(QuotaKind::Fetch);
        let turn = *paid_at.lock().get_or_insert_with(first_turn);
        sleep_until(turn.min(deadline)).await;
        if deadline < turn {
            return false;
        }
    }
    *paid_at.lock() = None;
    !meter.is_far_exceeded(QuotaKind::Fetch)
}

/// Counts the records that a share fetch has locked.
pub(super) fn after_lock(ctx: &RequestContext, bytes: u64) {
    if let Some(meter) = &ctx.meter {
        meter.charge(QuotaKind::Fetch, bytes as f64);
    }
}

/// The part of a request that creates or deletes partitions of one topic.
pub(super) trait Mutation {
    /// How many partitions are created or deleted, if the controller agrees.
    fn partitions(&self, image: &MetadataImage, default_partitions: i32) -> usize;
}

/// How mutations are treated while `controller_mutation_rate` is exceeded (KIP-599).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Excess {
    /// The request changes nothing, and costs nothing.
    Ignore,
    /// The mutations are made, and the client waits afterwards.
    Accept,
    /// From this version of the API on, the mutations fail with `ThrottlingQuotaExceeded`. Older
    /// clients do not know the error, and are treated as with [`Excess::Accept`].
    RefuseFrom(i16),
}

impl Excess {
    /// Returns `self`, or [`Excess::Ignore`] if the request only validates.
    pub(super) const fn unless(self, validate_only: bool) -> Self {
        if validate_only { Self::Ignore } else { self }
    }
}

/// Passes the topics that the client's quota allows to `change`, and returns one result for each
/// of `topics`. A topic that the controller refuses costs nothing.
pub(super) async fn mutate<T, U, F>(
    ctx: &RequestContext,
    excess: Excess,
    topics: Vec<T>,
    change: impl FnOnce(Vec<T>) -> F,
) -> Result<Vec<Result<U, Refusal>>, ChangeError>
where
    T: Mutation,
    F: Future<Output = Result<Vec<Result<U, Refusal>>, ChangeError>>,
{
    let Some(meter) = ctx.meter.as_ref().filter(|_| excess != Excess::Ignore) else {
        return change(topics).await;
    };
    let may_refuse = matches!(excess, Excess::RefuseFrom(version) if version <= ctx.api_version);
    let image = ctx.services.metadata.image();
    let mut admitted = Vec::new();
    let mut costs = Vec::new();
    for topic in topics {
        let cost = topic.partitions(&image, ctx.services.config.topics.partitions) as f64;
        if may_refuse && 0.0 < cost && meter.is_exceeded(ControllerMutation) {
            costs.push(None);
        } else {
            // Charge in advance, so that other connections of the client cannot use the same
            // tokens.
            meter.charge(ControllerMutation, cost);
            costs.push(Some(cost));
            admitted.push(topic);
        }
    }
    let refund = |cost: f64| meter.charge(ControllerMutation, -cost);
    let changed = change(admitted).await;
    let changed = changed.inspect_err(|_| refund(costs.iter().flatten().sum()))?;
    let mut changed = changed.into_iter();
    let results = costs.iter().filter_map(|cost| match cost {
        Some(cost) => Some(changed.next()?.inspect_err(|_| refund(*cost))),
        None => Some(Err(Refusal::new(
            ErrorCode::ThrottlingQuotaExceeded,
            "The quota controller_mutation_rate is exceeded.",
        ))),
    });
    let results = results.collect();
    if !may_refuse || costs.contains(&None) {
        meter.enforce(ControllerMutation);
    }
    Ok(results)
}

impl Mutation for NewTopic {
    fn partitions(&self, image: &MetadataImage, default_partitions: i32) -> usize {
        match self.partitions {
            _ if image.topic(&self.name).is_some() => 0,
            _ if !self.assignments.is_empty() => self.assignments.len(),
            -1 => usize::try_from(default_partitions).unwrap_or(0),
            wanted => usize::try_from(wanted).unwrap_or(0),
        }
    }
}

impl Mutation for Growth {
    fn partitions(&self, image: &MetadataImage, _: i32) -> usize {
        let wanted = usize::try_from(self.partitions).unwrap_or(0);
        let topic = image.topic(&self.topic);
        topic.map_or(0, |topic| wanted.saturating_sub(topic.partitions.len()))
    }
}

impl Mutation for TopicReference {
    fn partitions(&self, image: &MetadataImage, _: i32) -> usize {
        let topic = match self {
            Self::Name(name) => image.topic(name),
            Self::Id(id) => image.topic_by_id(*id),
        };
        topic.map_or(0, |topic| topic.partitions.len())
    }
}
