//! Rights to the start offsets of share groups. They are the same as for committed offsets.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        alter_share_group_offsets::{
            AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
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

use super::{AccessDecision, Guarded, Judge, amended, take_out};

const GROUP_DENIED: ErrorCode = ErrorCode::GroupAuthorizationFailed;
const TOPIC_DENIED: ErrorCode = ErrorCode::TopicAuthorizationFailed;

fn not_described(topic: AskedTopic) -> DescribedTopic {
    let partitions = topic
        .partitions
        .into_iter()
        .map(|partition_index| DescribedPartition {
            partition_index,
            start_offset: -1,
            error_code: TOPIC_DENIED,
            ..Default::default()
        });
    DescribedTopic {
        topic_name: topic.topic_name,
        partitions: partitions.collect(),
        ..Default::default()
    }
}

impl Guarded for DescribeShareGroupOffsetsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeShareGroupOffsetsResponse> {
        let denied_groups = take_out(&mut self.groups, |it| {
            judge.may_to_group(Operation::Describe, &it.group_id)
        });
        let may = |it: &AskedTopic| judge.may_to_topic(Operation::Describe, &it.topic_name);
        let asked = self.groups.iter_mut().map(|it| it.topics.as_mut());
        let denied_topics: Vec<_> = asked
            .map(|topics| topics.map(|it| take_out(it, may)))
            .collect();
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            for (group, denied) in response.groups.iter_mut().zip(denied_topics) {
                group.topics.retain(|it| {
                    judge.could(Operation::Describe, ResourceType::Topic, &it.topic_name)
                });
                group
                    .topics
                    .extend(denied.into_iter().flatten().map(not_described));
            }
            response
                .groups
                .extend(denied_groups.into_iter().map(|it| DescribedGroup {
                    group_id: it.group_id,
                    error_code: GROUP_DENIED,
                    ..Default::default()
                }));
        }))
    }
}

impl Guarded for AlterShareGroupOffsetsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterShareGroupOffsetsResponse> {
        if !judge.may_to_group(Operation::Read, &self.group_id) {
            return AccessDecision::Refuse(AlterShareGroupOffsetsResponse {
                error_code: GROUP_DENIED,
                ..Default::default()
            });
        }
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Read, &it.topic_name)
        });
        amended(denied, |response: &mut Self::Response, denied| {
            for topic in denied {
                let partitions = topic.partitions.iter().map(|it| AlteredPartition {
                    partition_index: it.partition_index,
                    error_code: TOPIC_DENIED,
                    error_message: None,
                });
                response.responses.push(AlteredTopic {
                    topic_name: topic.topic_name,
                    partitions: partitions.collect(),
                    ..Default::default()
                });
            }
        })
    }
}

impl Guarded for DeleteShareGroupOffsetsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DeleteShareGroupOffsetsResponse> {
        if !judge.may_to_group(Operation::Delete, &self.group_id) {
            return AccessDecision::Refuse(DeleteShareGroupOffsetsResponse {
                error_code: GROUP_DENIED,
                ..Default::default()
            });
        }
        let denied = take_out(&mut self.topics, |it| {
            judge.may_to_topic(Operation::Read, &it.topic_name)
        });
        amended(denied, |response: &mut Self::Response, denied| {
            response
                .responses
                .extend(denied.into_iter().map(|it| DeletedTopic {
                    topic_name: it.topic_name,
                    error_code: TOPIC_DENIED,
                    ..Default::default()
                }));
        })
    }
}
