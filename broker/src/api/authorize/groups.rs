//! Rights to consumer groups, and to the topics of their committed offsets.
//!
//! As in Kafka, the group is checked first. A client without the right to the group learns nothing
//! about topics.

use std::collections::BTreeMap;

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        delete_groups::{DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse},
        describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup},
        find_coordinator::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse},
        heartbeat::{HeartbeatRequest, HeartbeatResponse},
        join_group::{JoinGroupRequest, JoinGroupResponse},
        leave_group::{LeaveGroupRequest, LeaveGroupResponse},
        list_groups::{ListGroupsRequest, ListGroupsResponse},
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestTopic, OffsetCommitResponse,
            OffsetCommitResponsePartition, OffsetCommitResponseTopic,
        },
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
            OffsetDeleteResponseTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
            OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
        },
        sync_group::{SyncGroupRequest, SyncGroupResponse},
    },
};

use super::{AccessDecision, Guarded, Judge, amended, take_out};

/// The FindCoordinator key type for a transactional id.
const TRANSACTION: i8 = 1;

/// The key type of a share partition. Only brokers need its coordinator.
const SHARE: i8 = 2;

/// Means "no broker id" or "no port".
const NONE: i32 = -1;

/// APIs of group members, which need Read on the group. A denied request gets only the error code.
macro_rules! of_members {
    ($( $request:ident => $response:ident $({ $($field:tt)* })?; )*) => { $(
        impl Guarded for $request {
            fn guard(&mut self, judge: &Judge) -> AccessDecision<$response> {
                if judge.may_to_group(Operation::Read, &self.group_id) {
                    return AccessDecision::Serve;
                }
                AccessDecision::Refuse($response {
                    error_code: ErrorCode::GroupAuthorizationFailed,
                    $($($field)*)?
                    ..Default::default()
                })
            }
        }
    )* };
}

of_members! {
    // Older versions do not allow null. An empty name is valid in all versions.
    JoinGroupRequest => JoinGroupResponse { protocol_name: Some(String::new()), };
    SyncGroupRequest => SyncGroupResponse;
    HeartbeatRequest => HeartbeatResponse;
    LeaveGroupRequest => LeaveGroupResponse;
}

impl Guarded for FindCoordinatorRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<FindCoordinatorResponse> {
        let (resource_type, error_code) = match self.key_type {
            TRANSACTION => (
                ResourceType::TransactionalId,
                ErrorCode::TransactionalIdAuthorizationFailed,
            ),
            SHARE => (ResourceType::Cluster, ErrorCode::ClusterAuthorizationFailed),
            _ => (ResourceType::Group, ErrorCode::GroupAuthorizationFailed),
        };
        let may = |key: &String| match resource_type {
            ResourceType::Cluster => judge.may_to_cluster(Operation::ClusterAction),
            _ => judge.may(Operation::Describe, resource_type, key),
        };
        // Older versions have a single `key` field instead of the list.
        if self.coordinator_keys.is_empty() {
            if may(&self.key) {
                return AccessDecision::Serve;
            }
            return AccessDecision::Refuse(FindCoordinatorResponse {
                error_code,
                node_id: NONE,
                port: NONE,
                ..Default::default()
            });
        }
        let denied = take_out(&mut self.coordinator_keys, may);
        let tell = move |response: &mut FindCoordinatorResponse, denied: Vec<String>| {
            response
                .coordinators
                .extend(denied.into_iter().map(|key| Coordinator {
                    key,
                    node_id: NONE,
                    port: NONE,
                    error_code,
                    ..Default::default()
                }));
        };
        amended(denied, tell)
    }
}

impl Guarded for DescribeGroupsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeGroupsResponse> {
        let denied = take_out(&mut self.groups, |id| {
            judge.may_to_group(Operation::Describe, id)
        });
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            for group in &mut response.groups {
                let operations = group.authorized_operations;
                let id = &group.group_id;
                group.authorized_operations = judge.operations(operations, ResourceType::Group, id);
            }
            response
                .groups
                .extend(denied.into_iter().map(|group_id| DescribedGroup {
                    group_id,
                    error_code: ErrorCode::GroupAuthorizationFailed,
                    ..Default::default()
                }));
        }))
    }
}

/// A client that may describe the cluster sees all groups. Other clients see only the groups that
/// they may describe.
impl Guarded for ListGroupsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<ListGroupsResponse> {
        if judge.could_to_cluster(Operation::Describe) {
            return AccessDecision::Serve;
        }
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            let may = |id: &str| judge.could(Operation::Describe, ResourceType::Group, id);
            response.groups.retain(|group| may(&group.group_id));
        }))
    }
}

impl Guarded for DeleteGroupsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DeleteGroupsResponse> {
        let denied = take_out(&mut self.groups_names, |id| {
            judge.may_to_group(Operation::Delete, id)
        });
        amended(denied, |response: &mut DeleteGroupsResponse, denied| {
            response.results.extend(denied.into_iter().map(|group_id| {
                DeletableGroupResult::new(group_id, ErrorCode::GroupAuthorizationFailed)
            }));
        })
    }
}

fn not_committed(
    topic: OffsetCommitRequestTopic,
    error_code: ErrorCode,
) -> OffsetCommitResponseTopic {
    let partitions = topic.partitions.into_iter();
    OffsetCommitResponseTopic {
        name: topic.name,
        partitions: partitions
            .map(|it| OffsetCommitResponsePartition {
                partition_index: it.partition_index,
                error_code,
            })
            .collect(),
        ..Default::default()
    }
}

impl Guarded for OffsetCommitRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<OffsetCommitResponse> {
        if !judge.may_to_group(Operation::Read, &self.group_id) {
            let topics = self.topics.drain(..);
            let refused =
                topics.map(|topic| not_committed(topic, ErrorCode::GroupAuthorizationFailed));
            return AccessDecision::Refuse(OffsetCommitResponse {
                topics: refused.collect(),
                ..Default::default()
            });
        }
        let denied = take_out(&mut self.topics, |topic| {
            judge.may_to_topic(Operation::Read, &topic.name)
        });
        amended(denied, |response: &mut OffsetCommitResponse, denied| {
            let refused = denied.into_iter();
            let refused =
                refused.map(|topic| not_committed(topic, ErrorCode::TopicAuthorizationFailed));
            response.topics.extend(refused);
        })
    }
}

impl Guarded for OffsetDeleteRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<OffsetDeleteResponse> {
        if !judge.may_to_group(Operation::Delete, &self.group_id) {
            return AccessDecision::Refuse(OffsetDeleteResponse {
                error_code: ErrorCode::GroupAuthorizationFailed,
                ..Default::default()
            });
        }
        let denied = take_out(&mut self.topics, |topic| {
            judge.may_to_topic(Operation::Read, &topic.name)
        });
        amended(denied, |response: &mut OffsetDeleteResponse, denied| {
            response.topics.extend(denied.into_iter().map(|topic| {
                OffsetDeleteResponseTopic {
                    partitions: topic
                        .partitions
                        .iter()
                        .map(|it| OffsetDeleteResponsePartition {
                            partition_index: it.partition_index,
                            error_code: ErrorCode::TopicAuthorizationFailed,
                        })
                        .collect(),
                    name: topic.name,
                }
            }));
        })
    }
}

fn not_fetched(topic: OffsetFetchRequestTopic, error_code: ErrorCode) -> OffsetFetchResponseTopic {
    let partitions = topic.partition_indexes.into_iter();
    OffsetFetchResponseTopic {
        name: topic.name,
        partitions: partitions
            .map(|partition_index| OffsetFetchResponsePartition {
                partition_index,
                committed_offset: -1,
                committed_leader_epoch: -1,
                metadata: Some(String::new()),
                error_code,
            })
            .collect(),
        ..Default::default()
    }
}

/// Older versions ask for one group, newer ones for several. If the request names no topics, the
/// response omits the offsets of topics that the client may not describe.
impl Guarded for OffsetFetchRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<OffsetFetchResponse> {
        const DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;
        let may_group = |id: &str| judge.may_to_group(Operation::Describe, id);
        let may_topic =
            |topic: &OffsetFetchRequestTopic| judge.may_to_topic(Operation::Describe, &topic.name);
        let is_for_one = self.groups.is_empty();
        if is_for_one && !may_group(&self.group_id) {
            let topics = self.topics.take().unwrap_or_default().into_iter();
            return AccessDecision::Refuse(OffsetFetchResponse {
                error_code: ErrorCode::GroupAuthorizationFailed,
                topics: topics
                    .map(|topic| not_fetched(topic, ErrorCode::GroupAuthorizationFailed))
                    .collect(),
                ..Default::default()
            });
        }
        let denied_groups = take_out(&mut self.groups, |group| may_group(&group.group_id));
        let denied_of_one = self
            .topics
            .as_mut()
            .map_or_default(|topics| take_out(topics, may_topic));
        let mut denied_topics = BTreeMap::<_, Vec<_>>::new();
        for group in &mut self.groups {
            if let Some(topics) = &mut group.topics {
                let denied = take_out(topics, may_topic);
                denied_topics
                    .entry(group.group_id.clone())
                    .or_default()
                    .extend(denied);
            }
        }
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response: &mut OffsetFetchResponse| {
            let may_see = |topic: &OffsetFetchResponseTopic| {
                judge.could(Operation::Describe, ResourceType::Topic, &topic.name)
            };
            response.topics.retain(may_see);
            let refused = denied_of_one
                .into_iter()
                .map(|topic| not_fetched(topic, DENIED));
            response.topics.extend(refused);
            for group in &mut response.groups {
                group.topics.retain(may_see);
                let denied = denied_topics.remove(&group.group_id).unwrap_or_default();
                let refused = denied.into_iter().map(|topic| not_fetched(topic, DENIED));
                group.topics.extend(refused);
            }
            let refused = denied_groups
                .into_iter()
                .map(|group| OffsetFetchResponseGroup {
                    group_id: group.group_id,
                    error_code: ErrorCode::GroupAuthorizationFailed,
                    ..Default::default()
                });
            response.groups.extend(refused);
        }))
    }
}
