//! UnregisterBroker: removes a broker that is permanently gone from the metadata (KIP-631).

use odradek_protocol::{
    BrokerId,
    messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
};

use crate::api::{context::RequestContext, error_code};

/// Unregisters the broker, unless the cluster still needs it.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    let broker = BrokerId(request.broker_id);
    match ctx.services.metadata.unregister(broker).await {
        Ok(()) => {
            tracing::info!("broker {broker} was unregistered");
            UnregisterBrokerResponse::default()
        }
        Err(error) => {
            let refusal = error_code::of_change(&error);
            UnregisterBrokerResponse {
                error_code: refusal.code,
                error_message: Some(refusal.message),
                ..Default::default()
            }
        }
    }
}
