//! The broker serves every request version that it advertises.

#[macro_use]
#[path = "../../../crates/protocol/tests/apis/mod.rs"]
mod apis;

use std::collections::BTreeMap;

use odradek_harness::broker::Broker;
use odradek_protocol::{
    ApiKey, ErrorCode,
    messages::{
        self,
        api_versions::{ApiVersionsRequest, ApiVersionsResponse},
        fetch::FetchResponse,
        metadata::MetadataRequest,
        offset_fetch::OffsetFetchRequest,
        produce::{ProduceRequest, ProduceResponse},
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
    each_version(&mut wire, &software);
    let produce = ProduceRequest {
        acks: 1,
        ..Default::default()
    };
    each_version(&mut wire, &produce);
    let metadata = MetadataRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    each_version(&mut wire, &metadata);
    let offsets = OffsetFetchRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    each_version(&mut wire, &offsets);
    with_defaults(&mut wire);
}

/// The defaults of these requests are not valid in every version, or belong to a login.
const NEEDS_MORE: [ApiKey; 6] = {
    use ApiKey::{ApiVersions, Metadata, OffsetFetch, Produce, SaslAuthenticate, SaslHandshake};
    [
        ApiVersions,
        Produce,
        Metadata,
        OffsetFetch,
        SaslHandshake,
        SaslAuthenticate,
    ]
};

macro_rules! with_defaults {
    ($( $module:ident $key:ident: $request:ident, $response:ident; )*) => {
        fn with_defaults(wire: &mut Wire) {
            $( if !ApiKey::$key.is_between_brokers() && !NEEDS_MORE.contains(&ApiKey::$key) {
                each_version(wire, &messages::$module::$request::default());
            } )*
        }
    };
}

for_each_api! { with_defaults }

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

fn each_version<Q: Request>(wire: &mut Wire, request: &Q) {
    for version in Q::VERSIONS.iter() {
        // Decoding checks that the response has this version and that no bytes are left over.
        let _: Q::Response = wire.call(version, request);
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
