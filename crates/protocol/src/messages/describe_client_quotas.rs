//! DescribeClientQuotas: the limits of users, client ids and addresses (KIP-546).

use crate::ErrorCode;
use crate::message::message;
use crate::primitives::Float64;

message! {
    /// The filter for the entities to describe.
    pub struct DescribeClientQuotasRequest for DescribeClientQuotas, versions 0..=1, flexible 1.. {
        /// The conditions that an entity must meet; empty for every entity.
        pub components: Vec<ComponentData>;
        /// Whether to leave out entities that have more parts than the filter names.
        pub strict: bool;
    }

    /// A condition on one part of an entity.
    pub struct ComponentData {
        /// The part: `user`, `client-id` or `ip`.
        pub entity_type: String;
        /// Whether the part must have this name (0), be the default (1), or only exist (2).
        pub match_type: i8;
        /// The name, or null.
        pub r#match: Option<String>;
    }

    /// The quotas.
    pub struct DescribeClientQuotasResponse for DescribeClientQuotas, versions 0..=1, flexible 1.. {
        /// How long the client should pause because of a quota, in milliseconds.
        pub throttle_time_ms: i32;
        /// Whether quotas could be described.
        pub error_code: ErrorCode;
        /// The error message, or null.
        pub error_message: Option<String>;
        /// The entities that match, or null after an error.
        pub entries: Option<Vec<EntryData>>;
    }

    /// The quotas of one entity.
    pub struct EntryData {
        /// Its parts.
        pub entity: Vec<EntityData>;
        /// Its quotas.
        pub values: Vec<ValueData>;
    }

    /// One part of an entity.
    pub struct EntityData {
        /// The part: `user`, `client-id` or `ip`.
        pub entity_type: String;
        /// Its name, or null for the default.
        pub entity_name: Option<String>;
    }

    /// One quota.
    pub struct ValueData {
        /// Its configuration key, such as `producer_byte_rate`.
        pub key: String;
        /// The limit, in the unit of the key.
        pub value: Float64;
    }
}
