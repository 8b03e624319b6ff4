//! The Odradek broker: sockets, requests, replicas.
//!
//! # Layout, in the order of a request
//!
//! - [`network`]: connections: reads requests, and writes responses.
//! - [`api`]: the only match on the API key; one file per API.
//! - [`quota`]: how much each client has used, and how long it has to wait.
//! - [`fetch`]: fetch sessions, and fetches that wait for records.
//! - [`share`]: delivers records to share groups.
//! - [`coordinator`]: consumer groups, committed offsets and transactions.
//! - [`tier`]: moves records between the partitions and a bucket.
//! - [`replica`]: the partitions of this broker.
//! - [`disk`]: the threads for disk work.
//!
//! The other modules:
//!
//! - [`metadata`]: the cluster's metadata; [`peer`]: connections between brokers.
//! - [`liveness`]: finds out which brokers are alive, and fences the others.
//! - [`format`]: formats the data folder before the first start; [`voters`], [`initial_users`]: the
//!   first voters and users, as the folder has them.
//! - [`bootstrap`]: lets a new node wait until it gets its cluster id and its voters.
//! - [`node`]: a broker without its sockets: builds the parts, starts and stops them in order.
//! - [`broker`]: the process: ports, signals, the admin port.
//! - [`console`]: runs the web console, and gives it the data that Kafka's protocol lacks.
//! - [`client_ports`]: opens and closes the listeners for clients while the broker runs.
//! - [`start_error`]: why a broker did not start; [`tasks`]: groups of tasks that end together.
//! - [`preflight`]: checks ports and the data folder before anything is changed.
//! - [`shutdown`]: the signals that ask the broker to stop.
//! - [`machine`]: files, time, ids, the network and [`threads`]. The simulation replaces them.
//! - [`clock`]: the time of day.
//! - [`random`]: random ids.
//! - [`descriptors`]: limits of open files and connections.
//! - [`heap`]: returns freed memory to the system.
//! - [`newcomers`]: limits of connections that are not authenticated.
//! - [`certificates`]: reads certificate files again when they change.
//! - [`token_keys`]: keeps the public keys of an identity provider up to date.
//! - [`gauge`]: a metric that is read for each scrape.
//! - [`error_chain`]: an error and its causes in one line.
//! - [`config`]: `server.properties` and flags, checked and typed.
//! - [`telemetry`]: metrics, log lines, health, the admin port.
//! - [`observation`]: collects the data for the admin port.
//! - `simulation` (with the feature of that name): a broker on a simulated machine.

// Only the process uses the ports and their documents.
#![cfg_attr(not(feature = "process"), allow(dead_code))]

mod api;
mod bootstrap;
#[cfg(feature = "process")]
pub mod broker;
mod certificates;
mod client_ports;
mod clock;
#[cfg(feature = "process")]
mod console;
mod coordinator;
mod descriptors;
mod disk;
mod error_chain;
mod fetch;
pub mod format;
mod gauge;
#[cfg(feature = "process")]
mod heap;
pub mod initial_users;
mod liveness;
mod machine;
mod metadata;
mod network;
mod newcomers;
mod node;
mod observation;
mod peer;
mod preflight;
mod quota;
mod random;
mod replica;
mod share;
mod shutdown;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod start_error;
mod tasks;
pub mod telemetry;
mod threads;
mod tier;
mod token_keys;
pub mod voters;

pub use odradek_config as config;
