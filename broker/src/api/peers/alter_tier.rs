//! AlterTier: a partition leader on another broker reports the records that are in the bucket, or
//! proposes changes of mirrors.

use odradek_protocol::messages::alter_tier::{AlterTierRequest, AlterTierResponse};
use tokio::time::Instant;

use crate::api::{context::RequestContext, error_code};

/// Changes the pointers, if this broker is the active controller.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: AlterTierRequest,
) -> AlterTierResponse {
    let metadata = &ctx.services.metadata;
    let altered = if request.mirror_changes.is_empty() {
        let told_ms = request.time_ms;
        let received = Instant::now();
        let altered = metadata.alter_tier(request).await;
        altered.map(|response| {
            let (time_ms, is_time_guessed) = ctx.services.tier.answer_time(told_ms, received);
            AlterTierResponse {
                time_ms,
                is_time_guessed,
                ..response
            }
        })
    } else {
        metadata.answer_mirror_changes(&request).await
    };
    altered.unwrap_or_else(|error| AlterTierResponse {
        error_code: error_code::of_change(&error).code,
        ..Default::default()
    })
}
