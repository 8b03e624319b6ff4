//! OffsetCommit: store a group's committed offsets.

use crate::message::message;
use crate::{ErrorCode, Uuid};

message! {
    /// The offsets to commit.
    pub struct OffsetCommitRequest for OffsetCommit, versions 2..=10, flexible 8.. {
        /// The group.
        pub group_id: String;
        /// The member's generation, or its epoch in the newer protocol (KIP-848); -1 from a
        /// consumer that assigns partitions to itself.
        pub generation_id_or_member_epoch: i32 = -1;
        /// The member id, or empty from a consumer that assigns partitions to itself.
        pub member_id: String;
        /// The `group.instance.id` of a static member, or null (KIP-345).
        pub group_instance_id: Option<String>, in 7..;
        /// How long to keep the offsets, in milliseconds, or -1 for the broker's setting. Later
        /// versions lack this field, because offsets now live as long as their group (KIP-211).
        pub retention_time_ms: i64 = -1, in ..=4;
        /// The topics.
        pub topics: Vec<OffsetCommitRequestTopic>;
    }

    /// The offsets to commit in one topic.
    pub struct OffsetCommitRequestTopic {
        /// The topic's name.
        pub name: String, in ..=9;
        /// The topic's id (KIP-848).
        pub topic_id: Uuid, in 10..;
        /// The partitions.
        pub partitions: Vec<OffsetCommitRequestPartition>;
    }

    /// The offset to commit in one partition.
    pub struct OffsetCommitRequestPartition {
        /// The partition.
        pub partition_index: i32;
        /// The offset of the next record to read.
        pub committed_offset: i64;
        /// The leader epoch of the last record read, or -1 (KIP-320).
        pub committed_leader_epoch: i32 = -1, in 6..;
        /// Any text that the client wants to store with the offset, or null.
        pub committed_metadata: Option<String>;
    }

    /// The result for each offset.
    pub struct OffsetCommitResponse for OffsetCommit, versions 2..=10, flexible 8.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32, in 3..;
        /// One entry for each topic of the request.
        pub topics: Vec<OffsetCommitResponseTopic>;
    }

    /// The results for one topic.
    pub struct OffsetCommitResponseTopic {
        /// The topic's name.
        pub name: String, in ..=9;
        /// The topic's id (KIP-848).
        pub topic_id: Uuid, in 10..;
        /// One entry for each partition of the request.
        pub partitions: Vec<OffsetCommitResponsePartition>;
    }

    /// The result for one partition.
    pub struct OffsetCommitResponsePartition {
        /// The partition.
        pub partition_index: i32;
        /// Whether the offset was committed.
        pub error_code: ErrorCode;
    }
}
