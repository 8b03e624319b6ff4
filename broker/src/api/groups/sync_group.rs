//! SyncGroup: waits until the group's leader has sent the assignments.

use bytes::Bytes;
use odradek_coordinator::group::{RequestId, SyncRequest};
use odradek_protocol::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};

use crate::api::{context::RequestContext, error_code};

/// Passes the leader's assignments to the group, and responds with this member's assignment.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let group = request.group_id;
    let assignments = request.assignments.into_iter();
    let request = SyncRequest {
        // The coordinator assigns the real request id.
        id: RequestId(0),
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id,
        protocol_type: request.protocol_type,
        protocol: request.protocol_name,
        assignments: assignments
            // Copy the bytes: the group stores them, and slices would keep the whole frame in
            // memory.
            .map(|one| (one.member_id, Bytes::copy_from_slice(&one.assignment)))
            .collect(),
    };
    match ctx.services.coordinator.sync(&group, request).await {
        Ok(synced) => SyncGroupResponse {
            protocol_type: Some(synced.protocol_type),
            protocol_name: Some(synced.protocol),
            assignment: synced.assignment,
            ..Default::default()
        },
        Err(error) => SyncGroupResponse {
            error_code: error_code::of_group(&error),
            ..Default::default()
        },
    }
}
