//! TxnOffsetCommit 6 (KIP-1319). Kafka 4.3.1 lacks it, so the frames were written by hand.

use crate::{TOPIC_ID, check_request, check_response};
use odradek_protocol::ErrorCode;
use odradek_protocol::messages::txn_offset_commit::*;

#[test]
fn offsets_of_a_transaction_have_the_topic_id_in_place_of_the_name() {
    let request = [
        "0000004c 001c 0006 00000007 0006 676f6c64656e 00",
        "02 78 02 67 0000000000000009 0002", // transactional id, group, producer
        "00000003 02 6d 00",                 // generation, member, no instance id
        "02 6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "02 00000001 000000000000002a ffffffff 01 00 00 00",
    ];
    let expected = TxnOffsetCommitRequest {
        transactional_id: "x".to_owned(),
        group_id: "g".to_owned(),
        producer_id: 9,
        producer_epoch: 2,
        generation_id: 3,
        member_id: "m".to_owned(),
        group_instance_id: None,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: String::new(),
            topic_id: TOPIC_ID,
            partitions: vec![TxnOffsetCommitRequestPartition {
                partition_index: 1,
                committed_offset: 42,
                ..Default::default()
            }],
        }],
    };
    check_request(6, 7, &request, &expected);
    let response = [
        "00000024 00000007 00 00000000",
        "02 6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "02 00000001 0064 00 00 00",
    ];
    let expected = TxnOffsetCommitResponse {
        throttle_time_ms: 0,
        topics: vec![TxnOffsetCommitResponseTopic {
            name: String::new(),
            topic_id: TOPIC_ID,
            partitions: vec![TxnOffsetCommitResponsePartition {
                partition_index: 1,
                error_code: ErrorCode::UnknownTopicId,
            }],
        }],
    };
    check_response(6, 7, &response, &expected);
}
