//! Reads, sets and deletes the committed offsets of a group.

use std::{collections::BTreeMap, sync::Arc};

use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode,
    messages::{
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
            OffsetCommitResponse,
        },
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
            OffsetDeleteResponse,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse,
            OffsetFetchResponseTopic,
        },
    },
};

use super::Admin;
use super::change::all_reported;
pub use super::offsets::ByPartition;
use crate::{LeaderEpoch, TopicPartition, by_topic::by_topic, cluster::Target, error::Error};

/// The first version of OffsetFetch that asks about several groups (KIP-709).
const FETCH_SEVERAL_VERSION: i16 = 8;

/// A committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record that the group reads.
    pub offset: i64,
    /// The leader epoch of the last record that it has read, if known (KIP-320).
    pub leader_epoch: Option<LeaderEpoch>,
    /// The text that the consumer has stored with the offset.
    pub metadata: String,
}

impl Admin {
    /// Returns all committed offsets of a group.
    pub async fn group_offsets(&self, group: &str) -> Result<ByPartition<CommittedOffset>, Error> {
        let request = |connection: &Connection| {
            let mut request = OffsetFetchRequest::default();
            if FETCH_SEVERAL_VERSION <= connection.version_of::<OffsetFetchRequest>()? {
                request.groups.push(OffsetFetchRequestGroup {
                    group_id: group.to_owned(),
                    ..Default::default()
                });
            } else {
                group.clone_into(&mut request.group_id);
            }
            Ok(request)
        };
        let read = |answer: OffsetFetchResponse| {
            let (code, topics) = match answer.groups.into_iter().next() {
                Some(group) => (group.error_code, group.topics),
                None => (answer.error_code, answer.topics),
            };
            Error::check(group, code, None)?;
            committed(topics)
        };
        let target = Target::Coordinator(group);
        self.ask("read a group's offsets", target, request, read)
            .await
    }

    /// Sets committed offsets of a group without members.
    pub async fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &ByPartition<CommittedOffset>,
    ) -> Result<ByPartition<Result<(), Error>>, Error> {
        let positions = offsets
            .iter()
            .map(|(at, committed)| (&at.topic, position(at.partition, committed)));
        let topics = by_topic(positions).map(|(name, partitions)| OffsetCommitRequestTopic {
            name: name.to_string(),
            partitions,
            ..Default::default()
        });
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            topics: topics.collect(),
            ..Default::default()
        };
        let read = |answer: OffsetCommitResponse| {
            results(answer.topics.into_iter().flat_map(|topic| {
                let name = Arc::<str>::from(topic.name);
                let each = topic.partitions.into_iter();
                each.map(move |it| (name.clone(), it.partition_index, it.error_code))
            }))
        };
        let what = "set a group's offsets";
        let target = Target::Coordinator(group);
        let results = self.change(what, target, |_| Ok(request.clone()), read);
        Ok(all_reported(what, results.await?))
    }

    /// Deletes committed offsets of a group, for topics that no member reads.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<ByPartition<Result<(), Error>>, Error> {
        let each = partitions.iter().map(|at| {
            let partition_index = at.partition;
            (&at.topic, OffsetDeleteRequestPartition { partition_index })
        });
        let topics = by_topic(each).map(|(name, partitions)| OffsetDeleteRequestTopic {
            name: name.to_string(),
            partitions,
        });
        let request = OffsetDeleteRequest {
            group_id: group.to_owned(),
            topics: topics.collect(),
        };
        let read = |answer: OffsetDeleteResponse| {
            Error::check(group, answer.error_code, None)?;
            results(answer.topics.into_iter().flat_map(|topic| {
                let name = Arc::<str>::from(topic.name);
                let each = topic.partitions.into_iter();
                each.map(move |it| (name.clone(), it.partition_index, it.error_code))
            }))
        };
        let what = "delete a group's offsets";
        let target = Target::Coordinator(group);
        let results = self.change(what, target, |_| Ok(request.clone()), read);
        Ok(all_reported(what, results.await?))
    }
}

fn position(partition: i32, committed: &CommittedOffset) -> OffsetCommitRequestPartition {
    OffsetCommitRequestPartition {
        partition_index: partition,
        committed_offset: committed.offset,
        committed_leader_epoch: LeaderEpoch::to_wire(committed.leader_epoch),
        committed_metadata: Some(committed.metadata.clone()),
    }
}

/// The result for each partition. A coordinator error on one partition fails the whole request, so
/// that it is retried. The retry changes nothing for partitions that have succeeded.
pub(super) fn results(
    answered: impl Iterator<Item = (Arc<str>, i32, ErrorCode)>,
) -> Result<ByPartition<Result<(), Error>>, Error> {
    let mut results = BTreeMap::new();
    for (topic, index, code) in answered {
        let partition = TopicPartition::new(topic, index);
        let outcome = Error::check(partition.to_string(), code, None);
        match outcome {
            Err(error) if is_coordinators(code) => return Err(error),
            outcome => results.insert(partition, outcome),
        };
    }
    Ok(results)
}

/// Whether the error is about the coordinator, not about the partition.
const fn is_coordinators(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
    )
}

fn committed(topics: Vec<OffsetFetchResponseTopic>) -> Result<ByPartition<CommittedOffset>, Error> {
    let mut offsets = BTreeMap::new();
    for topic in topics {
        let name = Arc::<str>::from(topic.name);
        for partition in topic.partitions {
            let at = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            Error::check(at.to_string(), partition.error_code, None)?;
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
