//! OffsetFetch: read a group's committed offsets.
//!
//! A request names one group up to version 7, and several from version 8 (KIP-709).

use crate::message::message;
use crate::{ErrorCode, Uuid};

message! {
    /// The committed offsets to read.
    pub struct OffsetFetchRequest for OffsetFetch, versions 1..=10, flexible 6.. {
        /// The group.
        pub group_id: String, in ..=7;
        /// The topics; null for all topics that have a committed offset.
        pub topics: Option<Vec<OffsetFetchRequestTopic>>, in ..=7, null in 2..;
        /// The groups.
        pub groups: Vec<OffsetFetchRequestGroup>, in 8..;
        /// Whether to return `UnstableOffsetCommit` for an offset that is part of an open
        /// transaction, instead of the previous committed offset (KIP-447).
        pub require_stable: bool, in 7..;
    }

    /// The offsets to read for one group.
    pub struct OffsetFetchRequestGroup {
        /// The group.
        pub group_id: String;
        /// The member that asks, or null; only in the newer group protocol (KIP-848).
        pub member_id: Option<String>, in 9..;
        /// That member's epoch, or -1 (KIP-848).
        pub member_epoch: i32 = -1, in 9..;
        /// The topics; null for all topics that have a committed offset.
        pub topics: Option<Vec<OffsetFetchRequestTopic>>;
    }

    /// The offsets to read in one topic.
    pub struct OffsetFetchRequestTopic {
        /// The topic's name.
        pub name: String, in ..=9;
        /// The topic's id (KIP-848).
        pub topic_id: Uuid, in 10..;
        /// The partitions.
        pub partition_indexes: Vec<i32>;
    }

    /// The committed offsets.
    pub struct OffsetFetchResponse for OffsetFetch, versions 1..=10, flexible 6.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32, in 3..;
        /// The topics.
        pub topics: Vec<OffsetFetchResponseTopic>, in ..=7;
        /// An error of the whole request. Version 1 repeats it at each partition instead.
        pub error_code: ErrorCode, in 2..=7;
        /// One entry for each group of the request.
        pub groups: Vec<OffsetFetchResponseGroup>, in 8..;
    }

    /// The committed offsets of one group.
    pub struct OffsetFetchResponseGroup {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<OffsetFetchResponseTopic>;
        /// An error of the whole group.
        pub error_code: ErrorCode;
    }

    /// The committed offsets in one topic.
    pub struct OffsetFetchResponseTopic {
        /// The topic's name.
        pub name: String, in ..=9;
        /// The topic's id (KIP-848).
        pub topic_id: Uuid, in 10..;
        /// The partitions.
        pub partitions: Vec<OffsetFetchResponsePartition>;
    }

    /// The committed offset in one partition.
    pub struct OffsetFetchResponsePartition {
        /// The partition.
        pub partition_index: i32;
        /// The offset of the next record to read, or -1 if there is no committed offset.
        pub committed_offset: i64;
        /// The leader epoch of the last record read, or -1 (KIP-320).
        pub committed_leader_epoch: i32 = -1, in 5..;
        /// The text that the client stored with the offset, or null.
        pub metadata: Option<String>;
        /// Whether the offset could be read. A missing offset is not an error.
        pub error_code: ErrorCode;
    }
}
