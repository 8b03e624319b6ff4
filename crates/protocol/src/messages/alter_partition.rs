//! AlterPartition: a leader proposes an in-sync set (KIP-497, KIP-704, KIP-841, KIP-903).
//!
//! Between brokers: a partition's leader asks the active controller.

use crate::message::message;
use crate::{ErrorCode, Uuid};

/// The leader has all records that were acknowledged.
pub const RECOVERED: i8 = 0;
/// The leader was elected uncleanly and has not finished its recovery.
pub const RECOVERING: i8 = 1;
/// Not in Kafka, and only beside a `log`: the sender synced each record before it acknowledged it.
pub const SYNCED: i8 = 2;

message! {
    /// The in-sync replicas as their leaders see them.
    pub struct AlterPartitionRequest for AlterPartition, versions 2..=3, flexible 0.. {
        /// The broker that asks.
        pub broker_id: i32;
        /// The broker epoch.
        pub broker_epoch: i64 = -1;
        /// The topics.
        pub topics: Vec<TopicRequest>;
    }

    /// Partitions of one topic.
    pub struct TopicRequest {
        /// The topic's id.
        pub topic_id: Uuid;
        /// The partitions.
        pub partitions: Vec<PartitionRequest>;
    }

    /// The proposed state of one partition.
    pub struct PartitionRequest {
        /// The partition.
        pub partition_index: i32;
        /// The epoch in which the broker leads.
        pub leader_epoch: i32;
        /// The proposed in-sync replicas, including the leader.
        pub new_isr: Vec<i32>, in ..=2;
        /// Like `new_isr`, with the broker epoch in which each replica caught up (KIP-903).
        pub new_isr_with_epochs: Vec<BrokerState>, in 3..;
        /// [`RECOVERED`], [`RECOVERING`] or [`SYNCED`].
        pub leader_recovery_state: i8;
        /// The partition epoch on which the proposal is based.
        pub partition_epoch: i32;
        /// Instead of a proposal: the sender's log, for an election. If the partition has a leader,
        /// the sender refuses to follow it. Apache Kafka does not have this field; the tag is far
        /// above those that Kafka uses.
        pub log: LogSummary, tag 10000 in 2..;
    }

    /// The end of a replica's log.
    pub struct LogSummary {
        /// The offset after the last record, or -1 if the log cannot be opened.
        pub log_end: i64 = -1;
        /// The first offset that the replica does not know as committed.
        pub high_watermark: i64 = -1;
        /// The last leader epochs that have records, the oldest first.
        pub epochs: Vec<EpochStart>;
    }

    /// The first record of a leader epoch in a log.
    pub struct EpochStart {
        /// The leader epoch.
        pub epoch: i32;
        /// The offset of the record.
        pub start_offset: i64;
    }

    /// One replica that is in sync.
    pub struct BrokerState {
        /// The broker.
        pub broker_id: i32;
        /// The broker epoch, or -1 if the leader does not know it.
        pub broker_epoch: i64 = -1;
    }

    /// The result for each partition.
    pub struct AlterPartitionResponse for AlterPartition, versions 2..=3, flexible 0.. {
        /// How long the broker should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code for the whole request.
        pub error_code: ErrorCode;
        /// One entry for each topic of the request.
        pub topics: Vec<TopicResponse>;
    }

    /// Partitions of one topic.
    pub struct TopicResponse {
        /// The topic's id.
        pub topic_id: Uuid;
        /// One entry for each partition of the request.
        pub partitions: Vec<PartitionResponse>;
    }

    /// The state of one partition after the request.
    pub struct PartitionResponse {
        /// The partition.
        pub partition_index: i32;
        /// The error code. After an error, the fields below have no meaning.
        pub error_code: ErrorCode;
        /// The leader, or -1.
        pub leader_id: i32;
        /// The leader's epoch.
        pub leader_epoch: i32;
        /// The in-sync replicas.
        pub isr: Vec<i32>;
        /// [`RECOVERED`] or [`RECOVERING`].
        pub leader_recovery_state: i8;
        /// The epoch of this state.
        pub partition_epoch: i32;
    }
}
