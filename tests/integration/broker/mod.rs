//! One broker as a server: its connections, limits, API versions and admin port.

pub(crate) mod admin_port;
pub(crate) mod backpressure;
pub(crate) mod bad_input;
mod connection;
pub(crate) mod later_versions;
mod limits;
mod log_reader;
pub(crate) mod quotas;
pub(crate) mod traffic;
mod versions;
