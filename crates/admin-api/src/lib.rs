//! The JSON documents of the admin port. The broker writes them, and the console, the CLI and the
//! operator read them. `docs/reference/admin-api.md` describes the routes.
//!
//! - [`broker`]: the document of `/v1/broker`; [`bucket`]: its field `tier`.
//! - [`cluster`]: the document of `/v1/cluster`.
//! - [`duty`]: the document of `/v1/brokers/{id}`.
//! - [`lost_records`]: the document of `/v1/lost-records`.
//! - [`restart_safety`]: the document of `/v1/restart-safety`.
//! - [`zones`]: the document of `/v1/zones`.
//! - [`Figure`]: a number that is put together from several answers.
//!
//! **Invariants:**
//! - A field is never removed, renamed or retyped.
//! - The answers of all versions parse. A field that an older broker lacks has its default, and a
//!   word of a newer broker is `Unknown`.

/// An enum of the words in one field. It displays as its word.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$each:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(serde::Serialize, serde::Deserialize)]
        pub enum $name {
            $($(#[$each])* #[serde(rename = $word)] $variant,)*
            /// A word of a newer broker.
            #[default]
            #[serde(other, rename = "unknown")]
            Unknown,
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str(match self {
                    $(Self::$variant => $word,)*
                    Self::Unknown => "unknown",
                })
            }
        }
    };
}

pub mod broker;
pub mod bucket;
pub mod cluster;
pub mod duty;
mod figure;
pub mod lost_records;
pub mod restart_safety;
#[cfg(test)]
mod tests;
pub mod zones;

pub use zones::RelayStatus;

pub use figure::Figure;

/// The response header with the cluster id. A tool reads it from `/livez`, which needs no token, so
/// that it sends the token only to the right cluster.
pub const CLUSTER_ID_HEADER: &str = "odradek-cluster-id";
