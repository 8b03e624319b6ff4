//! Sends the partitions of a [saturated](odradek_replication::saturation) connection directly.

use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    time::Duration,
};

use bytes::Bytes;
use odradek_protocol::{messages::produce::ProduceRequest, quota::QuotaKind};
use odradek_replication::saturation::Batches;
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
    let batches = batches_of(request);
    let mut saturation = saturation.lock();
    if saturation.requested(&batches, 2 * ctx.services.config.relay.pause(), now)
        && let Some(until) = saturation.direct_until(now)
    {
        let is_small = batches.values().all(|it| *it < SMALL_BATCH_BYTES);
        let setting = if is_small { "linger.ms" } else { "batch.size" };
        let client_id = ctx.client_id.as_deref().unwrap_or_default();
        relay.report.note_saturated(client_id, setting, until);
    }
}

fn batches_of(request: &ProduceRequest) -> Batches {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let mut batches = Batches::new();
    for topic in &request.topic_data {
        let of_topic = hasher.hash_one((&topic.name, topic.topic_id));
        for partition in &topic.partition_data {
            let key = of_topic.wrapping_add_signed(partition.index.into());
            batches.insert(key, partition.records.as_ref().map_or(0, Bytes::len));
        }
    }
    batches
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
