//! The parts that every port needs to find out who its clients are.
//!
//! - [`certificates`]: reads certificate files again when they change.
//! - [`listener_certificates`]: those of one listener, with its CRLs.
//! - [`token_keys`]: keeps the public keys of an identity provider up to date.
//! - [`saved_keys`]: keeps them on disk.
//! - [`newcomers`]: limits the connections that are not authenticated yet.
//! - [`turns`]: the order of their TLS handshakes.

pub(crate) mod certificates;
pub(crate) mod listener_certificates;
pub(crate) mod newcomers;
mod saved_keys;
pub(crate) mod token_keys;
pub(crate) mod turns;
