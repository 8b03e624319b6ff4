//! AllocateProducerIds: a broker needs ids for idempotent producers.

use odradek_protocol::messages::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};

use crate::api::{context::RequestContext, error_code};

/// Allocates a block of producer ids, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    _request: AllocateProducerIdsRequest,
) -> AllocateProducerIdsResponse {
    match ctx.services.metadata.allocate_producer_ids().await {
        Ok(block) => AllocateProducerIdsResponse {
            producer_id_start: block.start,
            producer_id_len: i32::try_from(block.end - block.start).unwrap_or(i32::MAX),
            ..Default::default()
        },
        Err(error) => AllocateProducerIdsResponse {
            error_code: error_code::of_change(&error).code,
            ..Default::default()
        },
    }
}
