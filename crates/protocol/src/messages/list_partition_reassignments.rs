//! ListPartitionReassignments: list the partitions that are moving to other brokers (KIP-455).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The partitions to ask about.
    pub struct ListPartitionReassignmentsRequest for ListPartitionReassignments,
        versions 0..=0, flexible 0..
    {
        /// The request timeout, in milliseconds.
        pub timeout_ms: i32 = 60_000;
        /// The topics, or null for all topics.
        pub topics: Option<Vec<ListPartitionReassignmentsTopics>>;
    }

    /// Partitions of one topic.
    pub struct ListPartitionReassignmentsTopics {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partition_indexes: Vec<i32>;
    }

    /// The reassignments in progress.
    pub struct ListPartitionReassignmentsResponse for ListPartitionReassignments,
        versions 0..=0, flexible 0..
    {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether the reassignments could be listed.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// Topics with a partition that is moving.
        pub topics: Vec<OngoingTopicReassignment>;
    }

    /// The reassignments in one topic.
    pub struct OngoingTopicReassignment {
        /// The topic's name.
        pub name: String;
        /// The partitions that are moving.
        pub partitions: Vec<OngoingPartitionReassignment>;
    }

    /// The reassignment of one partition.
    pub struct OngoingPartitionReassignment {
        /// The partition.
        pub partition_index: i32;
        /// All current replicas, including the ones being added and removed.
        pub replicas: Vec<i32>;
        /// The brokers that the partition moves to.
        pub adding_replicas: Vec<i32>;
        /// The brokers that the partition moves away from.
        pub removing_replicas: Vec<i32>;
    }
}
