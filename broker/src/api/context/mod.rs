//! The context of a request handler: the broker's services and the client's connection.
//!
//! **Invariant:** handlers reach the rest of the broker through [`Services`] and nothing else;
//! there are no globals.
//!
//! - [`authorizer`]: the ACLs with this broker's defaults; [`sasl_session`]: the state of a login.
//! - [`passwords`]: ends the sessions of deleted users and changed passwords.
//! - [`token_groups`]: admits the groups of an OAuth token.
//! - [`turns`], [`sequence_gaps`]: keep the produce requests of a connection in order.

pub(crate) mod authorizer;
pub(crate) mod passwords;
pub(crate) mod sasl_session;
pub(super) mod sequence_gaps;
pub(crate) mod token_groups;
pub(super) mod turns;

use std::{
    fmt,
    net::SocketAddr,
    sync::{
        Arc, LazyLock, OnceLock,
        atomic::{AtomicBool, AtomicU64},
    },
};

use odradek_config::Config;
use odradek_coordinator::{connection_order::Connection, signs_of_life::SignsOfLife};
use odradek_protocol::ApiKey;
use odradek_protocol::messages::{
    broker_document::{BrokerDocumentRequest, BrokerDocumentResponse},
    fetch::FetchRequest,
};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc, oneshot},
    time::Instant,
};
use uuid::Uuid;

use crate::liveness::removals::disks::Disks;
use crate::{
    audit::{AuditLog, event::Actor, merge::Accesses},
    coordinator::{
        Coordinator, share_offsets::ShareOffsets, share_state::ShareStates,
        transaction::Transactions,
    },
    disk::DiskPool,
    fetch::SessionCache,
    liveness::{life_lines::LifeLine, observer::Observer, staleness::Staleness},
    machine::{clock::Clock, random::Random},
    metadata::MetadataHandle,
    mirror::service::Mirrors,
    peer::{
        active_controller::ActiveController,
        identity::PeerIdentity,
        inbound::{Inbound, InboundConnections},
    },
    quota::{Meter, Mute, Quotas},
    relay::Relay,
    replica::{Replicas, SCRUB_REPLICA_ID},
    share::{Queues, session::SessionOwner},
    telemetry::{
        log_limiter::{KeyedLogLimiter, LogLimiter},
        metrics::Metrics,
        traffic::{Cause, ClientKey, Distance, Traffic},
    },
    tier::Tier,
};
use authorizer::Authorizer;
use sasl_session::SaslSession;
use sequence_gaps::SequenceGaps;
use turns::Turns;

/// A request for a document, and the place for its answer.
pub(crate) type DocumentOrder = (
    BrokerDocumentRequest,
    oneshot::Sender<BrokerDocumentResponse>,
);

/// The parts of the broker that handlers use. One per broker, shared by all connections.
#[derive(Debug)]
pub(crate) struct Services {
    /// The configuration as it was at startup.
    pub(crate) config: Arc<Config>,
    /// The partition replicas on this broker.
    pub(crate) replicas: Arc<Replicas>,
    /// The identity that this broker sends to other brokers.
    pub(crate) identity: PeerIdentity,
    /// Tracks whether the other brokers are alive, while this broker is the active controller.
    pub(crate) observer: Arc<Observer>,
    /// Whether this broker has missed its own fencing.
    pub(crate) staleness: Arc<Staleness>,
    /// The connections from other brokers.
    pub(crate) inbound: InboundConnections,
    /// Forwards client requests to the active controller.
    pub(crate) forwarding: ActiveController,
    /// The cluster's metadata, and ways to change it.
    pub(crate) metadata: MetadataHandle,
    /// The records in the bucket.
    pub(crate) tier: Arc<Tier>,
    /// Replication through the bucket.
    pub(crate) relay: Arc<Relay>,
    /// Asks the brokers for their free space.
    pub(crate) disks: Disks,
    /// Copies other clusters.
    pub(crate) mirrors: Mirrors,
    /// Consumer groups.
    pub(crate) coordinator: Arc<Coordinator>,
    /// Transactions.
    pub(crate) transactions: Arc<Transactions>,
    /// The stored progress of share groups.
    pub(crate) share_states: Arc<ShareStates>,
    /// Delivers records to share groups.
    pub(crate) queues: Queues,
    /// Takes the requests of other brokers for documents. Unset until this broker is ready.
    pub(crate) documents: OnceLock<mpsc::Sender<DocumentOrder>>,
    /// Incremental fetch sessions.
    pub(crate) fetch_sessions: SessionCache,
    /// Checks ACLs. `None` if authorization is disabled.
    pub(crate) authorizer: Option<Authorizer>,
    pub(crate) audit: AuditLog,
    /// The clients' quota usage.
    pub(crate) quotas: Arc<Quotas>,
    /// Notifies when a SCRAM credential has changed.
    pub(crate) password_changes: tokio::sync::watch::Sender<()>,
    /// Limits the rate of log lines about failed logins.
    pub(crate) failed_logins: LogLimiter,
    /// Limits the rate of log lines about refused transactional ids.
    pub(crate) refused_transactions: KeyedLogLimiter,
    /// Limits the rate of log lines about brokers that do not belong to this cluster.
    pub(crate) refused_peers: LogLimiter,
    /// The thread pool for blocking disk access.
    pub(crate) disk: Arc<DiskPool>,
    /// The broker's metrics.
    pub(crate) metrics: Arc<Metrics>,
    /// The wall clock.
    pub(crate) clock: Clock,
    /// The random source for new ids.
    pub(crate) random: Random,
}

impl Services {
    /// The start offsets of share groups.
    pub(crate) fn share_offsets(&self) -> ShareOffsets<'_> {
        ShareOffsets {
            groups: &self.coordinator,
            states: &self.share_states,
        }
    }
}

/// The purpose for which the rights of a request are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    Enforce,
    /// For the audit log, before the request runs. A denial is not logged or counted.
    Preview,
    /// The request must not run, whatever the client's rights. Only Describe is left.
    DenyAll,
}

/// The context of one request, passed to its handler.
#[derive(Debug, Clone)]
pub(crate) struct RequestContext {
    pub(crate) services: Arc<Services>,
    /// The connection that sent the request.
    pub(crate) connection: Arc<ConnectionInfo>,
    pub(super) api: ApiKey,
    pub(super) check: Check,
    /// The request's version; inside the range that the broker advertises.
    pub(crate) api_version: i16,
    /// The client id from the request header, if any.
    pub(crate) client_id: Option<String>,
    /// Ids for new topics, chosen by the broker that may retry the request. See
    /// [`odradek_protocol::messages::envelope::EnvelopeRequest::topic_ids`].
    pub(crate) topic_ids: Vec<Uuid>,
    /// The quotas of the client, if it has any.
    pub(crate) meter: Option<Arc<Meter>>,
}

impl RequestContext {
    /// The client, for the audit log.
    pub(super) fn actor(&self) -> Actor {
        Actor {
            client_id: self.client_id.as_deref().map(Into::into),
            ..self.connection.actor()
        }
    }

    /// Waits for work that may need the controller. Without a quorum the wait is short, because it
    /// holds up the records behind this request, which need no controller.
    pub(super) async fn unless_quorum_lacks<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        const WAIT_MAX: std::time::Duration = std::time::Duration::from_millis(50);
        if self.services.staleness.lacks_quorum() {
            tokio::time::timeout(WAIT_MAX, work).await.ok()
        } else {
            Some(work.await)
        }
    }

    /// Whether another broker fetches copies of its corrupt records.
    pub(crate) fn is_scrub(&self, request: &FetchRequest) -> bool {
        request.replica_state.replica_id == SCRUB_REPLICA_ID
            && self.connection.broker.get().is_some()
    }

    /// The counters of the broker and of the client. A connection keeps the client id with which it
    /// first produced or fetched.
    pub(super) fn traffic(&self) -> [&Traffic; 2] {
        let metrics = &self.services.metrics;
        let connection = &self.connection;
        let client = connection.traffic.get_or_init(|| {
            let client_id = self.client_id.as_deref().unwrap_or_default();
            let key = ClientKey::new(connection.principal().name(), client_id);
            metrics.clients.counters(key)
        });
        [&metrics.traffic, client]
    }

    /// Where the client or the follower is. `stated_rack` is the rack in the request, or empty.
    pub(crate) fn distance(&self, stated_rack: &str) -> Distance {
        let config = &self.services.config;
        let connection = &self.connection;
        let Some(own) = config.rack.as_deref() else {
            return Distance::Unknown;
        };
        let to = |rack: Option<&str>| match rack {
            Some(rack) if rack == own => Distance::SameRack,
            Some(_) => Distance::OtherRack,
            None => Distance::Unknown,
        };
        if !stated_rack.is_empty() {
            return to(Some(stated_rack));
        }
        if let Some(distance) = connection.distance.get() {
            return *distance;
        }
        let distance = if let Some(peer) = connection.broker.get() {
            let image = self.services.metadata.image();
            let broker = image.brokers.get(&peer.node_id);
            let distance = to(broker.and_then(|it| it.rack.as_deref()));
            // The registration of this process is still to come, and may have another rack.
            if broker.is_none_or(|it| it.incarnation_id != peer.incarnation_id) {
                return distance;
            }
            distance
        } else {
            let client_id = self.client_id.as_deref().unwrap_or_default();
            to(config.client_racks.rack_of(client_id, connection.peer.ip()))
        };
        *connection.distance.get_or_init(|| distance)
    }

    /// Counts bytes by their distance, for a topic and in the broker's total. A broker without a
    /// rack counts nothing.
    pub(super) fn count_distance(
        &self,
        topic: &Traffic,
        cause: Cause,
        stated_rack: &str,
        bytes: u64,
    ) {
        if self.services.config.rack.is_some() {
            let distance = self.distance(stated_rack);
            for traffic in [topic, &self.services.metrics.traffic] {
                traffic.count_distance(cause, distance, bytes);
            }
        }
    }
}

/// The state that all requests of one connection share.
#[derive(Debug)]
pub(crate) struct ConnectionInfo {
    /// Unique among the connections of this process, in the order of acceptance.
    pub(crate) id: u64,
    opened_at: Instant,
    pub(crate) peer: SocketAddr,
    /// The name of the listener that accepted the connection, as in `listeners`. It decides which
    /// advertised address the client gets.
    pub(crate) listener: Arc<str>,
    /// The client's principal, once it is authenticated.
    pub(super) principal: OnceLock<Principal>,
    /// Each login replaces them.
    groups: Mutex<Arc<[String]>>,
    /// The client's login, if the listener demands one.
    pub(crate) sasl: Option<SaslSession>,
    /// The broker at the other end, once it has introduced itself (PeerHello).
    pub(crate) broker: OnceLock<PeerIdentity>,
    /// Whether another broker received the request and passed it on in an envelope.
    pub(super) is_forwarded: bool,
    /// Set if the peer is a broker that sends its heartbeats on this connection.
    pub(crate) life_line: OnceLock<LifeLine>,
    /// Set together with `broker`.
    pub(super) inbound: OnceLock<Inbound>,
    /// Keeps the connection's transactional Produce requests in order.
    pub(crate) transactional_produces: Turns,
    /// Keeps delayed writes of an aborted transaction out of the next one.
    pub(super) signs_of_life: Mutex<SignsOfLife>,
    /// The connection's batches that are in flight, or that were refused and will be retried.
    pub(super) sequence_gaps: SequenceGaps,
    /// Set by the first produce to a relayed topic.
    pub(super) saturation: OnceLock<Box<Mutex<odradek_replication::saturation::Saturation>>>,
    /// Whether a request is queued behind the requests in flight. Only the connection writes this
    /// flag.
    pub(crate) has_waiting_request: AtomicBool,
    /// Whether a topic of the last Produce request was waiting for its turn at a slow disk.
    pub(crate) waits_for_disk: AtomicBool,
    /// How long the request that starts now has waited for memory. Only the connection writes this.
    pub(crate) queued_ms: AtomicU64,
    /// Ends the wait of the connection's fetch, because other requests need its memory.
    pub(crate) end_poll: Notify,
    /// How long the client has to wait because of a quota.
    pub(crate) mute: Arc<Mute>,
    /// When the throttle time of the last fetch under a quota ends.
    pub(super) fetch_paid_at: Mutex<Option<Instant>>,
    pub(super) accesses: Accesses,
    /// See [`RequestContext::traffic`].
    traffic: OnceLock<Arc<Traffic>>,
    /// [`RequestContext::distance`] for the requests that state no rack.
    distance: OnceLock<Distance>,
    /// Ends the share sessions that this connection has opened, when the connection ends.
    pub(super) share_sessions: OnceLock<SessionOwner>,
}

impl ConnectionInfo {
    /// Creates the state of a new connection. `principal` comes from the client's certificate.
    pub(crate) fn new(
        id: u64,
        peer: SocketAddr,
        listener: Arc<str>,
        principal: Option<Principal>,
        sasl: Option<SaslSession>,
    ) -> Self {
        let opened_at = Instant::now();
        Self {
            id,
            opened_at,
            peer,
            listener,
            principal: principal.map_or_else(OnceLock::new, OnceLock::from),
            // With `Arc::default`, all threads would write to one reference count.
            groups: Mutex::new(Vec::new().into()),
            sasl,
            broker: OnceLock::new(),
            is_forwarded: false,
            life_line: OnceLock::new(),
            inbound: OnceLock::new(),
            transactional_produces: Turns::default(),
            signs_of_life: Mutex::new(SignsOfLife::new(opened_at)),
            sequence_gaps: SequenceGaps::default(),
            saturation: OnceLock::new(),
            has_waiting_request: AtomicBool::new(false),
            waits_for_disk: AtomicBool::new(false),
            queued_ms: AtomicU64::new(0),
            end_poll: Notify::new(),
            mute: Arc::default(),
            fetch_paid_at: Mutex::new(None),
            accesses: Accesses::default(),
            traffic: OnceLock::new(),
            distance: OnceLock::new(),
            share_sessions: OnceLock::new(),
        }
    }

    /// The place of this connection among those of the broker.
    pub(super) const fn order(&self) -> Connection {
        Connection {
            opened_at: self.opened_at,
            id: self.id,
        }
    }

    /// The client's principal. It is `ANONYMOUS` until the client has authenticated.
    pub(crate) fn principal(&self) -> &Principal {
        static ANONYMOUS: LazyLock<Principal> = LazyLock::new(|| Principal::user("ANONYMOUS"));
        self.principal.get().unwrap_or(&ANONYMOUS)
    }

    /// The sorted principals of the client's groups, such as `Group:ops`. Allocates nothing.
    pub(crate) fn groups(&self) -> Arc<[String]> {
        Arc::clone(&self.groups.lock())
    }

    /// The client, for the audit log.
    pub(crate) fn actor(&self) -> Actor {
        Actor {
            groups: self.groups(),
            ..Actor::new(&self.principal().to_string(), self.peer, &self.listener)
        }
    }

    pub(super) fn set_groups(&self, mut groups: Vec<String>) {
        groups.sort_unstable();
        *self.groups.lock() = groups.into();
    }

    /// Whether the peer is a broker on the listener of the controllers. Such a peer may write the
    /// metadata log, and act in the name of any user.
    pub(super) fn is_privileged(&self, config: &Config) -> bool {
        self.broker.get().is_some() && !config.listeners.is_for_clients(&self.listener)
    }

    /// Whether the client has authenticated.
    pub(crate) fn is_known(&self) -> bool {
        self.principal.get().is_some()
    }
}

/// A client's identity in ACLs. Its principal type is always Kafka's `User`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Principal(Arc<str>);

impl Principal {
    /// The principal `User:<name>`.
    pub(crate) fn user(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// The name without the `User:` prefix.
    pub(crate) fn name(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "User:{}", self.0)
    }
}
