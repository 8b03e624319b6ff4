//! AlterReplicaLogDirs: moves replicas between the log directories of one broker (KIP-113).
//!
//! [`Api`](crate::Api) has its versions.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The wanted directory of each replica.
    pub struct AlterReplicaLogDirsRequest {
        /// The directories.
        pub dirs: Vec<AlterReplicaLogDir>;
    }

    /// A directory, and the replicas to move into it.
    pub struct AlterReplicaLogDir {
        /// The absolute path.
        pub path: String;
        /// The replicas, by topic.
        pub topics: Vec<AlterReplicaLogDirTopic>;
    }

    /// The replicas of one topic.
    pub struct AlterReplicaLogDirTopic {
        /// The topic's name.
        pub name: String;
        /// The partition indexes.
        pub partitions: Vec<i32>;
    }

    /// The result for each replica.
    pub struct AlterReplicaLogDirsResponse {
        /// How long the client must wait because of a quota.
        pub throttle_time_ms: i32;
        /// The results, by topic.
        pub results: Vec<AlterReplicaLogDirTopicResult>;
    }

    /// The results of one topic.
    pub struct AlterReplicaLogDirTopicResult {
        /// The topic's name.
        pub topic_name: String;
        /// The results, by partition.
        pub partitions: Vec<AlterReplicaLogDirPartitionResult>;
    }

    /// The result of one replica.
    pub struct AlterReplicaLogDirPartitionResult {
        /// The partition index.
        pub partition_index: i32;
        /// Why the replica will not be in the directory.
        pub error_code: ErrorCode;
    }
}
