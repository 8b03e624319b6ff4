//! Lists, describes and deletes consumer groups.
//!
//! In the classic protocol, members exchange their assignments as bytes that the coordinator does
//! not read. This module decodes them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use odradek_connection::Connection;
use odradek_protocol::{
    ErrorCode,
    consumer_protocol::Assignment,
    messages::{
        consumer_group_describe::{
            self, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
        },
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
        describe_groups::{
            DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
        },
        list_groups::{ListGroupsRequest, ListedGroup},
    },
};

use super::change::Doubts;
use super::{
    Admin,
    by_coordinator::ByGroup,
    group_state::{GroupState, GroupType},
    listing::Listing,
};
use crate::{
    TopicPartition,
    cluster::{Target, coordinators::Coordinator},
    error::Error,
};

/// The first version of ListGroups that takes states (KIP-518).
const STATES_VERSION: i16 = 4;

/// The first version of ListGroups that takes types (KIP-848). Before it there was one type.
const TYPES_VERSION: i16 = 5;

/// The protocol type of consumer groups.
const CONSUMERS: &str = "consumer";

/// The member type of a classic member in a consumer group (KIP-1099).
const CLASSIC_MEMBER: i8 = 0;

/// Selects the groups to list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupFilter {
    /// Only groups in one of these states; empty for any.
    pub states: Vec<GroupState>,
    /// Only groups of one of these types; empty for any.
    pub types: Vec<GroupType>,
}

/// A group as it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupListing {
    /// `group.id`.
    pub id: String,
    /// The kind of its members: `consumer` for consumers; empty if it never had any.
    pub protocol_type: String,
    /// Its state, if the broker returns it.
    pub state: GroupState,
    /// Its protocol. `Classic` from brokers that know no other.
    pub kind: GroupType,
}

/// A group with its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// `group.id`.
    pub id: String,
    /// Its state.
    pub state: GroupState,
    /// Its protocol.
    pub kind: GroupType,
    /// The epochs of its assignment, if the coordinator assigns partitions (KIP-848).
    pub epochs: Option<GroupEpochs>,
    /// The kind of its members: `consumer` for consumers; empty if it never had any.
    pub protocol_type: String,
    /// The assignor in use; empty while there is none.
    pub assignor: String,
    /// The broker that coordinates the group.
    pub coordinator: Coordinator,
    /// Its members.
    pub members: Vec<GroupMember>,
}

/// The epochs of a group with server-side assignment (KIP-848).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupEpochs {
    /// Grows when the members or their subscriptions change.
    pub group: i32,
    /// The group epoch for which the target assignment was made.
    pub assignment: i32,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMember {
    /// The member id that the coordinator uses.
    pub id: String,
    /// `group.instance.id`, where it has one (KIP-345).
    pub instance_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// The member's address, as Kafka's brokers write it: with a leading slash.
    pub host: String,
    /// Its partitions, sorted; empty while the group is not stable. Absent if the group has no
    /// consumers, or if the assignment cannot be decoded.
    pub assignment: Option<Vec<TopicPartition>>,
    /// The partitions that it will get, if the coordinator assigns partitions.
    pub target: Option<MemberTarget>,
}

/// The target assignment of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberTarget {
    /// The assignment epoch that the member has reached.
    pub reached_epoch: i32,
    /// The partitions that the member will get, sorted.
    pub assignment: Vec<TopicPartition>,
}

impl Admin {
    /// The groups of all coordinators that pass the filter, by id. Fails if one is missing.
    pub async fn list_groups(
        &self,
        filter: &GroupFilter,
    ) -> Result<BTreeMap<String, GroupListing>, Error> {
        self.list_known_groups(filter).await?.complete()
    }

    /// The same for the coordinators that answer.
    pub async fn list_known_groups(
        &self,
        filter: &GroupFilter,
    ) -> Result<Listing<BTreeMap<String, GroupListing>>, Error> {
        let ask = |id| {
            self.ask(
                "list groups",
                Target::Broker(id),
                |connection| list_request(filter, connection),
                |answer| {
                    Error::check("list groups", answer.error_code, None)?;
                    Ok(answer.groups)
                },
            )
        };
        let listed = self.list_everywhere("__consumer_offsets", ask).await?;
        let by_id = |group: GroupListing| (group.id.clone(), group);
        Ok(listed.map(|groups| groups.into_iter().map(listing).map(by_id).collect()))
    }

    /// Describes consumer groups of both protocols. A group that does not exist gets
    /// `GroupIdNotFound`, with brokers of any version.
    pub async fn describe_groups(&self, groups: &[String]) -> ByGroup<GroupDescription> {
        let mut described = self.describe_classic_groups(groups).await;
        let not_classic = described.iter().filter(|(_, result)| is_not_found(result));
        let not_classic: Vec<_> = not_classic.map(|(group, _)| group.clone()).collect();
        if !not_classic.is_empty() {
            let of_consumers = self.describe_consumer_groups(&not_classic).await;
            // If this fails too, keep the first error: the broker may know only classic groups.
            let found = of_consumers
                .into_iter()
                .filter(|(_, result)| result.is_ok());
            described.extend(found);
        }
        described
    }

    async fn describe_classic_groups(&self, groups: &[String]) -> ByGroup<GroupDescription> {
        let request = |groups| DescribeGroupsRequest {
            groups,
            ..Default::default()
        };
        let read = |answer: DescribeGroupsResponse, coordinator: &Coordinator| {
            let groups = answer.groups.into_iter();
            groups
                .map(|group| (group.group_id.clone(), description(group, coordinator)))
                .collect()
        };
        let what = "describe groups";
        self.ask_coordinators(what, groups, request, read).await
    }

    async fn describe_consumer_groups(&self, groups: &[String]) -> ByGroup<GroupDescription> {
        let request = |group_ids| ConsumerGroupDescribeRequest {
            group_ids,
            ..Default::default()
        };
        let read = |answer: ConsumerGroupDescribeResponse, coordinator: &Coordinator| {
            let groups = answer.groups.into_iter();
            let each =
                groups.map(|group| (group.group_id.clone(), assigned_group(group, coordinator)));
            each.collect()
        };
        let what = "describe groups";
        self.ask_coordinators(what, groups, request, read).await
    }

    /// The ids of the members that use the classic protocol in a group of the type `Consumer`.
    /// Empty for all other groups, and if the broker is too old to tell.
    pub async fn classic_members(&self, group: &str) -> Result<BTreeSet<String>, Error> {
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![group.to_owned()],
            ..Default::default()
        };
        let read = |answer: ConsumerGroupDescribeResponse| {
            let mut groups = answer.groups.into_iter();
            let Some(found) = groups.find(|it| it.error_code != ErrorCode::GroupIdNotFound) else {
                return Ok(BTreeSet::new());
            };
            Error::check(group, found.error_code, found.error_message)?;
            let members = found.members.into_iter();
            let classic = members.filter(|it| it.member_type == CLASSIC_MEMBER);
            Ok(classic.map(|it| it.member_id).collect())
        };
        let what = "describe a group's members";
        let target = Target::Coordinator(group);
        self.ask(what, target, |_| Ok(request.clone()), read).await
    }

    /// Deletes groups that have no members, with their offsets.
    pub async fn delete_groups(&self, groups: &[String]) -> ByGroup<()> {
        let doubts = Doubts::new();
        let request = |groups_names: Vec<String>| {
            doubts.sent(groups_names.clone());
            DeleteGroupsRequest { groups_names }
        };
        let read = |answer: DeleteGroupsResponse, _: &Coordinator| {
            let results = answer.results.into_iter().map(|deleted| {
                let outcome = Error::check(&deleted.group_id, deleted.error_code, None);
                (deleted.group_id, outcome)
            });
            doubts.all_answered(results.collect())
        };
        let what = "delete groups";
        let results = self.ask_coordinators(what, groups, request, read).await;
        doubts.concluded(what, results)
    }
}

/// Builds the request. Fails if the broker is too old for the filter. A broker without a type
/// filter has only classic groups.
fn list_request(filter: &GroupFilter, connection: &Connection) -> Result<ListGroupsRequest, Error> {
    let version = connection.version_of::<ListGroupsRequest>()?;
    let takes_types = TYPES_VERSION <= version || filter.types.contains(&GroupType::Classic);
    if (version < STATES_VERSION && !filter.states.is_empty())
        || !(takes_types || filter.types.is_empty())
    {
        let message = "this broker is too old to filter groups by state or type".to_owned();
        Error::check("list groups", ErrorCode::UnsupportedVersion, Some(message))?;
    }
    let states = filter.states.iter().map(ToString::to_string);
    let types = filter.types.iter().map(ToString::to_string);
    Ok(ListGroupsRequest {
        states_filter: states.collect(),
        types_filter: types.collect(),
    })
}

fn listing(group: ListedGroup) -> GroupListing {
    GroupListing {
        id: group.group_id,
        protocol_type: group.protocol_type,
        state: GroupState::of(group.group_state),
        kind: match group.group_type.as_str() {
            "" => GroupType::Classic,
            _ => GroupType::of(group.group_type),
        },
    }
}

fn description(
    group: DescribedGroup,
    coordinator: &Coordinator,
) -> Result<GroupDescription, Error> {
    let id = group.group_id;
    Error::check(&id, group.error_code, group.error_message)?;
    let state = GroupState::of(group.group_state);
    if state == GroupState::Dead {
        let message = format!("Group {id} not found.");
        Error::check(&id, ErrorCode::GroupIdNotFound, Some(message))?;
    }
    let of_consumers = group.protocol_type == CONSUMERS;
    let members = group.members.into_iter();
    Ok(GroupDescription {
        id,
        state,
        kind: GroupType::Classic,
        epochs: None,
        protocol_type: group.protocol_type,
        assignor: group.protocol_data,
        coordinator: coordinator.clone(),
        members: members.map(|it| member(it, of_consumers)).collect(),
    })
}

fn member(member: DescribedGroupMember, of_consumers: bool) -> GroupMember {
    GroupMember {
        id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assignment: of_consumers
            .then(|| assigned(&member.member_assignment))
            .flatten(),
        target: None,
    }
}

fn is_not_found(result: &Result<GroupDescription, Error>) -> bool {
    let code = result.as_ref().err().and_then(Error::code);
    code == Some(ErrorCode::GroupIdNotFound)
}

/// Converts a group with server-side assignment (KIP-848).
fn assigned_group(
    group: consumer_group_describe::DescribedGroup,
    coordinator: &Coordinator,
) -> Result<GroupDescription, Error> {
    Error::check(&group.group_id, group.error_code, group.error_message)?;
    let members = group.members.into_iter().map(|member| GroupMember {
        id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        assignment: Some(listed(member.assignment)),
        target: Some(MemberTarget {
            reached_epoch: member.member_epoch,
            assignment: listed(member.target_assignment),
        }),
    });
    Ok(GroupDescription {
        id: group.group_id,
        state: GroupState::of(group.group_state),
        kind: GroupType::Consumer,
        epochs: Some(GroupEpochs {
            group: group.group_epoch,
            assignment: group.assignment_epoch,
        }),
        protocol_type: CONSUMERS.to_owned(),
        assignor: group.assignor_name,
        coordinator: coordinator.clone(),
        members: members.collect(),
    })
}

pub(super) fn listed(assignment: consumer_group_describe::Assignment) -> Vec<TopicPartition> {
    let topics = assignment.topic_partitions.into_iter();
    in_order(topics.map(|topic| (topic.topic_name, topic.partitions)))
}

fn assigned(bytes: &Bytes) -> Option<Vec<TopicPartition>> {
    let assignment = Assignment::decode(bytes).ok()?;
    let topics = assignment.assigned_partitions.into_iter();
    Some(in_order(topics.map(|it| (it.topic, it.partitions))))
}

/// Each partition once, in order.
fn in_order(topics: impl Iterator<Item = (String, Vec<i32>)>) -> Vec<TopicPartition> {
    let partitions = topics.flat_map(|(topic, partitions)| {
        let topic = Arc::<str>::from(topic);
        let each = partitions.into_iter();
        each.map(move |partition| TopicPartition::new(Arc::clone(&topic), partition))
    });
    let partitions: BTreeSet<TopicPartition> = partitions.collect();
    partitions.into_iter().collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use odradek_connection::Address;
    use odradek_protocol::consumer_protocol::TopicPartitions;

    use super::*;

    fn described(protocol_type: &str, assignment: &'static [u8]) -> GroupDescription {
        let group = DescribedGroup {
            group_id: "g".to_owned(),
            group_state: "Stable".to_owned(),
            protocol_type: protocol_type.to_owned(),
            members: vec![DescribedGroupMember {
                member_assignment: Bytes::from_static(assignment),
                ..Default::default()
            }],
            ..Default::default()
        };
        description(group, &coordinator()).unwrap()
    }

    fn coordinator() -> Coordinator {
        Coordinator {
            id: 1,
            address: Address::new("localhost".to_owned(), 9092),
        }
    }

    #[test]
    fn assignments_are_read_in_order_and_each_partition_once() {
        let of = |topic: &str, partitions: &[i32]| TopicPartitions {
            topic: topic.to_owned(),
            partitions: partitions.to_vec(),
        };
        let assignment = Assignment {
            assigned_partitions: vec![of("b", &[1, 0]), of("a", &[2, 2])],
            ..Default::default()
        };
        let partitions =
            [("a", 2), ("b", 0), ("b", 1)].map(|(topic, it)| TopicPartition::new(topic, it));
        let read = assigned(&assignment.encode().unwrap());
        assert_eq!(read, Some(partitions.to_vec()));
    }

    #[test]
    fn assignments_that_make_no_sense_are_absent_and_no_bytes_are_no_partitions() {
        assert_eq!(
            described("consumer", b"\0\0\x7f").members[0].assignment,
            None
        );
        assert_eq!(
            described("connect", b"\0\0\0\0").members[0].assignment,
            None
        );
        assert_eq!(
            described("consumer", b"").members[0].assignment,
            Some(Vec::new())
        );
    }

    #[test]
    fn a_group_whose_coordinator_assigns_has_epochs_and_targets() {
        let assignment = |partitions: &[i32]| consumer_group_describe::Assignment {
            topic_partitions: vec![consumer_group_describe::TopicPartitions {
                topic_name: "t".to_owned(),
                partitions: partitions.to_vec(),
                ..Default::default()
            }],
        };
        let group = consumer_group_describe::DescribedGroup {
            group_id: "g".to_owned(),
            group_state: "Reconciling".to_owned(),
            group_epoch: 4,
            assignment_epoch: 3,
            members: vec![consumer_group_describe::Member {
                member_epoch: 2,
                assignment: assignment(&[1]),
                target_assignment: assignment(&[1, 0]),
                ..Default::default()
            }],
            ..Default::default()
        };
        let group = assigned_group(group, &coordinator()).unwrap();
        assert_eq!(
            (group.state, group.kind),
            (GroupState::Reconciling, GroupType::Consumer)
        );
        let epochs = group.epochs.unwrap();
        assert_eq!((epochs.group, epochs.assignment), (4, 3));
        let partition = |number| TopicPartition::new("t", number);
        assert_eq!(group.members[0].assignment, Some(vec![partition(1)]));
        let target = group.members[0].target.clone().unwrap();
        assert_eq!(target.reached_epoch, 2);
        assert_eq!(target.assignment, [partition(0), partition(1)]);
    }

    #[test]
    fn a_dead_group_is_one_that_does_not_exist() {
        let dead = DescribedGroup {
            group_id: "g".to_owned(),
            group_state: "Dead".to_owned(),
            ..Default::default()
        };
        let refused = description(dead, &coordinator()).unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::GroupIdNotFound));
    }
}
