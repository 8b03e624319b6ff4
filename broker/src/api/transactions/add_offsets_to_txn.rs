//! AddOffsetsToTxn: a client of the older transaction protocol is about to commit a group's offsets
//! in its transaction. The transaction then writes to the group's partition of
//! `__consumer_offsets`.

use odradek_coordinator::{connection_order::OldConnection, transaction::ProducerIdentity};
use odradek_protocol::{
    ErrorCode,
    messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
};

use crate::{
    api::{
        context::RequestContext,
        error_code::{self, FencedFrom},
    },
    coordinator::{Coordinator, transaction::Protocol},
    diagnostics::error_chain::ErrorChain,
};

/// Adds the group's partition of `__consumer_offsets` to the transaction.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> Result<AddOffsetsToTxnResponse, OldConnection> {
    Ok(AddOffsetsToTxnResponse {
        error_code: add(ctx, &request).await?,
        ..Default::default()
    })
}

async fn add(
    ctx: &RequestContext,
    request: &AddOffsetsToTxnRequest,
) -> Result<ErrorCode, OldConnection> {
    let services = &ctx.services;
    if let Err(error) = services.coordinator.ensure_offsets_topic().await {
        tracing::warn!(error = %ErrorChain(&error), "cannot create the offsets topic");
        return Ok(ErrorCode::CoordinatorNotAvailable);
    }
    let image = services.metadata.image();
    let Some(partition) = Coordinator::partition_of(&image, &request.group_id) else {
        return Ok(ErrorCode::CoordinatorNotAvailable);
    };
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let id = &request.transactional_id;
    let protocol = Protocol::Older(ctx.connection.order());
    let added = services
        .transactions
        .add_partitions(id, producer, &[partition], protocol)
        .await;
    error_code::of_transaction_or_close(ctx.api_version, FencedFrom(2), &added)
}
