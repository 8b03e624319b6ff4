//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

use std::collections::{BTreeMap, BTreeSet};

use odradek_coordinator::{
    assign::Partitions,
    consumer_group::{Kind, by_name},
    group::GroupError,
};
use odradek_metadata::MetadataImage;
use odradek_protocol::{
    ErrorCode,
    messages::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic as NewOffsets,
            AlterShareGroupOffsetsResponse,
            AlterShareGroupOffsetsResponsePartition as AlteredPartition,
            AlterShareGroupOffsetsResponseTopic as AlteredTopic,
        },
        delete_share_group_offsets::{
            DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
            DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
        },
        describe_share_group_offsets::{
            DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestTopic as AskedTopic,
            DescribeShareGroupOffsetsResponse,
            DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
            DescribeShareGroupOffsetsResponsePartition as DescribedPartition,
            DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
        },
    },
};
use tokio::runtime::Handle;
use uuid::Uuid;

use crate::{
    api::{
        context::RequestContext, error_code, groups::group_describe::message, records::remote_ends,
    },
    coordinator::lag::PartitionLag,
};

/// The start offset of a partition that the group has not read.
const NO_OFFSET: i64 = -1;

/// Describes each group independently. A group that does not exist has no offsets.
pub(in crate::api) async fn describe(
    ctx: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    let mut seen = BTreeSet::new();
    for asked in request.groups {
        let mut group = DescribedGroup {
            group_id: asked.group_id,
            ..Default::default()
        };
        let topics = if seen.insert(group.group_id.clone()) {
            describe_topics(ctx, &group.group_id, asked.topics).await
        } else {
            Err(GroupError::InvalidRequest(
                "the request names the group twice",
            ))
        };
        match topics {
            Ok(topics) => group.topics = topics,
            Err(error) => {
                (group.error_code, group.error_message) = refusal(&group.group_id, &error);
            }
        }
        response.groups.push(group);
    }
    response
}

async fn describe_topics(
    ctx: &RequestContext,
    group: &str,
    asked: Option<Vec<AskedTopic>>,
) -> Result<Vec<DescribedTopic>, GroupError> {
    let offsets = ctx.services.share_offsets();
    let image = ctx.services.metadata.image();
    let mut listed = offsets.partitions(group)?;
    let asked: Vec<_> = match asked {
        Some(topics) => topics
            .into_iter()
            .map(|it| (it.topic_name, it.partitions))
            .collect(),
        None => by_name(&image, &listed).into_iter().collect(),
    };
    let ids: BTreeSet<_> = asked.iter().map(|(name, _)| id_of(&image, name)).collect();
    listed.retain(|(id, _)| ids.contains(id));
    let mut read = offsets.read(group, &listed).await;
    let lags = read
        .iter_mut()
        .flatten()
        .filter_map(|it| it.1.as_mut())
        .collect();
    remote_ends::add(lags, &ctx.services, &Handle::current()).await;
    let read: BTreeMap<_, _> = listed.into_iter().zip(read).collect();
    let topics = asked.into_iter().map(|(topic_name, partitions)| {
        let topic_id = id_of(&image, &topic_name);
        let partitions = partitions.into_iter().map(|partition_index| {
            let unread = DescribedPartition {
                partition_index,
                start_offset: NO_OFFSET,
                ..Default::default()
            };
            match read.get(&(topic_id, partition_index)) {
                None => unread,
                Some(Err(code)) => DescribedPartition {
                    error_code: *code,
                    ..unread
                },
                Some(Ok((summary, lag))) => DescribedPartition {
                    start_offset: summary.start_offset.unwrap_or(NO_OFFSET),
                    leader_epoch: summary.leader_epoch.max(0),
                    lag: lag.as_ref().and_then(PartitionLag::records).unwrap_or(-1),
                    given_up: summary.given_up,
                    ..unread
                },
            }
        });
        DescribedTopic {
            topic_name,
            topic_id,
            partitions: partitions.collect(),
        }
    });
    Ok(topics.collect())
}

/// Sets the start offsets of the partitions that exist.
pub(in crate::api) async fn alter(
    ctx: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let image = ctx.services.metadata.image();
    let mut offsets = BTreeMap::new();
    let mut negative = Partitions::new();
    for asked in &request.topics {
        let Some(topic) = image.topic(&asked.topic_name) else {
            continue;
        };
        let known = asked
            .partitions
            .iter()
            .filter(|it| topic.partition(it.partition_index).is_some());
        offsets.extend(known.map(|it| ((topic.id, it.partition_index), it.start_offset)));
    }
    negative.extend(
        offsets
            .extract_if(.., |_, offset| *offset < 0)
            .map(|it| it.0),
    );
    let reset = ctx
        .services
        .share_offsets()
        .reset(&request.group_id, Vec::from_iter(offsets));
    let mut response = AlterShareGroupOffsetsResponse::default();
    let outcomes = match reset.await {
        Ok(outcomes) => BTreeMap::from_iter(outcomes),
        Err(error) => {
            (response.error_code, response.error_message) = refusal(&request.group_id, &error);
            return response;
        }
    };
    for NewOffsets {
        topic_name,
        partitions,
    } in request.topics
    {
        let topic_id = id_of(&image, &topic_name);
        let partitions = partitions.iter().map(|it| {
            let partition = (topic_id, it.partition_index);
            let error_code = match outcomes.get(&partition) {
                Some(outcome) => outcome.err().unwrap_or_default(),
                None if negative.contains(&partition) => ErrorCode::OffsetOutOfRange,
                None => ErrorCode::UnknownTopicOrPartition,
            };
            AlteredPartition {
                partition_index: it.partition_index,
                error_code,
                error_message: None,
            }
        });
        response.responses.push(AlteredTopic {
            topic_name,
            topic_id,
            partitions: partitions.collect(),
        });
    }
    response
}

/// Makes the group forget topics.
pub(in crate::api) async fn delete(
    ctx: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let names = request.topics.into_iter().map(|it| it.topic_name).collect();
    let mut response = DeleteShareGroupOffsetsResponse::default();
    match delete_topics(ctx, &request.group_id, names).await {
        Ok(topics) => response.responses = topics,
        Err(error) => {
            (response.error_code, response.error_message) = refusal(&request.group_id, &error);
        }
    }
    response
}

async fn delete_topics(
    ctx: &RequestContext,
    group: &str,
    names: Vec<String>,
) -> Result<Vec<DeletedTopic>, GroupError> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let offsets = ctx.services.share_offsets();
    let image = ctx.services.metadata.image();
    let ids: BTreeSet<_> = names.iter().map(|name| id_of(&image, name)).collect();
    let mut doomed = offsets.partitions(group)?;
    doomed.retain(|(id, _)| ids.contains(id));
    let mut codes = BTreeMap::<_, ErrorCode>::new();
    for ((id, _), outcome) in offsets.delete(group, doomed).await? {
        let code = codes.entry(id).or_default();
        *code = outcome.err().unwrap_or(*code);
    }
    let topics = names.into_iter().map(|topic_name| {
        let topic_id = id_of(&image, &topic_name);
        let code = codes.get(&topic_id).copied();
        let is_unread = code.is_none() && !topic_id.is_nil();
        DeletedTopic {
            topic_name,
            topic_id,
            error_code: code.unwrap_or(ErrorCode::UnknownTopicOrPartition),
            error_message: is_unread.then(|| "The group has no offsets in this topic.".to_owned()),
        }
    });
    Ok(topics.collect())
}

/// Nil for a topic that does not exist.
fn id_of(image: &MetadataImage, topic: &str) -> Uuid {
    image.topic(topic).map_or_default(|it| it.id)
}

fn refusal(group: &str, error: &GroupError) -> (ErrorCode, Option<String>) {
    (
        error_code::of_group(error),
        Some(message(group, Kind::Share.name(), error)),
    )
}
