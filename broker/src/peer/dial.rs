//! Opens connections to other brokers of the cluster.
//!
//! Host names are resolved for each connection, because a broker may come back with another
//! address.

use std::{sync::Arc, time::Duration};

use odradek_connection::{
    Address, CallError, ConnectError, Connection, ConnectionOptions, Expected, Network,
};
use odradek_protocol::{BrokerId, ErrorCode};
use uuid::Uuid;

use super::{identity::PeerIdentity, security::PeerSecurity};

/// The time limit for connecting, and again for the exchange of identities. A living broker of the
/// same cluster needs a few milliseconds.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to other brokers with the identity of this one. Clones do the same.
#[derive(Debug, Clone)]
pub(crate) struct Dialler {
    pub(crate) me: PeerIdentity,
    /// The real or the simulated network.
    pub(crate) network: Network,
    /// How this broker authenticates to other brokers.
    pub(crate) security: PeerSecurity,
}

/// A connection on which both sides have exchanged their identities.
#[derive(Debug, Clone)]
pub(crate) struct PeerConnection {
    pub(crate) connection: Connection,
    /// The broker at the other end.
    pub(crate) node_id: BrokerId,
    /// The incarnation id: which start of that broker this is.
    pub(crate) incarnation_id: Uuid,
}

/// Why there is no connection to another broker.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    /// No broker answers at the address.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The connection broke during the exchange of identities.
    #[error("exchange identities with the broker")]
    Introduce(#[from] CallError),
    /// The other broker refuses this one, for example because it belongs to another cluster.
    #[error("the broker at {address} refuses this broker: {code}")]
    Refused {
        /// The other broker's address.
        address: Address,
        /// The reason.
        code: ErrorCode,
    },
}

impl Dialler {
    /// Connects to the broker `to` at `address`, and exchanges identities. If `to` is `None`, any
    /// broker of the cluster is accepted, and the caller checks which one it is. `purpose` is one
    /// of the constants in [`odradek_protocol::messages::peer_hello`]. `request_timeout` is the
    /// time limit for each request on the connection.
    pub(crate) async fn dial(
        &self,
        to: Option<BrokerId>,
        address: &Address,
        purpose: i8,
        request_timeout: Duration,
    ) -> Result<PeerConnection, DialError> {
        let options = ConnectionOptions {
            client_id: format!("broker-{}", self.me.node_id),
            connect_timeout: CONNECT_TIMEOUT,
            request_timeout,
            between_brokers: true,
            expected: to.map(|node_id| Expected {
                cluster_id: Arc::clone(&self.me.cluster_id),
                node_id: node_id.0,
            }),
            network: self.network.clone(),
            security: self.security.of(purpose),
            ..ConnectionOptions::default()
        };
        let connection = Connection::open(address, &options).await?;
        let hello = self.me.hello(purpose);
        let answer = connection.call_within(&hello, CONNECT_TIMEOUT).await?;
        if answer.error_code.is_error() {
            return Err(DialError::Refused {
                address: address.clone(),
                code: answer.error_code,
            });
        }
        Ok(PeerConnection {
            connection,
            node_id: BrokerId(answer.node_id),
            incarnation_id: answer.incarnation_id,
        })
    }
}
