//! AddRaftVoter: the metadata quorum gets one more voter (KIP-853).

use crate::message::message;
use crate::{ErrorCode, Uuid};

message! {
    /// The voter to add.
    pub struct AddRaftVoterRequest for AddRaftVoter, versions 0..=1, flexible 0.. {
        /// The expected cluster id, or null for any cluster.
        pub cluster_id: Option<String>;
        /// How long the new voter may take to receive the metadata log.
        pub timeout_ms: i32;
        /// The node id.
        pub voter_id: i32;
        /// The id of its log directory.
        pub voter_directory_id: Uuid;
        /// The listeners on which other controllers reach it.
        pub listeners: Vec<Listener>;
        /// Whether the response has to wait for the commit. Ours always waits.
        pub ack_when_committed: bool = true, in 1..;
    }

    /// One listener of a controller.
    pub struct Listener {
        /// Its name.
        pub name: String;
        /// Its host name.
        pub host: String;
        /// Its port.
        pub port: u16;
    }

    /// Whether the voter was added.
    pub struct AddRaftVoterResponse for AddRaftVoter, versions 0..=1, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
