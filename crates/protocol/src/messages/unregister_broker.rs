//! UnregisterBroker: remove the registration of a broker that is permanently gone (KIP-631).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The broker to unregister.
    pub struct UnregisterBrokerRequest for UnregisterBroker, versions 0..=0, flexible 0.. {
        /// The broker.
        pub broker_id: i32;
    }

    /// Whether the broker was unregistered.
    pub struct UnregisterBrokerResponse for UnregisterBroker, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Why the broker was not unregistered.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
