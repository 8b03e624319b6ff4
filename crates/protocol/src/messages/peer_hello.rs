//! PeerHello: two brokers check each other's identity.
//!
//! This API is used between brokers and is not part of Kafka's protocol. It is the first request on
//! every connection from one broker to another. A broker accepts the other inter-broker requests
//! only on a connection that began with it.

use crate::message::message;
use crate::{ErrorCode, Uuid};

/// The sender only wants the receiver's identity, and then closes the connection.
pub const PROBE: i8 = 0;
/// The connection carries messages between voters.
pub const QUORUM: i8 = 1;
/// The connection carries a broker's registration and heartbeats. If it closes, the broker may have
/// died.
pub const LIFECYCLE: i8 = 2;
/// The connection carries reads of the metadata log.
pub const METADATA_LOG: i8 = 3;
/// The connection carries a follower's fetches.
pub const REPLICATION: i8 = 4;
/// The connection carries other requests to the active controller, and forwarded requests.
pub const CONTROLLER: i8 = 5;
/// The connection carries requests between partition leaders and transaction coordinators.
pub const TRANSACTIONS: i8 = 6;
/// The connection carries the state or the dead letters of share groups.
pub const SHARE_GROUPS: i8 = 7;
/// The connection carries requests to and from the coordinators of mirrors.
pub const MIRRORS: i8 = 8;
/// The controller is about to replace leaders on the receiver. The response comes when their
/// followers have the acknowledged records.
pub const HAND_OVER: i8 = 9;

message! {
    /// The sender's identity, and the purpose of the connection.
    pub struct PeerHelloRequest for PeerHello, versions 0..=0, flexible 0.. {
        /// The cluster that the sender belongs to.
        pub cluster_id: String;
        /// The sender's node id.
        pub node_id: i32;
        /// The `directory.id` of the sender's disk.
        pub directory_id: Uuid;
        /// A random id that changes at every start of the sender.
        pub incarnation_id: Uuid;
        /// The purpose of the connection, such as [`QUORUM`].
        pub purpose: i8;
        /// The `connection_id` of another connection, on which the sender misses a response, or -1.
        pub silent_connection_id: i64 = -1, tag 0 in 0..;
    }

    /// The identity of the broker that responds.
    pub struct PeerHelloResponse for PeerHello, versions 0..=0, flexible 0.. {
        /// Why the connection cannot be used. The other fields are valid even after an error.
        pub error_code: ErrorCode;
        /// The node id of the broker that responds.
        pub node_id: i32;
        /// A random id that changes at every start of that broker.
        pub incarnation_id: Uuid;
        /// Identifies this connection in that process. -1 for a probe, and from older versions.
        pub connection_id: i64 = -1, tag 0 in 0..;
        /// Whether the broker works on a request of the silent connection.
        pub is_working: bool, tag 1 in 0..;
        /// The index of this broker's metadata, if the sender is fenced in it; otherwise -1.
        pub fenced_at_index: i64 = -1, tag 2 in 0..;
    }
}
