//! RemoveRaftVoter: remove a voter from the metadata quorum (KIP-853).

use crate::message::message;
use crate::{ErrorCode, Uuid};

message! {
    /// The voter to remove.
    pub struct RemoveRaftVoterRequest for RemoveRaftVoter, versions 0..=0, flexible 0.. {
        /// The cluster id, or null to skip the check of the cluster id.
        pub cluster_id: Option<String>;
        /// The node id.
        pub voter_id: i32;
        /// The id of its log directory.
        pub voter_directory_id: Uuid;
    }

    /// Whether the voter was removed.
    pub struct RemoveRaftVoterResponse for RemoveRaftVoter, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether the voter was removed.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
