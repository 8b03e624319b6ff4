//! EndTxn: commit or abort a transaction (KIP-98).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The transaction to commit or abort.
    pub struct EndTxnRequest for EndTxn, versions 0..=5, flexible 3.. {
        /// The transactional id.
        pub transactional_id: String;
        /// The producer id that the client has.
        pub producer_id: i64;
        /// The producer epoch that the client has.
        pub producer_epoch: i16;
        /// Whether to commit; otherwise the transaction is aborted.
        pub committed: bool;
    }

    /// Whether the commit or abort is decided. The markers are written to the partitions later.
    pub struct EndTxnResponse for EndTxn, versions 0..=5, flexible 3.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code.
        pub error_code: ErrorCode;
        /// The producer id for the next transaction, or -1 after an error (KIP-890).
        pub producer_id: i64 = -1, in 5..;
        /// The producer epoch for the next transaction, or -1 after an error (KIP-890).
        pub producer_epoch: i16 = -1, in 5..;
    }
}
