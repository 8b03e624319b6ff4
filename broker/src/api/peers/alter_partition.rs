//! AlterPartition: a partition leader on another broker reports which replicas are in sync.

use odradek_protocol::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};

use crate::api::{context::RequestContext, error_code};

/// Changes the in-sync sets, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AlterPartitionRequest,
) -> AlterPartitionResponse {
    let altered = ctx.services.metadata.alter_partitions(request).await;
    altered.unwrap_or_else(|error| AlterPartitionResponse {
        error_code: error_code::of_change(&error).code,
        ..Default::default()
    })
}
