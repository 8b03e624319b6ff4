//! The decisions of a partition leader that copies its log from a mirror's source cluster. No I/O.
//!
//! - [`rules`]: validates a fetch response; [`problem`]: the retriable and the permanent errors.
//! - [`state`]: the in-memory state of one partition; [`session`]: the fetch session (KIP-227).
//! - [`throttle`]: the rate limit and the fetch size; [`last_values`]: compares two compacted logs.
//! - [`overshoot`]: handles consumers that fetch beyond the local log end.

pub mod last_values;
pub mod overshoot;
pub mod problem;
pub mod rules;
pub mod session;
pub mod state;
pub mod throttle;
