//! What a request handler may use, and who asks.
//!
//! **Invariant:** handlers reach the rest of the broker through [`Services`] and nothing else;
//! there are no globals.

use std::{
    fmt,
    net::SocketAddr,
    sync::{Arc, LazyLock, OnceLock, atomic::AtomicBool},
};

use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    authorizer::Authorizer, sasl_session::SaslSession, sequence_gaps::SequenceGaps, turns::Turns,
};
use crate::{
    clock::Clock,
    config::Config,
    coordinator::{Coordinator, transaction::Transactions},
    disk::DiskPool,
    fetch::SessionCache,
    liveness::observer::{LifeLine, Observer},
    metadata::MetadataHandle,
    peer::{active_controller::ActiveController, identity::PeerIdentity},
    quota::{Meter, Mute, Quotas},
    random::Random,
    replica::Replicas,
    telemetry::{
        log_limiter::{KeyedLogLimiter, LogLimiter},
        metrics::Metrics,
    },
};

/// The parts of the broker that handlers use. One per broker, shared by all connections.
#[derive(Debug)]
pub(crate) struct Services {
    /// As configured at start.
    pub(crate) config: Arc<Config>,
    /// The partitions that live here.
    pub(crate) replicas: Arc<Replicas>,
    /// Who this broker is, as others are told.
    pub(crate) identity: PeerIdentity,
    /// Watches over the other brokers when this one is the active controller.
    pub(crate) observer: Arc<Observer>,
    /// The way to the active controller for requests of clients.
    pub(crate) forwarding: ActiveController,
    /// The cluster's metadata, and ways to change it.
    pub(crate) metadata: MetadataHandle,
    /// Consumer groups.
    pub(crate) coordinator: Arc<Coordinator>,
    /// Transactions.
    pub(crate) transactions: Arc<Transactions>,
    /// Incremental fetch sessions.
    pub(crate) fetch_sessions: SessionCache,
    /// Who may do what; `None` if everybody may do everything.
    pub(crate) authorizer: Option<Authorizer>,
    /// How much of their quotas clients have used.
    pub(crate) quotas: Arc<Quotas>,
    /// Lines about clients that could not log in.
    pub(crate) failed_logins: LogLimiter,
    /// Lines about refused transactional ids.
    pub(crate) refused_transactions: KeyedLogLimiter,
    /// Lines about brokers that do not belong to this cluster.
    pub(crate) refused_peers: LogLimiter,
    /// Where blocking lookups run.
    pub(crate) disk: Arc<DiskPool>,
    /// What is counted.
    pub(crate) metrics: Arc<Metrics>,
    /// The wall clock.
    pub(crate) clock: Clock,
    /// Where new ids come from.
    pub(crate) random: Random,
}

/// One request as its handler sees it.
#[derive(Debug, Clone)]
pub(crate) struct RequestContext {
    pub(crate) services: Arc<Services>,
    /// The connection that asked.
    pub(crate) connection: Arc<ConnectionInfo>,
    /// The request's version; inside the range that the broker advertises.
    pub(crate) api_version: i16,
    /// What the client calls itself, if it does.
    pub(crate) client_id: Option<String>,
    /// For new topics, from whoever may repeat the request, see
    /// [`odradek_protocol::messages::envelope::EnvelopeRequest::topic_ids`].
    pub(crate) topic_ids: Vec<Uuid>,
    /// The quotas of the client, if it has any.
    pub(crate) meter: Option<Arc<Meter>>,
}

/// What stays the same from one request of a connection to the next.
#[derive(Debug)]
pub(crate) struct ConnectionInfo {
    /// Unique among the connections of this process, in the order of acceptance.
    pub(crate) id: u64,
    pub(crate) peer: SocketAddr,
    /// Name of the listener that accepted it, as in `listeners`; decides which advertised address
    /// the client is told.
    pub(crate) listener: Arc<str>,
    /// Who the client is, once that is known.
    pub(super) principal: OnceLock<Principal>,
    /// The client's login, if the listener demands one.
    pub(crate) sasl: Option<SaslSession>,
    /// The broker at the other end, once it has introduced itself (PeerHello).
    pub(crate) broker: OnceLock<PeerIdentity>,
    /// Whether another broker received the request and passed it on in an envelope.
    pub(super) is_forwarded: bool,
    /// Set if that broker sends its heartbeats here.
    pub(crate) life_line: OnceLock<LifeLine>,
    /// Keeps its transactional produces in order.
    pub(crate) transactional_produces: Turns,
    /// Its batches that are under way, or were refused and will come again.
    pub(super) sequence_gaps: SequenceGaps,
    /// Whether a request waits behind those that are under way. Only the connection writes it.
    pub(crate) has_waiting_request: AtomicBool,
    /// How long the client has to wait because of a quota.
    pub(crate) mute: Arc<Mute>,
    /// The end of the wait for the last fetch under a quota.
    pub(super) fetch_paid_at: Mutex<Option<Instant>>,
}

impl ConnectionInfo {
    /// A new connection. `principal` is who the client is by its certificate.
    pub(crate) fn new(
        id: u64,
        peer: SocketAddr,
        listener: Arc<str>,
        principal: Option<Principal>,
        sasl: Option<SaslSession>,
    ) -> Self {
        Self {
            id,
            peer,
            listener,
            principal: principal.map_or_else(OnceLock::new, OnceLock::from),
            sasl,
            broker: OnceLock::new(),
            is_forwarded: false,
            life_line: OnceLock::new(),
            transactional_produces: Turns::default(),
            sequence_gaps: SequenceGaps::default(),
            has_waiting_request: AtomicBool::new(false),
            mute: Arc::default(),
            fetch_paid_at: Mutex::new(None),
        }
    }

    /// Who the client is: anonymous as long as it has not shown anything else.
    pub(crate) fn principal(&self) -> &Principal {
        static ANONYMOUS: LazyLock<Principal> = LazyLock::new(|| Principal::user("ANONYMOUS"));
        self.principal.get().unwrap_or(&ANONYMOUS)
    }

    /// Whether the peer is a broker on the listener of the controllers. Such a peer may write the
    /// metadata log, and act in the name of any user.
    pub(super) fn is_privileged(&self, config: &Config) -> bool {
        self.broker.get().is_some() && !config.listeners.is_for_clients(&self.listener)
    }

    /// Whether the client has shown who it is.
    pub(crate) fn is_known(&self) -> bool {
        self.principal.get().is_some()
    }
}

/// An identity that access rules are about. Its type is always Kafka's `User`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Principal(Arc<str>);

impl Principal {
    /// The user of that name.
    pub(crate) fn user(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// The name alone.
    pub(crate) fn name(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "User:{}", self.0)
    }
}
