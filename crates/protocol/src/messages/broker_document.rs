//! BrokerDocument: a broker asks another broker for a document that only the other broker has.
//!
//! This API is used between brokers and is not part of Kafka's protocol. The web console needs it.
//! The asking broker has checked the rights of the person who wants to see the document.

use bytes::Bytes;

use crate::ErrorCode;
use crate::message::message;
use crate::messages::{mirror::MirrorStatus, mirror_progress::PartitionProgress};

/// The state of the broker, as at `/v1/broker` of its admin port.
pub const STATUS: i8 = 0;
/// A group that the broker coordinates, as at `/v1/groups/{id}` of its admin port.
pub const GROUP: i8 = 1;
/// The broker's samples for the charts of the console.
pub const SAMPLES: i8 = 2;
/// The broker's busiest topics and clients.
pub const TRAFFIC: i8 = 3;
/// The partitions of a mirror that the broker leads.
pub const MIRROR_PROGRESS: i8 = 4;
/// The status of a mirror that the broker coordinates.
pub const MIRROR_STATUS: i8 = 5;
/// The broker copies its groups from the source of a mirror, and reports on them.
pub const MIRROR_GROUPS: i8 = 6;
/// Which of the open transactions in `name`, a JSON list, the broker coordinates.
pub const OPEN_TRANSACTIONS: i8 = 7;
/// The led partitions that have never had a record.
pub const MIRROR_BLANKS: i8 = 8;
/// The broker's traffic with other racks, as at `/v1/zones` of its admin port.
pub const ZONES: i8 = 9;
/// Why the broker could not come back after a restart: a JSON string, or null.
pub const LOCKOUT: i8 = 10;

message! {
    /// Names one document.
    pub struct BrokerDocumentRequest for BrokerDocument, versions 0..=0, flexible 0.. {
        /// The kind of the document, such as [`STATUS`].
        pub kind: i8;
        /// The group id for [`GROUP`], the name of a mirror, or empty.
        pub name: String;
        /// For [`MIRROR_GROUPS`]: the broker first waits for this entry of the metadata log.
        pub metadata_index: i64, tag 0 in 0..;
    }

    /// The document.
    pub struct BrokerDocumentResponse for BrokerDocument, versions 0..=0, flexible 0.. {
        /// `INVALID_REQUEST` if the broker does not know the kind.
        pub error_code: ErrorCode;
        /// The document as JSON; empty after an error.
        pub json: Bytes;
        /// For [`MIRROR_PROGRESS`].
        pub progress: Vec<PartitionProgress>, tag 0 in 0..;
        /// For [`MIRROR_STATUS`]. Empty if the broker does not coordinate the mirror.
        pub mirrors: Vec<MirrorStatus>, tag 1 in 0..;
    }
}
