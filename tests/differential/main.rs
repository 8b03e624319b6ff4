//! Compares every Kafka API in every version with `kafka-protocol` (the oracle), a codec generated
//! from Kafka's own schemas.
//!
//! For random values, the tests check that:
//! - The oracle reads our bytes and writes the same bytes back.
//! - We read the oracle's bytes and get the original value.
//! - Both values print the same. So the fields have Kafka's names, order and defaults, and not only
//!   its widths.
//!
//! Where the oracle cannot judge:
//!
//! | What | Why | Instead |
//! |---|---|---|
//! | null records in a Fetch response | we write empty, on purpose | unit tests of `Records` |
//! | versions that the oracle does not speak | it is older | golden frames |
//! | fields of versions we do not speak | the oracle prints their defaults | [`BEYOND_OURS`] |
//! | presets of fields a version lacks | Kafka has some empty, we have null | [`PRESET_EMPTY`] |
//! | error codes | plain numbers in the oracle | compared by number |
//! | tagged fields whose size lies | the oracle accepts them | unit tests of `Decoder` |
//! | busy partitions and times in a heartbeat | our own tagged fields | golden frames |
//! | unreachable brokers in a heartbeat | our own tagged fields | round trips |
//! | fields for followers in a Fetch response | our own tagged fields | golden frames |
//! | a replica's log in AlterPartition | our own tagged field | round trips |
//! | the time at which a range of records is due | our own tagged field | round trips |
//! | the restore of a topic | our own tagged fields | round trips |
//! | the partitions of a commit marker | our own tagged field | round trips |
//! | mirrors, controller-only nodes, load, outages | our own tagged fields | round trips |
//! | Envelope | we have added tagged fields | `hostile_frames`, golden frames |
//! | nulls where the version has none | the oracle panics or errs as it likes | `hostile_frames` |
#![allow(clippy::unwrap_used)]

#[macro_use]
#[allow(
    unused_macros,
    reason = "the oracle does not know the APIs that only we have"
)]
#[path = "../../crates/protocol/tests/apis/mod.rs"]
mod apis;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable, Message as TheirMessage};
use odradek_protocol::messages as ours;
use odradek_protocol::messages::alter_partition::{AlterPartitionRequest, LogSummary};
use odradek_protocol::messages::broker_heartbeat::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse,
};
use odradek_protocol::messages::broker_registration::{
    BrokerRegistrationRequest, BrokerRegistrationResponse,
};
use odradek_protocol::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use odradek_protocol::messages::delete_share_group_state::DeleteShareGroupStateRequest;
use odradek_protocol::messages::describe_cluster::{
    DescribeClusterRequest, DescribeClusterResponse,
};
use odradek_protocol::messages::describe_log_dirs::{
    DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use odradek_protocol::messages::describe_share_group_offsets::DescribeShareGroupOffsetsResponse;
use odradek_protocol::messages::fetch::{Compacted, FetchRequest, FetchResponse};
use odradek_protocol::messages::read_share_group_state::{
    ReadShareGroupStateRequest, ReadShareGroupStateResponse,
};
use odradek_protocol::messages::read_share_group_state_summary::ReadShareGroupStateSummaryResponse;
use odradek_protocol::messages::write_share_group_state::WriteShareGroupStateRequest;
use odradek_protocol::messages::write_txn_markers::WriteTxnMarkersRequest;
use odradek_protocol::primitives::{Sample, SampleSource};
use odradek_protocol::{ApiKey, Decoder, Encoder, ErrorCode, Format, Message};
use std::any::Any;
use std::fmt::{Debug, Write};

/// Random values for each message and version.
const SAMPLES: u64 = 300;

/// How the oracle prints fields of versions that we do not speak. Each is at its default.
const BEYOND_OURS: &[(ApiKey, &str)] = &[
    (ApiKey::AddRaftVoter, ", ack_when_committed: true"),
    (ApiKey::BrokerHeartbeat, ", cordoned_log_dirs: None"),
    (ApiKey::DeleteGroups, ", error_message: None"),
    (ApiKey::DescribeLogDirs, ", is_cordoned: false"),
    (ApiKey::Fetch, ", high_watermark: 9223372036854775807"),
    (ApiKey::ShareFetch, ", partition_max_bytes: 0"),
    (
        ApiKey::InitProducerId,
        ", enable_2_pc: false, keep_prepared_txn: false",
    ),
    (
        ApiKey::InitProducerId,
        ", ongoing_txn_producer_id: -1, ongoing_txn_producer_epoch: -1",
    ),
    (
        ApiKey::OffsetCommit,
        ", topic_id: 00000000-0000-0000-0000-000000000000",
    ),
    (
        ApiKey::OffsetFetch,
        ", topic_id: 00000000-0000-0000-0000-000000000000",
    ),
];

/// How we print the fields that the oracle lacks. Each is at its default.
const BEYOND_THEIRS: &[(ApiKey, &str)] = &[
    (
        ApiKey::BrokerHeartbeat,
        ", busy_partitions: [], time_ms: -1, unreachable_brokers: [], is_responsive: false, \
         sync_ms: -1, has_slow_disk: false",
    ),
    (
        ApiKey::BrokerHeartbeat,
        ", times: [], disks: [], relieved_at_offset: 0",
    ),
    (
        ApiKey::BrokerRegistration,
        ", is_controller_only: false, is_stopping: false",
    ),
    (ApiKey::BrokerRegistration, ", error_message: \"\""),
    (ApiKey::AddRaftVoter, ", ack_when_committed: true"),
    (ApiKey::DeleteGroups, ", error_message: None"),
    (
        ApiKey::OffsetCommit,
        ", topic_id: 00000000-0000-0000-0000-000000000000",
    ),
    (
        ApiKey::OffsetFetch,
        ", topic_id: 00000000-0000-0000-0000-000000000000",
    ),
    (ApiKey::DescribeLogDirs, ", is_cordoned: false"),
    (ApiKey::DescribeLogDirs, ", with_load: false"),
    (ApiKey::DescribeLogDirs, ", reserved_bytes: 0"),
    (
        ApiKey::DescribeLogDirs,
        ", measured_ms: -1, is_leader: false, produced_per_second: 0, consumed_per_second: 0",
    ),
    (ApiKey::Fetch, ", is_mirror: false"),
    (ApiKey::WriteTxnMarkers, ", participants: b\"\""),
    (ApiKey::CreateTopics, ", restore: None, mirror: None"),
    (ApiKey::DescribeCluster, ", backup: None, mirrors: None"),
    (
        ApiKey::Fetch,
        ", compacted: Compacted { purge_offset: 0, purge_id: \
         00000000-0000-0000-0000-000000000000, first_epoch: -1 }",
    ),
    (
        ApiKey::AlterPartition,
        ", log: LogSummary { log_end: -1, high_watermark: -1, epochs: [] }",
    ),
    (ApiKey::Fetch, ", history_state: b\"\""),
    (ApiKey::Fetch, ", first_batch_epoch: -1, is_verified: false"),
    (ApiKey::DescribeShareGroupOffsets, ", given_up: -1"),
    (ApiKey::ReadShareGroupState, ", given_up: -1"),
    (ApiKey::ReadShareGroupStateSummary, ", given_up: -1"),
    (ApiKey::WriteShareGroupState, ", given_up: -1"),
    (ApiKey::DeleteShareGroupState, ", state_epoch: -1"),
    (
        ApiKey::ReadShareGroupState,
        ", last_leader_epoch: -1, end_offset: -1",
    ),
    (ApiKey::ReadShareGroupState, ", due_ms: -1, failed_ms: -1"),
    (ApiKey::WriteShareGroupState, ", due_ms: -1, failed_ms: -1"),
];

/// Nullable fields with different defaults in versions that lack them: Kafka uses an empty value,
/// and we use the more accurate null. Each entry has the oracle's text, then ours.
const PRESET_EMPTY: &[(ApiKey, &str, &str)] = &[
    (
        ApiKey::CreateTopics,
        "configs: Some([]) }",
        "configs: None }",
    ),
    (
        ApiKey::DescribeConfigs,
        "documentation: Some(\"\")",
        "documentation: None",
    ),
    (
        ApiKey::DescribeQuorum,
        "error_message: Some(\"\")",
        "error_message: None",
    ),
    (
        ApiKey::FindCoordinator,
        "error_message: Some(\"\")",
        "error_message: None",
    ),
    (
        ApiKey::OffsetFetch,
        "topics: Some([]), groups",
        "topics: None, groups",
    ),
];

/// Structures for which the oracle has two types and we have one.
const ONE_FOR_TWO: &[(&str, &str)] = &[
    ("OffsetFetchRequestTopics", "OffsetFetchRequestTopic"),
    ("OffsetFetchResponseTopics", "OffsetFetchResponseTopic"),
    (
        "OffsetFetchResponsePartitions",
        "OffsetFetchResponsePartition",
    ),
];

/// Structures that have the same name in the oracle's request and response, but different names
/// here.
const TWO_FOR_ONE: &[(ApiKey, &str, &str)] = &[
    (ApiKey::AlterClientQuotas, "EntryResult", "EntryData"),
    (ApiKey::AlterPartition, "TopicRequest", "TopicData"),
    (ApiKey::AlterPartition, "TopicResponse", "TopicData"),
    (ApiKey::AlterPartition, "PartitionRequest", "PartitionData"),
    (ApiKey::AlterPartition, "PartitionResponse", "PartitionData"),
    (ApiKey::DescribeQuorum, "TopicRequest", "TopicData"),
    (ApiKey::DescribeQuorum, "TopicResponse", "TopicData"),
    (ApiKey::DescribeQuorum, "PartitionRequest", "PartitionData"),
    (ApiKey::DescribeQuorum, "PartitionResponse", "PartitionData"),
];

/// One test for each API, and the list of APIs that have one.
macro_rules! differential {
    ($( $module:ident $key:ident: $request:ident, $response:ident; )*) => {
        const CHECKED: &[ApiKey] = &[$(ApiKey::$key),*];
        $(
            #[test]
            fn $module() {
                check::<ours::$module::$request, theirs::$request>(ApiKey::$key);
                check::<ours::$module::$response, theirs::$response>(ApiKey::$key);
            }
        )*
    };
}

for_each_api_of_kafka! { differential }

#[test]
fn every_api_of_kafka_is_checked() {
    // An Envelope has tagged fields of ours, and the other codec lacks UnregisterController.
    let others = [ApiKey::Envelope, ApiKey::UnregisterController];
    let is_kafkas = |key: &&ApiKey| key.number() <= 20_000 && !others.contains(key);
    let kafkas: Vec<_> = ApiKey::ALL.iter().filter(is_kafkas).copied().collect();
    assert_eq!(CHECKED, kafkas);
}

fn check<Ours, Theirs>(key: ApiKey)
where
    Ours: Message + Sample + Debug + PartialEq + Any,
    Theirs: Encodable + Decodable + Debug + TheirMessage,
{
    assert_eq!(Ours::KEY, key, "the message belongs to another API");
    assert_eq!(
        Ours::VERSIONS,
        key.supported(),
        "the table and the message differ"
    );
    let is_known = |version: &i16| *version <= Theirs::VERSIONS.max;
    for version in Ours::VERSIONS.iter().filter(is_known) {
        assert_eq!(
            Ours::flexible(version),
            key.is_flexible(version),
            "version {version}"
        );
        for seed in 0..SAMPLES {
            let mut source = SampleSource::new(seed);
            let format = Format {
                version,
                flexible: Ours::flexible(version),
            };
            let mut value = Ours::sample(&mut source, format);
            clear_own_fields(&mut value);
            clear_own_share_fields(&mut value);
            check_value::<Ours, Theirs>(&value, version);
        }
    }
}

/// Sets the tagged fields that only we have to their defaults.
fn clear_own_fields(value: &mut dyn Any) {
    if let Some(request) = value.downcast_mut::<CreateTopicsRequest>() {
        request.restore = None;
        request.mirror = None;
    }
    if let Some(response) = value.downcast_mut::<CreateTopicsResponse>() {
        response.restore = None;
        response.mirror = None;
    }
    if let Some(request) = value.downcast_mut::<DescribeClusterRequest>() {
        request.backup = None;
        request.mirrors = None;
    }
    if let Some(response) = value.downcast_mut::<DescribeClusterResponse>() {
        response.backup = None;
        response.mirrors = None;
    }
    if let Some(request) = value.downcast_mut::<WriteTxnMarkersRequest>() {
        for marker in &mut request.markers {
            marker.participants.clear();
        }
    }
    if let Some(beat) = value.downcast_mut::<BrokerHeartbeatRequest>() {
        beat.busy_partitions.clear();
        beat.time_ms = -1;
        beat.unreachable_brokers.clear();
        beat.is_responsive = false;
        beat.sync_ms = -1;
        beat.has_slow_disk = false;
    }
    if let Some(beat) = value.downcast_mut::<BrokerHeartbeatResponse>() {
        beat.times.clear();
        beat.disks.clear();
        beat.relieved_at_offset = 0;
    }
    if let Some(request) = value.downcast_mut::<BrokerRegistrationRequest>() {
        request.is_controller_only = false;
        request.is_stopping = false;
    }
    if let Some(response) = value.downcast_mut::<BrokerRegistrationResponse>() {
        response.error_message.clear();
    }
    if let Some(request) = value.downcast_mut::<DescribeLogDirsRequest>() {
        request.with_load = false;
    }
    if let Some(response) = value.downcast_mut::<DescribeLogDirsResponse>() {
        for dir in &mut response.results {
            dir.reserved_bytes = 0;
            for it in dir.topics.iter_mut().flat_map(|it| &mut it.partitions) {
                it.measured_ms = -1;
                it.is_leader = false;
                it.produced_per_second = 0;
                it.consumed_per_second = 0;
            }
        }
    }
    if let Some(request) = value.downcast_mut::<FetchRequest>() {
        request.is_mirror = false;
    }
    if let Some(fetched) = value.downcast_mut::<FetchResponse>() {
        for partition in fetched
            .responses
            .iter_mut()
            .flat_map(|it| &mut it.partitions)
        {
            partition.compacted = Compacted::default();
            partition.history_state = Bytes::new();
            partition.first_batch_epoch = -1;
            partition.is_verified = false;
        }
    }
    if let Some(alter) = value.downcast_mut::<AlterPartitionRequest>() {
        let partitions = alter.topics.iter_mut().flat_map(|it| &mut it.partitions);
        partitions.for_each(|it| it.log = LogSummary::default());
    }
}

fn clear_own_share_fields(value: &mut dyn Any) {
    if let Some(described) = value.downcast_mut::<DescribeShareGroupOffsetsResponse>() {
        let topics = described.groups.iter_mut().flat_map(|it| &mut it.topics);
        let partitions = topics.flat_map(|it| &mut it.partitions);
        partitions.for_each(|it| it.given_up = -1);
    }
    if let Some(read) = value.downcast_mut::<ReadShareGroupStateSummaryResponse>() {
        let partitions = read.results.iter_mut().flat_map(|it| &mut it.partitions);
        partitions.for_each(|it| it.given_up = -1);
    }
    if let Some(delete) = value.downcast_mut::<DeleteShareGroupStateRequest>() {
        let partitions = delete.topics.iter_mut().flat_map(|it| &mut it.partitions);
        partitions.for_each(|it| it.state_epoch = -1);
    }
    if let Some(read) = value.downcast_mut::<ReadShareGroupStateRequest>() {
        let partitions = read.topics.iter_mut().flat_map(|it| &mut it.partitions);
        partitions.for_each(|it| (it.last_leader_epoch, it.end_offset) = (-1, -1));
    }
    if let Some(read) = value.downcast_mut::<ReadShareGroupStateResponse>() {
        let partitions = read.results.iter_mut().flat_map(|it| &mut it.partitions);
        for it in partitions {
            it.given_up = -1;
            for batch in &mut it.state_batches {
                batch.due_ms = -1;
                batch.failed_ms = -1;
            }
        }
    }
    if let Some(write) = value.downcast_mut::<WriteShareGroupStateRequest>() {
        let partitions = write.topics.iter_mut().flat_map(|it| &mut it.partitions);
        for it in partitions {
            it.given_up = -1;
            for batch in &mut it.state_batches {
                batch.due_ms = -1;
                batch.failed_ms = -1;
            }
        }
    }
}

fn check_value<Ours, Theirs>(value: &Ours, version: i16)
where
    Ours: Message + Debug + PartialEq,
    Theirs: Encodable + Decodable + Debug,
{
    let mut encoder = Encoder::new();
    Message::encode(value, &mut encoder, version).unwrap();
    let ours = Bytes::from(encoder.into_parts().0);

    let mut unread = ours.clone();
    let their_value = Theirs::decode(&mut unread, version)
        .unwrap_or_else(|error| panic!("{error} in version {version} of {value:?}"));
    assert!(
        unread.is_empty(),
        "the oracle leaves bytes of version {version} of {value:?}"
    );
    assert_eq!(
        our_text(Ours::KEY, &format!("{value:?}")),
        their_text(Ours::KEY, &format!("{their_value:?}")),
        "version {version}"
    );

    let mut theirs = BytesMut::new();
    their_value.encode(&mut theirs, version).unwrap();
    let theirs = theirs.freeze();
    assert_eq!(theirs, ours, "version {version} of {value:?}");

    let mut decoder = Decoder::new(&theirs);
    let back = <Ours as Message>::decode(&mut decoder, version).unwrap();
    decoder.expect_end().unwrap();
    assert_eq!(&back, value, "version {version}");
}

/// Our value as the oracle prints it: error codes as numbers, record sets as optional bytes.
fn our_text(key: ApiKey, text: &str) -> String {
    let mut numbered = String::new();
    let mut parts = text.split("error_code: ");
    numbered.push_str(parts.next().unwrap_or_default());
    for part in parts {
        let end = part.find([',', ' ', '}']).unwrap_or(part.len());
        let (name, rest) = part.split_at(end);
        let code = ErrorCode::ALL
            .iter()
            .find(|code| format!("{code:?}") == name)
            .unwrap();
        write!(numbered, "error_code: {}{rest}", code.number()).unwrap();
    }
    let mut text = numbered.replace("records: Empty", "records: Some(b\"\")");
    for (_, field) in BEYOND_THEIRS.iter().filter(|(of, _)| *of == key) {
        text = text.replace(field, "");
    }
    for (_, ours, one) in TWO_FOR_ONE.iter().filter(|(of, _, _)| *of == key) {
        // Match the character before the name too: `AlterPartitionRequest` also ends in
        // `PartitionRequest`.
        for before in ["[", " "] {
            text = text.replace(&format!("{before}{ours} {{"), &format!("{before}{one} {{"));
        }
    }
    preset_to_null(key, text.replace("Inline(", "Some("))
}

/// The oracle's value as we print it, without the fields that we lack.
fn their_text(key: ApiKey, text: &str) -> String {
    let mut text = text
        .replace(", unknown_tagged_fields: {}", "")
        .replace(" unknown_tagged_fields: {} ", "")
        // A keyword of Rust, which the oracle and we escape differently.
        .replace(" _match: ", " match: ");
    if key == ApiKey::TxnOffsetCommit {
        text = text.replace("generation_id_or_member_epoch", "generation_id");
    }
    for (_, field) in BEYOND_OURS.iter().filter(|(of, _)| *of == key) {
        text = text.replace(field, "");
    }
    for (name, one) in ONE_FOR_TWO {
        text = text.replace(&format!("{name} {{"), &format!("{one} {{"));
    }
    preset_to_null(key, text)
}

/// Applied to both texts, because the random value itself may be empty.
fn preset_to_null(key: ApiKey, mut text: String) -> String {
    for (_, empty, null) in PRESET_EMPTY.iter().filter(|(of, _, _)| *of == key) {
        text = text.replace(empty, null);
    }
    text
}
