//! ApiVersions: which APIs and versions the broker serves. Usually a client's first request.
//!
//! A client may use a version that the broker does not know. The broker then returns
//! [`ErrorCode::UnsupportedVersion`] and its own version range for this API, in the layout of
//! version 0. The client asks again (KIP-511). The response header never has tagged fields.
//!
//! From version 5 on, a client may name the broker that it expects (KIP-1242).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The client's software, and the broker that it expects.
    pub struct ApiVersionsRequest for ApiVersions, versions 0..=5, flexible 3.. {
        /// The name of the client library (KIP-511).
        pub client_software_name: String, in 3..;
        /// Its version.
        pub client_software_version: String, in 3..;
        /// The expected cluster id, or null. It is null if `node_id` is -1.
        pub cluster_id: Option<String>, in 5..;
        /// The expected broker id, or -1.
        pub node_id: i32 = -1, in 5..;
    }

    /// The broker's APIs and features.
    pub struct ApiVersionsResponse for ApiVersions, versions 0..=5, flexible 3.. {
        /// [`ErrorCode::UnsupportedVersion`] if the request's version is not known,
        /// [`ErrorCode::RebootstrapRequired`] if this is not the broker that the client expects.
        pub error_code: ErrorCode;
        /// The APIs served.
        pub api_keys: Vec<ApiVersion>;
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32, in 1..;
        /// The features that this broker supports (KIP-584).
        pub supported_features: Vec<SupportedFeatureKey>, tag 0 in 3..;
        /// Counts changes of the finalized features; -1 if they are not known.
        pub finalized_features_epoch: i64 = -1, tag 1 in 3..;
        /// The features the whole cluster has agreed to use (KIP-584).
        pub finalized_features: Vec<FinalizedFeatureKey>, tag 2 in 3..;
        /// Whether a migration from ZooKeeper could begin. Always false here (KIP-866).
        pub zk_migration_ready: bool, tag 3 in 3..;
    }

    /// One API.
    pub struct ApiVersion {
        /// The API key. It is a plain number, because the peer may serve APIs that we do not know.
        pub api_key: i16;
        /// The lowest version served.
        pub min_version: i16;
        /// The highest version served.
        pub max_version: i16;
    }

    /// A feature that this broker supports.
    pub struct SupportedFeatureKey {
        /// The feature's name.
        pub name: String;
        /// The lowest level supported. Only version 4 and later allow 0. Earlier versions must
        /// leave such a feature out.
        pub min_version: i16;
        /// The highest level supported.
        pub max_version: i16;
    }

    /// A feature the cluster has agreed to use.
    pub struct FinalizedFeatureKey {
        /// The feature's name.
        pub name: String;
        /// The highest level in use.
        pub max_version_level: i16;
        /// The lowest level in use.
        pub min_version_level: i16;
    }
}
