//! QuorumMessage: a message from another voter of the metadata quorum.

use odradek_protocol::messages::quorum_message::{QuorumMessageRequest, QuorumMessageResponse};
use odradek_quorum::{PeerRefusal, PeerResponse};

use crate::{
    api::context::RequestContext,
    peer::quorum_messages::{decode_request, encode_response},
};

/// Hands the message to this broker's voter.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: QuorumMessageRequest,
) -> QuorumMessageResponse {
    let voter = ctx.services.metadata.voter();
    let response = match (decode_request(request), voter) {
        (Ok(request), Some(voter)) => voter.handle(request).await,
        (Ok(_), None) => PeerResponse::Refused(PeerRefusal::OtherReceiver),
        (Err(error), _) => {
            tracing::warn!(peer = %ctx.connection.peer, %error, "refused a message of the quorum");
            PeerResponse::Refused(PeerRefusal::Malformed)
        }
    };
    encode_response(&response)
}
