//! The harness for tests that span several crates: the real binary, its ports and its log.
//!
//! - [`broker`]: a broker in its own process, to be stopped, killed and started again
//! - [`certificates`]: an authority for one test
//! - `log_errors`: a test fails on errors in the log that it does not expect
//! - [`port`]: ports that a client cannot connect to by accident
//! - [`program`]: the programs that are run
//! - [`skip()`]: reports a test that cannot run here
//! - [`wait`]: waiting for a condition with a deadline
//! - `watchdog`: a test that hangs ends the test program
//! - [`http`]: one GET to the admin port
//!
//! The tests themselves are in `integration/`, one file per subject, all in one binary.

pub mod broker;
#[cfg(feature = "certificates")]
pub mod certificates;
pub mod http;
mod log_errors;
pub mod port;
pub mod program;
mod skip;
pub mod wait;
mod watchdog;

pub use skip::skip;
