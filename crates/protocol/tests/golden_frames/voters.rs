//! Changes to the voters of the metadata log. The frames were written by hand.

use crate::{check_request, check_response};
use odradek_protocol::messages::add_raft_voter::*;
use odradek_protocol::messages::remove_raft_voter::*;
use odradek_protocol::{ErrorCode, Uuid};

const DIRECTORY: Uuid = Uuid::from_u128(0x15d6_a92e_565e_a375_7371_13ee_d47c_c1a8);

#[test]
fn a_voter_is_added_with_its_listeners() {
    let request = [
        "00000045 0050 0000 00000007 0006 676f6c64656e 00",
        "02 63 00007530 00000003 15d6a92e565ea375737113eed47cc1a8", // cluster "c", 30 s, node 3
        "02 0b 434f4e54524f4c4c4552 0a 3132372e302e302e31 2385 00 00", // one listener
    ];
    let expected = AddRaftVoterRequest {
        cluster_id: Some("c".to_owned()),
        timeout_ms: 30_000,
        voter_id: 3,
        voter_directory_id: DIRECTORY,
        listeners: vec![Listener {
            name: "CONTROLLER".to_owned(),
            host: "127.0.0.1".to_owned(),
            port: 9093,
        }],
        ..Default::default()
    };
    check_request(0, 7, &request, &expected);

    let response = ["0000000f 00000007 00 00000000 007e 03 6e6f 00"];
    let expected = AddRaftVoterResponse {
        error_code: ErrorCode::DuplicateVoter,
        error_message: Some("no".to_owned()),
        ..Default::default()
    };
    check_response(0, 7, &response, &expected);
}

#[test]
fn a_voter_is_removed_by_node_and_directory() {
    let request = [
        "00000027 0051 0000 00000007 0006 676f6c64656e 00",
        "00 00000003 15d6a92e565ea375737113eed47cc1a8 00", // whichever cluster it is
    ];
    let expected = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: 3,
        voter_directory_id: DIRECTORY,
    };
    check_request(0, 7, &request, &expected);

    let response = ["0000000d 00000007 00 00000000 0000 00 00"];
    check_response(0, 7, &response, &RemoveRaftVoterResponse::default());
}
