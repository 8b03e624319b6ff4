//! AlterUserScramCredentials: sets and removes the SCRAM credentials of users (KIP-554).
//!
//! Passwords are never sent: the client hashes them.

use crate::ErrorCode;
use crate::message::message;
use bytes::Bytes;

message! {
    /// The credentials to change.
    pub struct AlterUserScramCredentialsRequest
    for AlterUserScramCredentials, versions 0..=0, flexible 0.. {
        /// The credentials to remove.
        pub deletions: Vec<ScramCredentialDeletion>;
        /// The credentials to set.
        pub upsertions: Vec<ScramCredentialUpsertion>;
    }

    /// A credential to remove.
    pub struct ScramCredentialDeletion {
        /// The user's name.
        pub name: String;
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8;
    }

    /// A credential to set.
    pub struct ScramCredentialUpsertion {
        /// The user's name.
        pub name: String;
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8;
        /// The number of hash iterations.
        pub iterations: i32;
        /// The random salt that the client has chosen.
        pub salt: Bytes;
        /// The hash.
        pub salted_password: Bytes;
    }

    /// The result for each user.
    pub struct AlterUserScramCredentialsResponse
    for AlterUserScramCredentials, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One result for each user.
        pub results: Vec<AlterUserScramCredentialsResult>;
    }

    /// The results for the changes of one user.
    pub struct AlterUserScramCredentialsResult {
        /// The user's name.
        pub user: String;
        /// Whether the changes were made.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
