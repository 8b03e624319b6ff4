//! Requests about groups and their offsets.

use odradek_protocol::messages::{
    delete_groups::DeleteGroupsRequest,
    describe_groups::DescribeGroupsRequest,
    find_coordinator::FindCoordinatorRequest,
    heartbeat::HeartbeatRequest,
    join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
    leave_group::{LeaveGroupRequest, MemberIdentity},
    list_groups::ListGroupsRequest,
    offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
    offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic},
    sync_group::SyncGroupRequest,
};

use super::{CLUSTER, GROUP, MISSING, MISSING_GROUP, TOPIC, TRANSACTION, probes, text};

probes! {
    "FindCoordinator of a group", [GROUP], []: coordinator(0, "group");
    "FindCoordinator of a transaction", [TRANSACTION], []: coordinator(1, "transaction");
    "FindCoordinator of a share partition", [CLUSTER], [GROUP]:
        coordinator(2, "group:b1vVJ7roTPePTSqaasLtcA:0");
    "JoinGroup", [GROUP], []: JoinGroupRequest {
        group_id: text("group"),
        member_id: text("nobody"),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: text("consumer"),
        protocols: vec![JoinGroupRequestProtocol { name: text("range"), ..Default::default() }],
        ..Default::default()
    };
    "SyncGroup", [GROUP], []: SyncGroupRequest {
        group_id: text("group"),
        member_id: text("nobody"),
        protocol_type: Some(text("consumer")),
        protocol_name: Some(text("range")),
        ..Default::default()
    };
    "Heartbeat", [GROUP], []: HeartbeatRequest {
        group_id: text("group"),
        member_id: text("nobody"),
        ..Default::default()
    };
    "LeaveGroup", [GROUP], []: LeaveGroupRequest {
        group_id: text("group"),
        members: vec![MemberIdentity { member_id: text("nobody"), ..Default::default() }],
        ..Default::default()
    };
    "DeleteGroups", [MISSING_GROUP], []: DeleteGroupsRequest {
        groups_names: vec![text("missing")],
    };
    "DescribeGroups", [GROUP], []: DescribeGroupsRequest {
        groups: vec![text("group")],
        include_authorized_operations: true,
    } => |it| it.groups.first().map(|group| group.authorized_operations);
    "ListGroups", [GROUP, CLUSTER], []: ListGroupsRequest::default() => |it| it.groups.len();
    "OffsetCommit", [GROUP], []: commit();
    "OffsetCommit with the group", [TOPIC], [GROUP]: commit();
    "OffsetFetch", [GROUP], []: offsets(Some("topic"));
    "OffsetFetch with the group", [TOPIC], [GROUP]: offsets(Some("topic"));
    "OffsetFetch of all topics", [TOPIC], [GROUP]: offsets(None)
        => |it| it.groups.first().map(|group| group.topics.len());
    "OffsetDelete", [GROUP], []: delete_offset();
    "OffsetDelete with the group", [MISSING], [GROUP]: delete_offset();
}

fn offsets(topic: Option<&str>) -> OffsetFetchRequest {
    let named = |name| OffsetFetchRequestTopic {
        name: text(name),
        partition_indexes: vec![0],
        ..Default::default()
    };
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: text("group"),
            topics: topic.map(|name| vec![named(name)]),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn delete_offset() -> OffsetDeleteRequest {
    OffsetDeleteRequest {
        group_id: text("group"),
        topics: vec![OffsetDeleteRequestTopic {
            name: text("missing"),
            partitions: vec![OffsetDeleteRequestPartition::default()],
        }],
    }
}

fn commit() -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: text("group"),
        topics: vec![OffsetCommitRequestTopic {
            name: text("topic"),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn coordinator(key_type: i8, key: &str) -> FindCoordinatorRequest {
    FindCoordinatorRequest {
        key_type,
        coordinator_keys: vec![text(key)],
        ..Default::default()
    }
}
