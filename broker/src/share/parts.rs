//! The parts of the broker that all share partitions use, and the settings of their groups.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use odradek_config::{
    Config,
    group::{GroupConfig, QueueConfig},
};
use odradek_coordinator::share_partition::rules::{Now, Rules};

use super::pauses::Pauses;
use crate::{
    coordinator::share_state::ShareStates,
    disk::DiskPool,
    metadata::MetadataHandle,
    peer::brokers::BrokerConnections,
    replica::Replicas,
    telemetry::{log_limiter::KeyedLogLimiter, metrics::Metrics},
    tier::Tier,
};

/// A pause must not wait behind the write of a dead letter, so each has its own connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    /// The commit of a relayed topic would delay the letters to other topics.
    DeadLetters {
        is_relayed: bool,
    },
    Pauses,
}

/// A poison record that hangs its worker holds its last lock at most so many times longer.
const LAST_LOCK_FACTOR_MAX: usize = 3;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) metadata: MetadataHandle,
    pub(super) replicas: Arc<Replicas>,
    pub(super) disk: Arc<DiskPool>,
    pub(super) states: Arc<ShareStates>,
    pub(super) tier: Arc<Tier>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) peers: BrokerConnections<Lane>,
    pub(super) pauses: Pauses,
    /// One permit for each batch of dead letters that is being built.
    pub(super) letter_builds: tokio::sync::Semaphore,
    /// Limits the log lines about each group.
    pub(super) warnings: KeyedLogLimiter,
    /// Whether the broker closes all connections, because it stops.
    pub(super) is_stopping: AtomicBool,
}

impl Parts {
    pub(super) fn now(&self) -> Now {
        let clock = self.replicas.clock();
        Now {
            wall_ms: clock.wall_ms(),
            monotonic_ms: clock.monotonic_ms(),
        }
    }

    /// The broker's configuration, with the changes at run time.
    pub(super) fn config(&self) -> Arc<Config> {
        self.replicas.live_config().now()
    }

    /// The current settings of a group.
    pub(super) fn settings(&self, group: &str) -> QueueConfig {
        GroupConfig::of(&self.config(), &self.metadata.image(), group).queue
    }

    /// The settings that the states of records need.
    pub(super) fn rules(&self, settings: &QueueConfig) -> Rules {
        Rules {
            lock_ms: millis(settings.lock_duration),
            locks_max: settings.record_locks_max as i64,
            deliveries_max: settings.delivery_count_limit,
            backoff_ms: millis(settings.retry_backoff),
            backoff_ms_max: millis(settings.retry_backoff_max),
            delay_ms: millis(settings.delivery_delay),
            last_lock_factor: self
                .metadata
                .image()
                .brokers
                .len()
                .clamp(1, LAST_LOCK_FACTOR_MAX) as i64,
            has_dead_letters: settings.dead_letter_topic.is_some(),
        }
    }
}

pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
