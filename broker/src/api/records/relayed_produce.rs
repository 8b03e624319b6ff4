//! Sends the partitions of a [saturated](odradek_replication::saturation) connection directly.

use std::time::Duration;

use bytes::Bytes;
use odradek_protocol::{messages::produce::ProduceRequest, quota::QuotaKind};
use tokio::time::Instant;

use crate::{api::context::RequestContext, replica::Partition};

/// With smaller batches, a longer `linger.ms` helps more than a larger `batch.size`.
const SMALL_BATCH_BYTES: usize = 8 << 10;

/// Call this first for each request.
pub(super) fn note_request(ctx: &RequestContext, request: &ProduceRequest) {
    let Some(saturation) = ctx
        .connection
        .saturation
        .get()
        .filter(|_| request.acks != 0)
    else {
        return;
    };
    let relay = &ctx.services.relay;
    let now = Instant::now();
    let partitions = request.topic_data.iter().flat_map(|it| &it.partition_data);
    let mut batches = partitions.filter_map(|it| it.records.as_ref());
    let bytes = batches.clone().map(Bytes::len).sum();
    let mut saturation = saturation.lock();
    if saturation.requested(bytes, 2 * ctx.services.config.relay.pause(), now)
        && let Some(until) = saturation.direct_until(now)
    {
        let is_small = batches.all(|it| it.len() < SMALL_BATCH_BYTES);
        let setting = if is_small { "linger.ms" } else { "batch.size" };
        let client_id = ctx.client_id.as_deref().unwrap_or_default();
        relay.report.note_saturated(client_id, setting, until);
    }
}

/// Call this before a batch with `acks=all` is enqueued.
pub(super) fn note_batch(ctx: &RequestContext, partition: &Partition) {
    let config = &ctx.services.config.relay;
    if !partition.relay().is_relayed() || !config.watches_saturation {
        return;
    }
    let now = Instant::now();
    let saturation = ctx.connection.saturation.get_or_init(Box::default);
    let direct_until = saturation.lock().direct_until(now);
    let mut meters = ctx.meter.iter();
    if let Some(until) = direct_until {
        // The partition returns to the relay soon after this producer has left.
        partition
            .relay()
            .go_directly_for(config.pause().min(until - now));
    } else if partition.relay().uses_bucket()
        && !meters.any(|it| it.is_exceeded(QuotaKind::Produce))
    {
        saturation.lock().relayed(now);
    }
}

/// Call this last for each request that gets an answer. Returns how long the answer must wait.
pub(super) fn note_answer(ctx: &RequestContext) -> Duration {
    let saturation = ctx.connection.saturation.get();
    saturation.map_or(Duration::ZERO, |it| it.lock().answering(Instant::now()))
}
