//! DescribeShareGroupOffsets: the start offsets and the lag of share groups (KIP-932).

use crate::ErrorCode;
use crate::message::message;
use uuid::Uuid;

message! {
    /// The groups and partitions to describe.
    pub struct DescribeShareGroupOffsetsRequest for DescribeShareGroupOffsets,
        versions 0..=1, flexible 0..
    {
        /// The groups.
        pub groups: Vec<DescribeShareGroupOffsetsRequestGroup>;
    }

    /// One group of the request.
    pub struct DescribeShareGroupOffsetsRequestGroup {
        /// The group.
        pub group_id: String;
        /// The topics; null for all topics that the group has read.
        pub topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>;
    }

    /// One topic of the request.
    pub struct DescribeShareGroupOffsetsRequestTopic {
        /// The topic's name.
        pub topic_name: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }

    /// The start offsets and the lag.
    pub struct DescribeShareGroupOffsetsResponse for DescribeShareGroupOffsets,
        versions 0..=1, flexible 0..
    {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The groups.
        pub groups: Vec<DescribeShareGroupOffsetsResponseGroup>;
    }

    /// The result for one group.
    pub struct DescribeShareGroupOffsetsResponseGroup {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<DescribeShareGroupOffsetsResponseTopic>;
        /// The error code.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }

    /// The result for one topic.
    pub struct DescribeShareGroupOffsetsResponseTopic {
        /// The topic's name.
        pub topic_name: String;
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partitions.
        pub partitions: Vec<DescribeShareGroupOffsetsResponsePartition>;
    }

    /// The result for one partition.
    pub struct DescribeShareGroupOffsetsResponsePartition {
        /// The partition.
        pub partition_index: i32;
        /// The first offset whose delivery is not finished, or -1 if it is not chosen yet.
        pub start_offset: i64;
        /// The leader epoch of the partition.
        pub leader_epoch: i32;
        /// The number of records whose delivery is not finished, or -1 if it is unknown.
        pub lag: i64 = -1, in 1..;
        /// The error code.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }
}
