//! ListTransactions: list the transactions that this broker coordinates (KIP-664).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// Which transactions to list.
    pub struct ListTransactionsRequest for ListTransactions, versions 0..=2, flexible 0.. {
        /// The states to list, such as `Ongoing`; empty for all.
        pub state_filters: Vec<String>;
        /// The producer ids to list; empty for all.
        pub producer_id_filters: Vec<i64>;
        /// Lists only transactions that have run longer than this, in milliseconds; negative for
        /// all (KIP-994).
        pub duration_filter: i64 = -1, in 1..;
        /// A regular expression for the whole transactional id; null or empty for all (KIP-1152).
        pub transactional_id_pattern: Option<String>, in 2..;
    }

    /// The transactions.
    pub struct ListTransactionsResponse for ListTransactions, versions 0..=2, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether transactions could be listed.
        pub error_code: ErrorCode;
        /// The names in the request's `state_filters` that are not valid states.
        pub unknown_state_filters: Vec<String>;
        /// The transactions.
        pub transaction_states: Vec<TransactionState>;
    }

    /// One transaction.
    pub struct TransactionState {
        /// The transactional id.
        pub transactional_id: String;
        /// Its producer id.
        pub producer_id: i64;
        /// Its state, such as `Ongoing`.
        pub transaction_state: String;
    }
}
