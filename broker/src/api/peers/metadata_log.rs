//! MetadataLog: a broker that does not vote reads the committed metadata log.

use odradek_protocol::{
    BrokerId,
    messages::metadata_log::{MetadataLogRequest, MetadataLogResponse},
};

use crate::{api::context::RequestContext, metadata::log_answer};

/// Responds from the log of the voter on this node.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: MetadataLogRequest,
) -> MetadataLogResponse {
    let reader = ctx.connection.broker.get();
    let reader = reader.map_or(BrokerId(-1), |it| it.node_id);
    log_answer::answer(ctx.services.metadata.voter(), reader, &request).await
}
