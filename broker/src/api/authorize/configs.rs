//! Rights to configurations. Topic and group configs need a right to that topic or group. Broker
//! configs need a right to the cluster.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse},
        describe_configs::{
            DescribeConfigsRequest, DescribeConfigsResponse, DescribeConfigsResult,
        },
        incremental_alter_configs::{
            self, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
    },
};

use super::{AccessDecision, Guarded, Judge, amended, take_out};

/// Kafka's numbers for config resource types.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;

impl Judge {
    fn may_to_config(&self, operation: Operation, resource_type: i8, name: &str) -> bool {
        match resource_type {
            TOPIC => self.may_to_topic(operation, name),
            GROUP => self.may(operation, ResourceType::Group, name),
            _ => self.may_to_cluster(operation),
        }
    }
}

const fn refusal(resource_type: i8) -> (ErrorCode, &'static str) {
    match resource_type {
        TOPIC => (
            ErrorCode::TopicAuthorizationFailed,
            "Topic authorization failed.",
        ),
        GROUP => (
            ErrorCode::GroupAuthorizationFailed,
            "Group authorization failed.",
        ),
        _ => (
            ErrorCode::ClusterAuthorizationFailed,
            "Cluster authorization failed.",
        ),
    }
}

impl Guarded for DescribeConfigsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeConfigsResponse> {
        let denied = take_out(&mut self.resources, |it| {
            judge.may_to_config(
                Operation::DescribeConfigs,
                it.resource_type,
                &it.resource_name,
            )
        });
        amended(denied, |response: &mut DescribeConfigsResponse, denied| {
            response.results.extend(denied.into_iter().map(|it| {
                let (error_code, message) = refusal(it.resource_type);
                DescribeConfigsResult {
                    error_code,
                    error_message: Some(message.to_owned()),
                    resource_type: it.resource_type,
                    resource_name: it.resource_name,
                    ..Default::default()
                }
            }));
        })
    }
}

impl Guarded for AlterConfigsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterConfigsResponse> {
        let denied = take_out(&mut self.resources, |it| {
            judge.may_to_config(Operation::AlterConfigs, it.resource_type, &it.resource_name)
        });
        amended(denied, |response: &mut AlterConfigsResponse, denied| {
            response.responses.extend(denied.into_iter().map(|it| {
                let (error_code, message) = refusal(it.resource_type);
                AlterConfigsResourceResponse {
                    error_code,
                    error_message: Some(message.to_owned()),
                    resource_type: it.resource_type,
                    resource_name: it.resource_name,
                }
            }));
        })
    }
}

impl Guarded for IncrementalAlterConfigsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<IncrementalAlterConfigsResponse> {
        let denied = take_out(&mut self.resources, |it| {
            judge.may_to_config(Operation::AlterConfigs, it.resource_type, &it.resource_name)
        });
        amended(
            denied,
            |response: &mut IncrementalAlterConfigsResponse, denied| {
                response.responses.extend(denied.into_iter().map(|it| {
                    let (error_code, message) = refusal(it.resource_type);
                    incremental_alter_configs::AlterConfigsResourceResponse {
                        error_code,
                        error_message: Some(message.to_owned()),
                        resource_type: it.resource_type,
                        resource_name: it.resource_name,
                    }
                }));
            },
        )
    }
}
