//! The names and numbers that requests about client quotas use (KIP-546).

/// The entity type of a user name, without `User:`.
pub const USER: &str = "user";
/// The entity type of a `client.id`.
pub const CLIENT_ID: &str = "client-id";
/// The entity type of a client's IP address.
pub const IP: &str = "ip";

/// In a filter: this component of the entity has the given name.
pub const MATCH_NAME: i8 = 0;
/// In a filter: this component of the entity is the default.
pub const MATCH_DEFAULT: i8 = 1;
/// In a filter: the entity has this component, with a name or as the default.
pub const MATCH_ANY: i8 = 2;

/// The resource that a quota limits. Each broker enforces the whole limit by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaKind {
    /// Bytes of produce requests per second (KIP-13).
    Produce,
    /// Bytes of fetch responses per second (KIP-13).
    Fetch,
    /// Time spent on requests, in percent of one thread (KIP-124).
    Request,
    /// Partitions created or deleted per second (KIP-599).
    ControllerMutation,
    /// New connections per second (KIP-612). This is the only quota for IP addresses.
    ConnectionCreation,
}

impl QuotaKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [
        Self::Produce,
        Self::Fetch,
        Self::Request,
        Self::ControllerMutation,
        Self::ConnectionCreation,
    ];

    /// The configuration key, such as `producer_byte_rate`.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Fetch => "consumer_byte_rate",
            Self::Request => "request_percentage",
            Self::ControllerMutation => "controller_mutation_rate",
            Self::ConnectionCreation => "connection_creation_rate",
        }
    }

    /// The kind with this configuration key.
    pub fn from_key(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.key() == key)
    }
}
