//! AlterConfigs: replace the whole configuration of topics and brokers.
//!
//! Kept for older clients. To change one key, a client must send all other keys too. Its successor
//! is [`incremental_alter_configs`](super::incremental_alter_configs). The resource types are
//! listed in [`describe_configs`](super::describe_configs).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The whole configuration of each resource.
    pub struct AlterConfigsRequest for AlterConfigs, versions 0..=2, flexible 2.. {
        /// The resources. Each succeeds or fails by itself.
        pub resources: Vec<AlterConfigsResource>;
        /// Only check, change nothing.
        pub validate_only: bool;
    }

    /// The new configuration of one resource.
    pub struct AlterConfigsResource {
        /// The resource type.
        pub resource_type: i8;
        /// The topic's name, or the broker id in decimal, or empty for all brokers' defaults.
        pub resource_name: String;
        /// All its keys. Keys that are not listed are removed.
        pub configs: Vec<AlterableConfig>;
    }

    /// One key with its value.
    pub struct AlterableConfig {
        /// The key.
        pub name: String;
        /// The value. Null can be sent, but is not valid.
        pub value: Option<String>;
    }

    /// The result for each resource.
    pub struct AlterConfigsResponse for AlterConfigs, versions 0..=2, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One entry for each resource of the request.
        pub responses: Vec<AlterConfigsResourceResponse>;
    }

    /// The result for one resource.
    pub struct AlterConfigsResourceResponse {
        /// The error code for this resource.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The resource type.
        pub resource_type: i8;
        /// Its name, as in the request.
        pub resource_name: String;
    }
}
