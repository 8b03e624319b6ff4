//! The start offsets and the stored state of share groups.
//!
//! The classes of Kafka 4.3.1 wrote the bodies. The values count up, so that swapped fields show.

use crate::{TOPIC_ID, check_request, check_response};
use odradek_protocol::ErrorCode;
use odradek_protocol::share_records;

#[test]
fn start_offsets_are_described_with_their_lag() {
    use odradek_protocol::messages::describe_share_group_offsets::*;
    let request = [
        "00000021 005a 0001 00000007 0006 676f6c64656e 00",
        "02036731020374320200000003000000",
    ];
    let expected = DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: "g1".into(),
            topics: Some(vec![DescribeShareGroupOffsetsRequestTopic {
                topic_name: "t2".into(),
                partitions: vec![3],
            }]),
        }],
    };
    check_request(1, 7, &request, &expected);
    let response = [
        "00000049 00000007 00",
        "000000010203673202037433",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "02000000040000000000000005000000060000000000000007000303653900000003046531310000",
    ];
    let expected = DescribeShareGroupOffsetsResponse {
        throttle_time_ms: 1,
        groups: vec![DescribeShareGroupOffsetsResponseGroup {
            group_id: "g2".into(),
            topics: vec![DescribeShareGroupOffsetsResponseTopic {
                topic_name: "t3".into(),
                topic_id: TOPIC_ID,
                partitions: vec![DescribeShareGroupOffsetsResponsePartition {
                    partition_index: 4,
                    start_offset: 5,
                    leader_epoch: 6,
                    lag: 7,
                    given_up: -1,
                    error_code: ErrorCode::UnknownTopicOrPartition,
                    error_message: Some("e9".into()),
                }],
            }],
            error_code: ErrorCode::UnknownTopicOrPartition,
            error_message: Some("e11".into()),
        }],
    };
    check_response(1, 7, &response, &expected);
}

#[test]
fn start_offsets_are_set_by_partition() {
    use odradek_protocol::messages::alter_share_group_offsets::*;
    let request = [
        "00000028 005b 0000 00000007 0006 676f6c64656e 00",
        "0367310203743202000000030000000000000004000000",
    ];
    let expected = AlterShareGroupOffsetsRequest {
        group_id: "g1".into(),
        topics: vec![AlterShareGroupOffsetsRequestTopic {
            topic_name: "t2".into(),
            partitions: vec![AlterShareGroupOffsetsRequestPartition {
                partition_index: 3,
                start_offset: 4,
            }],
        }],
    };
    check_request(0, 7, &request, &expected);
    let response = [
        "0000002f 00000007 00",
        "00000001000303653302037434",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "02000000050003036537000000",
    ];
    let expected = AlterShareGroupOffsetsResponse {
        throttle_time_ms: 1,
        error_code: ErrorCode::UnknownTopicOrPartition,
        error_message: Some("e3".into()),
        responses: vec![AlterShareGroupOffsetsResponseTopic {
            topic_name: "t4".into(),
            topic_id: TOPIC_ID,
            partitions: vec![AlterShareGroupOffsetsResponsePartition {
                partition_index: 5,
                error_code: ErrorCode::UnknownTopicOrPartition,
                error_message: Some("e7".into()),
            }],
        }],
    };
    check_response(0, 7, &response, &expected);
}

#[test]
fn start_offsets_are_deleted_by_topic() {
    use odradek_protocol::messages::delete_share_group_offsets::*;
    let request = [
        "0000001a 005c 0000 00000007 0006 676f6c64656e 00",
        "036731020374320000",
    ];
    let expected = DeleteShareGroupOffsetsRequest {
        group_id: "g1".into(),
        topics: vec![DeleteShareGroupOffsetsRequestTopic {
            topic_name: "t2".into(),
        }],
    };
    check_request(0, 7, &request, &expected);
    let response = [
        "00000029 00000007 00",
        "00000001000303653302037434",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "00030365360000",
    ];
    let expected = DeleteShareGroupOffsetsResponse {
        throttle_time_ms: 1,
        error_code: ErrorCode::UnknownTopicOrPartition,
        error_message: Some("e3".into()),
        responses: vec![DeleteShareGroupOffsetsResponseTopic {
            topic_name: "t4".into(),
            topic_id: TOPIC_ID,
            error_code: ErrorCode::UnknownTopicOrPartition,
            error_message: Some("e6".into()),
        }],
    };
    check_response(0, 7, &response, &expected);
}

#[test]
fn a_written_state_counts_the_completed_records() {
    use odradek_protocol::messages::write_share_group_state::*;
    let request = [
        "00000056 0055 0001 00000007 0006 676f6c64656e 00",
        "03673102",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "020000000200000003000000040000000000000005000000060200000000000000070000000000000008",
        "09000a00000000",
    ];
    let expected = WriteShareGroupStateRequest {
        group_id: "g1".into(),
        topics: vec![WriteStateData {
            topic_id: TOPIC_ID,
            partitions: vec![PartitionData {
                partition: 2,
                state_epoch: 3,
                leader_epoch: 4,
                start_offset: 5,
                delivery_complete_count: 6,
                given_up: -1,
                state_batches: vec![share_records::StateBatch {
                    first_offset: 7,
                    last_offset: 8,
                    delivery_state: 9,
                    delivery_count: 10,
                    due_ms: -1,
                    failed_ms: -1,
                }],
            }],
        }],
    };
    check_request(1, 7, &request, &expected);
    let response = [
        "00000023 00000007 00",
        "02",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "02000000010003036533000000",
    ];
    let expected = WriteShareGroupStateResponse {
        results: vec![WriteStateResult {
            topic_id: TOPIC_ID,
            partitions: vec![PartitionResult {
                partition: 1,
                error_code: ErrorCode::UnknownTopicOrPartition,
                error_message: Some("e3".into()),
            }],
        }],
    };
    check_response(1, 7, &response, &expected);
}

#[test]
fn a_summary_counts_the_completed_records() {
    use odradek_protocol::messages::read_share_group_state_summary::*;
    let request = [
        "00000031 0057 0001 00000007 0006 676f6c64656e 00",
        "03673102",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "020000000200000003000000",
    ];
    let expected = ReadShareGroupStateSummaryRequest {
        group_id: "g1".into(),
        topics: vec![ReadStateSummaryData {
            topic_id: TOPIC_ID,
            partitions: vec![PartitionData {
                partition: 2,
                leader_epoch: 3,
            }],
        }],
    };
    check_request(1, 7, &request, &expected);
    let response = [
        "00000037 00000007 00",
        "02",
        "6f5bd527bae84cf78f4d2a9a6ac2ed70",
        "020000000100030365330000000400000005000000000000000600000007000000",
    ];
    let expected = ReadShareGroupStateSummaryResponse {
        results: vec![ReadStateSummaryResult {
            topic_id: TOPIC_ID,
            partitions: vec![PartitionResult {
                partition: 1,
                error_code: ErrorCode::UnknownTopicOrPartition,
                error_message: Some("e3".into()),
                state_epoch: 4,
                leader_epoch: 5,
                start_offset: 6,
                delivery_complete_count: 7,
                given_up: -1,
            }],
        }],
    };
    check_response(1, 7, &response, &expected);
}
