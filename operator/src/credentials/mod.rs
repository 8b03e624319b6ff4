//! The credentials with which clients log in to brokers.
//!
//! - [`access`]: the operator's own credentials for each cluster
//! - [`served`]: the listeners at which clients log in
//! - `client_properties`: the credentials of users and mirrors, as files
//! - `external`: such a file for another Kafka, from the Secrets of a namespace

pub mod access;
pub(crate) mod client_properties;
pub(crate) mod external;
pub mod served;
