//! Opens connections to other brokers of the cluster.
//!
//! Each connection has a watchdog. If a response is missing, the watchdog asks the other broker on
//! a new connection, and closes the old one unless that broker works on the request.

use std::{sync::Arc, time::Duration};

use odradek_connection::{
    Address, CallError, ConnectError, Connection, ConnectionOptions, Expected, Network,
    budget::ResponseBudget,
    error::LoginError,
    watchdog::{Activity, Watchdog},
};
use odradek_protocol::{
    BrokerId, ErrorCode,
    messages::peer_hello::{
        LIFECYCLE, PROBE, PeerHelloRequest, PeerHelloResponse, QUORUM, REPLICATION,
    },
};
use rustls::{AlertDescription, CertificateError};
use uuid::Uuid;

use super::{identity::PeerIdentity, resolver::Resolver, security::PeerSecurity};

/// A dropped connection is closed after twice this time. Longer than the default long polls.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(1500);

/// The same for heartbeats, which must arrive again before their session ends.
const HEARTBEAT_WATCHDOG_INTERVAL: Duration = Duration::from_millis(500);

/// A fetch fails after this silence if its leader does not answer on a new connection either.
const LEADER_SILENCE_MAX: Duration = Duration::from_secs(4);

/// The shortest setup timeout of a [patient](Dialler::patient) dialler.
const PATIENT_SETUP_MIN: Duration = Duration::from_secs(3);

/// Connects to other brokers with the identity of this one. Clones do the same.
#[derive(Debug, Clone)]
pub(crate) struct Dialler {
    pub(crate) me: PeerIdentity,
    /// The real or the simulated network.
    pub(crate) network: Network,
    /// How this broker authenticates to other brokers.
    pub(crate) security: PeerSecurity,
    pub(crate) resolver: Arc<Resolver>,
    /// `socket.connection.setup.timeout.ms`, for each step after the lookup of the name.
    pub(crate) setup_timeout: Duration,
    /// Limits the memory for the responses on all connections of this dialler.
    pub(crate) budget: Option<Arc<ResponseBudget>>,
}

/// A connection on which both sides have exchanged their identities.
#[derive(Debug, Clone)]
pub(crate) struct PeerConnection {
    pub(crate) connection: Connection,
    /// The broker at the other end.
    pub(crate) node_id: BrokerId,
    /// The incarnation id: which start of that broker this is.
    pub(crate) incarnation_id: Uuid,
    /// The index of that broker's metadata, if this broker is fenced in it.
    pub(crate) fenced_at_index: Option<u64>,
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

impl DialError {
    /// Whether the TLS handshake has failed.
    pub(crate) const fn is_of_tls(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::Tls { .. }))
    }

    /// Whether the other broker says that this one's certificate has expired.
    pub(crate) fn is_expiry_alert(&self) -> bool {
        let expired = rustls::Error::AlertReceived(AlertDescription::CertificateExpired);
        self.tls_cause() == Some(&expired)
    }

    /// Whether the other broker refuses this one's certificate or login, or has another CA.
    pub(crate) fn is_distrust(&self) -> bool {
        match self {
            Self::Connect(ConnectError::Login { source, .. }) => {
                matches!(source, LoginError::Refused(_))
            }
            _ => matches!(
                self.tls_cause(),
                Some(
                    rustls::Error::AlertReceived(_)
                        | rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)
                )
            ),
        }
    }

    fn tls_cause(&self) -> Option<&rustls::Error> {
        let Self::Connect(ConnectError::Tls { source, .. }) = self else {
            return None;
        };
        source.get_ref()?.downcast_ref()
    }
}

impl Dialler {
    /// Connects to the broker `to` at `address`, and exchanges identities. If `to` is `None`, any
    /// broker of the cluster is accepted, and the caller checks which one it is. `purpose` is one
    /// of the constants in [`odradek_protocol::messages::peer_hello`]. `request_timeout` is the
    /// longest silence after a request on the connection.
    pub(crate) async fn dial(
        &self,
        to: Option<BrokerId>,
        address: &Address,
        purpose: i8,
        request_timeout: Duration,
    ) -> Result<PeerConnection, DialError> {
        let hello = self.me.hello(purpose);
        let options = self.options(to, purpose, request_timeout);
        let (connection, greeting) = self.greet(address, &options, &hello).await?;
        let peer = PeerConnection {
            connection,
            node_id: BrokerId(greeting.node_id),
            incarnation_id: greeting.incarnation_id,
            fenced_at_index: u64::try_from(greeting.fenced_at_index).ok(),
        };
        let watchdog = Watchdog {
            interval: match purpose {
                LIFECYCLE | QUORUM => HEARTBEAT_WATCHDOG_INTERVAL,
                _ => WATCHDOG_INTERVAL,
            },
            silence_max: match purpose {
                REPLICATION if 0 <= greeting.connection_id => LEADER_SILENCE_MAX,
                _ => request_timeout,
            },
        };
        let asking = Arc::new((
            Self {
                budget: None,
                ..self.patient()
            },
            address.clone(),
            greeting,
        ));
        peer.connection.watch(watchdog, move || {
            let asking = Arc::clone(&asking);
            // Boxed, so that an idle watchdog does not have the size of a TLS handshake.
            Box::pin(async move {
                let (dialler, address, greeting) = &*asking;
                dialler.activity(address, purpose, greeting).await
            })
        });
        Ok(peer)
    }

    /// Whether the machine at `address` accepts a connection `within` this time.
    pub(crate) async fn is_accepted(&self, address: &Address, within: Duration) -> bool {
        if !self.uses_dns() {
            return self.network.accepts(address, within).await;
        }
        for found in self.resolver.resolve(address).await.unwrap_or_default() {
            let found = Address::new(found.ip().to_string(), found.port());
            if self.network.accepts(&found, within).await {
                return true;
            }
        }
        false
    }

    /// A dialler for callers that have no other broker to try, and must not take load for a fault.
    pub(crate) fn patient(&self) -> Self {
        Self {
            setup_timeout: self.setup_timeout.max(PATIENT_SETUP_MIN),
            ..self.clone()
        }
    }

    /// False in a simulation.
    pub(crate) const fn uses_dns(&self) -> bool {
        matches!(self.network, Network::System)
    }

    /// Asks a broker about the connection that it has accepted with `greeting`.
    async fn activity(
        &self,
        address: &Address,
        purpose: i8,
        greeting: &PeerHelloResponse,
    ) -> Activity {
        if greeting.connection_id < 0 {
            return Activity::Unknown;
        }
        let question = PeerHelloRequest {
            silent_connection_id: greeting.connection_id,
            ..self.me.hello(PROBE)
        };
        let options = self.options(None, purpose, self.setup_timeout);
        match self.greet(address, &options, &question).await {
            Ok((_, it)) if it.is_working && it.incarnation_id == greeting.incarnation_id => {
                Activity::Working
            }
            Ok(_) => Activity::Idle,
            Err(_) => Activity::Unknown,
        }
    }

    fn options(
        &self,
        to: Option<BrokerId>,
        purpose: i8,
        request_timeout: Duration,
    ) -> ConnectionOptions {
        ConnectionOptions {
            client_id: format!("broker-{}", self.me.node_id),
            connect_timeout: self.setup_timeout,
            request_timeout,
            between_brokers: true,
            expected: to.map(|node_id| Expected {
                cluster_id: Arc::clone(&self.me.cluster_id),
                node_id: node_id.0,
            }),
            network: self.network.clone(),
            security: self.security.of(purpose),
            ..ConnectionOptions::default()
        }
    }

    async fn greet(
        &self,
        address: &Address,
        options: &ConnectionOptions,
        hello: &PeerHelloRequest,
    ) -> Result<(Connection, PeerHelloResponse), DialError> {
        let resolved = if self.uses_dns() {
            let found = self.resolver.resolve(address).await;
            Some(found.map_err(|source| ConnectError::Resolve {
                address: address.clone(),
                source,
            })?)
        } else {
            None
        };
        let opening =
            Connection::open_with(address, resolved.as_deref(), options, self.budget.as_ref());
        let connection = Box::pin(opening).await?;
        let answer = connection.call_within(hello, self.setup_timeout).await?;
        if answer.error_code.is_error() {
            return Err(DialError::Refused {
                address: address.clone(),
                code: answer.error_code,
            });
        }
        Ok((connection, answer))
    }
}
