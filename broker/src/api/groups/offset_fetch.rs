//! OffsetFetch: reads a group's committed offsets from its coordinator.
//!
//! With `require_stable`, a partition gets a retriable error while an open transaction has a
//! pending offset for it (KIP-447).

use std::{sync::Arc, time::Duration};

use odradek_coordinator::group::GroupError;
use odradek_metadata::{MetadataImage, PartitionImage};
use odradek_protocol::{
    ErrorCode, LeaderEpoch,
    messages::offset_fetch::{
        OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponse,
        OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
    },
};
use tokio::time::timeout;

use super::mirror_gate;
use crate::{
    api::{context::RequestContext, error_code},
    coordinator::offsets::{CommittedOffset, GroupOffsets, delete::is_orphan},
};

/// A partition that stays offline must not keep a consumer from its other partitions.
const LOSS_WAIT_MAX: Duration = Duration::from_secs(3);

/// From this version on, a request asks about several groups (KIP-709).
const GROUPS_FROM: i16 = 8;
/// From this version on, the response has a field for a group-level error.
const GROUP_ERROR_FROM: i16 = 2;

/// Returns committed offsets. A group that does not exist has none. That is not an error.
pub(in crate::api) async fn handle(
    ctx: &RequestContext,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    if GROUPS_FROM <= ctx.api_version {
        let mut groups = Vec::with_capacity(request.groups.len());
        for group in request.groups {
            groups.push(of_group(ctx, group, request.require_stable).await);
        }
        return OffsetFetchResponse {
            groups,
            ..Default::default()
        };
    }
    let group = of_group(
        ctx,
        OffsetFetchRequestGroup {
            group_id: request.group_id,
            topics: request.topics,
            ..Default::default()
        },
        request.require_stable,
    )
    .await;
    OffsetFetchResponse {
        topics: group.topics,
        error_code: group.error_code,
        ..Default::default()
    }
}

async fn of_group(
    ctx: &RequestContext,
    group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let admitted = mirror_gate::offset_fetch(ctx, &group).await;
    await_losses(ctx, &group).await;
    let read = admitted.and_then(|()| read(ctx, &group, require_stable));
    let OffsetFetchRequestGroup {
        group_id, topics, ..
    } = group;
    let (topics, error_code) = match read {
        Ok(topics) => (topics, ErrorCode::None),
        Err(error) => {
            let code = error_code::of_group(&error);
            let topics = topics.filter(|_| ctx.api_version < GROUP_ERROR_FROM);
            let topics = topics.unwrap_or_default().into_iter();
            (topics.map(|topic| failed(topic, code)).collect(), code)
        }
    };
    OffsetFetchResponseGroup {
        group_id,
        topics,
        error_code,
    }
}

/// Waits for a moment while a requested partition may turn out to have lost its end. That would
/// lower the committed offset. After a power loss, groups and partitions return at about one time.
async fn await_losses(ctx: &RequestContext, group: &OffsetFetchRequestGroup) {
    let is_undecided = |partition: &PartitionImage| {
        partition.leader.is_none() && partition.elr.is_empty()
            || partition.last_lost_end().is_some_and(|it| !it.is_settled())
    };
    let is_decided = |image: &Arc<MetadataImage>| {
        group.topics.iter().flatten().all(|wanted| {
            let topic = image.topic(&wanted.name);
            let indexes = wanted.partition_indexes.iter();
            !indexes
                .filter_map(|it| topic?.partition(*it))
                .any(is_undecided)
        })
    };
    let mut images = ctx.services.metadata.watch();
    let _ = timeout(LOSS_WAIT_MAX, images.wait_for(is_decided)).await;
}

fn read(
    ctx: &RequestContext,
    request: &OffsetFetchRequestGroup,
    require_stable: bool,
) -> Result<Vec<OffsetFetchResponseTopic>, GroupError> {
    let shard = ctx.services.coordinator.shard_of(&request.group_id)?;
    let state = shard.active()?;
    let entry = state.groups.get(&*request.group_id);
    if let Some(group) = entry.and_then(|entry| entry.group.consumer_group()) {
        group.validate_fetch(request.member_id.as_deref(), request.member_epoch)?;
    }
    let offsets = entry.map(|entry| &entry.offsets);
    let image = ctx.services.metadata.image();
    let mut found: Vec<OffsetFetchResponseTopic> = match &request.topics {
        Some(topics) => topics
            .iter()
            .map(|topic| named(&image, offsets, topic))
            .collect(),
        None => offsets.map_or_else(Vec::new, |it| all(&image, it)),
    };
    if let Some(offsets) = offsets.filter(|_| require_stable) {
        refuse_unstable(offsets, &mut found);
    }
    Ok(found)
}

/// Reports `UnstableOffsetCommit` for partitions with a pending offset in an open transaction.
fn refuse_unstable(offsets: &GroupOffsets, topics: &mut [OffsetFetchResponseTopic]) {
    for topic in topics {
        for partition in &mut topic.partitions {
            let index = partition.partition_index;
            if offsets.is_staged(&topic.name, index) {
                *partition = nothing(index, ErrorCode::UnstableOffsetCommit);
            }
        }
    }
}

/// The committed offsets of the requested partitions.
fn named(
    image: &MetadataImage,
    offsets: Option<&GroupOffsets>,
    topic: &OffsetFetchRequestTopic,
) -> OffsetFetchResponseTopic {
    let partitions = topic.partition_indexes.iter().map(|index| {
        let committed = offsets.and_then(|offsets| offsets.get(&topic.name, *index));
        let committed = committed.filter(|it| !is_orphan(image, &topic.name, it));
        committed.map_or_else(
            || nothing(*index, ErrorCode::None),
            |committed| position(image, *index, committed),
        )
    });
    OffsetFetchResponseTopic {
        name: topic.name.clone(),
        partitions: partitions.collect(),
        ..Default::default()
    }
}

/// All committed offsets of the group.
fn all(image: &MetadataImage, offsets: &GroupOffsets) -> Vec<OffsetFetchResponseTopic> {
    let mut topics: Vec<OffsetFetchResponseTopic> = Vec::new();
    for (name, index, committed) in offsets.iter().filter(|it| !is_orphan(image, it.0, it.2)) {
        if topics.last().is_none_or(|topic| *topic.name != **name) {
            topics.push(OffsetFetchResponseTopic {
                name: name.to_string(),
                partitions: Vec::new(),
                ..Default::default()
            });
        }
        if let Some(topic) = topics.last_mut() {
            topic.partitions.push(position(image, index, committed));
        }
    }
    topics
}

fn failed(topic: OffsetFetchRequestTopic, code: ErrorCode) -> OffsetFetchResponseTopic {
    let partitions = topic.partition_indexes.into_iter();
    OffsetFetchResponseTopic {
        name: topic.name,
        partitions: partitions.map(|index| nothing(index, code)).collect(),
        ..Default::default()
    }
}

fn position(
    image: &MetadataImage,
    partition_index: i32,
    committed: &CommittedOffset,
) -> OffsetFetchResponsePartition {
    let (committed_offset, epoch) = committed.position(image, partition_index);
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset,
        committed_leader_epoch: LeaderEpoch::to_wire(epoch),
        metadata: Some(committed.metadata.to_string()),
        error_code: ErrorCode::None,
    }
}

/// The entry that Kafka uses for a partition with no committed offset, or with an error.
fn nothing(partition_index: i32, error_code: ErrorCode) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: -1,
        committed_leader_epoch: LeaderEpoch::to_wire(None),
        metadata: Some(String::new()),
        error_code,
    }
}
