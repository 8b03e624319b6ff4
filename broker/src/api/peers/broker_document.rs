//! BrokerDocument: the console of another broker asks for a document of this broker.
//!
//! The documents come from a higher layer, which gets the requests through a channel.

use odradek_protocol::{
    ErrorCode,
    messages::broker_document::{
        BrokerDocumentRequest, BrokerDocumentResponse, MIRROR_BLANKS, MIRROR_GROUPS,
        MIRROR_PROGRESS, MIRROR_STATUS, OPEN_TRANSACTIONS,
    },
};
use tokio::sync::oneshot;

use crate::api::{authorize, context::RequestContext};

/// Only brokers get a document, because a document is not filtered by ACLs.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: BrokerDocumentRequest,
) -> BrokerDocumentResponse {
    let refused = |error_code| BrokerDocumentResponse {
        error_code,
        ..Default::default()
    };
    if ctx.connection.broker.get().is_none() || !authorize::may_be_broker(ctx) {
        return refused(ErrorCode::ClusterAuthorizationFailed);
    }
    if request.kind == OPEN_TRANSACTIONS {
        let json = Box::pin(ctx.services.transactions.answer_about_open(&request.name)).await;
        let answer = |json| BrokerDocumentResponse {
            json,
            ..Default::default()
        };
        return json.map_or_else(|| refused(ErrorCode::InvalidRequest), answer);
    }
    if request.kind == MIRROR_GROUPS {
        return Box::pin(ctx.services.mirrors.groups.answer(&request)).await;
    }
    if matches!(
        request.kind,
        MIRROR_BLANKS | MIRROR_PROGRESS | MIRROR_STATUS
    ) {
        return Box::pin(ctx.services.mirrors.coordinators.answer(&request)).await;
    }
    let answered = async {
        let (reply, answer) = oneshot::channel();
        ctx.services
            .documents
            .get()?
            .send((request, reply))
            .await
            .ok()?;
        answer.await.ok()
    };
    answered
        .await
        .unwrap_or_else(|| refused(ErrorCode::BrokerNotAvailable))
}
