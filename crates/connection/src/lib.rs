//! A client connection: connects to a broker, sends requests, and receives the responses.
//!
//! In the order of use:
//! - [`address`]: a host and a port
//! - [`network`]: the machine's network, or a simulated one
//! - `dial`: from a name to a socket, resolved anew each time
//! - [`security`]: encryption and login; [`login`]: the `sasl.*` keys; [`oauth`]: tokens
//! - `frames`: whole frames out of a stream of bytes
//! - [`versions`]: the handshake, and which version of an API both sides speak
//! - [`connection`]: requests in flight on one socket, each with its answer
//! - `in_flight`: whose answer comes next
//! - [`error`]: what can go wrong
//! - [`http`]: single HTTP requests, to admin ports and identity providers
//!
//! **Invariant:** requests are written in the order of the calls. Each gets exactly one result: its
//! response, or the reason why the connection was lost. This crate never repeats a request, because
//! only the caller knows whether that is safe.
//!
//! The crates above choose the broker and know the meaning of a request.

pub mod address;
pub mod connection;
pub mod error;
pub mod http;
pub mod login;
pub mod network;
pub mod oauth;
pub mod security;
pub mod versions;

mod dial;
mod frames;
mod in_flight;

pub use address::Address;
pub use connection::{Connection, ConnectionOptions, PendingAnswer};
pub use error::{CallError, ConnectError, Lost};
pub use network::Network;
pub use security::Security;
pub use versions::Expected;
