//! The certificates that the operator issues. No I/O; time is a parameter.
//!
//! - [`authority`]: signs certificates, and signs its own successor
//! - [`renewal`]: keeps a certificate in a Secret, and decides when it is replaced

pub mod authority;
pub mod renewal;
