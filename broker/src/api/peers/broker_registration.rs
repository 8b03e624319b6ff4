//! BrokerRegistration: a broker or a controller-only node wants to join the cluster.

use odradek_metadata::{
    decide::registration::{Predecessor, Registration},
    records::{BrokerEndpoint, BrokerFeature, ControllerRecord, RegisterBrokerRecord},
};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse},
};

use crate::api::{context::RequestContext, error_code};

/// Records the registration, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: BrokerRegistrationRequest,
) -> BrokerRegistrationResponse {
    let endpoints = request
        .listeners
        .into_iter()
        .map(|listener| BrokerEndpoint {
            listener: listener.name,
            host: listener.host,
            port: listener.port,
            security_protocol: listener.security_protocol,
        });
    let features = request.features.into_iter().map(|feature| BrokerFeature {
        name: feature.name,
        min_level: feature.min_supported_version,
        max_level: feature.max_supported_version,
    });
    if request.is_controller_only {
        let controller = ControllerRecord {
            node_id: request.broker_id,
            incarnation_id: request.incarnation_id,
            directory_id: request.log_dirs.first().copied().unwrap_or_default(),
            features: features.collect(),
            fenced: request.is_stopping,
            is_removed: false,
        };
        return of_controller(ctx, &request.cluster_id, controller).await;
    }
    let id = BrokerId(request.broker_id);
    let registration = Registration {
        cluster_id: request.cluster_id,
        broker: RegisterBrokerRecord {
            broker_id: id.0,
            incarnation_id: request.incarnation_id,
            endpoints: endpoints.collect(),
            directories: request.log_dirs,
            rack: request.rack,
            features: features.collect(),
            ..Default::default()
        },
        previous_broker_epoch: u64::try_from(request.previous_broker_epoch).ok(),
        examined: None,
        predecessor: Predecessor::Disconnected,
    };
    let registered = ctx
        .services
        .observer
        .register_from(ctx.connection.id, registration);
    if let Err(error) = registered.await {
        let refusal = error_code::of_change(&error);
        if refusal.code != ErrorCode::NotController
            && let Some(left_out) = ctx.services.refused_peers.permit()
        {
            let peer = &ctx.connection.peer;
            let reason = &refusal.message;
            tracing::warn!(broker = %id, %peer, "refused to register a broker: {reason}{left_out}");
        }
        return BrokerRegistrationResponse {
            error_code: refusal.code,
            ..Default::default()
        };
    }
    let image = ctx.services.metadata.image();
    let epoch = image.brokers.get(&id).map(|broker| broker.broker_epoch);
    BrokerRegistrationResponse {
        broker_epoch: epoch.map_or(-1, u64::cast_signed),
        ..Default::default()
    }
}

async fn of_controller(
    ctx: &RequestContext,
    cluster_id: &str,
    controller: ControllerRecord,
) -> BrokerRegistrationResponse {
    let metadata = &ctx.services.metadata;
    let mut response = BrokerRegistrationResponse::default();
    if let Err(error) = metadata.register_controller(cluster_id, controller).await {
        let refusal = error_code::of_change(&error);
        response.error_code = refusal.code;
        response.error_message = refusal.message;
    }
    response
}
