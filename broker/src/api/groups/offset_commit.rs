//! OffsetCommit: passes a group's offsets to its coordinator.

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::offset_commit::{
        OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition,
        OffsetCommitResponseTopic,
    },
};

use crate::{
    api::{context::RequestContext, error_code},
    coordinator::offsets::commit::{Commit, NewPosition},
};

/// Commits the offsets. A group-level error is reported for each partition.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    handle_resolved(ctx, request, None).await
}

/// Like [`handle`]. If the client sent topic ids, `resolved_in` is the image that gave their names,
/// and no offset is stored for a newer topic of the same name.
pub(in crate::api) async fn handle_resolved(
    ctx: &RequestContext,
    request: OffsetCommitRequest,
    resolved_in: Option<&MetadataImage>,
) -> OffsetCommitResponse {
    let mut topics: Vec<_> = request
        .topics
        .iter()
        .map(|topic| OffsetCommitResponseTopic {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|partition| OffsetCommitResponsePartition {
                    partition_index: partition.partition_index,
                    error_code: ErrorCode::None,
                })
                .collect(),
            ..Default::default()
        })
        .collect();
    let answers = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
    let coordinator = &ctx.services.coordinator;
    let commit = commit(request, resolved_in);
    for (answer, outcome) in answers.zip(coordinator.commit_offsets(commit).await) {
        if let Err(error) = outcome {
            answer.error_code = error_code::of_position(&error);
        }
    }
    OffsetCommitResponse {
        topics,
        ..Default::default()
    }
}

fn commit(request: OffsetCommitRequest, resolved_in: Option<&MetadataImage>) -> Commit {
    let positions = request.topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        let topic_id = resolved_in
            .and_then(|image| image.topic(&name))
            .map(|it| it.id);
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| NewPosition {
            topic: name.clone(),
            topic_id,
            partition: partition.partition_index,
            offset: partition.committed_offset,
            leader_epoch: LeaderEpoch::from_wire(partition.committed_leader_epoch),
            metadata: partition.committed_metadata,
        })
    });
    Commit {
        positions: positions.collect(),
        group: request.group_id,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        generation: request.generation_id_or_member_epoch,
        retention_ms: (request.retention_time_ms != -1).then_some(request.retention_time_ms),
        transaction: None,
        sender: None,
    }
}
