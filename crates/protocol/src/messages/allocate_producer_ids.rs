//! AllocateProducerIds: a broker gets a block of producer ids to hand out (KIP-730).
//!
//! Between brokers: sent to the active controller.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The broker that needs ids.
    pub struct AllocateProducerIdsRequest for AllocateProducerIds, versions 0..=0, flexible 0.. {
        /// The broker.
        pub broker_id: i32;
        /// The broker epoch.
        pub broker_epoch: i64 = -1;
    }

    /// A block of ids that no other broker gets.
    pub struct AllocateProducerIdsResponse for AllocateProducerIds, versions 0..=0, flexible 0.. {
        /// How long the broker should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code.
        pub error_code: ErrorCode;
        /// The first id.
        pub producer_id_start: i64;
        /// The number of ids in the block.
        pub producer_id_len: i32;
    }
}
