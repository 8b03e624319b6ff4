//! DescribeUserScramCredentials: which users can authenticate by SCRAM (KIP-554).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The users to describe.
    pub struct DescribeUserScramCredentialsRequest
    for DescribeUserScramCredentials, versions 0..=0, flexible 0.. {
        /// The users; null or empty for all.
        pub users: Option<Vec<UserName>>;
    }

    /// One user to describe.
    pub struct UserName {
        /// The user's name.
        pub name: String;
    }

    /// The users.
    pub struct DescribeUserScramCredentialsResponse
    for DescribeUserScramCredentials, versions 0..=0, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The error code for the whole request.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// One result for each user.
        pub results: Vec<DescribeUserScramCredentialsResult>;
    }

    /// One user.
    pub struct DescribeUserScramCredentialsResult {
        /// The user's name.
        pub user: String;
        /// Whether the user could be described.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The user's credentials, without their secrets.
        pub credential_infos: Vec<CredentialInfo>;
    }

    /// One credential.
    pub struct CredentialInfo {
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8;
        /// The number of hash iterations.
        pub iterations: i32;
    }
}
