//! Turns the topic ids of OffsetCommit and OffsetFetch into names, and the names back into ids.
//!
//! **Invariant:** both directions use the same image, so a response has the ids of its request even
//! if a topic is deleted and created again meanwhile. An unknown id never reaches a handler.

use std::collections::BTreeMap;

use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode, Uuid,
    messages::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestTopic, OffsetCommitRequestTopicV10,
            OffsetCommitRequestV10, OffsetCommitResponse, OffsetCommitResponsePartition,
            OffsetCommitResponseTopicV10, OffsetCommitResponseV10,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchRequestV10, OffsetFetchResponse, OffsetFetchResponseGroupV10,
            OffsetFetchResponsePartition, OffsetFetchResponseTopic, OffsetFetchResponseTopicV10,
            OffsetFetchResponseV10,
        },
    },
};

/// The errors for unknown ids, by group.
pub(super) type UnknownTopics = BTreeMap<String, Vec<OffsetFetchResponseTopicV10>>;

/// Returns the request by names, and the topics whose ids are unknown.
pub(super) fn commit_request(
    image: &MetadataImage,
    request: OffsetCommitRequestV10,
) -> (OffsetCommitRequest, Vec<OffsetCommitRequestTopicV10>) {
    let mut topics = Vec::new();
    let mut unknown = Vec::new();
    for topic in request.topics {
        match image.topic_by_id(topic.topic_id) {
            Some(known) => topics.push(OffsetCommitRequestTopic {
                name: known.name.to_string(),
                partitions: topic.partitions,
            }),
            None => unknown.push(topic),
        }
    }
    let named = OffsetCommitRequest {
        group_id: request.group_id,
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        topics,
        ..Default::default()
    };
    (named, unknown)
}

/// The partitions of the `unknown` topics get `error_code`.
pub(super) fn commit_response(
    image: &MetadataImage,
    response: OffsetCommitResponse,
    unknown: Vec<OffsetCommitRequestTopicV10>,
    error_code: ErrorCode,
) -> OffsetCommitResponseV10 {
    let known = response.topics.into_iter().filter_map(|topic| {
        Some(OffsetCommitResponseTopicV10 {
            topic_id: image.topic(&topic.name)?.id,
            partitions: topic.partitions,
        })
    });
    let unknown = unknown.into_iter().map(|topic| {
        let partitions = topic.partitions.iter();
        let partitions = partitions.map(|it| OffsetCommitResponsePartition {
            partition_index: it.partition_index,
            error_code,
        });
        OffsetCommitResponseTopicV10 {
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        }
    });
    OffsetCommitResponseV10 {
        topics: known.chain(unknown).collect(),
        ..Default::default()
    }
}

/// Returns the request by names, without the topics whose ids are unknown.
pub(super) fn fetch_request(
    image: &MetadataImage,
    request: OffsetFetchRequestV10,
) -> (OffsetFetchRequest, UnknownTopics) {
    let mut groups = Vec::new();
    let mut unknown = UnknownTopics::new();
    for group in request.groups {
        let names_topics = group.topics.is_some();
        let mut topics = Vec::new();
        let mut failed = Vec::new();
        for topic in group.topics.into_iter().flatten() {
            match image.topic_by_id(topic.topic_id) {
                Some(known) => topics.push(OffsetFetchRequestTopic {
                    name: known.name.to_string(),
                    partition_indexes: topic.partition_indexes,
                }),
                None => failed.push(not_found(topic.topic_id, topic.partition_indexes)),
            }
        }
        if !failed.is_empty() {
            unknown
                .entry(group.group_id.clone())
                .or_default()
                .extend(failed);
        }
        groups.push(OffsetFetchRequestGroup {
            group_id: group.group_id,
            member_id: group.member_id,
            member_epoch: group.member_epoch,
            topics: names_topics.then_some(topics),
        });
    }
    let named = OffsetFetchRequest {
        groups,
        require_stable: request.require_stable,
        ..Default::default()
    };
    (named, unknown)
}

/// `now` is the image after the read. If it lacks a topic, the offsets may be those of a successor.
pub(super) fn fetch_response(
    image: &MetadataImage,
    now: &MetadataImage,
    response: OffsetFetchResponse,
    mut unknown: UnknownTopics,
) -> OffsetFetchResponseV10 {
    let with_id = |topic: OffsetFetchResponseTopic| {
        let topic_id = image.topic(&topic.name)?.id;
        let partitions = topic.partitions;
        Some(if now.topic_by_id(topic_id).is_some() {
            OffsetFetchResponseTopicV10 {
                topic_id,
                partitions,
            }
        } else {
            not_found(topic_id, partitions.iter().map(|it| it.partition_index))
        })
    };
    let groups = response.groups.into_iter().map(|group| {
        let mut topics: Vec<_> = group.topics.into_iter().filter_map(with_id).collect();
        if group.error_code == ErrorCode::None {
            topics.extend(unknown.remove(&group.group_id).unwrap_or_default());
        }
        OffsetFetchResponseGroupV10 {
            group_id: group.group_id,
            topics,
            error_code: group.error_code,
        }
    });
    OffsetFetchResponseV10 {
        groups: groups.collect(),
        ..Default::default()
    }
}

fn not_found(
    topic_id: Uuid,
    indexes: impl IntoIterator<Item = i32>,
) -> OffsetFetchResponseTopicV10 {
    let failed = |partition_index| OffsetFetchResponsePartition {
        partition_index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code: ErrorCode::UnknownTopicId,
    };
    OffsetFetchResponseTopicV10 {
        topic_id,
        partitions: indexes.into_iter().map(failed).collect(),
    }
}
