//! ConsumerGroupDescribe and ShareGroupDescribe: the epochs, members and assignments of groups.

use hashbrown::HashSet;
use odradek_coordinator::{
    assign::Partition,
    consumer_group::{Kind, Member, to_wire},
    group::GroupError,
};
use odradek_metadata::MetadataImage;
use odradek_protocol::messages::{
    consumer_group_describe::{
        self as consumer, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
    },
    share_group_describe::{self as share, ShareGroupDescribeRequest, ShareGroupDescribeResponse},
};

use crate::api::{authorize::authorized_operations, context::RequestContext, error_code};

/// Describes each consumer group independently.
pub(in crate::api) async fn consumer_groups(
    ctx: &RequestContext,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let with_rights = request.include_authorized_operations;
    let ids = each_once(request.group_ids);
    ConsumerGroupDescribeResponse {
        groups: ids
            .map(|id| describe(ctx, id, Kind::Consumer, with_rights))
            .collect(),
        ..Default::default()
    }
}

/// Describes each share group independently.
pub(in crate::api) async fn share_groups(
    ctx: &RequestContext,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let with_rights = request.include_authorized_operations;
    let ids = each_once(request.group_ids);
    ShareGroupDescribeResponse {
        groups: ids
            .map(|id| as_share(describe(ctx, id, Kind::Share, with_rights)))
            .collect(),
        ..Default::default()
    }
}

/// Drops repeated ids. Otherwise a small request could copy a large group without limit.
pub(in crate::api) fn each_once(groups: Vec<String>) -> impl Iterator<Item = String> {
    let mut seen = HashSet::new();
    groups.into_iter().filter(move |id| seen.insert(id.clone()))
}

fn describe(
    ctx: &RequestContext,
    group_id: String,
    kind: Kind,
    with_rights: bool,
) -> consumer::DescribedGroup {
    let coordinator = &ctx.services.coordinator;
    let image = ctx.services.metadata.image();
    // The answer does not depend on the feature levels: a group outlives a lowered level, and
    // `GroupIdNotFound` makes every client look for a classic group.
    match coordinator.describe_consumer_group(&group_id, kind) {
        Ok(view) => consumer::DescribedGroup {
            group_id,
            group_state: view.state.to_owned(),
            group_epoch: view.epoch,
            assignment_epoch: view.target_epoch,
            assignor_name: view.assignor.to_owned(),
            members: view.members.iter().map(|it| member(it, &image)).collect(),
            authorized_operations: if with_rights {
                authorized_operations::OF_GROUP
            } else {
                authorized_operations::NOT_ASKED
            },
            ..Default::default()
        },
        Err(error) => consumer::DescribedGroup {
            error_code: error_code::of_group(&error),
            error_message: Some(message(&group_id, kind.name(), &error)),
            group_id,
            ..Default::default()
        },
    }
}

/// The message for a failed request about a group of this kind. Tools print it.
pub(in crate::api) fn message(group: &str, kind: &str, error: &GroupError) -> String {
    match error {
        GroupError::NotFound => format!("Group {group:.1000} not found."),
        GroupError::OtherKind(_) => format!("Group {group:.1000} is not a {kind} group."),
        GroupError::NotEmpty => "The group is not empty.".to_owned(),
        error => error.to_string(),
    }
}

fn member(member: &Member, image: &MetadataImage) -> consumer::Member {
    let metadata = (*member.metadata).clone();
    let mut held: Vec<_> = member.current.held().collect();
    held.sort_unstable();
    consumer::Member {
        member_id: member.id.to_string(),
        instance_id: metadata.instance_id,
        rack_id: metadata.rack_id,
        member_epoch: member.current.epoch,
        client_id: metadata.client_id,
        client_host: metadata.client_host,
        subscribed_topic_names: metadata.topics,
        subscribed_topic_regex: Some(metadata.pattern.unwrap_or_default()),
        assignment: named(held, image),
        target_assignment: named(member.target.iter(), image),
        member_type: i8::from(!member.is_classic()),
    }
}

fn named<'a>(
    partitions: impl IntoIterator<Item = &'a Partition>,
    image: &MetadataImage,
) -> consumer::Assignment {
    let topics = to_wire(partitions)
        .topic_partitions
        .into_iter()
        .filter_map(|it| {
            Some(consumer::TopicPartitions {
                topic_id: it.topic_id,
                topic_name: image.topic_by_id(it.topic_id)?.name.to_string(),
                partitions: it.partitions,
            })
        });
    consumer::Assignment {
        topic_partitions: topics.collect(),
    }
}

fn as_share(group: consumer::DescribedGroup) -> share::DescribedGroup {
    let members = group.members.into_iter().map(|it| share::Member {
        member_id: it.member_id,
        rack_id: it.rack_id,
        member_epoch: it.member_epoch,
        client_id: it.client_id,
        client_host: it.client_host,
        subscribed_topic_names: it.subscribed_topic_names,
        assignment: it.assignment,
    });
    share::DescribedGroup {
        error_code: group.error_code,
        error_message: group.error_message,
        group_id: group.group_id,
        group_state: group.group_state,
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor_name,
        members: members.collect(),
        authorized_operations: group.authorized_operations,
    }
}
