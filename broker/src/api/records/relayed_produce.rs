//! The two cases in which a produce must care about the relay: a producer that falls behind, and
//! `acks=1` just before a planned election.

use odradek_protocol::records::BatchHeader;
use odradek_replication::backlog::Arrival;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout_at},
};

use crate::{
    api::context::RequestContext, metadata::hand_over::NOTICE_TIME_MAX, replica::Partition,
};

/// Call this before a batch with `acks=all` is enqueued.
pub(super) fn watch_backlog(ctx: &RequestContext, partition: &Partition, header: &BatchHeader) {
    let (is_relayed, backlog) = (partition.is_relayed(), &ctx.connection.backlog);
    if !is_relayed && backlog.get().is_none() {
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
            "a producer cannot keep up with the relay, so its records go directly{left_out}"
        );
    }
    if is_too_long && is_relayed {
        partition.update(|it| it.send_directly_until(now + services.config.relay.wait));
    }
}

/// Holds the answer for `acks=1` briefly. Returns `false` if the leader was replaced before the
/// commit: the producer must then send the records again.
pub(super) async fn outlasts_hand_over(
    committed: oneshot::Receiver<()>,
    deadline: Instant,
) -> bool {
    let until = deadline.min(Instant::now() + NOTICE_TIME_MAX);
    !matches!(timeout_at(until, committed).await, Ok(Err(_)))
}
