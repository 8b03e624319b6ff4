//! InitProducerId: the id and epoch of an idempotent or transactional producer.
//!
//! Idempotence needs only an id. A producer without a transactional id gets a new id with every
//! request, and bumps its epoch itself (KIP-360). For a transactional id, the transaction
//! coordinator decides the id and epoch.

use odradek_coordinator::transaction::ProducerIdentity;
use odradek_protocol::{
    ErrorCode,
    messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
};

use crate::{
    api::{
        context::RequestContext,
        error_code::{self, FencedFrom},
    },
    diagnostics::error_chain::ErrorChain,
};

/// Means "no producer id" or "no epoch".
const NONE: i16 = -1;

/// From this version on clients know `ProducerFenced` here.
const FENCED_FROM: i16 = 4;

/// Gives out a producer id and epoch.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match producer(ctx, &request).await {
        Ok(producer) => InitProducerIdResponse {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            ..Default::default()
        },
        Err(error_code) => InitProducerIdResponse {
            error_code,
            producer_epoch: NONE,
            ..Default::default()
        },
    }
}

async fn producer(
    ctx: &RequestContext,
    request: &InitProducerIdRequest,
) -> Result<ProducerIdentity, ErrorCode> {
    let has_id = request.producer_id != i64::from(NONE);
    if has_id != (request.producer_epoch != NONE) {
        return Err(ErrorCode::InvalidRequest);
    }
    if let Some(transactional_id) = &request.transactional_id {
        let expected = has_id.then_some(ProducerIdentity {
            id: request.producer_id,
            epoch: request.producer_epoch,
        });
        let timeout_ms = request.transaction_timeout_ms;
        let transactions = &ctx.services.transactions;
        let renewed = transactions
            .renew_producer(transactional_id, timeout_ms, expected)
            .await;
        let code =
            error_code::of_transaction_in(ctx.api_version, FencedFrom(FENCED_FROM), &renewed);
        if code == ErrorCode::InvalidTransactionTimeout {
            log_invalid_timeout(ctx, transactional_id, timeout_ms);
        }
        return renewed.map_err(|_| code);
    }
    let next = ctx.unless_quorum_lacks(ctx.services.metadata.next_producer_id());
    let next = next.await.ok_or(ErrorCode::CoordinatorLoadInProgress)?;
    let id = next.map_err(|error| {
        tracing::warn!(error = %ErrorChain(&error), "cannot allocate a producer id");
        // Every client retries after this code, which is right if the metadata log is slow.
        ErrorCode::CoordinatorLoadInProgress
    })?;
    Ok(ProducerIdentity { id, epoch: 0 })
}

fn log_invalid_timeout(ctx: &RequestContext, transactional_id: &str, timeout_ms: i32) {
    if let Some(left_out) = ctx.services.refused_transactions.permit(transactional_id) {
        tracing::warn!(
            transactional_id = format!("{transactional_id:.255}"),
            client_id = ctx.client_id.as_ref().map(|id| format!("{id:.255}")),
            peer = %ctx.connection.peer,
            timeout_ms,
            "refused a transactional producer: its timeout must be between 1 and \
             transaction.max.timeout.ms{left_out}"
        );
    }
}
