//! OffsetDelete: delete individual committed offsets of a group (KIP-496). This API has no flexible
//! version.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The committed offsets to delete.
    pub struct OffsetDeleteRequest for OffsetDelete, versions 0..=0 {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<OffsetDeleteRequestTopic>;
    }

    /// The offsets to delete in one topic.
    pub struct OffsetDeleteRequestTopic {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partitions: Vec<OffsetDeleteRequestPartition>;
    }

    /// A partition whose committed offset is to be deleted.
    pub struct OffsetDeleteRequestPartition {
        /// The partition.
        pub partition_index: i32;
    }

    /// The result for each offset.
    pub struct OffsetDeleteResponse for OffsetDelete, versions 0..=0 {
        /// An error of the whole request.
        pub error_code: ErrorCode;
        /// How long the client should pause because of a quota, in milliseconds. In this response
        /// the field comes after the error code, which is unusual.
        pub throttle_time_ms: i32;
        /// One entry for each topic of the request.
        pub topics: Vec<OffsetDeleteResponseTopic>;
    }

    /// The results for one topic.
    pub struct OffsetDeleteResponseTopic {
        /// The topic's name.
        pub name: String;
        /// One entry for each partition of the request.
        pub partitions: Vec<OffsetDeleteResponsePartition>;
    }

    /// The result for one partition.
    pub struct OffsetDeleteResponsePartition {
        /// The partition.
        pub partition_index: i32;
        /// Whether the offset was deleted. `GroupSubscribedToTopic` if the group still reads the
        /// topic.
        pub error_code: ErrorCode;
    }
}
