//! AlterReplicaLogDirs: moves replicas between the log directories of one broker (KIP-113).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The wanted directory of each replica.
    pub struct AlterReplicaLogDirsRequest for AlterReplicaLogDirs, versions 1..=2, flexible 2.. {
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
    pub struct AlterReplicaLogDirsResponse for AlterReplicaLogDirs, versions 1..=2, flexible 2.. {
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

impl AlterReplicaLogDirsRequest {
    /// The response in which each replica has the `code` for its path, topic and partition.
    pub fn answer(
        &self,
        code: impl Fn(&str, &str, i32) -> ErrorCode,
    ) -> AlterReplicaLogDirsResponse {
        let mut response = AlterReplicaLogDirsResponse::default();
        for dir in &self.dirs {
            for topic in &dir.topics {
                let result = |&partition_index| AlterReplicaLogDirPartitionResult {
                    partition_index,
                    error_code: code(&dir.path, &topic.name, partition_index),
                };
                response.results.push(AlterReplicaLogDirTopicResult {
                    partitions: topic.partitions.iter().map(result).collect(),
                    topic_name: topic.name.clone(),
                });
            }
        }
        response
    }
}
