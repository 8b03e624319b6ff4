//! SaslHandshake: how the client wants to log in. After version 0 the SASL messages follow without
//! Kafka's headers (KIP-43); after version 1 they are in SaslAuthenticate requests (KIP-152).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The client's choice.
    pub struct SaslHandshakeRequest for SaslHandshake, versions 0..=1 {
        /// The mechanism, such as `SCRAM-SHA-512`.
        pub mechanism: String;
    }

    /// Whether the choice is good.
    pub struct SaslHandshakeResponse for SaslHandshake, versions 0..=1 {
        /// Whether the broker speaks that mechanism.
        pub error_code: ErrorCode;
        /// The mechanisms that it speaks.
        pub mechanisms: Vec<String>;
    }
}
