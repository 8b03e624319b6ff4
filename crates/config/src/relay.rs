//! The keys of replication through a bucket: `tier.relay.url` and `replication.bucket.*`.

use std::time::Duration;

use odradek_tier::settings::StoreSettings;

use crate::{
    problem::Problem,
    settings::Settings,
    surroundings::Surroundings,
    tier::{self, TierConfig},
};

/// The times are capped, so that a slow store cannot push a follower out of the ISR.
#[derive(Debug, Clone)]
pub struct RelayConfig {
    /// The store of `tier.relay.url`, or else that of `tier.url`.
    pub store: Option<StoreSettings>,
    /// `replication.bucket.interval.ms`, at most a twelfth of `replica.lag.time.max.ms`.
    pub interval: Duration,
    /// `replication.bucket.wait.ms`, at most a sixth of `replica.lag.time.max.ms`.
    pub wait: Duration,
    /// `replication.bucket.min.bytes`.
    pub bytes_min: u64,
    /// Whether `replication.bucket.backlog.ms` is not 0.
    pub watches_saturation: bool,
    /// Whether the store is that of `tier.url`.
    pub uses_backup_bucket: bool,
}

impl RelayConfig {
    /// How long records go directly after repeated failures.
    pub fn pause(&self) -> Duration {
        30 * self.wait
    }

    pub(super) fn read(
        settings: &Settings,
        surroundings: &Surroundings,
        tier: &TierConfig,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let key = |name: &str| settings.text(name).map(str::to_owned);
        let variable = |name: &str| surroundings.variable(name).map(str::to_owned);
        let own = StoreSettings::read_relay(&key, &variable).unwrap_or_else(|error| {
            // The two stores share most keys, and a mistake in one of these is reported once.
            let problem = tier::problem(settings, error);
            if problems.iter().all(|it| it.place != problem.place) {
                problems.push(problem);
            }
            None
        });
        // A test restore must neither write nor delete below the prefix of the original cluster.
        let is_rehearsal = tier.restore.as_ref().is_some_and(|it| it.is_rehearsal);
        let lag_max = settings.milliseconds("replica.lag.time.max.ms");
        let interval = settings.milliseconds("replication.bucket.interval.ms");
        let wait = settings.milliseconds("replication.bucket.wait.ms");
        Self {
            uses_backup_bucket: own.is_none() && tier.store.is_some() && !is_rehearsal,
            store: own.or_else(|| tier.store.clone().filter(|_| !is_rehearsal)),
            interval: interval.min(lag_max / 12),
            wait: wait.min(lag_max / 6),
            watches_saturation: !settings
                .milliseconds("replication.bucket.backlog.ms")
                .is_zero(),
            bytes_min: settings.number("replication.bucket.min.bytes"),
        }
    }
}
