//! MetadataLog: a broker that does not vote reads the committed metadata log.

use odradek_protocol::messages::metadata_log::{MetadataLogRequest, MetadataLogResponse};

use super::context::RequestContext;
use crate::metadata::log_answer;

/// Responds from the log of the voter on this node.
pub(super) async fn handle(
    ctx: &RequestContext,
    request: MetadataLogRequest,
) -> MetadataLogResponse {
    log_answer::answer(ctx.services.metadata.voter(), &request).await
}
