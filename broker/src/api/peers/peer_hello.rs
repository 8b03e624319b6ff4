//! PeerHello: another broker introduces itself. Only then does its connection carry requests
//! between brokers.

use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::peer_hello::{HAND_OVER, LIFECYCLE, PROBE, PeerHelloRequest, PeerHelloResponse},
};

use crate::{
    api::{authorize, context::RequestContext},
    peer::identity::PeerIdentity,
};

/// Responds with this broker's identity. Remembers the peer if it belongs to the same cluster.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    hello: PeerHelloRequest,
) -> PeerHelloResponse {
    let me = &ctx.services.identity;
    let peer = PeerIdentity::of(&hello);
    let mut connection_id = -1;
    let mut is_working = false;
    let error_code = if !authorize::may_be_broker(ctx) {
        // The authorizer has already logged the denial.
        ErrorCode::ClusterAuthorizationFailed
    } else if peer.cluster_id != me.cluster_id {
        if let Some(left_out) = ctx.services.refused_peers.permit() {
            tracing::warn!(
                peer = %ctx.connection.peer,
                node_id = %peer.node_id,
                cluster_id = %peer.cluster_id,
                "a broker of another cluster was refused{left_out}"
            );
        }
        ErrorCode::InconsistentClusterId
    } else if peer.node_id == me.node_id && peer.incarnation_id != me.incarnation_id {
        if let Some(left_out) = ctx.services.refused_peers.permit() {
            tracing::warn!(
                peer = %ctx.connection.peer,
                node_id = %peer.node_id,
                "refused another broker with the same node.id as this broker{left_out}"
            );
        }
        ErrorCode::DuplicateBrokerRegistration
    } else if hello.purpose != PROBE && ctx.connection.broker.set(peer).is_err() {
        ErrorCode::InvalidRequest
    } else {
        if hello.purpose == LIFECYCLE && ctx.connection.is_privileged(&ctx.services.config) {
            let line = ctx.services.observer.life_line(PeerIdentity::of(&hello));
            // This cannot fail: `life_line` is unset, because `broker` was unset until now.
            let _ = ctx.connection.life_line.set(line);
        }
        if hello.purpose == HAND_OVER {
            let replicas = &ctx.services.replicas;
            replicas.expect_election(ctx.services.metadata.clone());
            replicas.prepare_for_election().await;
        }
        let all = &ctx.services.inbound;
        is_working = all.is_working(hello.silent_connection_id);
        if hello.purpose != PROBE {
            connection_id = ctx.connection.inbound.get_or_init(|| all.register()).id();
        }
        ErrorCode::None
    };
    let image = ctx.services.metadata.image();
    let sender = image.brokers.get(&BrokerId(hello.node_id));
    let is_fenced = error_code == ErrorCode::None && sender.is_some_and(|it| it.fenced);
    PeerHelloResponse {
        error_code,
        node_id: me.node_id.0,
        incarnation_id: me.incarnation_id,
        connection_id,
        is_working,
        fenced_at_index: if is_fenced {
            image.applied_index.cast_signed()
        } else {
            -1
        },
    }
}
