//! ConsumerGroupHeartbeat and ShareGroupHeartbeat: a member joins, stays in or leaves its group.

use odradek_coordinator::consumer_group::{Heartbeat, JOIN, Kind, from_wire, to_wire};
use odradek_protocol::{
    messages::{
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse},
        share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    },
    uuid_text,
};

use super::mirror_gate;
use crate::api::{authorize, context::RequestContext, error_code};

/// From this version on, a consumer chooses its member id (KIP-1082).
const OWN_ID_FROM: i16 = 1;

/// Handles the heartbeat of a member of a consumer group.
pub(in crate::api) async fn of_consumer(
    ctx: &RequestContext,
    mut request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    if ctx.api_version < OWN_ID_FROM && request.member_epoch == JOIN && request.member_id.is_empty()
    {
        request.member_id = uuid_text::encode(ctx.services.random.uuid());
    }
    let heartbeat = Heartbeat {
        member_id: request.member_id.into(),
        epoch: request.member_epoch,
        instance_id: request.instance_id,
        rack_id: request.rack_id,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|ms| 0 <= *ms),
        topics: request.subscribed_topic_names,
        pattern: request.subscribed_topic_regex,
        assignor: request.server_assignor,
        owned: request.topic_partitions.as_deref().map(from_wire),
        ..Heartbeat::default()
    };
    answer(ctx, &request.group_id, Kind::Consumer, heartbeat).await
}

/// Handles the heartbeat of a member of a share group.
pub(in crate::api) async fn of_share_consumer(
    ctx: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    let heartbeat = Heartbeat {
        member_id: request.member_id.into(),
        epoch: request.member_epoch,
        rack_id: request.rack_id,
        topics: request.subscribed_topic_names,
        ..Heartbeat::default()
    };
    let response = answer(ctx, &request.group_id, Kind::Share, heartbeat).await;
    ctx.services
        .share_offsets()
        .create_missing(&request.group_id);
    ShareGroupHeartbeatResponse {
        error_code: response.error_code,
        error_message: response.error_message,
        member_id: response.member_id,
        member_epoch: response.member_epoch,
        heartbeat_interval_ms: response.heartbeat_interval_ms,
        assignment: response.assignment,
        ..Default::default()
    }
}

async fn answer(
    ctx: &RequestContext,
    group: &str,
    kind: Kind,
    mut heartbeat: Heartbeat,
) -> ConsumerGroupHeartbeatResponse {
    heartbeat.connection = ctx.connection.id;
    heartbeat.client_id = ctx.client_id.clone().unwrap_or_default();
    heartbeat.client_host = format!("/{}", ctx.connection.peer.ip());
    let member_id = heartbeat.member_id.to_string();
    let coordinator = &ctx.services.coordinator;
    let rights = || authorize::visible_topics(ctx);
    let answered = async {
        mirror_gate::heartbeat(ctx, group, &heartbeat).await?;
        coordinator
            .consumer_group_heartbeat(group, kind, heartbeat, rights)
            .await
    };
    match answered.await {
        Ok(answer) => ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id),
            member_epoch: answer.epoch,
            heartbeat_interval_ms: answer.interval.as_millis() as i32,
            assignment: answer.assignment.as_ref().map(to_wire),
            ..Default::default()
        },
        Err(error) => ConsumerGroupHeartbeatResponse {
            error_code: error_code::of_group(&error),
            error_message: Some(error.to_string()),
            ..Default::default()
        },
    }
}
