//! Pairs each request type with its response type.

use crate::{Message, VersionRange, messages};

/// A request that has a response. Both have the same API and the same versions.
pub trait Request: Message {
    /// The type of the response.
    type Response: Message;

    /// The versions that our clients send.
    const SENT: VersionRange = Self::VERSIONS;
}

macro_rules! answers {
    ($( $module:ident: $request:ident => $response:ident $(, to $max:literal)?; )*) => {
        $( impl Request for messages::$module::$request {
            type Response = messages::$module::$response;
            $( const SENT: VersionRange = VersionRange { min: Self::VERSIONS.min, max: $max }; )?
        } )*

        #[cfg(test)]
        const PAIRS: &[Pair] = &[ $( Pair {
            request: <messages::$module::$request as Message>::KEY,
            response: <messages::$module::$response as Message>::KEY,
        }, )* ];
    };
}

answers! {
    add_offsets_to_txn: AddOffsetsToTxnRequest => AddOffsetsToTxnResponse;
    add_partitions_to_txn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse;
    add_raft_voter: AddRaftVoterRequest => AddRaftVoterResponse;
    allocate_producer_ids: AllocateProducerIdsRequest => AllocateProducerIdsResponse;
    alter_client_quotas: AlterClientQuotasRequest => AlterClientQuotasResponse;
    alter_configs: AlterConfigsRequest => AlterConfigsResponse;
    alter_partition: AlterPartitionRequest => AlterPartitionResponse;
    alter_partition_reassignments:
        AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse;
    alter_replica_log_dirs: AlterReplicaLogDirsRequest => AlterReplicaLogDirsResponse;
    alter_share_group_offsets: AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse;
    alter_tier: AlterTierRequest => AlterTierResponse;
    alter_user_scram_credentials:
        AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse;
    api_versions: ApiVersionsRequest => ApiVersionsResponse;
    broker_document: BrokerDocumentRequest => BrokerDocumentResponse;
    broker_heartbeat: BrokerHeartbeatRequest => BrokerHeartbeatResponse;
    broker_registration: BrokerRegistrationRequest => BrokerRegistrationResponse;
    consumer_group_describe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse;
    consumer_group_heartbeat: ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse;
    create_acls: CreateAclsRequest => CreateAclsResponse;
    create_partitions: CreatePartitionsRequest => CreatePartitionsResponse;
    create_topics: CreateTopicsRequest => CreateTopicsResponse;
    delete_acls: DeleteAclsRequest => DeleteAclsResponse;
    delete_groups: DeleteGroupsRequest => DeleteGroupsResponse;
    delete_records: DeleteRecordsRequest => DeleteRecordsResponse;
    delete_share_group_offsets: DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse;
    delete_share_group_state: DeleteShareGroupStateRequest => DeleteShareGroupStateResponse;
    delete_topics: DeleteTopicsRequest => DeleteTopicsResponse;
    describe_acls: DescribeAclsRequest => DescribeAclsResponse;
    describe_client_quotas: DescribeClientQuotasRequest => DescribeClientQuotasResponse;
    describe_cluster: DescribeClusterRequest => DescribeClusterResponse;
    describe_configs: DescribeConfigsRequest => DescribeConfigsResponse;
    describe_groups: DescribeGroupsRequest => DescribeGroupsResponse;
    describe_log_dirs: DescribeLogDirsRequest => DescribeLogDirsResponse;
    describe_producers: DescribeProducersRequest => DescribeProducersResponse;
    describe_quorum: DescribeQuorumRequest => DescribeQuorumResponse;
    describe_share_group_offsets:
        DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse;
    describe_topic_partitions: DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse;
    describe_transactions: DescribeTransactionsRequest => DescribeTransactionsResponse;
    describe_user_scram_credentials:
        DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse;
    elect_leaders: ElectLeadersRequest => ElectLeadersResponse;
    end_txn: EndTxnRequest => EndTxnResponse;
    envelope: EnvelopeRequest => EnvelopeResponse;
    fetch: FetchRequest => FetchResponse;
    find_coordinator: FindCoordinatorRequest => FindCoordinatorResponse;
    heartbeat: HeartbeatRequest => HeartbeatResponse;
    incremental_alter_configs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse;
    init_producer_id: InitProducerIdRequest => InitProducerIdResponse;
    initialize_share_group_state:
        InitializeShareGroupStateRequest => InitializeShareGroupStateResponse;
    join_group: JoinGroupRequest => JoinGroupResponse;
    leave_group: LeaveGroupRequest => LeaveGroupResponse;
    list_config_resources: ListConfigResourcesRequest => ListConfigResourcesResponse;
    list_groups: ListGroupsRequest => ListGroupsResponse;
    list_offsets: ListOffsetsRequest => ListOffsetsResponse;
    list_partition_reassignments:
        ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse;
    list_transactions: ListTransactionsRequest => ListTransactionsResponse;
    metadata: MetadataRequest => MetadataResponse;
    metadata_log: MetadataLogRequest => MetadataLogResponse;
    // Version 10 of these two needs topic ids, and our clients have only the names.
    offset_commit: OffsetCommitRequest => OffsetCommitResponse, to 9;
    offset_fetch: OffsetFetchRequest => OffsetFetchResponse, to 9;
    offset_delete: OffsetDeleteRequest => OffsetDeleteResponse;
    offset_for_leader_epoch: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse;
    peer_hello: PeerHelloRequest => PeerHelloResponse;
    produce: ProduceRequest => ProduceResponse;
    quorum_message: QuorumMessageRequest => QuorumMessageResponse;
    read_share_group_state: ReadShareGroupStateRequest => ReadShareGroupStateResponse;
    read_share_group_state_summary:
        ReadShareGroupStateSummaryRequest => ReadShareGroupStateSummaryResponse;
    remove_raft_voter: RemoveRaftVoterRequest => RemoveRaftVoterResponse;
    sasl_authenticate: SaslAuthenticateRequest => SaslAuthenticateResponse;
    sasl_handshake: SaslHandshakeRequest => SaslHandshakeResponse;
    share_acknowledge: ShareAcknowledgeRequest => ShareAcknowledgeResponse;
    share_fetch: ShareFetchRequest => ShareFetchResponse;
    share_group_describe: ShareGroupDescribeRequest => ShareGroupDescribeResponse;
    share_group_heartbeat: ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse;
    sync_group: SyncGroupRequest => SyncGroupResponse;
    txn_offset_commit: TxnOffsetCommitRequest => TxnOffsetCommitResponse;
    unregister_broker: UnregisterBrokerRequest => UnregisterBrokerResponse;
    unregister_controller: UnregisterControllerRequest => UnregisterControllerResponse;
    update_features: UpdateFeaturesRequest => UpdateFeaturesResponse;
    write_share_group_state: WriteShareGroupStateRequest => WriteShareGroupStateResponse;
    write_txn_markers: WriteTxnMarkersRequest => WriteTxnMarkersResponse;
}

impl Request for messages::outages::OutagesRequest {
    type Response = messages::outages::OutagesResponse;
}

impl Request for messages::relay_fetch::RelayFetchRequest {
    type Response = messages::relay_fetch::RelayFetchResponse;
}

#[cfg(test)]
struct Pair {
    request: crate::ApiKey,
    response: crate::ApiKey,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ApiKey;

    #[test]
    fn every_api_has_one_request_and_its_response() {
        let mut keys: Vec<ApiKey> = PAIRS.iter().map(|pair| pair.request).collect();
        keys.sort_unstable();
        assert_eq!(keys, ApiKey::ALL);
        assert!(PAIRS.iter().all(|pair| pair.request == pair.response));
    }
}
