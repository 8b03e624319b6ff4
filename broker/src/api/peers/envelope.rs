//! Envelope: another broker forwards a client's request to this broker, the active controller
//! (KIP-590).

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use bytes::Bytes;
use odradek_metadata::forwarded::ForwardedRequest;
use odradek_protocol::{ErrorCode, frame, messages::envelope::EnvelopeResponse};

use crate::api::{
    CloseConnection, Request,
    context::{ConnectionInfo, Principal, RequestContext},
    forward, start_here,
};

/// Executes the request with the client's identity.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    envelope: ForwardedRequest,
) -> EnvelopeResponse {
    if !ctx.services.metadata.is_active_controller() {
        return refused(ErrorCode::NotController);
    }
    let principal = envelope.request_principal.as_deref();
    let mut client = ConnectionInfo::new(
        ctx.connection.id,
        client_address(&envelope.client_host_address, ctx.connection.peer),
        Arc::clone(&ctx.connection.listener),
        principal.map(|name| Principal::user(String::from_utf8_lossy(name))),
        None,
    );
    client.is_forwarded = true;
    client.set_groups(envelope.groups);
    let Ok(mut request) = Request::parse(&envelope.request_data) else {
        return refused(ErrorCode::UnsupportedVersion);
    };
    if !forward::is_for_controller(request.api()) {
        return refused(ErrorCode::InvalidRequest);
    }
    request.topic_ids = envelope.topic_ids;
    let client = Arc::new(client);
    let answer = match start_here(&ctx.services, &client, &request) {
        Ok(answer) => answer.await,
        Err(error) => Err(error),
    };
    match answer {
        Ok(Some(response)) => {
            // Count the errors here, because the forwarding broker does not decode the response.
            for error in &response.frame.errors {
                ctx.services.metrics.error(request.api(), *error);
            }
            let response = Bytes::from(response.frame.bytes);
            EnvelopeResponse {
                // The forwarding broker adds the length prefix again.
                response_data: Some(response.slice(frame::LENGTH_PREFIX_LEN..)),
                metadata_index: ctx.services.metadata.image().applied_index.cast_signed(),
                client_throttle_time_ms: client.mute.throttle_time_ms(),
                ..Default::default()
            }
        }
        Ok(None) => refused(ErrorCode::InvalidRequest),
        Err(CloseConnection::Deposed) => refused(ErrorCode::NotController),
        Err(error) => {
            tracing::debug!(%error, "a forwarded request cannot be answered");
            refused(ErrorCode::InvalidRequest)
        }
    }
}

fn refused(error_code: ErrorCode) -> EnvelopeResponse {
    EnvelopeResponse {
        error_code,
        ..Default::default()
    }
}

/// The client's address, with port 0 because the envelope has no port.
fn client_address(host: &[u8], sender: SocketAddr) -> SocketAddr {
    let ip = <[u8; 4]>::try_from(host)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(host).map(IpAddr::from));
    ip.map_or(sender, |ip| SocketAddr::new(ip, 0))
}
