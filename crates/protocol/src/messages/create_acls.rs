//! CreateAcls: adds access control entries. The numbers are explained in
//! [`describe_acls`](super::describe_acls).

use crate::ErrorCode;
use crate::message::message;

message! {
    /// The entries to add.
    pub struct CreateAclsRequest for CreateAcls, versions 1..=3, flexible 2.. {
        /// The entries.
        pub creations: Vec<AclCreation>;
    }

    /// One entry.
    pub struct AclCreation {
        /// The type of resource.
        pub resource_type: i8;
        /// The resource's name, or a prefix of names.
        pub resource_name: String;
        /// 3 for a literal name, 4 for a prefix.
        pub resource_pattern_type: i8 = 3;
        /// The principal, such as `User:alice`.
        pub principal: String;
        /// The client's host; `*` for any.
        pub host: String;
        /// The operation.
        pub operation: i8;
        /// Whether the operation is denied (2) or allowed (3).
        pub permission_type: i8;
    }

    /// The results for the entries.
    pub struct CreateAclsResponse for CreateAcls, versions 1..=3, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One result for each entry of the request, in its order.
        pub results: Vec<AclCreationResult>;
    }

    /// The result for one entry.
    pub struct AclCreationResult {
        /// Whether it was added.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
    }
}
