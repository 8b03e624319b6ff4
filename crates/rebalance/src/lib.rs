//! Connects `odradek-placement` to a running cluster. The tool, the console and the operator share
//! this crate, so they plan from the same figures.
//!
//! - `observation`: reads brokers and partitions
//! - `pinning`: reads the `leader.racks` of topics
//! - `reports`: combines the figures that the brokers report
//! - [`throttle`]: limits the speed of reassignments

mod observation;
mod pinning;
mod reports;
pub mod throttle;

pub use observation::{AGE_MIN, observe};
pub use pinning::leader_racks;
