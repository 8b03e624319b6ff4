//! DeleteGroups: delete groups that have no members, with their committed offsets.

use crate::ErrorCode;
use crate::message::message;

message! {
    /// Groups to delete. Each succeeds or fails by itself.
    pub struct DeleteGroupsRequest for DeleteGroups, versions 0..=3, flexible 2.. {
        /// The groups.
        pub groups_names: Vec<String>;
    }

    /// The result for each group.
    pub struct DeleteGroupsResponse for DeleteGroups, versions 0..=3, flexible 2.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// One entry for each group of the request.
        pub results: Vec<DeletableGroupResult>;
    }

    /// The result for one group.
    pub struct DeletableGroupResult {
        /// The group.
        pub group_id: String;
        /// Whether it was deleted.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>, in 3..;
    }
}

impl DeletableGroupResult {
    /// An error gets the text of its code.
    pub fn new(group_id: String, error_code: ErrorCode) -> Self {
        Self {
            group_id,
            error_code,
            error_message: error_code.is_error().then(|| error_code.text().to_owned()),
        }
    }
}
