//! DescribeAcls: lists the access control entries that match a filter.
//!
//! Numbers stand for Kafka's resource types, pattern types, operations and permissions.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// Which access control entries to describe. A null matches everything.
    pub struct DescribeAclsRequest for DescribeAcls, versions 1..=3, flexible 2.. {
        /// The type of resource, such as 2 for a topic; 1 matches every type.
        pub resource_type_filter: i8;
        /// The resource's name.
        pub resource_name_filter: Option<String>;
        /// The pattern type: 3 literal, 4 prefixed, 1 any, 2 every pattern that matches the name
        /// (KIP-290).
        pub pattern_type_filter: i8 = 3;
        /// The principal, such as `User:alice`.
        pub principal_filter: Option<String>;
        /// The client's host.
        pub host_filter: Option<String>;
        /// The operation; 1 matches every one.
        pub operation: i8;
        /// Whether the entry denies (2) or allows (3); 1 matches both.
        pub permission_type: i8;
    }

    /// The entries that match.
    pub struct DescribeAclsResponse for DescribeAcls, versions 1..=3, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether entries could be described.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The resources that have matching entries.
        pub resources: Vec<DescribeAclsResource>;
    }

    /// One resource, or all resources whose names have a prefix.
    pub struct DescribeAclsResource {
        /// The type of resource.
        pub resource_type: i8;
        /// The name or the prefix.
        pub resource_name: String;
        /// 3 for a literal name, 4 for a prefix.
        pub pattern_type: i8 = 3;
        /// The entries.
        pub acls: Vec<AclDescription>;
    }

    /// One entry.
    pub struct AclDescription {
        /// The principal.
        pub principal: String;
        /// The client's host; `*` for any.
        pub host: String;
        /// The operation.
        pub operation: i8;
        /// Whether the operation is denied (2) or allowed (3).
        pub permission_type: i8;
    }
}
