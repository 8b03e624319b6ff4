//! Rights to consumer groups and share groups, and to the topics that their members read.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        consumer_group_describe::{
            self, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
        },
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse},
        share_group_describe::{self, ShareGroupDescribeRequest, ShareGroupDescribeResponse},
        share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
    },
};

use super::{AccessDecision, Guarded, Judge, take_out};
use crate::api::context::RequestContext;

/// The test whether a topic may match the client's pattern.
pub(in crate::api) fn visible_topics(ctx: &RequestContext) -> impl Fn(&str) -> bool + use<> {
    let judge = Judge::new(ctx);
    move |topic| judge.as_ref().is_none_or(|judge| sees(judge, topic))
}

fn sees(judge: &Judge, topic: &str) -> bool {
    judge.could(Operation::Describe, ResourceType::Topic, topic)
}

/// A member needs Read on its group, and Describe on each topic that it names.
macro_rules! heartbeats {
    ($( $request:ident => $response:ident; )*) => { $(
        impl Guarded for $request {
            fn guard(&mut self, judge: &Judge) -> AccessDecision<$response> {
                let mut topics = self.subscribed_topic_names.iter().flatten();
                let error_code = if !judge.may_to_group(Operation::Read, &self.group_id) {
                    ErrorCode::GroupAuthorizationFailed
                } else if topics.all(|it| judge.may_to_topic(Operation::Describe, it)) {
                    return AccessDecision::Serve;
                } else {
                    ErrorCode::TopicAuthorizationFailed
                };
                AccessDecision::Refuse($response { error_code, ..Default::default() })
            }
        }
    )* };
}

heartbeats! {
    ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse;
    ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse;
}

/// A description needs Describe on the group, and on each topic in the listed assignments.
macro_rules! descriptions {
    ($( $module:ident: $request:ident => $response:ident, $($assignment:ident),*; )*) => { $(
        impl Guarded for $request {
            fn guard(&mut self, judge: &Judge) -> AccessDecision<$response> {
                let may = |id: &String| judge.may_to_group(Operation::Describe, id);
                let denied = take_out(&mut self.group_ids, may);
                let judge = judge.clone();
                let refused = |group_id, error_code| $module::DescribedGroup {
                    group_id,
                    error_code,
                    ..Default::default()
                };
                AccessDecision::Amend(Box::new(move |response| {
                    for group in &mut response.groups {
                        let id = &group.group_id;
                        let operations = &mut group.authorized_operations;
                        *operations = judge.operations(*operations, ResourceType::Group, id);
                        let sees_all = (group.members.iter())
                            .flat_map(|it| [$(&it.$assignment),*])
                            .flat_map(|it| &it.topic_partitions)
                            .all(|it| sees(&judge, &it.topic_name));
                        if !sees_all {
                            *group = refused(id.clone(), ErrorCode::TopicAuthorizationFailed);
                        }
                    }
                    let code = ErrorCode::GroupAuthorizationFailed;
                    response.groups.extend(denied.into_iter().map(|id| refused(id, code)));
                }))
            }
        }
    )* };
}

descriptions! {
    consumer_group_describe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse,
        assignment, target_assignment;
    share_group_describe: ShareGroupDescribeRequest => ShareGroupDescribeResponse, assignment;
}
