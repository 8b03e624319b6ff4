//! The broker serves every request version that it advertises.

use std::collections::BTreeMap;

use odradek_harness::broker::Broker;
use odradek_protocol::{
    ApiKey, ErrorCode, Message,
    messages::{
        add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
        add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse},
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse},
        alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
        },
        alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        create_acls::{CreateAclsRequest, CreateAclsResponse},
        create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse},
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        delete_acls::{DeleteAclsRequest, DeleteAclsResponse},
        delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
        delete_records::{DeleteRecordsRequest, DeleteRecordsResponse},
        delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        delete_share_group_state::DeleteShareGroupStateRequest,
        delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResponse},
        describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse},
        describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse},
        describe_producers::{DescribeProducersRequest, DescribeProducersResponse},
        describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse},
        describe_share_group_offsets::DescribeShareGroupOffsetsRequest,
        describe_topic_partitions::{
            DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
        },
        describe_transactions::{DescribeTransactionsRequest, DescribeTransactionsResponse},
        describe_user_scram_credentials::{
            DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        },
        elect_leaders::{ElectLeadersRequest, ElectLeadersResponse},
        end_txn::{EndTxnRequest, EndTxnResponse},
        fetch::{FetchRequest, FetchResponse},
        find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse},
        heartbeat::{HeartbeatRequest, HeartbeatResponse},
        incremental_alter_configs::{
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
        init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
        initialize_share_group_state::InitializeShareGroupStateRequest,
        join_group::{JoinGroupRequest, JoinGroupResponse},
        leave_group::{LeaveGroupRequest, LeaveGroupResponse},
        list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse},
        list_groups::{ListGroupsRequest, ListGroupsResponse},
        list_offsets::{ListOffsetsRequest, ListOffsetsResponse},
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        },
        list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
        metadata::{MetadataRequest, MetadataResponse},
        offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
        offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse},
        offset_fetch::{OffsetFetchRequest, OffsetFetchResponse},
        offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse},
        produce::{ProduceRequest, ProduceResponse},
        read_share_group_state::ReadShareGroupStateRequest,
        read_share_group_state_summary::ReadShareGroupStateSummaryRequest,
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        share_acknowledge::ShareAcknowledgeRequest,
        share_fetch::ShareFetchRequest,
        share_group_describe::ShareGroupDescribeRequest,
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        sync_group::{SyncGroupRequest, SyncGroupResponse},
        txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitResponse},
        unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
        update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
        write_share_group_state::WriteShareGroupStateRequest,
        write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse},
    },
    request::Request,
};

use crate::{
    librdkafka::client::create_topic,
    raw::{self, fetch::asked, produce::batch_of, wire::Wire},
};

/// The advertised requests and versions. Clients rely on every line.
const ADVERTISED: &[(ApiKey, i16, i16)] = &[
    // Versions 0 to 2 are advertised for the sake of older librdkafka, and not served (KIP-896).
    (ApiKey::Produce, 0, 13),
    (ApiKey::Fetch, 4, 18),
    (ApiKey::ListOffsets, 1, 11),
    (ApiKey::Metadata, 0, 13),
    (ApiKey::OffsetCommit, 2, 10),
    (ApiKey::OffsetFetch, 1, 10),
    (ApiKey::FindCoordinator, 0, 6),
    (ApiKey::JoinGroup, 0, 9),
    (ApiKey::Heartbeat, 0, 4),
    (ApiKey::LeaveGroup, 0, 5),
    (ApiKey::SyncGroup, 0, 5),
    (ApiKey::DescribeGroups, 0, 6),
    (ApiKey::ListGroups, 0, 5),
    (ApiKey::SaslHandshake, 0, 1),
    (ApiKey::ApiVersions, 0, 5),
    (ApiKey::CreateTopics, 2, 7),
    (ApiKey::DeleteTopics, 1, 6),
    (ApiKey::DeleteRecords, 0, 2),
    (ApiKey::InitProducerId, 0, 5),
    (ApiKey::OffsetForLeaderEpoch, 2, 4),
    (ApiKey::AddPartitionsToTxn, 0, 5),
    (ApiKey::AddOffsetsToTxn, 0, 4),
    (ApiKey::EndTxn, 0, 5),
    (ApiKey::WriteTxnMarkers, 1, 2),
    (ApiKey::TxnOffsetCommit, 0, 6),
    (ApiKey::DescribeAcls, 1, 3),
    (ApiKey::CreateAcls, 1, 3),
    (ApiKey::DeleteAcls, 1, 3),
    (ApiKey::DescribeConfigs, 1, 4),
    (ApiKey::AlterConfigs, 0, 2),
    (ApiKey::IncrementalAlterConfigs, 0, 1),
    (ApiKey::AlterReplicaLogDirs, 1, 2),
    (ApiKey::DescribeLogDirs, 1, 5),
    (ApiKey::UnregisterController, 0, 0),
    (ApiKey::SaslAuthenticate, 0, 2),
    (ApiKey::CreatePartitions, 0, 3),
    (ApiKey::DeleteGroups, 0, 3),
    (ApiKey::ElectLeaders, 0, 2),
    (ApiKey::AlterPartitionReassignments, 0, 1),
    (ApiKey::ListPartitionReassignments, 0, 0),
    (ApiKey::OffsetDelete, 0, 0),
    (ApiKey::DescribeClientQuotas, 0, 1),
    (ApiKey::AlterClientQuotas, 0, 1),
    (ApiKey::DescribeUserScramCredentials, 0, 0),
    (ApiKey::AlterUserScramCredentials, 0, 0),
    (ApiKey::DescribeQuorum, 0, 2),
    (ApiKey::UpdateFeatures, 0, 2),
    (ApiKey::DescribeCluster, 0, 2),
    (ApiKey::DescribeProducers, 0, 0),
    (ApiKey::UnregisterBroker, 0, 0),
    (ApiKey::DescribeTransactions, 0, 0),
    (ApiKey::ListTransactions, 0, 2),
    (ApiKey::ListConfigResources, 0, 1),
    (ApiKey::DescribeTopicPartitions, 0, 0),
    (ApiKey::AddRaftVoter, 0, 1),
    (ApiKey::RemoveRaftVoter, 0, 0),
    (ApiKey::ConsumerGroupHeartbeat, 0, 1),
    (ApiKey::ConsumerGroupDescribe, 0, 1),
    (ApiKey::ShareGroupHeartbeat, 1, 1),
    (ApiKey::ShareGroupDescribe, 1, 1),
    (ApiKey::ShareFetch, 1, 2),
    (ApiKey::ShareAcknowledge, 1, 2),
    (ApiKey::InitializeShareGroupState, 0, 0),
    (ApiKey::ReadShareGroupState, 0, 0),
    (ApiKey::WriteShareGroupState, 0, 1),
    (ApiKey::DeleteShareGroupState, 0, 0),
    (ApiKey::ReadShareGroupStateSummary, 0, 1),
    (ApiKey::DescribeShareGroupOffsets, 0, 1),
    (ApiKey::AlterShareGroupOffsets, 0, 0),
    (ApiKey::DeleteShareGroupOffsets, 0, 0),
];

#[test]
fn what_is_advertised_is_answered_in_every_version() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let answer: ApiVersionsResponse = wire.call(0, &ApiVersionsRequest::default());
    let advertised: BTreeMap<_, _> = answer
        .api_keys
        .iter()
        .map(|range| (range.api_key, (range.min_version, range.max_version)))
        .collect();
    let expected: BTreeMap<_, _> = ADVERTISED
        .iter()
        .map(|&(key, min, max)| (key as i16, (min, max)))
        .collect();
    assert_eq!(advertised, expected);

    let software = ApiVersionsRequest {
        client_software_name: "test".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    each_version::<_, ApiVersionsResponse>(&mut wire, &software);
    let produce = ProduceRequest {
        acks: 1,
        ..Default::default()
    };
    each_version::<_, ProduceResponse>(&mut wire, &produce);
    each_version::<_, FetchResponse>(&mut wire, &FetchRequest::default());
    each_version::<_, ListOffsetsResponse>(&mut wire, &ListOffsetsRequest::default());
    each_version::<_, MetadataResponse>(
        &mut wire,
        &MetadataRequest {
            topics: Some(Vec::new()),
            ..Default::default()
        },
    );
    each_version::<_, CreateTopicsResponse>(&mut wire, &CreateTopicsRequest::default());
    each_version::<_, DeleteTopicsResponse>(&mut wire, &DeleteTopicsRequest::default());
    each_version::<_, InitProducerIdResponse>(&mut wire, &InitProducerIdRequest::default());
    each_version::<_, OffsetForLeaderEpochResponse>(
        &mut wire,
        &OffsetForLeaderEpochRequest::default(),
    );
    each_version::<_, DescribeConfigsResponse>(&mut wire, &DescribeConfigsRequest::default());
    each_version::<_, AlterConfigsResponse>(&mut wire, &AlterConfigsRequest::default());
    each_version::<_, IncrementalAlterConfigsResponse>(
        &mut wire,
        &IncrementalAlterConfigsRequest::default(),
    );
    each_version::<_, OffsetCommitResponse>(&mut wire, &OffsetCommitRequest::default());
    let all_topics = OffsetFetchRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    each_version::<_, OffsetFetchResponse>(&mut wire, &all_topics);
    each_version::<_, OffsetDeleteResponse>(&mut wire, &OffsetDeleteRequest::default());
    each_version::<_, FindCoordinatorResponse>(&mut wire, &FindCoordinatorRequest::default());
    each_version::<_, JoinGroupResponse>(&mut wire, &JoinGroupRequest::default());
    each_version::<_, SyncGroupResponse>(&mut wire, &SyncGroupRequest::default());
    each_version::<_, HeartbeatResponse>(&mut wire, &HeartbeatRequest::default());
    each_version::<_, LeaveGroupResponse>(&mut wire, &LeaveGroupRequest::default());
    each_version::<_, DescribeGroupsResponse>(&mut wire, &DescribeGroupsRequest::default());
    each_version::<_, ListGroupsResponse>(&mut wire, &ListGroupsRequest::default());
    each_version::<_, DeleteGroupsResponse>(&mut wire, &DeleteGroupsRequest::default());
    each_version::<_, DescribeClusterResponse>(&mut wire, &DescribeClusterRequest::default());
    each_version::<_, DeleteRecordsResponse>(&mut wire, &DeleteRecordsRequest::default());
    each_version::<_, CreatePartitionsResponse>(&mut wire, &CreatePartitionsRequest::default());
    each_version::<_, DescribeLogDirsResponse>(&mut wire, &DescribeLogDirsRequest::default());
    each_version::<_, DescribeProducersResponse>(&mut wire, &DescribeProducersRequest::default());
    each_version::<_, ElectLeadersResponse>(&mut wire, &ElectLeadersRequest::default());
    each_version::<_, AlterPartitionReassignmentsResponse>(
        &mut wire,
        &AlterPartitionReassignmentsRequest::default(),
    );
    each_version::<_, ListPartitionReassignmentsResponse>(
        &mut wire,
        &ListPartitionReassignmentsRequest::default(),
    );
    answers_about_the_quorum(&mut wire);
    each_version::<_, ListConfigResourcesResponse>(
        &mut wire,
        &ListConfigResourcesRequest::default(),
    );
    each_version::<_, DescribeTopicPartitionsResponse>(
        &mut wire,
        &DescribeTopicPartitionsRequest::default(),
    );
    each_version::<_, DescribeAclsResponse>(&mut wire, &DescribeAclsRequest::default());
    each_version::<_, CreateAclsResponse>(&mut wire, &CreateAclsRequest::default());
    each_version::<_, DeleteAclsResponse>(&mut wire, &DeleteAclsRequest::default());
    each_version::<_, DescribeClientQuotasResponse>(
        &mut wire,
        &DescribeClientQuotasRequest::default(),
    );
    each_version::<_, AlterClientQuotasResponse>(&mut wire, &AlterClientQuotasRequest::default());
    each_version::<_, DescribeUserScramCredentialsResponse>(
        &mut wire,
        &DescribeUserScramCredentialsRequest::default(),
    );
    answers_about_transactions(&mut wire);
}

#[test]
fn the_requests_of_consumer_groups_and_share_groups_are_answered_in_every_version() {
    fn answers<Q: Request + Default>(wire: &mut Wire) {
        each_version::<Q, Q::Response>(wire, &Q::default());
    }
    let broker = Broker::start();
    let wire = &mut Wire::connect(&broker);
    answers::<ConsumerGroupHeartbeatRequest>(wire);
    answers::<ConsumerGroupDescribeRequest>(wire);
    answers::<ShareGroupHeartbeatRequest>(wire);
    answers::<ShareGroupDescribeRequest>(wire);
    answers::<ShareFetchRequest>(wire);
    answers::<ShareAcknowledgeRequest>(wire);
    answers::<InitializeShareGroupStateRequest>(wire);
    answers::<ReadShareGroupStateRequest>(wire);
    answers::<WriteShareGroupStateRequest>(wire);
    answers::<DeleteShareGroupStateRequest>(wire);
    answers::<ReadShareGroupStateSummaryRequest>(wire);
    answers::<DescribeShareGroupOffsetsRequest>(wire);
    answers::<AlterShareGroupOffsetsRequest>(wire);
    answers::<DeleteShareGroupOffsetsRequest>(wire);
}

fn answers_about_transactions(wire: &mut Wire) {
    each_version::<_, ListTransactionsResponse>(wire, &ListTransactionsRequest::default());
    each_version::<_, DescribeTransactionsResponse>(wire, &DescribeTransactionsRequest::default());
    each_version::<_, AddPartitionsToTxnResponse>(wire, &AddPartitionsToTxnRequest::default());
    each_version::<_, AddOffsetsToTxnResponse>(wire, &AddOffsetsToTxnRequest::default());
    each_version::<_, EndTxnResponse>(wire, &EndTxnRequest::default());
    each_version::<_, WriteTxnMarkersResponse>(wire, &WriteTxnMarkersRequest::default());
    each_version::<_, TxnOffsetCommitResponse>(wire, &TxnOffsetCommitRequest::default());
}

fn answers_about_the_quorum(wire: &mut Wire) {
    each_version::<_, DescribeQuorumResponse>(wire, &DescribeQuorumRequest::default());
    each_version::<_, AddRaftVoterResponse>(wire, &AddRaftVoterRequest::default());
    each_version::<_, RemoveRaftVoterResponse>(wire, &RemoveRaftVoterRequest::default());
    each_version::<_, UpdateFeaturesResponse>(wire, &UpdateFeaturesRequest::default());
    each_version::<_, UnregisterBrokerResponse>(wire, &UnregisterBrokerRequest::default());
}

/// Consoles and operators read the version of a cluster from `metadata.version`.
#[test]
fn the_finalized_metadata_version_is_told() {
    let broker = Broker::start();
    let mut wire = Wire::connect(&broker);
    let software = ApiVersionsRequest {
        client_software_name: "test".to_owned(),
        client_software_version: "1".to_owned(),
        ..Default::default()
    };
    let answer: ApiVersionsResponse = wire.call(3, &software);
    let finalized = answer.finalized_features.iter();
    let finalized: Vec<_> = finalized
        .map(|it| (&*it.name, it.max_version_level))
        .collect();
    let expected = [
        ("metadata.version", 32),
        ("transaction.version", 2),
        ("group.version", 1),
        ("share.version", 2),
    ];
    assert_eq!(finalized, expected);
    assert!(0 <= answer.finalized_features_epoch);
    let supported = &answer.supported_features[0];
    assert_eq!(supported.name, "metadata.version");
    assert!((supported.min_version..=supported.max_version).contains(&26));
}

/// A user who pastes the guide's command must get every feature of this version.
#[test]
fn the_upgrade_guide_finalizes_and_explains_the_highest_feature_levels() {
    let guide = include_str!("../../../docs/operations/upgrades.md");
    let arguments = guide.split("--feature ").skip(1);
    let printed: Vec<_> = arguments
        .filter_map(|rest| rest.split_whitespace().next())
        .collect();
    let known = odradek_metadata::features::KNOWN;
    for (name, levels) in &known {
        let row = format!("| `{name}` | {} |", levels.end());
        assert!(guide.contains(&row), "upgrades.md lacks the row {row}");
    }
    let highest = known.map(|(name, levels)| format!("{name}={}", levels.end()));
    assert_eq!(printed, highest);
}

fn each_version<Q: Message, A: Message>(wire: &mut Wire, request: &Q) {
    let (_, min, max) = ADVERTISED.iter().find(|(key, ..)| *key == Q::KEY).unwrap();
    for version in (*min).max(Q::VERSIONS.min)..=(*max).min(Q::VERSIONS.max) {
        // Decoding checks that the response has this version and that no bytes are left over.
        let _: A = wire.call(version, request);
    }
}

/// Older versions identify a topic by name, newer versions by id.
#[tokio::test(flavor = "multi_thread")]
async fn records_pass_in_every_version_of_produce_and_fetch() {
    let broker = Broker::start();
    create_topic(&broker, "versions", 1, &[]).await;
    let mut wire = Wire::connect(&broker);
    let id = crate::librdkafka::client::topic_id(&mut wire, "versions");
    let mut produced = 0;
    for version in 3..=13 {
        let mut request = raw::produce::request(id, 0, batch_of(1, 10));
        "versions".clone_into(&mut request.topic_data[0].name);
        let response: ProduceResponse = wire.call(version, &request);
        let partition = &response.responses[0].partition_responses[0];
        assert_eq!(partition.error_code, ErrorCode::None, "version {version}");
        assert_eq!(partition.base_offset, produced);
        produced += 1;
    }
    for version in 4..=18 {
        let mut request = crate::raw::fetch::request(id, vec![asked(0, 0)]);
        "versions".clone_into(&mut request.topics[0].topic);
        let response: FetchResponse = wire.call(version, &request);
        let found = crate::raw::fetch::batches(crate::raw::fetch::only_partition(&response));
        assert_eq!(found.len() as i64, produced, "version {version}");
    }
}
