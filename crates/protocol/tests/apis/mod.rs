//! Every API with its request and response, for the tests that go through all of them.

/// Calls the macro `$callback` with one line for each API: `module Key: Request, Response;`.
macro_rules! for_each_api {
    ($callback:ident) => {
        for_each_api_of_kafka! { $callback
            unregister_controller UnregisterController:
                UnregisterControllerRequest, UnregisterControllerResponse;
            peer_hello PeerHello: PeerHelloRequest, PeerHelloResponse;
            quorum_message QuorumMessage: QuorumMessageRequest, QuorumMessageResponse;
            metadata_log MetadataLog: MetadataLogRequest, MetadataLogResponse;
            broker_document BrokerDocument: BrokerDocumentRequest, BrokerDocumentResponse;
            alter_tier AlterTier: AlterTierRequest, AlterTierResponse;
            envelope Envelope: EnvelopeRequest, EnvelopeResponse;
        }
    };
}

/// Like `for_each_api`, without the APIs that only we have or that we have extended. Tokens after
/// the macro's name are appended to the list.
macro_rules! for_each_api_of_kafka {
    ($callback:ident $($more:tt)*) => {
        $callback! {
            produce Produce: ProduceRequest, ProduceResponse;
            fetch Fetch: FetchRequest, FetchResponse;
            list_offsets ListOffsets: ListOffsetsRequest, ListOffsetsResponse;
            metadata Metadata: MetadataRequest, MetadataResponse;
            offset_commit OffsetCommit: OffsetCommitRequest, OffsetCommitResponse;
            offset_fetch OffsetFetch: OffsetFetchRequest, OffsetFetchResponse;
            find_coordinator FindCoordinator: FindCoordinatorRequest, FindCoordinatorResponse;
            join_group JoinGroup: JoinGroupRequest, JoinGroupResponse;
            heartbeat Heartbeat: HeartbeatRequest, HeartbeatResponse;
            leave_group LeaveGroup: LeaveGroupRequest, LeaveGroupResponse;
            sync_group SyncGroup: SyncGroupRequest, SyncGroupResponse;
            describe_groups DescribeGroups: DescribeGroupsRequest, DescribeGroupsResponse;
            list_groups ListGroups: ListGroupsRequest, ListGroupsResponse;
            sasl_handshake SaslHandshake: SaslHandshakeRequest, SaslHandshakeResponse;
            api_versions ApiVersions: ApiVersionsRequest, ApiVersionsResponse;
            create_topics CreateTopics: CreateTopicsRequest, CreateTopicsResponse;
            delete_topics DeleteTopics: DeleteTopicsRequest, DeleteTopicsResponse;
            delete_records DeleteRecords: DeleteRecordsRequest, DeleteRecordsResponse;
            init_producer_id InitProducerId: InitProducerIdRequest, InitProducerIdResponse;
            offset_for_leader_epoch OffsetForLeaderEpoch:
                OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse;
            add_partitions_to_txn AddPartitionsToTxn:
                AddPartitionsToTxnRequest, AddPartitionsToTxnResponse;
            add_offsets_to_txn AddOffsetsToTxn: AddOffsetsToTxnRequest, AddOffsetsToTxnResponse;
            end_txn EndTxn: EndTxnRequest, EndTxnResponse;
            write_txn_markers WriteTxnMarkers: WriteTxnMarkersRequest, WriteTxnMarkersResponse;
            txn_offset_commit TxnOffsetCommit: TxnOffsetCommitRequest, TxnOffsetCommitResponse;
            describe_acls DescribeAcls: DescribeAclsRequest, DescribeAclsResponse;
            create_acls CreateAcls: CreateAclsRequest, CreateAclsResponse;
            delete_acls DeleteAcls: DeleteAclsRequest, DeleteAclsResponse;
            describe_configs DescribeConfigs: DescribeConfigsRequest, DescribeConfigsResponse;
            alter_configs AlterConfigs: AlterConfigsRequest, AlterConfigsResponse;
            alter_replica_log_dirs AlterReplicaLogDirs:
                AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse;
            describe_log_dirs DescribeLogDirs: DescribeLogDirsRequest, DescribeLogDirsResponse;
            sasl_authenticate SaslAuthenticate:
                SaslAuthenticateRequest, SaslAuthenticateResponse;
            create_partitions CreatePartitions:
                CreatePartitionsRequest, CreatePartitionsResponse;
            delete_groups DeleteGroups: DeleteGroupsRequest, DeleteGroupsResponse;
            elect_leaders ElectLeaders: ElectLeadersRequest, ElectLeadersResponse;
            incremental_alter_configs IncrementalAlterConfigs:
                IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse;
            alter_partition_reassignments AlterPartitionReassignments:
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse;
            list_partition_reassignments ListPartitionReassignments:
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse;
            offset_delete OffsetDelete: OffsetDeleteRequest, OffsetDeleteResponse;
            describe_client_quotas DescribeClientQuotas:
                DescribeClientQuotasRequest, DescribeClientQuotasResponse;
            alter_client_quotas AlterClientQuotas:
                AlterClientQuotasRequest, AlterClientQuotasResponse;
            describe_user_scram_credentials DescribeUserScramCredentials:
                DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse;
            alter_user_scram_credentials AlterUserScramCredentials:
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse;
            describe_quorum DescribeQuorum: DescribeQuorumRequest, DescribeQuorumResponse;
            alter_partition AlterPartition: AlterPartitionRequest, AlterPartitionResponse;
            update_features UpdateFeatures: UpdateFeaturesRequest, UpdateFeaturesResponse;
            describe_cluster DescribeCluster: DescribeClusterRequest, DescribeClusterResponse;
            describe_producers DescribeProducers:
                DescribeProducersRequest, DescribeProducersResponse;
            broker_registration BrokerRegistration:
                BrokerRegistrationRequest, BrokerRegistrationResponse;
            broker_heartbeat BrokerHeartbeat: BrokerHeartbeatRequest, BrokerHeartbeatResponse;
            unregister_broker UnregisterBroker:
                UnregisterBrokerRequest, UnregisterBrokerResponse;
            describe_transactions DescribeTransactions:
                DescribeTransactionsRequest, DescribeTransactionsResponse;
            list_transactions ListTransactions:
                ListTransactionsRequest, ListTransactionsResponse;
            allocate_producer_ids AllocateProducerIds:
                AllocateProducerIdsRequest, AllocateProducerIdsResponse;
            consumer_group_heartbeat ConsumerGroupHeartbeat:
                ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse;
            consumer_group_describe ConsumerGroupDescribe:
                ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse;
            list_config_resources ListConfigResources:
                ListConfigResourcesRequest, ListConfigResourcesResponse;
            describe_topic_partitions DescribeTopicPartitions:
                DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse;
            share_group_heartbeat ShareGroupHeartbeat:
                ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse;
            share_group_describe ShareGroupDescribe:
                ShareGroupDescribeRequest, ShareGroupDescribeResponse;
            share_fetch ShareFetch:
                ShareFetchRequest, ShareFetchResponse;
            share_acknowledge ShareAcknowledge:
                ShareAcknowledgeRequest, ShareAcknowledgeResponse;
            add_raft_voter AddRaftVoter: AddRaftVoterRequest, AddRaftVoterResponse;
            remove_raft_voter RemoveRaftVoter: RemoveRaftVoterRequest, RemoveRaftVoterResponse;
            initialize_share_group_state InitializeShareGroupState:
                InitializeShareGroupStateRequest, InitializeShareGroupStateResponse;
            read_share_group_state ReadShareGroupState:
                ReadShareGroupStateRequest, ReadShareGroupStateResponse;
            write_share_group_state WriteShareGroupState:
                WriteShareGroupStateRequest, WriteShareGroupStateResponse;
            delete_share_group_state DeleteShareGroupState:
                DeleteShareGroupStateRequest, DeleteShareGroupStateResponse;
            read_share_group_state_summary ReadShareGroupStateSummary:
                ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse;
            describe_share_group_offsets DescribeShareGroupOffsets:
                DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse;
            alter_share_group_offsets AlterShareGroupOffsets:
                AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse;
            delete_share_group_offsets DeleteShareGroupOffsets:
                DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse;
            $($more)*
        }
    };
}
