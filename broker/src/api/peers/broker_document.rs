//! BrokerDocument: the console of another broker asks for a document of this broker.
//!
//! The documents come from a higher layer, which gets the requests through a channel.

use odradek_protocol::{
    ErrorCode,
    messages::broker_document::{BrokerDocumentRequest, BrokerDocumentResponse},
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
