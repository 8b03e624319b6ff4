//! SaslHandshake: the client chooses a SASL mechanism. After a version 0 handshake, the SASL
//! messages follow without Kafka's headers (KIP-43). After a version 1 handshake, they are sent in
//! SaslAuthenticate requests (KIP-152).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The client's choice.
    pub struct SaslHandshakeRequest for SaslHandshake, versions 0..=1 {
        /// The mechanism, such as `SCRAM-SHA-512`.
        pub mechanism: String;
    }

    /// Whether the broker accepts the mechanism.
    pub struct SaslHandshakeResponse for SaslHandshake, versions 0..=1 {
        /// Whether the broker supports the mechanism.
        pub error_code: ErrorCode;
        /// The mechanisms that the broker supports.
        pub mechanisms: Vec<String>;
    }
}
