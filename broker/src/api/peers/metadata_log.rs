//! MetadataLog: a broker that does not vote reads the committed metadata log.

use odradek_protocol::{
    ErrorCode,
    messages::metadata_log::{ANY_HISTORY, MetadataLogRequest, MetadataLogResponse},
};

use crate::{api::context::RequestContext, metadata::log_answer};

/// Responds from the log of the voter on this node, unless the reader has followed another history.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: MetadataLogRequest,
) -> MetadataLogResponse {
    let image = ctx.services.metadata.image();
    let is_ours = [ANY_HISTORY, image.history_id].contains(&request.history_id);
    if image.cluster_id.is_some() && !is_ours {
        return log_answer::refused(ErrorCode::InconsistentClusterId);
    }
    // While another process has the reader's id, the reader may be a clone with its own history.
    let witness = ctx.connection.broker.get().filter(|reader| {
        let known = image.brokers.get(&reader.node_id);
        known.is_none_or(|it| it.fenced || it.incarnation_id == reader.incarnation_id)
    });
    let witness = witness.map(|it| it.node_id);
    log_answer::answer(ctx.services.metadata.voter(), witness, &request).await
}
