//! Describes share groups, and reads, sets and deletes their start offsets.
//!
//! [`Admin::list_groups`] and [`Admin::delete_groups`] serve groups of all kinds.

use std::{collections::BTreeMap, sync::Arc};

use odradek_protocol::messages::{
    alter_share_group_offsets::{
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
        AlterShareGroupOffsetsRequestTopic, AlterShareGroupOffsetsResponse,
    },
    delete_share_group_offsets::{
        DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
        DeleteShareGroupOffsetsResponse,
    },
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
        DescribeShareGroupOffsetsResponse,
    },
    share_group_describe::{DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse},
};

use super::change::all_reported;
use super::{
    Admin,
    by_coordinator::ByGroup,
    group_offsets::results,
    group_state::GroupState,
    groups::{GroupEpochs, listed},
    offsets::ByPartition,
};
use crate::{
    LeaderEpoch, TopicPartition,
    by_topic::by_topic,
    cluster::{Target, coordinators::Coordinator},
    error::Error,
};

/// A share group with its members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareGroupDescription {
    /// `group.id`.
    pub id: String,
    /// `Empty` or `Stable`.
    pub state: GroupState,
    /// The epochs of the group and of its assignment.
    pub epochs: GroupEpochs,
    /// The broker that coordinates the group.
    pub coordinator: Coordinator,
    /// Its members.
    pub members: Vec<ShareGroupMember>,
}

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareGroupMember {
    /// The id that the member has chosen.
    pub id: String,
    /// The assignment epoch that the member has reached.
    pub epoch: i32,
    /// `client.id`.
    pub client_id: String,
    /// The member's address, with a leading slash.
    pub host: String,
    /// Its partitions, sorted. Other members may have them too.
    pub assignment: Vec<TopicPartition>,
}

/// The progress of a share group in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareOffset {
    /// All records below this offset are done. `None` while the group has not stored a start.
    pub start_offset: Option<i64>,
    /// The leader epoch in which the state was stored, if known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The number of offsets that are not done, if known (KIP-1226).
    pub lag: Option<i64>,
    /// The records that were rejected or reached the delivery limit since the last offset reset.
    /// Apache Kafka does not report them.
    pub given_up: Option<i64>,
}

impl Admin {
    /// Describes share groups. A missing group or a group of another kind gets `GroupIdNotFound`.
    pub async fn describe_share_groups(&self, groups: &[String]) -> ByGroup<ShareGroupDescription> {
        let request = |group_ids| ShareGroupDescribeRequest {
            group_ids,
            ..Default::default()
        };
        let read = |answer: ShareGroupDescribeResponse, coordinator: &Coordinator| {
            let groups = answer.groups.into_iter();
            groups
                .map(|it| (it.group_id.clone(), description(it, coordinator)))
                .collect()
        };
        let what = "describe share groups";
        self.ask_coordinators(what, groups, request, read).await
    }

    /// Returns the progress of a share group in all its partitions.
    pub async fn share_group_offsets(
        &self,
        group: &str,
    ) -> Result<ByPartition<ShareOffset>, Error> {
        let request = DescribeShareGroupOffsetsRequest {
            groups: vec![DescribeShareGroupOffsetsRequestGroup {
                group_id: group.to_owned(),
                topics: None,
            }],
        };
        let read = |answer| offsets(group, answer);
        let what = "read a share group's offsets";
        let target = Target::Coordinator(group);
        self.ask(what, target, |_| Ok(request.clone()), read).await
    }

    /// Sets start offsets of a share group without members, and creates a missing group. The group
    /// forgets its deliveries and acknowledgements in these partitions.
    pub async fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &ByPartition<i64>,
    ) -> Result<ByPartition<Result<(), Error>>, Error> {
        let starts = offsets.iter().map(|(at, offset)| {
            let start = AlterShareGroupOffsetsRequestPartition {
                partition_index: at.partition,
                start_offset: *offset,
            };
            (&at.topic, start)
        });
        let topics =
            by_topic(starts).map(|(name, partitions)| AlterShareGroupOffsetsRequestTopic {
                topic_name: name.to_string(),
                partitions,
            });
        let request = AlterShareGroupOffsetsRequest {
            group_id: group.to_owned(),
            topics: topics.collect(),
        };
        let read = |answer: AlterShareGroupOffsetsResponse| {
            Error::check(group, answer.error_code, answer.error_message)?;
            results(answer.responses.into_iter().flat_map(|topic| {
                let name = Arc::<str>::from(topic.topic_name);
                let each = topic.partitions.into_iter();
                each.map(move |it| (name.clone(), it.partition_index, it.error_code))
            }))
        };
        let what = "set a share group's offsets";
        let target = Target::Coordinator(group);
        let results = self.change(what, target, |_| Ok(request.clone()), read);
        Ok(all_reported(what, results.await?))
    }

    /// Makes a share group without members forget these topics. Returns a result for each topic.
    pub async fn delete_share_group_offsets(
        &self,
        group: &str,
        topics: &[String],
    ) -> Result<BTreeMap<String, Result<(), Error>>, Error> {
        let topic = |topic_name| DeleteShareGroupOffsetsRequestTopic { topic_name };
        let request = DeleteShareGroupOffsetsRequest {
            group_id: group.to_owned(),
            topics: topics.iter().cloned().map(topic).collect(),
        };
        let read = |answer: DeleteShareGroupOffsetsResponse| {
            Error::check(group, answer.error_code, answer.error_message)?;
            let each = answer.responses.into_iter().map(|it| {
                let outcome = Error::check(&it.topic_name, it.error_code, it.error_message);
                (it.topic_name, outcome)
            });
            Ok(each.collect())
        };
        let what = "delete a share group's offsets";
        let target = Target::Coordinator(group);
        let results = self.change(what, target, |_| Ok(request.clone()), read);
        Ok(all_reported(what, results.await?))
    }
}

fn description(
    group: DescribedGroup,
    coordinator: &Coordinator,
) -> Result<ShareGroupDescription, Error> {
    Error::check(&group.group_id, group.error_code, group.error_message)?;
    let members = group.members.into_iter().map(|member| ShareGroupMember {
        id: member.member_id,
        epoch: member.member_epoch,
        client_id: member.client_id,
        host: member.client_host,
        assignment: listed(member.assignment),
    });
    Ok(ShareGroupDescription {
        id: group.group_id,
        state: GroupState::of(group.group_state),
        epochs: GroupEpochs {
            group: group.group_epoch,
            assignment: group.assignment_epoch,
        },
        coordinator: coordinator.clone(),
        members: members.collect(),
    })
}

fn offsets(
    group: &str,
    answer: DescribeShareGroupOffsetsResponse,
) -> Result<ByPartition<ShareOffset>, Error> {
    let missing = || Error::Incomplete(group.to_owned());
    let answer = answer.groups.into_iter().next().ok_or_else(missing)?;
    Error::check(group, answer.error_code, answer.error_message)?;
    let known = |number: i64| (0 <= number).then_some(number);
    let mut offsets = BTreeMap::new();
    for topic in answer.topics {
        let name = Arc::<str>::from(topic.topic_name);
        for it in topic.partitions {
            let at = TopicPartition::new(Arc::clone(&name), it.partition_index);
            Error::check(at.to_string(), it.error_code, it.error_message)?;
            let offset = ShareOffset {
                start_offset: known(it.start_offset),
                leader_epoch: LeaderEpoch::from_wire(it.leader_epoch),
                lag: known(it.lag),
                given_up: known(it.given_up),
            };
            offsets.insert(at, offset);
        }
    }
    Ok(offsets)
}
