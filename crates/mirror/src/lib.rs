//! The rules of mirrors, without I/O. The broker, `odradek mirror check` and the operator all use
//! them, so they agree.
//!
//! - [`Selection`]: the patterns for topics or groups.
//! - [`config_rule`]: the fate of each topic config.
//! - [`SourceError`]: why a source cannot be used; [`client_file`]: the kind of its login.
//! - [`acls`]: what the source's ACLs cover, and whether a fence stops its producers.
//! - [`protections`]: the broker configs by which a source is stricter.
//!
//! With the feature `iam`, `iam` logs in to Amazon MSK. It alone reads files and sends requests.
//!
//! With the feature `broker`:
//!
//! - `coordinator`: decides about topics and promotions, and computes the status.
//! - `commits`: tells a new commit in the source from an old one.
//! - `fetch`: decides about the responses to a leader's fetches.
//! - `views`: merges the metadata of two brokers of a source.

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
