//! SaslAuthenticate: a message of the mechanism that SaslHandshake has named (KIP-152).

use crate::ErrorCode;
use crate::message::message;
use bytes::Bytes;

message! {
    /// The client's message.
    pub struct SaslAuthenticateRequest for SaslAuthenticate, versions 0..=2, flexible 2.. {
        /// Its bytes.
        pub auth_bytes: Bytes;
    }

    /// The broker's message.
    pub struct SaslAuthenticateResponse for SaslAuthenticate, versions 0..=2, flexible 2.. {
        /// Whether the client may continue.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The message's bytes.
        pub auth_bytes: Bytes;
        /// How long the login is valid, in milliseconds; 0 for no limit (KIP-368).
        pub session_lifetime_ms: i64, in 1..;
    }
}
