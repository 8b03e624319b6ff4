//! The credentials with which clients log in to brokers.
//!
//! - [`access`]: the operator's own credentials for each cluster
//! - `client_properties`: the credentials of users and mirrors, as files

pub mod access;
pub(crate) mod client_properties;
