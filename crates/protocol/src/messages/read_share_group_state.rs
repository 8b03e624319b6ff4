//! ReadShareGroupState: reads the stored state of share partitions for their leader (KIP-932).

use crate::ErrorCode;
use crate::message::message;
use crate::share_records::StateBatch;
use uuid::Uuid;

message! {
    /// The partitions to read.
    pub struct ReadShareGroupStateRequest for ReadShareGroupState, versions 0..=0, flexible 0.. {
        /// The group.
        pub group_id: String;
        /// The topics.
        pub topics: Vec<ReadStateData>;
    }

    /// One topic of the request.
    pub struct ReadStateData {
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
        /// The leader epoch that the sender expects in the state. Kafka does not have this field.
        pub last_leader_epoch: i32 = -1, tag 20001 in 0..;
        /// Where that epoch ends in the sender's log, or -1. The state forgets the offsets from
        /// there on. Kafka does not have this field.
        pub end_offset: i64 = -1, tag 20002 in 0..;
    }

    /// The state of each partition.
    pub struct ReadShareGroupStateResponse for ReadShareGroupState, versions 0..=0, flexible 0.. {
        /// The results, by topic.
        pub results: Vec<ReadStateResult>;
    }

    /// The result for one topic.
    pub struct ReadStateResult {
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
        /// The first offset whose delivery is not finished, or -1 if it is not chosen yet.
        pub start_offset: i64;
        /// The states of records from the start offset on.
        pub state_batches: Vec<StateBatch>;
        /// The records that were rejected or reached the delivery limit since the last reset, or
        /// -1. Kafka does not have this field.
        pub given_up: i64 = -1, tag 20001 in 0..;
    }
}
