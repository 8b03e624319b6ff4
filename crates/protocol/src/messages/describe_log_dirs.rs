//! DescribeLogDirs: the log directories of a broker and their partitions (KIP-113, KIP-827).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The partitions to describe.
    pub struct DescribeLogDirsRequest for DescribeLogDirs, versions 1..=5, flexible 2.. {
        /// The topics, or null for all.
        pub topics: Option<Vec<DescribableLogDirTopic>>;
        /// Ours: asks for our tagged fields in the response.
        pub with_load: bool, tag 20001 in 2..;
    }

    /// The partitions to describe in one topic.
    pub struct DescribableLogDirTopic {
        /// The topic's name.
        pub topic: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }

    /// The log directories.
    pub struct DescribeLogDirsResponse for DescribeLogDirs, versions 1..=5, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// An error of the whole request.
        pub error_code: ErrorCode, in 3..;
        /// One entry for each log directory of the broker.
        pub results: Vec<DescribeLogDirsResult>;
    }

    /// One log directory.
    pub struct DescribeLogDirsResult {
        /// Whether it is in use. `KafkaStorageError` if it failed.
        pub error_code: ErrorCode;
        /// Its path.
        pub log_dir: String;
        /// The topics that have partitions in it.
        pub topics: Vec<DescribeLogDirsTopic>;
        /// The size of the file system it is on, in bytes, or -1 if that is not known.
        pub total_bytes: i64 = -1, in 4..;
        /// The free space of that file system, in bytes, or -1 if that is not known.
        pub usable_bytes: i64 = -1, in 4..;
        /// Whether it gets no new replicas (KIP-1066).
        pub is_cordoned: bool, in 5..;
        /// Ours: the part of the free space that records may not use.
        pub reserved_bytes: i64, tag 20001 in 2..;
    }

    /// The partitions of one topic in a log directory.
    pub struct DescribeLogDirsTopic {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partitions: Vec<DescribeLogDirsPartition>;
    }

    /// One partition in a log directory.
    pub struct DescribeLogDirsPartition {
        /// The partition.
        pub partition_index: i32;
        /// The size of its segments in bytes.
        pub partition_size: i64;
        /// How far its log end offset is behind the high watermark. For a future replica, how far
        /// it is behind the log end offset of the current replica.
        pub offset_lag: i64;
        /// Whether this is a future replica: a copy that is moving to another directory of the
        /// broker.
        pub is_future_key: bool;
        /// Ours: the time that the next three fields cover, or -1 if they are not set.
        pub measured_ms: i64 = -1, tag 20001 in 2..;
        /// Ours: whether this replica leads.
        pub is_leader: bool, tag 20002 in 2..;
        /// Ours: the bytes per second from producers.
        pub produced_per_second: i64, tag 20003 in 2..;
        /// Ours: the bytes per second to consumers.
        pub consumed_per_second: i64, tag 20004 in 2..;
    }
}

impl DescribeLogDirsResponse {
    /// The bytes that records may still use. `None` if no directory knows its free space.
    pub fn free_bytes(&self) -> Option<u64> {
        let known = self.results.iter().filter(|it| 0 <= it.usable_bytes);
        let free = known.map(|it| it.usable_bytes.saturating_sub(it.reserved_bytes).max(0) as u64);
        free.reduce(u64::saturating_add)
    }
}
