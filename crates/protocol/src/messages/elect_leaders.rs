//! ElectLeaders: elect leaders for partitions (KIP-183, KIP-460).
//!
//! Election types: 0 preferred, 1 unclean.

use crate::ErrorCode;
use crate::message::message;

/// Elects the first replica of a partition, if it is in sync.
pub const PREFERRED: i8 = 0;
/// Elects any live replica for a partition that has no leader, even one that lacks records.
pub const UNCLEAN: i8 = 1;

message! {
    /// The partitions that need an election.
    pub struct ElectLeadersRequest for ElectLeaders, versions 0..=2, flexible 2.. {
        /// [`PREFERRED`] or [`UNCLEAN`]. Version 0 always means preferred.
        pub election_type: i8, in 1..;
        /// The partitions, or null for all partitions of the cluster.
        pub topic_partitions: Option<Vec<TopicPartitions>>;
        /// How long to wait until the elections are over, in milliseconds.
        pub timeout_ms: i32 = 60_000;
    }

    /// Partitions of one topic.
    pub struct TopicPartitions {
        /// The topic's name.
        pub topic: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }

    /// The result for each partition.
    pub struct ElectLeadersResponse for ElectLeaders, versions 0..=2, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code for the whole request.
        pub error_code: ErrorCode, in 1..;
        /// One entry for each topic of the request, or for all topics with an election.
        pub replica_election_results: Vec<ReplicaElectionResult>;
    }

    /// The results for the partitions of one topic.
    pub struct ReplicaElectionResult {
        /// The topic's name.
        pub topic: String;
        /// The partitions.
        pub partition_result: Vec<PartitionResult>;
    }

    /// The result for one partition.
    pub struct PartitionResult {
        /// The partition.
        pub partition_id: i32;
        /// Whether it has the wanted leader now.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
