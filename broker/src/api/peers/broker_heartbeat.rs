//! BrokerHeartbeat: another broker reports that it is alive.

use odradek_protocol::messages::broker_heartbeat::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse,
};

use crate::{
    api::{context::RequestContext, error_code},
    liveness::{disks, heartbeats, times},
};

/// Records the heartbeat, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: BrokerHeartbeatRequest,
) -> BrokerHeartbeatResponse {
    let beat = heartbeats::from_wire(&request);
    let services = &ctx.services;
    match services.observer.heartbeat(beat).await {
        Ok((standing, news)) => BrokerHeartbeatResponse {
            disks: news.reports.into_iter().map(disks::to_wire).collect(),
            relieved_at_offset: news.relieved_at.cast_signed(),
            is_caught_up: !standing.is_fenced,
            is_fenced: standing.is_fenced,
            should_shut_down: standing.may_stop,
            times: times::exchange(
                &services.clock,
                services.identity.node_id,
                &services.metadata.image(),
                &request,
            ),
            ..Default::default()
        },
        Err(error) => BrokerHeartbeatResponse {
            error_code: error_code::of_heartbeat(&error),
            ..Default::default()
        },
    }
}
