//! Mirrors: read-only copies of the topics of another Kafka cluster, the *source*, with the same
//! offsets (docs/design/mirrors.md). They serve migrations and standby clusters. A *promotion* ends
//! the copying of a topic, and makes it writable.
//!
//! - [`source`]: the Kafka client for the source, and its credentials.
//! - [`fetch`]: the leader of each partition fetches its records from the source.
//! - [`groups`]: copies the committed offsets and the configs of groups.
//! - [`coordinator`]: one broker creates the topics, promotes them, and computes the status.
//! - [`service`]: builds and starts these parts.
//!
//! **Invariant:** the metadata and the logs are the only durable state, so any broker can continue
//! the work of another.

pub(crate) mod coordinator;
pub(crate) mod fetch;
pub(crate) mod groups;
pub(crate) mod service;
pub(crate) mod source;
