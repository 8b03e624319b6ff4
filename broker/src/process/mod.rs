//! The broker as a process: everything around a node that the simulation does without.
//!
//! - [`broker`]: starts and stops the ports, the console and the node.
//! - [`preflight`]: checks ports and the log directory before anything is changed.
//! - [`bootstrap`]: lets a new node wait until it gets its cluster id and its voters.
//! - [`client_ports`]: opens and closes the listeners for clients while the broker runs.
//! - [`console`]: runs the web console, and gives it the data that Kafka's protocol lacks.
//! - [`hazards`]: warns of settings and states that can cost records later.
//! - [`heap`]: returns freed memory to the system.
//! - [`shutdown`]: the signals that ask the broker to stop.

mod bootstrap;
pub mod broker;
mod client_ports;
mod console;
mod hazards;
mod heap;
mod preflight;
mod shutdown;
