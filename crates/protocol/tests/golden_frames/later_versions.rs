//! The versions beyond the released types. The bodies were written by the classes of Kafka 4.4.0.

use odradek_protocol::{
    ApiKey, Decoder, Encoder, ErrorCode, Format, Wire,
    messages::{
        add_raft_voter::AddRaftVoterRequest,
        delete_groups::DeleteGroupsResponse,
        describe_log_dirs::DescribeLogDirsResponse,
        fetch::FetchRequest,
        offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
        offset_fetch::{OffsetFetchRequest, OffsetFetchResponse},
        unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse},
    },
};

use super::{TOPIC_ID, hex};

const ID: &str = "6f5bd527bae84cf78f4d2a9a6ac2ed70";

/// Decodes a body that must encode to the same bytes, and must be refused if it is cut short.
fn read<M: Wire>(version: i16, parts: &[&str]) -> M {
    let format = Format {
        version,
        flexible: true,
    };
    let bytes = hex(parts);
    for len in 0..bytes.len() {
        assert!(M::decode(&mut Decoder::new(&bytes.slice(..len)), format).is_err());
    }
    let message = M::decode(&mut Decoder::new(&bytes), format).unwrap();
    let mut encoder = Encoder::new();
    message.encode(&mut encoder, format).unwrap();
    assert_eq!(encoder.into_parts().0, bytes);
    message
}

#[test]
fn offset_commit_names_topics_by_id() {
    let request: OffsetCommitRequest = read(
        10,
        &[
            "026700000003026d0002",
            ID,
            "02000000000000000000000007ffffffff01000000",
        ],
    );
    assert_eq!((&*request.group_id, &*request.member_id), ("g", "m"));
    assert_eq!(request.topics[0].topic_id, TOPIC_ID);
    assert_eq!(request.topics[0].partitions[0].committed_offset, 7);
    let response: OffsetCommitResponse = read(10, &["0000000002", ID, "02000000000064000000"]);
    assert_eq!(
        response.topics[0].partitions[0].error_code,
        ErrorCode::UnknownTopicId
    );
}

#[test]
fn offset_fetch_names_topics_by_id() {
    let request: OffsetFetchRequest = read(10, &["02026700ffffffff02", ID, "020000000200000100"]);
    assert!(request.require_stable);
    assert_eq!(
        request.groups[0].topics.as_ref().unwrap()[0].topic_id,
        TOPIC_ID
    );
    let response: OffsetFetchResponse = read(
        10,
        &[
            "0000000002026702",
            ID,
            "02000000000000000000000007ffffffff010000000000000000",
        ],
    );
    assert_eq!(
        response.groups[0].topics[0].partitions[0].committed_offset,
        7
    );
}

#[test]
fn a_log_directory_may_be_cordoned() {
    let response: DescribeLogDirsResponse = read(
        5,
        &["000000000000020000032f640100000000000000090000000000000004010000"],
    );
    let result = &response.results[0];
    assert_eq!((result.usable_bytes, result.is_cordoned), (4, true));
}

#[test]
fn a_group_that_stays_has_a_message() {
    let response: DeleteGroupsResponse = read(3, &["000000000202670044036e6f0000"]);
    assert_eq!(response.results[0].error_message.as_deref(), Some("no"));
}

#[test]
fn a_new_voter_need_not_wait_for_the_commit() {
    let request: AddRaftVoterRequest = read(1, &["010000000900000004", ID, "010000"]);
    assert_eq!((request.voter_id, request.ack_when_committed), (4, false));
}

#[test]
fn an_unregistered_controller_has_the_code_136() {
    let request: UnregisterControllerRequest = read(0, &["0000000400"]);
    assert_eq!(request.controller_id, 4);
    let response: UnregisterControllerResponse = read(0, &["000000000088036e6f00"]);
    assert_eq!(response.error_code.0, ErrorCode::UnknownControllerId);
}

#[test]
fn the_high_watermark_in_a_fetch_is_skipped() {
    let bytes = hex(&[
        "00000000000000007fffffff0000000000ffffffff02",
        ID,
        "0200000000ffffffff0000000000000007ffffffffffffffffffffffff000000",
        "0001010800000000000000050001027200",
    ]);
    let format = ApiKey::Fetch.format(18);
    let request = FetchRequest::decode(&mut Decoder::new(&bytes), format).unwrap();
    assert_eq!(request.topics[0].partitions[0].fetch_offset, 7);
    assert_eq!(request.rack_id, "r");
}
