//! The decision logic of mirrors, without I/O. A mirror copies topics, configs, ACLs and committed
//! offsets from another Kafka cluster, the *source*, and keeps their offsets. Each *copy* is
//! read-only until its *promotion*. The broker, `odradek mirror check` and the operator share this
//! crate, so they agree.
//!
//! - [`Selection`]: the include and exclude patterns for topics or groups.
//! - [`config_rule`]: whether a topic config is copied.
//! - [`SourceError`]: why the source cannot be used; [`client_file`]: checks its client config.
//! - [`acls`]: which resources the source's ACLs cover, and whether the source enforces a DENY.
//! - [`protections`]: the broker configs in which the source is stricter than this cluster.
//!
//! With the feature `iam`, `iam` logs in to Amazon MSK. It alone reads files and sends requests.
//!
//! With the feature `broker`:
//!
//! - `coordinator`: decides about topics and promotions, and computes the status.
//! - `commits`: detects new offset commits in the source.
//! - `fetch`: decides how a partition leader handles the source's fetch responses.
//! - `views`: merges the Metadata responses of two source brokers.

pub mod acls;
pub mod client_file;
#[cfg(feature = "broker")]
pub mod commits;
mod configs;
#[cfg(feature = "broker")]
#[allow(missing_docs, reason = "only the broker uses these items")]
pub mod coordinator;
#[cfg(feature = "broker")]
#[allow(missing_docs, reason = "only the broker uses these items")]
pub mod fetch;
#[cfg(feature = "iam")]
pub mod iam;
pub mod protections;
mod selection;
#[allow(missing_docs, reason = "the messages explain the variants")]
mod source_error;
#[cfg(feature = "broker")]
pub mod views;

pub use configs::{ConfigRule, config_rule, redpanda_tiering};
pub use selection::{InvalidPattern, Selection};
pub use source_error::SourceError;
