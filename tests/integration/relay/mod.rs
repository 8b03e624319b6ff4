//! Three brokers in three racks that replicate through a bucket.
//!
//! - [`paths`]: which records go through the bucket, and which go directly
//! - [`features`]: transactions, compaction, flushes, tiering and share groups
//! - [`faults`]: a store that fails, and a broker with another config
//! - [`leaders`]: a leader that dies or stops
//! - [`objects`]: no object stays behind
//!
//! [`zones`], [`store`] and [`load`] are the fixtures. The tests check counts and conditions, and
//! leave speeds to the benchmarks.

mod faults;
mod features;
mod leaders;
mod load;
mod objects;
mod paths;
mod store;
mod zones;
