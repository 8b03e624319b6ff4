//! UnregisterController: removes the registration of a controller-only node without a vote.
//!
//! A node that still runs registers again. The quorum drops a stopped observer by itself.

use odradek_metadata::decide::{Refusal, controllers};
use odradek_protocol::{
    BrokerId,
    messages::unregister_controller::{
        UnregisterControllerRequest, UnregisterControllerResponse, UnregistrationCode,
    },
};

use crate::api::{context::RequestContext, error_code};

pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    match unregister(ctx, BrokerId(request.controller_id)).await {
        Ok(()) => UnregisterControllerResponse::default(),
        Err(refusal) => UnregisterControllerResponse {
            error_code: UnregistrationCode(refusal.code),
            error_message: Some(refusal.message),
            ..Default::default()
        },
    }
}

async fn unregister(ctx: &RequestContext, id: BrokerId) -> Result<(), Refusal> {
    let metadata = &ctx.services.metadata;
    let members = metadata.quorum().status().members;
    // A node with a new disk may be a member twice.
    let is_voter = members
        .iter()
        .filter(|it| it.key.node_id == id.0)
        .map(|it| it.is_voter)
        .max();
    let Some(removal) = controllers::unregister(&metadata.image(), id, is_voter)? else {
        return Ok(());
    };
    metadata
        .register_controller(&ctx.services.identity.cluster_id, removal)
        .await
        .map_err(|error| error_code::of_change(&error))?;
    tracing::info!("controller {id} was unregistered");
    Ok(())
}
