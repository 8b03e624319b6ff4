//! Commits and reads the offsets of a group.

use std::{collections::BTreeMap, sync::Arc};

use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode,
    messages::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchResponse,
        },
    },
};

use super::events::Identity;
use crate::{
    LeaderEpoch, TopicPartition, admin::group_offsets::CommittedOffset, by_topic::by_topic,
    cluster::coordinator_link::CoordinatorLink, error::Error,
};

/// The first version of OffsetFetch that asks about several groups (KIP-709).
const FETCH_SEVERAL_VERSION: i16 = 8;

/// Sends one OffsetCommit request as `identity`, without retries.
pub(crate) async fn commit(
    coordinator: &CoordinatorLink,
    identity: &Identity,
    instance_id: Option<&str>,
    offsets: &BTreeMap<TopicPartition, CommittedOffset>,
) -> Result<(), Error> {
    let positions = offsets.iter().map(|(at, committed)| {
        let position = OffsetCommitRequestPartition {
            partition_index: at.partition,
            committed_offset: committed.offset,
            committed_leader_epoch: LeaderEpoch::to_wire(committed.leader_epoch),
            committed_metadata: Some(committed.metadata.clone()),
        };
        (&at.topic, position)
    });
    let topics = by_topic(positions).map(|(name, partitions)| OffsetCommitRequestTopic {
        name: name.to_string(),
        partitions,
        ..Default::default()
    });
    let request = OffsetCommitRequest {
        group_id: coordinator.name().to_owned(),
        generation_id_or_member_epoch: identity.generation,
        member_id: identity.member_id.clone(),
        group_instance_id: instance_id.map(str::to_owned),
        topics: topics.collect(),
        ..Default::default()
    };
    let answer = coordinator.call(|_| Ok(request)).await?;
    for topic in answer.topics {
        for partition in topic.partitions {
            let what = || format!("commit {}-{}", topic.name, partition.partition_index);
            committed(coordinator, what, partition.error_code)?;
        }
    }
    Ok(())
}

/// Converts the error code of one partition's commit to a result.
fn committed(
    coordinator: &CoordinatorLink,
    what: impl Fn() -> String,
    code: ErrorCode,
) -> Result<(), Error> {
    let group = || coordinator.name().to_owned();
    match code {
        ErrorCode::RebalanceInProgress => Err(Error::Rebalancing { group: group() }),
        ErrorCode::UnknownMemberId
        | ErrorCode::IllegalGeneration
        | ErrorCode::FencedMemberEpoch => Err(Error::NotAMember { group: group() }),
        code => coordinator.check(what(), code),
    }
}

/// Whether the same commit may succeed later. A topic that is gone does not come back.
pub(crate) fn may_succeed_later(error: &Error) -> bool {
    error.retriable() && error.code() != Some(ErrorCode::UnknownTopicOrPartition)
}

/// Reads the group's committed offsets for these partitions. A partition without one is left out.
/// Waits for open transactions that have offsets in them, as Java's consumer does.
pub(crate) async fn fetch(
    coordinator: &CoordinatorLink,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let cluster = coordinator.cluster();
    let timeout = cluster.config().api_timeout;
    let attempt = || fetch_once(coordinator, partitions);
    cluster
        .retrying("read the group's offsets", timeout, attempt)
        .await
}

async fn fetch_once(
    coordinator: &CoordinatorLink,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let each = partitions.iter().map(|it| (&it.topic, it.partition));
    let topics = by_topic(each).map(|(name, partition_indexes)| OffsetFetchRequestTopic {
        name: name.to_string(),
        partition_indexes,
        ..Default::default()
    });
    let topics = Some(topics.collect());
    let group_id = coordinator.name().to_owned();
    let request = |connection: &Connection| {
        let mut request = OffsetFetchRequest {
            require_stable: true,
            ..Default::default()
        };
        if FETCH_SEVERAL_VERSION <= connection.version_of::<OffsetFetchRequest>()? {
            request.groups.push(OffsetFetchRequestGroup {
                group_id,
                topics,
                ..Default::default()
            });
        } else {
            request.group_id = group_id;
            request.topics = topics;
        }
        Ok(request)
    };
    read(coordinator, coordinator.call(request).await?)
}

fn read(
    coordinator: &CoordinatorLink,
    answer: OffsetFetchResponse,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    let (code, topics) = match answer.groups.into_iter().next() {
        Some(group) => (group.error_code, group.topics),
        None => (answer.error_code, answer.topics),
    };
    coordinator.check("read the group's offsets", code)?;
    let mut offsets = BTreeMap::new();
    for topic in topics {
        let name = Arc::<str>::from(topic.name);
        for partition in topic.partitions {
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            let what = format!("the offset of {at}");
            coordinator.check(what, partition.error_code)?;
            if partition.committed_offset < 0 {
                continue;
            }
            let committed = CommittedOffset {
                offset: partition.committed_offset,
                leader_epoch: LeaderEpoch::from_wire(partition.committed_leader_epoch),
                metadata: partition.metadata.unwrap_or_default(),
            };
            offsets.insert(at, committed);
        }
    }
    Ok(offsets)
}
