//! TxnOffsetCommit: commit a group's offsets in a transaction. They take effect when the
//! transaction commits (KIP-98).

use crate::ErrorCode;
use crate::message::message;
use uuid::Uuid;

message! {
    /// The offsets, and the transaction they belong to.
    pub struct TxnOffsetCommitRequest for TxnOffsetCommit, versions 0..=6, flexible 3.. {
        /// The transactional id.
        pub transactional_id: String;
        /// The group.
        pub group_id: String;
        /// The producer id that the client has.
        pub producer_id: i64;
        /// The producer epoch that the client has.
        pub producer_epoch: i16;
        /// The group's generation, or -1 if the client is not a member (KIP-447).
        pub generation_id: i32 = -1, in 3..;
        /// The member id, or empty if the client is not a member (KIP-447).
        pub member_id: String, in 3..;
        /// The `group.instance.id` of a static member, or null (KIP-447).
        pub group_instance_id: Option<String>, in 3.., null in 3..;
        /// The offsets, by topic.
        pub topics: Vec<TxnOffsetCommitRequestTopic>;
    }

    /// The offsets in one topic.
    pub struct TxnOffsetCommitRequestTopic {
        /// The topic's name.
        pub name: String, in ..=5;
        /// The topic's id (KIP-1319).
        pub topic_id: Uuid, in 6..;
        /// The offsets, by partition.
        pub partitions: Vec<TxnOffsetCommitRequestPartition>;
    }

    /// The offset in one partition.
    pub struct TxnOffsetCommitRequestPartition {
        /// The partition.
        pub partition_index: i32;
        /// The offset of the next record to read.
        pub committed_offset: i64;
        /// The leader epoch of the last record read, or -1 (KIP-320).
        pub committed_leader_epoch: i32 = -1, in 2..;
        /// Any text that the client wants to store with the offset, or null.
        pub committed_metadata: Option<String> = Some(String::new()), null in 0..;
    }

    /// The result for each offset.
    pub struct TxnOffsetCommitResponse for TxnOffsetCommit, versions 0..=6, flexible 3.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One entry for each topic of the request.
        pub topics: Vec<TxnOffsetCommitResponseTopic>;
    }

    /// The results for one topic.
    pub struct TxnOffsetCommitResponseTopic {
        /// The topic's name.
        pub name: String, in ..=5;
        /// The topic's id (KIP-1319).
        pub topic_id: Uuid, in 6..;
        /// One entry for each partition of the request.
        pub partitions: Vec<TxnOffsetCommitResponsePartition>;
    }

    /// The result for one partition.
    pub struct TxnOffsetCommitResponsePartition {
        /// The partition.
        pub partition_index: i32;
        /// Whether the offset was added to the transaction.
        pub error_code: ErrorCode;
    }
}
