//! ListConfigResources: list the resources that have a configuration, by resource type (KIP-1142;
//! version 0 KIP-1000).
//!
//! Resource types are those of [`describe_configs`](super::describe_configs).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The resource types to list.
    pub struct ListConfigResourcesRequest for ListConfigResources, versions 0..=1, flexible 0.. {
        /// The resource types; empty for all. Version 0 asks for client metrics alone.
        pub resource_types: Vec<i8>, in 1..;
    }

    /// The resources.
    pub struct ListConfigResourcesResponse for ListConfigResources, versions 0..=1, flexible 0.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether the resources could be listed. `UnsupportedVersion` if a type is not known.
        pub error_code: ErrorCode;
        /// The resources.
        pub config_resources: Vec<ConfigResource>;
    }

    /// One resource.
    pub struct ConfigResource {
        /// The resource's name, as used in a DescribeConfigs request.
        pub resource_name: String;
        /// The resource type. In version 0 it is always 16, client metrics.
        pub resource_type: i8 = 16, in 1..;
    }
}
