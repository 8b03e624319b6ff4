//! Fixtures for tests that speak Kafka's protocol without a client library: a connection, and the
//! requests of each subject. This folder has no tests.

pub(crate) mod config;
pub(crate) mod fetch;
pub(crate) mod groups;
pub(crate) mod offsets;
pub(crate) mod produce;
pub(crate) mod wire;
