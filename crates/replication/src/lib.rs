//! The rules of replication, without I/O.

pub mod confirmed;
pub mod follower;
pub mod leader;
pub mod trust;
