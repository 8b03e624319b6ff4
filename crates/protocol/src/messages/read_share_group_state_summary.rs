//! ReadShareGroupStateSummary: reads the stored start offsets of share partitions (KIP-932).

use crate::ErrorCode;
use crate::message::message;
use uuid::Uuid;

message! {
    /// The partitions to read.
    pub struct ReadShareGroupStateSummaryRequest for ReadShareGroupStateSummary,
        versions 0..=1, flexible 0..
    {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<ReadStateSummaryData>;
    }

    /// One topic of the request.
    pub struct ReadStateSummaryData {
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partitions.
        pub partitions: Vec<PartitionData>;
    }

    /// One partition of the request.
    pub struct PartitionData {
        /// The partition.
        pub partition: i32;
        /// The leader epoch of the partition.
        pub leader_epoch: i32;
    }

    /// The summary of each partition.
    pub struct ReadShareGroupStateSummaryResponse for ReadShareGroupStateSummary,
        versions 0..=1, flexible 0..
    {
        /// The results, by topic.
        pub results: Vec<ReadStateSummaryResult>;
    }

    /// The result for one topic.
    pub struct ReadStateSummaryResult {
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partitions.
        pub partitions: Vec<PartitionResult>;
    }

    /// The result for one partition.
    pub struct PartitionResult {
        /// The partition.
        pub partition: i32;
        /// The error code.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// Rises when the state is replaced, and fences writers of the old state.
        pub state_epoch: i32;
        /// The leader epoch of the partition.
        pub leader_epoch: i32;
        /// The first offset whose delivery is not finished, or -1 if it is not chosen yet.
        pub start_offset: i64;
        /// The number of finished records from the start offset on, or -1 if it is unknown.
        pub delivery_complete_count: i32 = -1, in 1..;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }
}
