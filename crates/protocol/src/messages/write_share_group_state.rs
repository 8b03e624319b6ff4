//! WriteShareGroupState: stores changes to the state of share partitions (KIP-932).

use crate::ErrorCode;
use crate::message::message;
use crate::share_records::StateBatch;
use uuid::Uuid;

message! {
    /// The changes.
    pub struct WriteShareGroupStateRequest for WriteShareGroupState, versions 0..=1, flexible 0.. {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<WriteStateData>;
    }

    /// One topic of the request.
    pub struct WriteStateData {
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partitions.
        pub partitions: Vec<PartitionData>;
    }

    /// One partition of the request.
    pub struct PartitionData {
        /// The partition.
        pub partition: i32;
        /// Rises when the state is replaced, and fences writers of the old state.
        pub state_epoch: i32;
        /// The leader epoch of the partition.
        pub leader_epoch: i32;
        /// The first offset whose delivery is not finished, or -1 if it is not chosen yet.
        pub start_offset: i64;
        /// The number of finished records from the start offset on, or -1 if it is unknown.
        pub delivery_complete_count: i32 = -1, in 1..;
        /// The states of records from the start offset on.
        pub state_batches: Vec<StateBatch>;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }

    /// The result for each partition.
    pub struct WriteShareGroupStateResponse for WriteShareGroupState, versions 0..=1, flexible 0.. {
        /// The results, by topic.
        pub results: Vec<WriteStateResult>;
    }

    /// The result for one topic.
    pub struct WriteStateResult {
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
    }
}
