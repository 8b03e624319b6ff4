//! The rules of mirrors, without I/O. The broker, `odradek mirror check` and the operator all use
//! them, so they agree.
//!
//! - [`Selection`]: the patterns for topics or groups.
//! - [`config_rule`]: the fate of each topic config.
//! - [`SourceError`]: why a source cannot be used.
//!
//! With the feature `broker`:
//!
//! - `coordinator`: decides about topics and promotions, and computes the status.
//! - `fetch`: decides about the responses to a leader's fetches.
//! - `views`: merges the metadata of two brokers of a source.

mod configs;
#[cfg(feature = "broker")]
#[allow(missing_docs, reason = "only the broker uses these items")]
pub mod coordinator;
#[cfg(feature = "broker")]
#[allow(missing_docs, reason = "only the broker uses these items")]
pub mod fetch;
mod selection;
#[allow(missing_docs, reason = "the messages explain the variants")]
mod source_error;
#[cfg(feature = "broker")]
pub mod views;

pub use configs::{ConfigRule, config_rule};
pub use selection::{InvalidPattern, Selection};
pub use source_error::SourceError;
