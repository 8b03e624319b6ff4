//! Sends records directly while a producer has a [backlog](odradek_replication::backlog).
//!
//! That applies to all partitions of this broker. A follower appends a response only after its
//! downloads, so one direct partition beside relayed ones would hardly be faster.

use odradek_protocol::{quota::QuotaKind, records::BatchHeader};
use odradek_replication::{backlog::Arrival, relay::Bypass};
use tokio::time::Instant;

use crate::{api::context::RequestContext, replica::Partition};

/// Call this before a batch with `acks=all` is enqueued.
pub(super) fn watch_backlog(ctx: &RequestContext, partition: &Partition, header: &BatchHeader) {
    let (is_relayed, backlog) = (partition.is_relayed(), &ctx.connection.backlog);
    if !is_relayed && backlog.get().is_none() {
        return;
    }
    // The direct path would not help a producer that waits for its quota.
    if ctx
        .meter
        .as_ref()
        .is_some_and(|it| it.is_exceeded(QuotaKind::Produce))
    {
        return;
    }
    let services = &ctx.services;
    let Some(limits) = services.replicas.outbox().backlog else {
        return;
    };
    let (timestamp_ms, now_ms, now) = (
        header.max_timestamp,
        services.clock.now_ms(),
        Instant::now(),
    );
    let (has_begun, is_too_long) = {
        let mut backlog = backlog.get_or_init(Box::default).lock();
        (
            backlog.note(
                Arrival {
                    timestamp_ms,
                    now_ms,
                    is_relayed,
                },
                limits,
                now,
            ),
            backlog.is_too_long(now),
        )
    };
    if has_begun && let Some(left_out) = services.relay.slow_producers.permit() {
        tracing::warn!(
            peer = %ctx.connection.peer,
            client_id = ctx.client_id,
            topic = %partition.topic(),
            "a producer cannot keep up with the relay, so all records go directly{left_out}"
        );
    }
    if is_too_long && is_relayed {
        services
            .replicas
            .outbox()
            .pause(Bypass::Backlog, now + services.config.relay.wait);
    }
}
