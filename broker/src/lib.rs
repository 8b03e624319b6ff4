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
//! - [`relay`]: replication between racks through the bucket.
//! - [`replica`]: the partitions of this broker.
//! - [`disk`]: the threads for disk work.
//!
//! The other modules:
//!
//! - [`metadata`]: the cluster's metadata; [`peer`]: connections between brokers.
//! - [`mirror`]: copies topics and groups from another cluster.
//! - [`liveness`]: finds out which brokers are alive, and fences the others.
//! - [`node`]: a broker without its sockets: builds the parts, starts and stops them in order.
//! - [`process`]: ports, signals and the checks before a start.
//! - [`preparation`]: decides whether a config works, by reading its files.
//! - [`machine`]: files, time, ids, the network and threads. The simulation replaces them.
//! - [`authentication`]: certificates, keys of tokens, and limits for unknown clients.
//! - [`audit`]: the audit log.
//! - [`diagnostics`]: errors and gauges, as modules report them.
//! - [`config`]: `server.properties` and flags, checked and typed.
//! - [`telemetry`]: metrics, log lines, health, the admin port.
//! - [`status`]: collects the data for the admin port.
//! - `simulation` (with the feature of that name): a broker on a simulated machine.

// Only the process uses the ports and their documents.
#![cfg_attr(not(feature = "process"), allow(dead_code))]

mod api;
mod audit;
mod authentication;
mod coordinator;
mod diagnostics;
mod disk;
mod fetch;
mod liveness;
mod machine;
mod metadata;
mod mirror;
mod network;
mod node;
mod peer;
pub mod preparation;
#[cfg(feature = "process")]
mod process;
mod quota;
mod relay;
mod replica;
mod share;
#[cfg(feature = "simulation")]
pub mod simulation;
mod status;
pub mod telemetry;
mod tier;

pub use metadata::{initial_users, voters};
pub use node::{format, new_cluster, recover_quorum, start_error};
pub use odradek_config as config;
#[cfg(feature = "process")]
pub use process::broker;
