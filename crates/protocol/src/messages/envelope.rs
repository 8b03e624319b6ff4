//! Envelope: a client's request, passed on to the active controller (KIP-590).
//!
//! Between brokers: any broker takes administrative requests and forwards them. The tagged fields
//! are not part of Kafka's protocol.

use crate::ErrorCode;
use crate::message::message;
use bytes::Bytes;
use uuid::Uuid;

message! {
    /// A forwarded request.
    pub struct EnvelopeRequest for Envelope, versions 0..=0, flexible 0.. {
        /// The request as the client sent it: header and body, without the length in front.
        pub request_data: Bytes;
        /// The authenticated user, or null.
        pub request_principal: Option<Bytes>;
        /// The client's address: 4 bytes, or 16 for IPv6.
        pub client_host_address: Bytes;
        /// For CreateTopics: one id for each attempt to send the request, the newest last. The
        /// first new topic gets the newest id, and the other topics get the following ids. With an
        /// older id, the controller recognises a topic that an earlier attempt has created.
        pub topic_ids: Vec<Uuid>, tag 0 in 0..;
    }

    /// The controller's response to the client.
    pub struct EnvelopeResponse for Envelope, versions 0..=0, flexible 0.. {
        /// The response with its header, for the client; null if there is an error.
        pub response_data: Option<Bytes>;
        /// Whether the request reached the active controller and was read.
        pub error_code: ErrorCode;
        /// An index in the metadata log. All changes of the request are at or before it.
        pub metadata_index: i64, tag 0 in 0..;
        /// How long the broker has to mute the client because of a quota, in milliseconds.
        pub client_throttle_time_ms: i32, tag 1 in 0..;
    }
}
