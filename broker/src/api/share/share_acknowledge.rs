//! ShareAcknowledge: accepts, releases, rejects or renews records, and may close the session.

use odradek_protocol::messages::share_acknowledge::{
    PartitionData, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};

use super::share_request::{Acknowledgements, Caller, describe, leader};
use crate::{
    api::{context::RequestContext, records::leader_hint::LeaderHints},
    coordinator::share_state::{SharePartitionId, wire::by_topic},
    share::error::ShareError,
};

/// Responds when the acknowledgements are stored. Each partition succeeds or fails as a whole.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    serve(ctx, request).await.unwrap_or_else(|error| {
        let (error_code, error_message) = describe(Some(error));
        ShareAcknowledgeResponse {
            error_code,
            error_message,
            ..Default::default()
        }
    })
}

async fn serve(
    ctx: &RequestContext,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, ShareError> {
    let caller = Caller::admit(ctx, request.group_id, request.member_id)?;
    let sessions = &ctx.services.queues.sessions;
    let session = sessions.resume(&caller.member, request.share_session_epoch)?;
    let mut asked = Acknowledgements::new();
    for topic in request.topics {
        for it in topic.partitions {
            let id = SharePartitionId {
                topic_id: topic.topic_id,
                partition: it.partition_index,
            };
            asked
                .entry(id)
                .or_default()
                .extend(it.acknowledgement_batches);
        }
    }
    let results = caller
        .acknowledge(&session, asked, request.is_renew_ack)
        .await;
    let mut hints = LeaderHints::new(ctx);
    let topics = by_topic(results, |id, result| {
        let (error_code, error_message) = describe(result.err());
        let current_leader = leader(&mut hints, id, &[error_code]);
        PartitionData {
            partition_index: id.partition,
            error_code,
            error_message,
            current_leader,
        }
    });
    let topics = topics.map(|(topic_id, partitions)| ShareAcknowledgeTopicResponse {
        topic_id,
        partitions,
    });
    Ok(ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: caller.lock_ms(),
        responses: topics.collect(),
        node_endpoints: hints.into_endpoints(),
        ..Default::default()
    })
}
