//! A client connection: connects to a broker, sends requests, and receives the responses.
//!
//! In the order of use:
//! - [`address`]: a host and a port; [`base_url`]: the address of a server behind a proxy
//! - [`network`]: the machine's network, or a simulated one
//! - `dial`: resolves the host name for each connection, and connects
//! - [`security`]: encryption and login; [`login`]: the `sasl.*` keys; [`oauth`]: tokens
//! - `frames`: reads whole frames from a stream of bytes
//! - [`versions`]: the API versions that both sides support
//! - `handshake`: opens a connection with the steps above
//! - [`connection`]: sends requests on one socket, and gives each its response
//! - `in_flight`: the queue of requests that wait for a response
//! - [`budget`]: one memory limit for the responses of several connections
//! - [`watchdog`]: closes a connection whose packets are dropped
//! - [`error`]: the errors
//! - [`http`]: single HTTP requests, to admin ports and identity providers
//! - [`schema_registry`]: the addresses and credentials of a schema registry
//!
//! **Invariant:** requests are written in the order of the calls. Each gets exactly one result: its
//! response, or the reason why the connection was lost. This crate never repeats a request, because
//! only the caller knows whether that is safe.
//!
//! The crates that use this one choose the broker and know the meaning of a request.

pub mod address;
pub mod base_url;
pub mod budget;
pub mod connection;
pub mod error;
pub mod http;
pub mod login;
pub mod network;
pub mod oauth;
pub mod schema_registry;
pub mod security;
pub mod versions;
pub mod watchdog;

mod dial;
mod frames;
mod handshake;
mod in_flight;
#[cfg(test)]
mod silence_tests;

pub use address::Address;
pub use connection::{Connection, ConnectionOptions, PendingAnswer};
pub use error::{CallError, ConnectError, Lost};
pub use network::Network;
pub use security::Security;
pub use versions::Expected;
