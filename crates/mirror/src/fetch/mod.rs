//! The decisions of a leader that copies partitions.
//!
//! - [`rules`]: the meaning of a response; [`problem`]: why a partition is not copied.
//! - [`state`]: the memory of one copy; [`session`]: the fetch session with one broker.
//! - [`throttle`]: the rate limit; [`last_values`]: compares two compacted logs.
//! - [`overshoot`]: consumers that ask for offsets beyond the copy.

pub mod last_values;
pub mod overshoot;
pub mod problem;
pub mod rules;
pub mod session;
pub mod state;
pub mod throttle;
