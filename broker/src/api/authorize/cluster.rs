//! Rights to the cluster as a whole.

use odradek_protocol::{
    ErrorCode,
    acl::{Operation, ResourceType},
    messages::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse, EntryResult},
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
            ReassignablePartitionResponse, ReassignableTopicResponse,
        },
        alter_replica_log_dirs::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse},
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
            AlterUserScramCredentialsResult,
        },
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        create_acls::{AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse},
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
        describe_cluster::{CONTROLLERS, DescribeClusterRequest, DescribeClusterResponse},
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse},
        describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse},
        describe_user_scram_credentials::{
            DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        },
        elect_leaders::{
            ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
        },
        init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
        list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse},
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        },
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
        sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
        unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
        unregister_controller::{
            UnregisterControllerRequest, UnregisterControllerResponse, UnregistrationCode,
        },
        update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
    },
};

use super::{AccessDecision, Guarded, Judge};

/// The error message that Kafka's tools print.
const NOT_ALLOWED: &str = "Cluster authorization failed.";

/// APIs that need no authorization. A client needs them to learn the API versions and to log in.
macro_rules! for_everybody {
    ($( $request:ident => $response:ident; )*) => { $(
        impl Guarded for $request {
            fn guard(&mut self, _: &Judge) -> AccessDecision<$response> {
                AccessDecision::Serve
            }
        }
    )* };
}

for_everybody! {
    ApiVersionsRequest => ApiVersionsResponse;
    SaslHandshakeRequest => SaslHandshakeResponse;
    SaslAuthenticateRequest => SaslAuthenticateResponse;
}

/// APIs that need one right to the cluster. The braces hold extra fields for the error response.
macro_rules! with_right {
    ($( $operation:ident: $request:ident => $response:ident $({ $($field:tt)* })?; )*) => { $(
        impl Guarded for $request {
            fn guard(&mut self, judge: &Judge) -> AccessDecision<$response> {
                if judge.may_to_cluster(Operation::$operation) {
                    return AccessDecision::Serve;
                }
                AccessDecision::Refuse($response {
                    error_code: ErrorCode::ClusterAuthorizationFailed,
                    $($($field)*)?
                    ..Default::default()
                })
            }
        }
    )* };
}

with_right! {
    Alter: AddRaftVoterRequest => AddRaftVoterResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Alter: RemoveRaftVoterRequest => RemoveRaftVoterResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Alter: UnregisterBrokerRequest => UnregisterBrokerResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Alter: UpdateFeaturesRequest => UpdateFeaturesResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Describe: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Describe: DescribeAclsRequest => DescribeAclsResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Describe: DescribeQuorumRequest => DescribeQuorumResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    Describe: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    // Versions without a top-level error code get an empty response.
    Describe: DescribeLogDirsRequest => DescribeLogDirsResponse;
    DescribeConfigs: DescribeClientQuotasRequest => DescribeClientQuotasResponse
        { error_message: Some(NOT_ALLOWED.to_owned()), };
    DescribeConfigs: ListConfigResourcesRequest => ListConfigResourcesResponse;
}

impl Guarded for UnregisterControllerRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<UnregisterControllerResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        AccessDecision::Refuse(UnregisterControllerResponse {
            error_code: UnregistrationCode(ErrorCode::ClusterAuthorizationFailed),
            error_message: Some(NOT_ALLOWED.to_owned()),
            ..Default::default()
        })
    }
}

impl Guarded for AlterReplicaLogDirsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterReplicaLogDirsResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        AccessDecision::Refuse(self.answer(|_, _, _| ErrorCode::ClusterAuthorizationFailed))
    }
}

/// Each partition gets the error, too: version 0 has no other place for it.
impl Guarded for ElectLeadersRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<ElectLeadersResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        let refused = |partition_id| PartitionResult {
            partition_id,
            error_code,
            error_message: None,
        };
        let topics = self.topic_partitions.take().into_iter().flatten();
        let results = topics.map(|topic| ReplicaElectionResult {
            topic: topic.topic,
            partition_result: topic.partitions.into_iter().map(refused).collect(),
        });
        AccessDecision::Refuse(ElectLeadersResponse {
            error_code,
            replica_election_results: results.collect(),
            ..Default::default()
        })
    }
}

impl Guarded for AlterPartitionReassignmentsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterPartitionReassignmentsResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        let error_code = ErrorCode::ClusterAuthorizationFailed;
        let responses = self.topics.drain(..).map(|topic| {
            let partitions = topic
                .partitions
                .iter()
                .map(|it| ReassignablePartitionResponse {
                    partition_index: it.partition_index,
                    error_code,
                    error_message: None,
                });
            ReassignableTopicResponse {
                partitions: partitions.collect(),
                name: topic.name,
            }
        });
        AccessDecision::Refuse(AlterPartitionReassignmentsResponse {
            error_code,
            error_message: Some(NOT_ALLOWED.to_owned()),
            responses: responses.collect(),
            ..Default::default()
        })
    }
}

impl Guarded for AlterUserScramCredentialsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterUserScramCredentialsResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        let deleted = self.deletions.drain(..).map(|it| it.name);
        let mut users: Vec<_> = deleted
            .chain(self.upsertions.drain(..).map(|it| it.name))
            .collect();
        users.sort_unstable();
        users.dedup();
        let results = users
            .into_iter()
            .map(|user| AlterUserScramCredentialsResult {
                user,
                error_code: ErrorCode::ClusterAuthorizationFailed,
                error_message: Some(NOT_ALLOWED.to_owned()),
            });
        AccessDecision::Refuse(AlterUserScramCredentialsResponse {
            results: results.collect(),
            ..Default::default()
        })
    }
}

impl Guarded for AlterClientQuotasRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<AlterClientQuotasResponse> {
        if judge.may_to_cluster(Operation::AlterConfigs) {
            return AccessDecision::Serve;
        }
        let entries = self.entries.drain(..).map(|entry| EntryResult {
            error_code: ErrorCode::ClusterAuthorizationFailed,
            error_message: Some(NOT_ALLOWED.to_owned()),
            entity: entry.entity,
        });
        AccessDecision::Refuse(AlterClientQuotasResponse {
            entries: entries.collect(),
            ..Default::default()
        })
    }
}

impl Guarded for CreateAclsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<CreateAclsResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        let refused = AclCreationResult {
            error_code: ErrorCode::ClusterAuthorizationFailed,
            error_message: Some(NOT_ALLOWED.to_owned()),
        };
        AccessDecision::Refuse(CreateAclsResponse {
            results: vec![refused; self.creations.len()],
            ..Default::default()
        })
    }
}

impl Guarded for DeleteAclsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DeleteAclsResponse> {
        if judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Serve;
        }
        let refused = DeleteAclsFilterResult {
            error_code: ErrorCode::ClusterAuthorizationFailed,
            error_message: Some(NOT_ALLOWED.to_owned()),
            ..Default::default()
        };
        AccessDecision::Refuse(DeleteAclsResponse {
            filter_results: vec![refused; self.filters.len()],
            ..Default::default()
        })
    }
}

/// Every client may see the brokers, because it needs their addresses for all other requests.
impl Guarded for DescribeClusterRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<DescribeClusterResponse> {
        // As in Kafka, the list of the controllers is for administrators.
        if self.endpoint_type == CONTROLLERS && !judge.may_to_cluster(Operation::Alter) {
            return AccessDecision::Refuse(DescribeClusterResponse {
                error_code: ErrorCode::ClusterAuthorizationFailed,
                error_message: Some(NOT_ALLOWED.to_owned()),
                ..Default::default()
            });
        }
        if self.mirrors.is_some()
            && let Some(refusal) = judge.refuse_mirrors_without(Operation::Describe)
        {
            return AccessDecision::Refuse(DescribeClusterResponse {
                mirrors: Some(refusal),
                ..Default::default()
            });
        }
        if let Some(refusal) = self.backup.as_ref().and_then(|it| judge.refuse_query(it)) {
            return AccessDecision::Refuse(DescribeClusterResponse {
                backup: Some(refusal),
                ..Default::default()
            });
        }
        let judge = judge.clone();
        let query = self.backup.as_ref().map(|it| it.kind);
        AccessDecision::Amend(Box::new(move |response| {
            let operations = &mut response.cluster_authorized_operations;
            *operations = judge.cluster_operations(*operations);
            if let Some((answer, kind)) = response.backup.as_mut().zip(query) {
                judge.filter_backup(kind, answer);
            }
            if let Some(answer) = &mut response.mirrors {
                judge.filter_mirrors(answer);
            }
        }))
    }
}

/// As in Kafka, a client that may write to at least one topic may get a producer id (KIP-679).
impl Guarded for InitProducerIdRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<InitProducerIdResponse> {
        let (may, error_code) = if let Some(id) = &self.transactional_id {
            (
                judge.may(Operation::Write, ResourceType::TransactionalId, id),
                ErrorCode::TransactionalIdAuthorizationFailed,
            )
        } else {
            (
                judge.may_somewhere(Operation::Write, ResourceType::Topic)
                    || judge.may_to_cluster(Operation::IdempotentWrite),
                ErrorCode::ClusterAuthorizationFailed,
            )
        };
        if may {
            return AccessDecision::Serve;
        }
        AccessDecision::Refuse(InitProducerIdResponse {
            error_code,
            ..Default::default()
        })
    }
}

/// The response omits transactions that the client may not describe.
impl Guarded for ListTransactionsRequest {
    fn guard(&mut self, judge: &Judge) -> AccessDecision<ListTransactionsResponse> {
        let judge = judge.clone();
        AccessDecision::Amend(Box::new(move |response| {
            response.transaction_states.retain(|state| {
                let id = &state.transactional_id;
                judge.could(Operation::Describe, ResourceType::TransactionalId, id)
            });
        }))
    }
}
