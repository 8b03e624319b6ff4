//! The network layer: admits connections, reads requests, and writes responses.
//!
//! In the order bytes flow:
//!
//! - [`listener`]: binds, accepts, limits.
//! - [`gate`]: the TLS handshake and the client's certificate.
//! - [`connection`]: one socket, one task: the loop that ties the rest together.
//! - [`frame_reader`]: bytes to frames.
//! - [`pipeline`]: the in-flight requests of one connection, and the order of their responses.
//! - [`response_writer`]: writes responses and file ranges to the socket.
//! - [`transport`]: the socket itself, encrypted or not.
//! - `in_memory`: a connection without a socket, for simulations.
//!
//! Their limits:
//!
//! - [`memory_budget`], [`buffer_pool`]: bytes in memory.
//! - [`pace`]: how slow a peer may be.
//!
//! **Invariant:** nothing here blocks a runtime thread on a disk, and no peer, however slow or
//! hostile, makes the broker hold more memory than [`memory_budget`] says.

mod buffer_pool;
mod connection;
mod frame_reader;
pub(crate) mod gate;
#[cfg(feature = "simulation")]
pub(crate) mod in_memory;
pub(crate) mod listener;
mod memory_budget;
mod pace;
mod pipeline;
mod response_writer;
mod transport;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use crate::{
    api::context::Services,
    config,
    disk::pool::DiskPool,
    error_chain::ErrorChain,
    gauge::Gauge,
    newcomers::Newcomers,
    telemetry::{log_limiter::LogLimiter, metrics::Refusal},
};
use buffer_pool::BufferPool;
use gate::NotAdmitted;
use memory_budget::MemoryBudget;

/// The most connections that are in their TLS handshake or their login, over all listeners.
const NEWCOMERS_MAX: usize = 1000;

/// The time limit for the TLS handshake and the login together.
const NEWCOMER_TIME_MAX: Duration = Duration::from_secs(30);

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Network {
    services: Arc<Services>,
    resources: Resources,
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
}

/// The resources for reading requests and sending responses.
#[derive(Debug)]
struct Resources {
    budget: Arc<MemoryBudget>,
    pool: Arc<BufferPool>,
    /// Reads the file ranges that may not be in the page cache.
    disk: Arc<DiskPool>,
    /// `socket.request.max.bytes`.
    request_bytes_max: usize,
    /// `socket.stall.timeout.ms`.
    stall_timeout: Duration,
}

impl Network {
    /// The shared parts of all connections, which end when `stopping` is cancelled.
    pub(crate) fn new(
        config: &config::Network,
        services: Arc<Services>,
        stopping: CancellationToken,
    ) -> Arc<Self> {
        let resources = Resources {
            budget: MemoryBudget::new(config.request_bytes_budget.unwrap_or(usize::MAX)),
            pool: BufferPool::new(),
            disk: Arc::clone(&services.disk),
            request_bytes_max: config.request_bytes_max,
            stall_timeout: config.stall_timeout,
        };
        Arc::new(Self {
            services,
            resources,
            idle_timeout: config.idle_timeout,
            stopping,
            newcomer_request_bytes_max: config.newcomer_request_bytes_max,
            newcomers: Newcomers::new(NEWCOMERS_MAX, NEWCOMER_TIME_MAX),
            complaints: LogLimiter::default(),
        })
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
        let (services, config) = (&self.services, self.services.replicas.live_config().now());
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

    /// Counts and logs a refused client.
    fn not_admitted(&self, error: &NotAdmitted, peer: SocketAddr, listener: &str) {
        if error.is_peer_gone() {
            tracing::debug!(%peer, listener, "the client left during the TLS handshake");
            return;
        }
        self.services.metrics.authentication_failed(listener);
        if let Some(left_out) = self.complaints.permit() {
            let error = ErrorChain(error);
            tracing::warn!(%peer, listener, "refused a client: {error}{left_out}");
        }
    }

    /// The values for `/metrics`.
    pub(crate) fn gauges(&self) -> [Gauge; 1] {
        [Gauge {
            name: "odradek_request_memory_bytes",
            help: "Bytes of requests and responses in memory",
            value: self.resources.budget.used_bytes() as u64,
        }]
    }

    /// Frees unused buffers, until the broker stops.
    pub(crate) async fn trim_memory(&self) {
        tokio::select! {
            biased; // First of all, stop.
            () = self.stopping.cancelled() => {}
            () = self.resources.pool.trim() => {}
        }
    }
}
