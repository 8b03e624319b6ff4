//! EndTxn: commits or aborts a transaction. The response is sent when the decision is final. The
//! partitions get their transaction markers a little later.

use odradek_coordinator::{connection_order::OldConnection, transaction::ProducerIdentity};
use odradek_protocol::{
    messages::end_txn::{EndTxnRequest, EndTxnResponse},
    records::control::TransactionOutcome,
};

use crate::{
    api::{
        context::RequestContext,
        error_code::{self, FencedFrom},
    },
    coordinator::transaction::Protocol,
};

/// From this version on, each transaction has its own epoch, and the response has the next epoch
/// (KIP-890).
const EPOCHS_FROM: i16 = 5;

/// Ends a transaction.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: EndTxnRequest,
) -> Result<EndTxnResponse, OldConnection> {
    let producer = ProducerIdentity {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let outcome = if request.committed {
        TransactionOutcome::Commit
    } else {
        TransactionOutcome::Abort
    };
    let protocol = if EPOCHS_FROM <= ctx.api_version {
        Protocol::Newer
    } else {
        Protocol::Older(ctx.connection.order())
    };
    let transactions = &ctx.services.transactions;
    let ended = transactions
        .end(&request.transactional_id, producer, outcome, protocol)
        .await;
    Ok(match ended {
        Ok(next) => EndTxnResponse {
            producer_id: next.id,
            producer_epoch: next.epoch,
            ..Default::default()
        },
        Err(_) => EndTxnResponse {
            error_code: error_code::of_transaction_or_close(
                ctx.api_version,
                FencedFrom(2),
                &ended,
            )?,
            ..Default::default()
        },
    })
}
