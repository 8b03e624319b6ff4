//! The APIs between brokers of one cluster, written by hand. These bytes must not change, because
//! brokers of other versions rely on them.

use super::{check_request, check_response};
use bytes::Bytes;
use odradek_protocol::messages::broker_document::{
    self, BrokerDocumentRequest, BrokerDocumentResponse,
};
use odradek_protocol::messages::broker_heartbeat::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BusyPartition,
};
use odradek_protocol::messages::broker_registration::{
    BrokerRegistrationRequest, BrokerRegistrationResponse, Feature, Listener,
};
use odradek_protocol::messages::metadata_log::{MetadataLogRequest, MetadataLogResponse};
use odradek_protocol::messages::peer_hello::{self, PeerHelloRequest, PeerHelloResponse};
use odradek_protocol::messages::quorum_log::{self, Entry, LogId, SnapshotChunk};
use odradek_protocol::messages::quorum_message::{
    self, QuorumMessageRequest, QuorumMessageResponse, ReplicaKey, Vote,
};
use odradek_protocol::{ErrorCode, Uuid};

fn replica(node_id: i32) -> ReplicaKey {
    ReplicaKey {
        node_id,
        directory_id: Uuid::from_u128(0xd0 + node_id as u128),
    }
}

fn vote() -> Vote {
    Vote {
        epoch: 7,
        voted_for: replica(1),
        is_committed: true,
    }
}

fn snapshot() -> SnapshotChunk {
    SnapshotChunk {
        last: LogId {
            epoch: 6,
            index: 90,
        },
        membership_id: LogId { epoch: 1, index: 0 },
        membership: Bytes::from_static(b"who"),
        data_len: 10,
        position: 8,
        data: Bytes::from_static(b"io"),
    }
}

#[test]
fn a_peer_hello() {
    let request = PeerHelloRequest {
        cluster_id: "odradek".to_owned(),
        node_id: 2,
        directory_id: Uuid::from_u128(0xd2),
        incarnation_id: Uuid::from_u128(0x11),
        purpose: peer_hello::LIFECYCLE,
        ..Default::default()
    };
    check_request(
        0,
        1,
        &[
            "0000003f",
            "4e210000000000010006676f6c64656e00",
            "086f64726164656b00000002",
            "000000000000000000000000000000d2",
            "00000000000000000000000000000011",
            "0200",
        ],
        &request,
    );
    let response = PeerHelloResponse {
        error_code: ErrorCode::InconsistentClusterId,
        node_id: 1,
        incarnation_id: Uuid::from_u128(0x22),
        ..Default::default()
    };
    check_response(
        0,
        1,
        &[
            "0000001c",
            "0000000100",
            "006800000001",
            "00000000000000000000000000000022",
            "00",
        ],
        &response,
    );
}

#[test]
fn the_document_of_a_group() {
    let request = BrokerDocumentRequest {
        kind: broker_document::GROUP,
        name: "g".to_owned(),
        ..Default::default()
    };
    let frame = ["00000015", "4e240000000000010006676f6c64656e00", "01026700"];
    check_request(0, 1, &frame, &request);
    let response = BrokerDocumentResponse {
        error_code: ErrorCode::None,
        json: Bytes::from_static(b"{}"),
        ..Default::default()
    };
    check_response(0, 1, &["0000000b", "0000000100", "0000037b7d00"], &response);
}

#[test]
fn entries_for_a_voter() {
    let request = QuorumMessageRequest {
        from: replica(1),
        to: replica(2),
        kind: quorum_message::APPEND_ENTRIES,
        vote: vote(),
        last: LogId {
            epoch: 6,
            index: 99,
        },
        committed: LogId {
            epoch: 6,
            index: 98,
        },
        entries: vec![Entry {
            id: LogId {
                epoch: 7,
                index: 100,
            },
            kind: quorum_log::NORMAL,
            payload: Bytes::from_static(b"record"),
        }],
        ..Default::default()
    };
    check_request(
        0,
        2,
        &[
            "00000099",
            "4e220000000000020006676f6c64656e00",
            "00000001000000000000000000000000000000d100",
            "00000002000000000000000000000000000000d200",
            "01",
            "000000000000000700000001000000000000000000000000000000d1000100",
            "0000000000000006000000000000006300",
            "0000000000000006000000000000006200",
            "02000000000000000700000000000000640002077265636f726400",
            "00",
        ],
        &request,
    );
    let response = QuorumMessageResponse {
        kind: quorum_message::APPENDED,
        ..Default::default()
    };
    check_response(0, 2, &["00000007", "0000000200", "01", "00"], &response);
}

#[test]
fn a_snapshot_for_a_voter() {
    let request = QuorumMessageRequest {
        from: replica(1),
        to: replica(2),
        kind: quorum_message::INSTALL_SNAPSHOT,
        vote: vote(),
        snapshot: snapshot(),
        ..Default::default()
    };
    check_request(
        0,
        3,
        &[
            "000000bb",
            "4e220000000000030006676f6c64656e00",
            "00000001000000000000000000000000000000d100",
            "00000002000000000000000000000000000000d200",
            "04",
            "000000000000000700000001000000000000000000000000000000d1000100",
            "ffffffffffffffffffffffffffffffff00",
            "ffffffffffffffffffffffffffffffff00",
            "01",
            "01013a0000000000000006000000000000005a000000000000000001000000000000000000047768",
            "6f000000000000000a000000000000000803696f00",
        ],
        &request,
    );
    let response = QuorumMessageResponse {
        kind: quorum_message::REFUSED,
        refusal: quorum_message::OUT_OF_ORDER,
        ..Default::default()
    };
    check_response(
        0,
        3,
        &["0000000a", "0000000300", "09", "01030104"],
        &response,
    );
}

#[test]
fn a_candidate_and_its_voter() {
    let request = QuorumMessageRequest {
        from: replica(1),
        to: replica(2),
        kind: quorum_message::REQUEST_VOTE,
        vote: Vote {
            is_committed: false,
            ..vote()
        },
        last: LogId {
            epoch: 6,
            index: 99,
        },
        is_transfer: true,
        ..Default::default()
    };
    check_request(
        0,
        4,
        &[
            "00000082",
            "4e220000000000040006676f6c64656e00",
            "00000001000000000000000000000000000000d100",
            "00000002000000000000000000000000000000d200",
            "02",
            "000000000000000700000001000000000000000000000000000000d1000000",
            "0000000000000006000000000000006300",
            "ffffffffffffffffffffffffffffffff00",
            "01",
            "01000101",
        ],
        &request,
    );
    let response = QuorumMessageResponse {
        kind: quorum_message::VOTED,
        vote: vote(),
        last: LogId {
            epoch: 6,
            index: 98,
        },
        is_granted: true,
        ..Default::default()
    };
    check_response(
        0,
        4,
        &[
            "0000003e",
            "0000000400",
            "05",
            "03001f000000000000000700000001000000000000000000000000000000d1000100011100000000",
            "00000006000000000000006200020101",
        ],
        &response,
    );
}

#[test]
fn the_metadata_log_for_a_broker_without_a_vote() {
    let request = MetadataLogRequest {
        start_index: 100,
        max_wait_ms: 500,
        max_bytes: 1 << 20,
        ..Default::default()
    };
    check_request(
        0,
        5,
        &[
            "00000022",
            "4e230000000000050006676f6c64656e00",
            "0000000000000064",
            "000001f4",
            "00100000",
            "00",
        ],
        &request,
    );
    let response = MetadataLogResponse {
        controller_id: 1,
        controller_epoch: 7,
        high_watermark: 101,
        entries: vec![Entry {
            id: LogId {
                epoch: 7,
                index: 100,
            },
            kind: quorum_log::BLANK,
            payload: Bytes::new(),
        }],
        ..Default::default()
    };
    check_response(
        0,
        5,
        &[
            "00000031",
            "0000000500",
            "0000",
            "00000001",
            "0000000000000007",
            "0000000000000065",
            "020000000000000007000000000000006400010100",
            "00",
        ],
        &response,
    );
}

#[test]
fn a_snapshot_for_a_broker_without_a_vote() {
    let request = MetadataLogRequest {
        start_index: 1,
        max_wait_ms: 500,
        max_bytes: 2,
        snapshot: LogId {
            epoch: 6,
            index: 90,
        },
        snapshot_position: 8,
        ..Default::default()
    };
    check_request(
        0,
        6,
        &[
            "0000003f",
            "4e230000000000060006676f6c64656e00",
            "0000000000000001",
            "000001f4",
            "00000002",
            "0200110000000000000006000000000000005a0001080000000000000008",
        ],
        &request,
    );
    let response = MetadataLogResponse {
        controller_id: 1,
        controller_epoch: 7,
        high_watermark: 101,
        snapshot: snapshot(),
        ..Default::default()
    };
    check_response(
        0,
        6,
        &[
            "00000059",
            "0000000600",
            "0000",
            "00000001",
            "0000000000000007",
            "0000000000000065",
            "01",
            "01003a0000000000000006000000000000005a000000000000000001000000000000000000047768",
            "6f000000000000000a000000000000000803696f00",
        ],
        &response,
    );
}

#[test]
fn a_registration() {
    let request = BrokerRegistrationRequest {
        broker_id: 2,
        cluster_id: "c".to_owned(),
        incarnation_id: Uuid::from_u128(0x11),
        listeners: vec![Listener {
            name: "L".to_owned(),
            host: "h".to_owned(),
            port: 9092,
            security_protocol: 1,
        }],
        features: vec![Feature {
            name: "f".to_owned(),
            min_supported_version: 3,
            max_supported_version: 4,
        }],
        rack: Some("r".to_owned()),
        is_migrating_zk_broker: false,
        log_dirs: vec![Uuid::from_u128(0xd2)],
        previous_broker_epoch: 6,
        ..Default::default()
    };
    check_request(
        4,
        1,
        &[
            "00000056",
            "003e0004000000010006676f6c64656e00",
            "000000020263",
            "00000000000000000000000000000011",
            "02024c02682384000100",
            "0202660003000400",
            "027200",
            "02000000000000000000000000000000d2",
            "000000000000000600",
        ],
        &request,
    );
    let response = BrokerRegistrationResponse {
        broker_epoch: 7,
        ..Default::default()
    };
    check_response(
        4,
        1,
        &[
            "00000014",
            "0000000100",
            "000000000000",
            "000000000000000700",
        ],
        &response,
    );
}

#[test]
fn a_heartbeat_with_a_busy_partition() {
    let request = BrokerHeartbeatRequest {
        busy_partitions: vec![BusyPartition {
            topic_id: Uuid::from_u128(5),
            partition: 3,
        }],
        ..Default::default()
    };
    let frame = [
        "00000041",
        "003f0001000000010006676f6c64656e00",
        "00000000ffffffffffffffff00000000000000000000",
        "01904e16",
        "02000000000000000000000000000000050000000300",
    ];
    check_request(1, 1, &frame, &request);
}

#[test]
fn a_heartbeat() {
    let request = BrokerHeartbeatRequest {
        broker_id: 2,
        broker_epoch: 7,
        current_metadata_offset: 9,
        want_shut_down: true,
        ..Default::default()
    };
    check_request(
        1,
        1,
        &[
            "00000028",
            "003f0001000000010006676f6c64656e00",
            "000000020000000000000007",
            "0000000000000009",
            "000100",
        ],
        &request,
    );
    let response = BrokerHeartbeatResponse {
        is_caught_up: true,
        is_fenced: false,
        should_shut_down: true,
        ..Default::default()
    };
    check_response(
        1,
        1,
        &["0000000f", "0000000100", "000000000000", "01000100"],
        &response,
    );
}
