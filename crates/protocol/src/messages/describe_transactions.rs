//! DescribeTransactions: the coordinator's state of transactional ids (KIP-664).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// Which transactional ids to describe.
    pub struct DescribeTransactionsRequest for DescribeTransactions, versions 0..=0, flexible 0.. {
        /// The transactional ids.
        pub transactional_ids: Vec<String>;
    }

    /// One entry for each transactional id.
    pub struct DescribeTransactionsResponse for DescribeTransactions, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The transactional ids in the order of the request.
        pub transaction_states: Vec<TransactionState>;
    }

    /// One transactional id.
    pub struct TransactionState {
        /// Whether it could be described.
        pub error_code: ErrorCode;
        /// The transactional id.
        pub transactional_id: String;
        /// The state of its transaction, such as `Ongoing`.
        pub transaction_state: String;
        /// How long a transaction may stay open, in milliseconds.
        pub transaction_timeout_ms: i32;
        /// When the open transaction began, in milliseconds since the Unix epoch, or -1.
        pub transaction_start_time_ms: i64;
        /// Its producer id.
        pub producer_id: i64;
        /// Its producer epoch.
        pub producer_epoch: i16;
        /// The partitions that the open transaction has written to.
        pub topics: Vec<TopicData>;
    }

    /// Partitions of one topic.
    pub struct TopicData {
        /// The topic's name.
        pub topic: String;
        /// The partitions.
        pub partitions: Vec<i32>;
    }
}
