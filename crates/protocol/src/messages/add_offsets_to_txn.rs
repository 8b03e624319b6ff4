//! AddOffsetsToTxn: adds a group to a transaction that will commit the group's offsets (KIP-98).
//!
//! Only clients of the older protocol send it. In the newer protocol the group coordinator adds the
//! group (KIP-890).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The transaction, and the group to add to it.
    pub struct AddOffsetsToTxnRequest for AddOffsetsToTxn, versions 0..=4, flexible 3.. {
        /// The transactional id.
        pub transactional_id: String;
        /// The producer id that the client has.
        pub producer_id: i64;
        /// The producer epoch that the client has.
        pub producer_epoch: i16;
        /// The group whose offsets will be committed.
        pub group_id: String;
    }

    /// Whether the group was added.
    pub struct AddOffsetsToTxnResponse for AddOffsetsToTxn, versions 0..=4, flexible 3.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code.
        pub error_code: ErrorCode;
    }
}
