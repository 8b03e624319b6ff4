//! AlterPartitionReassignments: move partitions to other brokers, or cancel moves (KIP-455).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The target replicas of partitions.
    pub struct AlterPartitionReassignmentsRequest for AlterPartitionReassignments,
        versions 0..=1, flexible 0..
    {
        /// How long to wait until the reassignments have begun, in milliseconds.
        pub timeout_ms: i32 = 60_000;
        /// Whether a partition may get more or fewer replicas (KIP-860).
        pub allow_replication_factor_change: bool = true, in 1..;
        /// The topics.
        pub topics: Vec<ReassignableTopic>;
    }

    /// The target replicas of the partitions of one topic.
    pub struct ReassignableTopic {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partitions: Vec<ReassignablePartition>;
    }

    /// The target replicas of one partition.
    pub struct ReassignablePartition {
        /// The partition.
        pub partition_index: i32;
        /// The brokers, preferred leader first, or null to cancel a reassignment in progress.
        pub replicas: Option<Vec<i32>>;
    }

    /// The result for each partition.
    pub struct AlterPartitionReassignmentsResponse for AlterPartitionReassignments,
        versions 0..=1, flexible 0..
    {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The value from the request. Clients ignore it.
        pub allow_replication_factor_change: bool = true, in 1..;
        /// The error code for the whole request.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// One entry for each topic of the request.
        pub responses: Vec<ReassignableTopicResponse>;
    }

    /// The results for the partitions of one topic.
    pub struct ReassignableTopicResponse {
        /// The topic's name.
        pub name: String;
        /// One entry for each partition of the request.
        pub partitions: Vec<ReassignablePartitionResponse>;
    }

    /// The result for one partition.
    pub struct ReassignablePartitionResponse {
        /// The partition.
        pub partition_index: i32;
        /// Whether its reassignment was started or cancelled.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
