//! Watches the Produce requests of a connection that writes to relayed topics, and sends its
//! partitions directly while it is [saturated](odradek_replication::saturation).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use odradek_protocol::{messages::produce::ProduceRequest, quota::QuotaKind};
use odradek_replication::saturation::{Batches, Saturation};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{api::context::RequestContext, replica::Partition};

/// With smaller batches, a longer `linger.ms` helps more than a larger `batch.size`.
const SMALL_BATCH_BYTES: usize = 8 << 10;

/// See the module's documentation. It sees only requests that get an answer.
#[derive(Clone, Copy)]
pub(super) struct RelayObserver<'a> {
    ctx: &'a RequestContext,
    saturation: &'a Mutex<Saturation>,
}

impl<'a> RelayObserver<'a> {
    /// `None` unless the connection has written to a relayed topic.
    pub(super) fn of(ctx: &'a RequestContext) -> Option<Self> {
        let saturation = ctx.connection.saturation.get()?;
        Some(Self { ctx, saturation })
    }

    /// The observer of a batch for `partition`, which the connection keeps from now on.
    pub(super) fn of_batch(ctx: &'a RequestContext, partition: &Partition) -> Option<Self> {
        (partition.is_relayed() && ctx.services.config.relay.watches_saturation).then(|| Self {
            ctx,
            saturation: ctx.connection.saturation.get_or_init(Box::default),
        })
    }

    /// Call this first for each request.
    pub(super) fn note_request(self, request: &ProduceRequest) {
        let services = &self.ctx.services;
        let now = Instant::now();
        let batches = batches_of(request);
        let mut saturation = self.saturation.lock();
        if saturation.requested(&batches, 2 * services.config.relay.pause(), now)
            && let Some(until) = saturation.direct_until(now)
        {
            let is_small = batches.values().all(|it| *it < SMALL_BATCH_BYTES);
            let setting = if is_small { "linger.ms" } else { "batch.size" };
            let client_id = self.ctx.client_id.as_deref().unwrap_or_default();
            let report = &services.relay.report;
            report.note_saturated(client_id, setting, until);
        }
    }

    /// Call this before the batch is enqueued.
    pub(super) fn note_batch(self, partition: &Partition) {
        let now = Instant::now();
        let direct_until = self.saturation.lock().direct_until(now);
        let mut meters = self.ctx.meter.iter();
        if let Some(until) = direct_until {
            // The partition returns to the relay soon after this producer has left.
            let pause = self.ctx.services.config.relay.pause();
            partition.relay().go_directly_for(pause.min(until - now));
        } else if partition.relay().uses_bucket()
            && !meters.any(|it| it.is_exceeded(QuotaKind::Produce))
        {
            self.saturation.lock().relayed(now);
        }
    }

    /// Call this last for each request. It delays the answers that are probes.
    pub(super) async fn note_answer(self) {
        let delay = self.saturation.lock().answering(Instant::now());
        if !delay.is_zero() {
            Box::pin(sleep(delay)).await;
        }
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
