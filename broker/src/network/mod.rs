//! The network layer: admits connections, reads requests, and writes responses.
//!
//! In the order bytes flow:
//!
//! - [`listener`]: binds and accepts.
//! - [`gate`]: the TLS handshake and the client's certificate.
//! - [`revocation`]: follows the CRLs, also for connections that are open.
//! - [`connection`]: one socket, one task: the loop that ties the rest together.
//! - [`frame_reader`]: bytes to frames.
//! - [`pipeline`]: the in-flight requests of one connection, and the order of their responses.
//! - [`response_writer`]: writes responses and file ranges to the socket.
//! - [`page_cache`]: whether a file range would wait for the disk.
//! - [`transport`]: the socket itself, encrypted or not.
//! - `in_memory`: a connection without a socket, for simulations.
//!
//! Their limits:
//!
//! - [`connection_limits`]: the number of connections.
//! - [`budgets`], [`memory_budget`], [`buffer_pool`]: bytes in memory.
//! - [`pace`]: how slow a peer may be.
//!
//! **Invariant:** nothing here blocks a runtime thread on a disk, and no peer, however slow or
//! hostile, makes the broker hold more memory than [`budgets`] says.

mod budgets;
mod buffer_pool;
mod connection;
mod connection_limits;
mod frame_reader;
pub(crate) mod gate;
#[cfg(feature = "simulation")]
pub(crate) mod in_memory;
pub(crate) mod listener;
mod memory_budget;
mod pace;
mod page_cache;
mod pipeline;
mod response_writer;
mod revocation;
mod transport;

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use odradek_config::quorum::QuorumRole;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::{
    api::context::{ConnectionInfo, Services},
    audit::event::{Actor, Event},
    authentication::newcomers::Newcomers,
    diagnostics::{error_chain::ErrorChain, gauge::Gauge},
    disk::pool::DiskPool,
    telemetry::{log_limiter::LogLimiter, metrics::Refusal, stall::QueueSample},
};
use budgets::Budgets;
use buffer_pool::BufferPool;
use connection_limits::{Audience, ConnectionLimits, Limit};
use gate::NotAdmitted;

/// One connection may be in its TLS handshake or its login for this much of the memory budget, so
/// that all clients of a restarted broker can come back at once.
const BYTES_PER_NEWCOMER: usize = 96 << 10;
const NEWCOMERS_MIN: usize = 1000;
const NEWCOMERS_MAX: usize = 16_000;

/// A request waits for a network thread behind at most one turn of each other connection. With
/// fewer clients than this, that costs a broker less than the hand-overs between two runtimes.
const CROWD: usize = 32;

/// The range of the limit on a client's unsent bytes. Linux itself keeps at most the upper end.
const UNSENT_BYTES_MIN: usize = 16 << 10;
const UNSENT_BYTES_MAX: usize = 4 << 20;

/// The time limit for the TLS handshake and the login together.
const NEWCOMER_TIME_MAX: Duration = Duration::from_secs(30);

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Network {
    services: Arc<Services>,
    clients: Resources,
    /// The reserve for connections that have shown to be a broker's.
    brokers: Resources,
    /// The runtime for these connections, if clients share the listeners' runtime.
    broker_threads: Option<Handle>,
    limits: Arc<ConnectionLimits>,
    next_id: AtomicU64,
    /// `connections.max.idle.ms`.
    idle_timeout: Option<Duration>,
    /// Cancelled when the broker stops.
    stopping: CancellationToken,
    /// `sasl.server.max.receive.size`: the maximum request size before the login.
    newcomer_request_bytes_max: usize,
    /// The connections that are not authenticated yet.
    newcomers: Arc<Newcomers>,
    /// Limits the log lines about misbehaving peers.
    complaints: LogLimiter,
    /// Limits the log lines about refused connections and about running out of descriptors.
    refusals: LogLimiter,
}

/// The resources for reading requests and sending responses.
#[derive(Debug)]
struct Resources {
    budgets: Budgets,
    pool: Arc<BufferPool>,
    /// Reads the file ranges that may not be in the page cache.
    disk: Arc<DiskPool>,
    is_for_brokers: bool,
    /// `socket.request.max.bytes`.
    request_bytes_max: usize,
    /// `socket.stall.timeout.ms`.
    stall_timeout: Duration,
}

impl Network {
    /// The shared parts of all connections, which end when `stopping` is cancelled. The process has
    /// descriptors for `connections_max` of them.
    pub(crate) fn new(
        services: &Arc<Services>,
        connections_max: usize,
        broker_threads: Option<Handle>,
        stopping: CancellationToken,
    ) -> Arc<Self> {
        let config = &services.config.network;
        let memory = &services.config.memory;
        let pool = BufferPool::new(memory.idle_buffers);
        let resources = |budgets, is_for_brokers| Resources {
            budgets,
            pool: Arc::clone(&pool),
            disk: Arc::clone(&services.disk),
            is_for_brokers,
            request_bytes_max: config.request_bytes_max,
            stall_timeout: config.stall_timeout,
        };
        // Unfinished handshakes must leave descriptors for clients that finish theirs.
        let newcomers_max = (memory.budget / BYTES_PER_NEWCOMER).min(connections_max / 2);
        Arc::new(Self {
            services: Arc::clone(services),
            clients: resources(Budgets::of_clients(&services.config), false),
            brokers: resources(Budgets::of_brokers(&services.config), true),
            broker_threads,
            limits: ConnectionLimits::new(connections_max),
            next_id: AtomicU64::new(0),
            idle_timeout: config.idle_timeout,
            stopping,
            newcomer_request_bytes_max: config.newcomer_request_bytes_max,
            newcomers: Newcomers::new(
                newcomers_max.clamp(NEWCOMERS_MIN, NEWCOMERS_MAX),
                NEWCOMER_TIME_MAX,
            ),
            complaints: LogLimiter::default(),
            refusals: LogLimiter::default(),
        })
    }

    /// The peers of this listener.
    fn audience(&self, listener: &str) -> Audience {
        let config = &self.services.config;
        let image = self.services.metadata.image();
        let is_alone = config.quorum == QuorumRole::Alone && image.brokers.len() <= 1;
        if !config.listeners.is_for_clients(listener) {
            Audience::Brokers
        } else if is_alone || listener != config.listeners.inter_broker {
            Audience::Clients
        } else if image
            .brokers
            .get(&config.node_id)
            .is_some_and(|me| 1 < me.endpoints.len())
        {
            Audience::Brokers
        } else {
            Audience::ClientsAndBrokers
        }
    }

    /// The runtime to which the connections of brokers have to move now, if any.
    fn threads_for_brokers(&self) -> Option<&Handle> {
        self.broker_threads
            .as_ref()
            .filter(|_| CROWD <= self.limits.clients())
    }

    /// How many unsent bytes the kernel may keep for a new client: the fewer, the more clients
    /// there are. `None` leaves it to the kernel.
    fn unsent_bytes_max(&self) -> Option<u32> {
        let share = self.services.config.memory.budget / 64 / self.limits.clients().max(1);
        (share < UNSENT_BYTES_MAX).then(|| share.max(UNSENT_BYTES_MIN) as u32)
    }

    /// Counts and logs a connection above a limit.
    fn refuse(&self, peer: SocketAddr, Limit { name, refusal }: Limit) {
        self.services.metrics.connection_refused(refusal);
        if let Some(left_out) = self.refusals.permit() {
            let ip = peer.ip().to_canonical();
            let open = self.limits.clients();
            tracing::warn!(%ip, open, "refused a connection: {name} is reached{left_out}");
        }
    }

    /// Delays a new connection as `connection_creation_rate` demands; false if it has to be closed.
    /// The listener of the controllers has no quota. Cancellation safe.
    async fn is_within_connection_quota(&self, peer: SocketAddr, listener: &str) -> bool {
        let Services {
            config,
            quotas,
            metrics,
            ..
        } = &*self.services;
        let is_within = !config.listeners.is_for_clients(listener)
            || quotas.admit_connection(peer.ip().to_canonical()).await;
        if !is_within {
            metrics.connection_refused(Refusal::TooOften);
        }
        is_within
    }

    /// Delays a new connection as `max.connection.creation.rate` demands. Cancellation safe.
    async fn keep_creation_rate(&self, listener: &str) {
        let services = &self.services;
        let config = self.services.replicas.live_config().now();
        let Some(rate) = config.network.connections_per_second_max else {
            return;
        };
        let image = services.metadata.image();
        let me = image.brokers.get(&config.node_id);
        let is_for_brokers = listener == config.listeners.inter_broker
            && me.is_some_and(|me| 1 < me.endpoints.len());
        if config.listeners.is_for_clients(listener) && !is_for_brokers {
            services.quotas.delay_connection(f64::from(rate)).await;
        }
    }

    /// Records the login of a new connection whose certificate has given it a principal.
    fn record_mtls(&self, info: &ConnectionInfo) {
        if info.is_known() {
            self.services
                .audit
                .record(Event::login(info.actor(), "TLS", None));
        }
    }

    /// Counts and logs a refused client.
    fn not_admitted(&self, error: &NotAdmitted, peer: SocketAddr, listener: &str) {
        if error.is_peer_gone() {
            tracing::debug!(%peer, listener, "the client left during the TLS handshake");
            return;
        }
        self.services.metrics.authentication_failed(listener);
        let subject = match error {
            NotAdmitted::Crl { user, .. } | NotAdmitted::NoRule(user) => user.as_str(),
            _ => "ANONYMOUS",
        };
        let actor = Actor::new(&format!("User:{subject}"), peer, listener);
        let reason = ErrorChain(error).to_string();
        self.services
            .audit
            .record(Event::login(actor, "TLS", Some(&reason)));
        if let Some(left_out) = self.complaints.permit() {
            let error = ErrorChain(error);
            tracing::warn!(%peer, listener, "refused a client: {error}{left_out}");
        }
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 3] {
        let both = [&self.clients.budgets, &self.brokers.budgets];
        let budgets = both.into_iter().flat_map(Budgets::all);
        [
            Gauge {
                name: "odradek_memory_budget_bytes",
                help: "The memory from which the broker sizes its buffers and caches",
                value: self.services.config.memory.budget as u64,
            },
            Gauge {
                name: "odradek_request_memory_bytes",
                help: "Bytes of requests and responses in memory",
                value: both.iter().map(|it| it.used_bytes() as u64).sum(),
            },
            Gauge {
                name: "odradek_requests_waiting_for_memory",
                help: "Requests that wait in their sockets until there is memory for them",
                value: budgets.map(|it| it.waiting() as u64).sum(),
            },
        ]
    }

    /// The Produce requests that wait for memory, and the number of those that have got it.
    pub(crate) fn produce_queue(&self) -> QueueSample {
        let budget = &self.clients.budgets.produce;
        QueueSample {
            waiting: budget.waiting() as u64,
            served: budget.served(),
        }
    }

    /// The same for each other budget that has waiters. `served` changes only if all of them move.
    pub(crate) fn other_queues(self: Arc<Self>) -> impl FnMut() -> QueueSample + Send {
        let mut previous = [0; 5];
        let mut served = 0;
        move || {
            let clients = &self.clients.budgets;
            let brokers = &self.brokers.budgets;
            let budgets = [
                &clients.requests,
                &clients.responses,
                &brokers.produce,
                &brokers.requests,
                &brokers.responses,
            ];
            let before = std::mem::replace(&mut previous, budgets.map(|it| it.served()));
            let stuck = budgets
                .iter()
                .zip(before)
                .filter(|(it, before)| it.served() == *before);
            let waiting = stuck.map(|(it, _)| it.waiting() as u64).sum();
            served += u64::from(waiting == 0);
            QueueSample { waiting, served }
        }
    }

    /// Frees unused buffers, until the broker stops.
    pub(crate) async fn trim_memory(&self) {
        tokio::select! {
            biased; // First of all, stop.
            () = self.stopping.cancelled() => {}
            () = self.clients.pool.trim() => {}
        }
    }
}
