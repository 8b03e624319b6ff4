//! DeleteAcls: removes the access control entries that match a filter. The numbers are explained in
//! [`describe_acls`](super::describe_acls).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The filters for the entries to remove.
    pub struct DeleteAclsRequest for DeleteAcls, versions 1..=3, flexible 2.. {
        /// Each filter removes every entry that it matches.
        pub filters: Vec<DeleteAclsFilter>;
    }

    /// Which entries to remove. A null matches everything.
    pub struct DeleteAclsFilter {
        /// The type of resource; 1 matches every type.
        pub resource_type_filter: i8;
        /// The resource's name.
        pub resource_name_filter: Option<String>;
        /// The pattern type: 3 literal, 4 prefixed, 1 any, 2 every pattern that matches the name
        /// (KIP-290).
        pub pattern_type_filter: i8 = 3;
        /// The principal.
        pub principal_filter: Option<String>;
        /// The client's host.
        pub host_filter: Option<String>;
        /// The operation; 1 matches every one.
        pub operation: i8;
        /// Whether the entry denies (2) or allows (3); 1 matches both.
        pub permission_type: i8;
    }

    /// The removed entries.
    pub struct DeleteAclsResponse for DeleteAcls, versions 1..=3, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One result for each filter of the request, in its order.
        pub filter_results: Vec<DeleteAclsFilterResult>;
    }

    /// The entries that one filter removed.
    pub struct DeleteAclsFilterResult {
        /// Whether the filter could be applied.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The entries that matched.
        pub matching_acls: Vec<DeleteAclsMatchingAcl>;
    }

    /// One entry that matched.
    pub struct DeleteAclsMatchingAcl {
        /// Whether it was removed.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The type of resource.
        pub resource_type: i8;
        /// The resource's name, or a prefix of names.
        pub resource_name: String;
        /// 3 for a literal name, 4 for a prefix.
        pub pattern_type: i8 = 3;
        /// The principal.
        pub principal: String;
        /// The client's host.
        pub host: String;
        /// The operation.
        pub operation: i8;
        /// Whether the operation was denied (2) or allowed (3).
        pub permission_type: i8;
    }
}
