//! The certificates that the operator issues. No I/O; time is a parameter.
//!
//! - [`authority`]: the private CA of a cluster, which also signs its own successor
//! - [`renewal`]: keeps a certificate in a Secret, and decides when it is replaced
//! - `x509`: reads the certificates of others
//! - [`own_authority`]: a CA that the user brings
//! - `rotation`: the way from one own CA to the next
//! - `register`, `crl`: the certificates of users, and the lists of the revoked ones

pub mod authority;
pub(crate) mod crl;
pub mod own_authority;
pub(crate) mod register;
pub mod renewal;
pub(crate) mod rotation;
pub(crate) mod x509;
