//! MetadataLog: a broker that does not vote reads the committed metadata log.

use odradek_protocol::messages::metadata_log::{MetadataLogRequest, MetadataLogResponse};

use crate::{api::context::RequestContext, metadata::log_answer};

/// Responds from the log of the voter on this node.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: MetadataLogRequest,
) -> MetadataLogResponse {
    log_answer::answer(ctx.services.metadata.voter(), &request).await
}
