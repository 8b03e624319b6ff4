//! Client quotas: how much each client has used, and how long it has to wait.
//!
//! The limits are metadata. A request of a client with a quota gets a [`Meter`], which takes the
//! request's cost from a token bucket ([`buckets`]). If the bucket is overdrawn, the meter mutes
//! the connection ([`mute`]). `api/throttle.rs` decides what a request costs.
//!
//! **Invariant:** while no quota is set, this module reads no clock and allocates nothing.

mod buckets;
mod mute;

use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
    net::IpAddr,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use odradek_config::QuotaWindows;
use odradek_protocol::quota::QuotaKind;
use parking_lot::Mutex;
use prometheus_client::{
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use tokio::time::{Instant, sleep};

use crate::{machine::random::Random, metadata::Images, telemetry::log_limiter::LogLimiter};
use buckets::{Allowance, Buckets};
pub(crate) use mute::Mute;

/// The use of all quotas on this broker.
#[derive(Debug)]
pub(crate) struct Quotas {
    images: Images,
    windows: QuotaWindows,
    buckets: Mutex<Buckets>,
    hasher: DefaultHasher,
    throttled: Family<Labels, Counter>,
    throttle_seconds: Family<Labels, Counter<f64, AtomicU64>>,
    /// Limits the log lines about throttled clients. The metrics do not name clients.
    complaints: LogLimiter,
}

type Labels = [(&'static str, &'static str); 1];

/// The quotas that apply to one request.
#[derive(Debug)]
pub(crate) struct Meter {
    quotas: Arc<Quotas>,
    allowances: Vec<Allowance>,
    mute: Arc<Mute>,
    user: String,
    client_id: String,
}

impl Quotas {
    /// Enforces the quotas in `images`, and adds its metrics to `registry`.
    pub(crate) fn new(
        images: Images,
        windows: QuotaWindows,
        random: &Random,
        registry: &mut Registry,
    ) -> Arc<Self> {
        let quotas = Self {
            images,
            windows,
            buckets: Mutex::new(Buckets::new(Instant::now())),
            hasher: random.hasher(),
            throttled: Family::default(),
            throttle_seconds: Family::default(),
            complaints: LogLimiter::default(),
        };
        registry.register(
            "odradek_quota_throttled",
            "Requests and new connections that exceeded a quota",
            quotas.throttled.clone(),
        );
        registry.register(
            "odradek_quota_throttle_seconds",
            "Time that clients had to wait because of a quota",
            quotas.throttle_seconds.clone(),
        );
        Arc::new(quotas)
    }

    /// The meter for a request on the connection of `mute`; `None` if the client has no quota.
    pub(crate) fn meter(
        self: &Arc<Self>,
        user: &str,
        client_id: &str,
        mute: &Arc<Mute>,
    ) -> Option<Arc<Meter>> {
        let image = self.images.borrow();
        if image.quotas.is_empty() {
            return None;
        }
        let quotas = image.quotas.of_client(user, client_id);
        drop(image);
        if quotas.is_empty() {
            return None;
        }
        let allowances = quotas.into_iter().map(|(kind, quota)| {
            let family = Some(user);
            let user = quota.is_per_user.then_some(user);
            let client_id = quota.is_per_client_id.then_some(client_id);
            self.allowance(kind, (user, client_id), family, quota.limit)
        });
        Some(Arc::new(Meter {
            quotas: Arc::clone(self),
            allowances: allowances.collect(),
            mute: Arc::clone(mute),
            user: user.to_owned(),
            client_id: client_id.to_owned(),
        }))
    }

    /// Delays a new connection until its address is within its quota, for one window at most.
    /// Returns false if that is not enough, and the connection has to be closed (KIP-612).
    ///
    /// Cancellation safe.
    pub(crate) async fn admit_connection(&self, address: IpAddr) -> bool {
        let Some(limit) = self.images.borrow().quotas.of_address(address) else {
            return true;
        };
        let allowance = self.allowance(QuotaKind::ConnectionCreation, address, None, limit);
        let needed = self.take(&allowance, 1.0);
        if needed.is_zero() {
            return true;
        }
        let wait = needed.min(self.windows.window);
        if wait < needed {
            self.take(&allowance, -1.0);
        }
        self.report(allowance.kind, wait, &address);
        sleep(wait).await;
        wait == needed
    }

    /// Delays a new connection until the whole broker is within `rate`. Cancellation safe.
    pub(crate) async fn delay_connection(&self, rate: f64) {
        const OWNER: &str = "max.connection.creation.rate";
        let allowance = self.allowance(QuotaKind::ConnectionCreation, OWNER, Some(OWNER), rate);
        let needed = self.take(&allowance, 1.0);
        if !needed.is_zero() {
            // A rate that was just lowered can leave a large debt.
            let wait = needed.min(self.windows.window);
            self.report(allowance.kind, wait, &format_args!("all clients ({OWNER})"));
            sleep(wait).await;
        }
    }

    fn allowance(
        &self,
        kind: QuotaKind,
        owner: impl Hash,
        family: Option<&str>,
        rate: f64,
    ) -> Allowance {
        let burst = match kind {
            QuotaKind::ControllerMutation => self.windows.mutation_burst,
            _ => self.windows.burst,
        };
        Allowance {
            kind,
            owner: self.hash(owner),
            family: self.hash(family),
            rate,
            burst: rate * burst.as_secs_f64(),
        }
    }

    fn hash(&self, name: impl Hash) -> u64 {
        let mut hasher = self.hasher.clone();
        name.hash(&mut hasher);
        hasher.finish()
    }

    fn take(&self, allowance: &Allowance, units: f64) -> Duration {
        self.buckets.lock().take(allowance, units, Instant::now())
    }

    fn report(&self, kind: QuotaKind, wait: Duration, client: &dyn fmt::Debug) {
        let labels = [("quota", kind.key())];
        self.throttled.get_or_create(&labels).inc();
        let seconds = wait.as_secs_f64();
        self.throttle_seconds.get_or_create(&labels).inc_by(seconds);
        if let Some(left_out) = self.complaints.permit() {
            let client = format!("{client:?}");
            tracing::warn!(
                quota = kind.key(),
                ?wait,
                "throttled {client:.512}{left_out}"
            );
        }
    }
}

impl Meter {
    /// The units that the client may use at once; `None` if it has no quota of this kind.
    pub(crate) fn burst(&self, kind: QuotaKind) -> Option<f64> {
        self.allowance(kind).map(|allowance| allowance.burst)
    }

    /// Counts `units` against a quota, without muting. Negative units are given back.
    pub(crate) fn charge(&self, kind: QuotaKind, units: f64) {
        if let Some(allowance) = self.allowance(kind) {
            self.quotas.take(allowance, units);
        }
    }

    /// Whether the client has used more than its quota allows.
    pub(crate) fn is_exceeded(&self, kind: QuotaKind) -> bool {
        !self.wait(kind).is_zero()
    }

    /// Whether the client would still be above its quota after the longest wait.
    pub(crate) fn is_far_exceeded(&self, kind: QuotaKind) -> bool {
        mute::WAIT_MAX < self.wait(kind)
    }

    /// Mutes the connection if the quota is exceeded, and returns for how long.
    pub(crate) fn enforce(&self, kind: QuotaKind) -> Duration {
        let wait = self.throttle(kind);
        if !wait.is_zero() {
            self.mute.extend(wait);
        }
        wait
    }

    /// Returns and reports how long the client must wait. The caller makes it wait.
    pub(crate) fn throttle(&self, kind: QuotaKind) -> Duration {
        let wait = self.wait(kind).min(match kind {
            // One slow request must not get a consumer removed from its group (KIP-124).
            QuotaKind::Request => self.quotas.windows.window,
            _ => mute::WAIT_MAX,
        });
        if !wait.is_zero() {
            let user = &self.user;
            let id = &self.client_id;
            self.quotas
                .report(kind, wait, &format_args!("user {user:?}, client id {id:?}"));
        }
        wait
    }

    /// See [`Mute::throttle_time_ms`].
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        self.mute.throttle_time_ms()
    }

    fn wait(&self, kind: QuotaKind) -> Duration {
        let allowance = self.allowance(kind);
        allowance.map_or(Duration::ZERO, |it| self.quotas.take(it, 0.0))
    }

    fn allowance(&self, kind: QuotaKind) -> Option<&Allowance> {
        self.allowances.iter().find(|it| it.kind == kind)
    }
}
