//! OffsetCommit and OffsetFetch with topic ids, which become names before the guard sees them.
//!
//! **Invariant:** both directions use the same image, so a response has the ids of its request even
//! if a topic is deleted and created again meanwhile. An unknown id never reaches a handler.

use std::collections::BTreeMap;

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition,
            OffsetCommitResponseTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponsePartition,
            OffsetFetchResponseTopic,
        },
    },
};

use super::{offset_commit, offset_fetch};
use crate::api::{
    authorize::{self, AccessDecision},
    context::RequestContext,
};

/// The first version of both APIs that has ids in place of names.
pub(in crate::api) const FROM: i16 = 10;

pub(in crate::api) async fn commit(
    ctx: &RequestContext,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let image = ctx.services.metadata.image();
    let topics = &mut request.topics;
    let unknown = topics.extract_if(.., |it| !find_name(&image, it.topic_id, &mut it.name));
    let unknown: Vec<_> = unknown.collect();
    let verdict = authorize::guard(ctx, &mut request);
    // The right to the group is checked before the topics.
    let error_code = match verdict {
        AccessDecision::Refuse(_) => ErrorCode::GroupAuthorizationFailed,
        AccessDecision::Serve | AccessDecision::Amend(_) => ErrorCode::UnknownTopicId,
    };
    let handled = offset_commit::handle_resolved(ctx, request, Some(&*image));
    let mut response = obey(verdict, handled).await;
    let topics = &mut response.topics;
    topics.retain_mut(|it| find_id(&image, &it.name, &mut it.topic_id));
    topics.extend(unknown.into_iter().map(|topic| {
        let partitions = topic.partitions.iter();
        let partitions = partitions.map(|it| OffsetCommitResponsePartition {
            partition_index: it.partition_index,
            error_code,
        });
        OffsetCommitResponseTopic {
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..Default::default()
        }
    }));
    response
}

pub(in crate::api) async fn fetch(
    ctx: &RequestContext,
    mut request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let image = ctx.services.metadata.image();
    let mut unknown = BTreeMap::<_, Vec<_>>::new();
    for group in &mut request.groups {
        let Some(topics) = &mut group.topics else {
            continue;
        };
        for topic in topics.extract_if(.., |it| !find_name(&image, it.topic_id, &mut it.name)) {
            let failed = unknown.entry(group.group_id.clone()).or_default();
            failed.push(not_found(topic.topic_id, topic.partition_indexes));
        }
    }
    let verdict = authorize::guard(ctx, &mut request);
    let mut response = obey(verdict, offset_fetch::handle(ctx, request)).await;
    let now = ctx.services.metadata.image();
    for group in &mut response.groups {
        let topics = &mut group.topics;
        topics.retain_mut(|it| find_id(&image, &it.name, &mut it.topic_id));
        // The offsets of a topic that is gone by now may be those of a successor.
        for topic in topics
            .iter_mut()
            .filter(|it| now.topic_by_id(it.topic_id).is_none())
        {
            let indexes = topic.partitions.iter().map(|it| it.partition_index);
            *topic = not_found(topic.topic_id, indexes);
        }
        if group.error_code == ErrorCode::None {
            topics.extend(unknown.remove(&group.group_id).unwrap_or_default());
        }
    }
    response
}

/// Sets `name`, and returns whether the topic exists.
fn find_name(image: &MetadataImage, id: Uuid, name: &mut String) -> bool {
    image
        .topic_by_id(id)
        .map(|it| *name = it.name.to_string())
        .is_some()
}

/// Sets `id`, and returns whether the topic exists.
fn find_id(image: &MetadataImage, name: &str, id: &mut Uuid) -> bool {
    image.topic(name).map(|it| *id = it.id).is_some()
}

/// Runs a handler unless the guard has refused the request.
async fn obey<R>(verdict: AccessDecision<R>, handled: impl Future<Output = R>) -> R {
    match verdict {
        AccessDecision::Refuse(response) => response,
        AccessDecision::Serve => handled.await,
        AccessDecision::Amend(amend) => {
            let mut response = handled.await;
            amend(&mut response);
            response
        }
    }
}

fn not_found(topic_id: Uuid, indexes: impl IntoIterator<Item = i32>) -> OffsetFetchResponseTopic {
    let failed = |partition_index| OffsetFetchResponsePartition {
        partition_index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code: ErrorCode::UnknownTopicId,
    };
    OffsetFetchResponseTopic {
        topic_id,
        partitions: indexes.into_iter().map(failed).collect(),
        ..Default::default()
    }
}
