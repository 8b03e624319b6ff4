//! BrokerDocument: a broker asks another broker for a document that only the other broker has.
//!
//! This API is used between brokers and is not part of Kafka's protocol. The web console needs it.
//! The asking broker has checked the rights of the person who wants to see the document.

use bytes::Bytes;

use crate::ErrorCode;
use crate::message::message;

/// The state of the broker, as at `/v1/broker` of its admin port.
pub const STATUS: i8 = 0;
/// A group that the broker coordinates, as at `/v1/groups/{id}` of its admin port.
pub const GROUP: i8 = 1;
/// The broker's samples for the charts of the console.
pub const SAMPLES: i8 = 2;
/// The broker's busiest topics and clients.
pub const TRAFFIC: i8 = 3;

message! {
    /// Names one document.
    pub struct BrokerDocumentRequest for BrokerDocument, versions 0..=0, flexible 0.. {
        /// The kind of the document, such as [`STATUS`].
        pub kind: i8;
        /// The group id for [`GROUP`]; otherwise empty.
        pub name: String;
    }

    /// The document.
    pub struct BrokerDocumentResponse for BrokerDocument, versions 0..=0, flexible 0.. {
        /// `INVALID_REQUEST` if the broker does not know the kind.
        pub error_code: ErrorCode;
        /// The document as JSON; empty after an error.
        pub json: Bytes;
    }
}
