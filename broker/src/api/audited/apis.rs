//! How each API is audited. The match has no default, so a new API does not compile without a row.

use odradek_protocol::{
    ApiKey as Key,
    messages::{
        add_raft_voter::AddRaftVoterRequest, alter_client_quotas::AlterClientQuotasRequest,
        alter_configs::AlterConfigsRequest,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest,
        alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        alter_user_scram_credentials::AlterUserScramCredentialsRequest,
        create_acls::CreateAclsRequest, create_partitions::CreatePartitionsRequest,
        create_topics::CreateTopicsRequest, delete_acls::DeleteAclsRequest,
        delete_groups::DeleteGroupsRequest, delete_records::DeleteRecordsRequest,
        delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        delete_topics::DeleteTopicsRequest, describe_quorum::DescribeQuorumRequest,
        elect_leaders::ElectLeadersRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        offset_delete::OffsetDeleteRequest, remove_raft_voter::RemoveRaftVoterRequest,
        unregister_broker::UnregisterBrokerRequest,
        unregister_controller::UnregisterControllerRequest, update_features::UpdateFeaturesRequest,
        write_txn_markers::WriteTxnMarkersRequest,
    },
};

use super::plan::{Plan, Planned};
use crate::api::{Request, context::RequestContext};

/// `None` for an API that changes nothing of the cluster's setup. Its logins, denials and accesses
/// are recorded where they are decided.
#[rustfmt::skip]
pub(super) fn planner(key: Key) -> Option<fn(&RequestContext, &Request) -> Planned> {
    Some(match key {
        Key::CreateTopics => Plan::of::<CreateTopicsRequest>,
        Key::CreatePartitions => Plan::of::<CreatePartitionsRequest>,
        Key::DeleteTopics => Plan::of::<DeleteTopicsRequest>,
        Key::DeleteRecords => Plan::of::<DeleteRecordsRequest>,
        Key::ElectLeaders => Plan::of::<ElectLeadersRequest>,
        Key::AlterPartitionReassignments => Plan::of::<AlterPartitionReassignmentsRequest>,
        Key::WriteTxnMarkers => Plan::of::<WriteTxnMarkersRequest>,
        Key::AlterConfigs => Plan::of::<AlterConfigsRequest>,
        Key::IncrementalAlterConfigs => Plan::of::<IncrementalAlterConfigsRequest>,
        Key::CreateAcls => Plan::of::<CreateAclsRequest>,
        Key::DeleteAcls => Plan::of::<DeleteAclsRequest>,
        Key::AlterClientQuotas => Plan::of::<AlterClientQuotasRequest>,
        Key::AlterUserScramCredentials => Plan::of::<AlterUserScramCredentialsRequest>,
        Key::DeleteGroups => Plan::of::<DeleteGroupsRequest>,
        Key::OffsetDelete => Plan::of::<OffsetDeleteRequest>,
        Key::AlterShareGroupOffsets => Plan::of::<AlterShareGroupOffsetsRequest>,
        Key::DeleteShareGroupOffsets => Plan::of::<DeleteShareGroupOffsetsRequest>,
        Key::UpdateFeatures => Plan::of::<UpdateFeaturesRequest>,
        Key::UnregisterBroker => Plan::of::<UnregisterBrokerRequest>,
        Key::RemoveRaftVoter => Plan::of::<RemoveRaftVoterRequest>,
        Key::AddRaftVoter => Plan::of::<AddRaftVoterRequest>,
        Key::UnregisterController => Plan::of::<UnregisterControllerRequest>,
        // It changes nothing, but the denials of a forwarded request need a plan too.
        Key::DescribeQuorum => Plan::of::<DescribeQuorumRequest>,
        // A broker has one log directory, so no replica moves.
        Key::AlterReplicaLogDirs
        // Accesses.
        | Key::Produce | Key::Fetch | Key::ShareFetch | Key::ShareAcknowledge | Key::OffsetCommit
        | Key::JoinGroup | Key::SyncGroup | Key::Heartbeat | Key::LeaveGroup
        | Key::ConsumerGroupHeartbeat | Key::ShareGroupHeartbeat | Key::InitProducerId
        | Key::AddPartitionsToTxn | Key::AddOffsetsToTxn | Key::TxnOffsetCommit | Key::EndTxn
        | Key::DescribeProducers
        // Logins.
        | Key::ApiVersions | Key::SaslHandshake | Key::SaslAuthenticate
        // Only denials. Metadata records the topics that it creates.
        | Key::Metadata | Key::ListOffsets | Key::OffsetForLeaderEpoch | Key::OffsetFetch
        | Key::FindCoordinator | Key::ListGroups | Key::DescribeGroups | Key::ConsumerGroupDescribe
        | Key::ShareGroupDescribe | Key::DescribeShareGroupOffsets | Key::ListTransactions
        | Key::DescribeTransactions | Key::DescribeCluster | Key::DescribeAcls
        | Key::DescribeClientQuotas | Key::DescribeUserScramCredentials | Key::DescribeConfigs
        | Key::ListConfigResources | Key::DescribeLogDirs | Key::DescribeTopicPartitions
        | Key::ListPartitionReassignments
        // Between brokers. The broker with the client's connection records an envelope's request.
        | Key::InitializeShareGroupState | Key::ReadShareGroupState | Key::WriteShareGroupState
        | Key::DeleteShareGroupState | Key::ReadShareGroupStateSummary | Key::PeerHello
        | Key::QuorumMessage | Key::MetadataLog | Key::BrokerDocument | Key::AlterPartition
        | Key::AlterTier | Key::BrokerHeartbeat | Key::BrokerRegistration
        | Key::AllocateProducerIds | Key::Envelope => return None,
    })
}
