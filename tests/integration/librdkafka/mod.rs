//! Fixtures for tests that use librdkafka as their client. This folder has no tests.

pub(crate) mod client;
pub(crate) mod closable;
