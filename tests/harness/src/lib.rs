//! Starts the real programs, for the tests and for `cargo xtask`.
//!
//! These modules return errors:
//!
//! - [`process`]: child processes that are always stopped
//! - [`server`]: how Odradek or Apache Kafka is started, and when it is ready
//! - [`cluster`]: the voters of a new cluster, and a cluster into which faults are injected
//! - [`http`]: single requests to loopback
//! - [`preload`]: faults in the calls of a broker
//! - [`proxy`], [`s3_proxy`]: faults in TCP connections, and in requests to an object store
//! - [`power`]: what a power cut takes from the disk of a broker
//! - [`log_errors`]: an unexpected error in a broker's log fails the run
//!
//! These modules serve tests, and mostly panic instead:
//!
//! - [`broker`]: a server with a temporary folder, which checks its log when it is dropped
//! - `certificates`: a CA for one test, with the feature of that name
//! - [`port`]: ports that no other test uses, also in another process
//! - [`program`]: the programs of the workspace
//! - [`skip()`]: reports a test that cannot run here
//! - [`wait`]: waiting for a condition with a deadline
//! - `watchdog`: a test that hangs ends the test program
//!
//! The crate uses no product crate and no async runtime, because `cargo xtask tidy` waits for it.

pub mod broker;
#[cfg(feature = "certificates")]
pub mod certificates;
pub mod cluster;
pub mod http;
pub mod log_errors;
pub mod port;
pub mod power;
pub mod preload;
pub mod process;
pub mod program;
pub mod proxy;
pub mod s3_proxy;
pub mod server;
mod skip;
pub mod wait;
mod watchdog;

pub use skip::skip;
