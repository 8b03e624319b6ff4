//! AlterClientQuotas: sets and removes quotas of users, client ids and addresses (KIP-546).

use crate::ErrorCode;
use crate::message::message;
use crate::messages::describe_client_quotas::EntityData;
use crate::primitives::Float64;

message! {
    /// The quotas to change.
    pub struct AlterClientQuotasRequest for AlterClientQuotas, versions 0..=1, flexible 1.. {
        /// The changes, entity by entity.
        pub entries: Vec<EntryData>;
        /// Whether the changes are only checked.
        pub validate_only: bool;
    }

    /// The changes of one entity.
    pub struct EntryData {
        /// The parts of the entity.
        pub entity: Vec<EntityData>;
        /// The changes.
        pub ops: Vec<OpData>;
    }

    /// The change of one quota.
    pub struct OpData {
        /// The configuration key, such as `producer_byte_rate`.
        pub key: String;
        /// The new limit, in the unit of the key. Ignored if the quota is removed.
        pub value: Float64;
        /// Whether the quota is removed.
        pub remove: bool;
    }

    /// The result for each entity.
    pub struct AlterClientQuotasResponse for AlterClientQuotas, versions 0..=1, flexible 1.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// The results.
        pub entries: Vec<EntryResult>;
    }

    /// The result for one entity.
    pub struct EntryResult {
        /// Whether the quotas were changed.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The parts of the entity.
        pub entity: Vec<EntityData>;
    }
}
