//! AlterPartition: another broker reports which replicas are in sync, or which records are gone.

use odradek_metadata::loss::PartitionReports;
use odradek_protocol::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};

use crate::api::{context::RequestContext, error_code};

/// Changes the partitions, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: PartitionReports,
) -> AlterPartitionResponse {
    let metadata = &ctx.services.metadata;
    let altered = if request.losses.is_empty() && request.log_starts.is_empty() {
        let request = AlterPartitionRequest {
            broker_id: request.broker_id,
            broker_epoch: request.broker_epoch,
            topics: request.topics,
        };
        metadata.alter_partitions(request).await
    } else {
        let committed = metadata.commit_reports(request).await;
        committed.map(|()| AlterPartitionResponse::default())
    };
    altered.unwrap_or_else(|error| AlterPartitionResponse {
        error_code: error_code::of_change(&error).code,
        ..Default::default()
    })
}
