//! AddPartitionsToTxn: partitions that a transaction is about to write to (KIP-98, KIP-890).
//!
//! Clients use versions up to 3, and add partitions to their own transaction. From version 4 on it
//! is a request between brokers, about several transactions: a partition's leader adds the
//! partition, or only verifies that it belongs to the transaction.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The partitions to add, or to ask about.
    pub struct AddPartitionsToTxnRequest for AddPartitionsToTxn, versions 0..=5, flexible 3.. {
        /// The transactions.
        pub transactions: Vec<AddPartitionsToTxnTransaction>, in 4..;
        /// The transactional id.
        pub v3_and_below_transactional_id: String, in 0..=3;
        /// The producer id that the client has.
        pub v3_and_below_producer_id: i64, in 0..=3;
        /// The producer epoch that the client has.
        pub v3_and_below_producer_epoch: i16, in 0..=3;
        /// The partitions to add.
        pub v3_and_below_topics: Vec<AddPartitionsToTxnTopic>, in 0..=3;
    }

    /// One transaction.
    pub struct AddPartitionsToTxnTransaction {
        /// The transactional id.
        pub transactional_id: String;
        /// The producer id in the records.
        pub producer_id: i64;
        /// The producer epoch in the records.
        pub producer_epoch: i16;
        /// Whether to only verify that the partitions belong to the transaction, without adding
        /// them.
        pub verify_only: bool;
        /// The partitions.
        pub topics: Vec<AddPartitionsToTxnTopic>;
    }

    /// Partitions of one topic.
    pub struct AddPartitionsToTxnTopic {
        /// The topic's name.
        pub name: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }

    /// The result for each partition.
    pub struct AddPartitionsToTxnResponse for AddPartitionsToTxn, versions 0..=5, flexible 3.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code for the whole request.
        pub error_code: ErrorCode, in 4..;
        /// One entry for each transaction of the request.
        pub results_by_transaction: Vec<AddPartitionsToTxnResult>, in 4..;
        /// One entry for each topic of the request.
        pub results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult>, in 0..=3;
    }

    /// The results for the partitions of one transaction.
    pub struct AddPartitionsToTxnResult {
        /// The transactional id.
        pub transactional_id: String;
        /// One entry for each topic.
        pub topic_results: Vec<AddPartitionsToTxnTopicResult>;
    }

    /// The results for the partitions of one topic.
    pub struct AddPartitionsToTxnTopicResult {
        /// The topic's name.
        pub name: String;
        /// One entry for each partition.
        pub results_by_partition: Vec<AddPartitionsToTxnPartitionResult>;
    }

    /// The result for one partition.
    pub struct AddPartitionsToTxnPartitionResult {
        /// The partition.
        pub partition_index: i32;
        /// The error code. `None` means that the partition belongs to the transaction.
        pub partition_error_code: ErrorCode;
    }
}

impl AddPartitionsToTxnRequest {
    /// From this version on it is a request between brokers.
    pub const BETWEEN_BROKERS_FROM: i16 = 4;
}
