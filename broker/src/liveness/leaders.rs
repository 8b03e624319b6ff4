//! Moves leaders between living brokers: away from a broker that its followers cannot reach, and
//! back to the preferred replicas.
//!
//! **Invariant:** no leader returns to a broker that any other broker reports as unreachable.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_config::Liveness;
use odradek_metadata::decide::{elect_leaders::Restored, unreachable_leaders::Unreachable};
use odradek_protocol::BrokerId;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::{
    disks::Disks,
    probation::{Health, Probation},
    reachability::Report,
};
use crate::metadata::MetadataHandle;

/// The time between two looks at the reports.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// A report is outdated after this many heartbeat intervals.
const MISSED_HEARTBEATS_MAX: u32 = 4;

/// The shortest pause between two batches of preferred leaders.
const BATCH_PAUSE: Duration = Duration::from_millis(50);

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Leaders {
    metadata: MetadataHandle,
    config: Liveness,
    /// The last report of each broker, with the time of its arrival.
    reports: Mutex<BTreeMap<BrokerId, (Report, Instant)>>,
    probation: Mutex<Probation>,
    disks: Arc<Disks>,
}

impl Leaders {
    pub(super) fn new(metadata: MetadataHandle, config: Liveness, disks: Arc<Disks>) -> Self {
        Self {
            metadata,
            config,
            reports: Mutex::default(),
            probation: Mutex::default(),
            disks,
        }
    }

    pub(super) fn note(&self, broker: BrokerId, report: Report) {
        self.reports.lock().insert(broker, (report, Instant::now()));
    }

    /// Counts the failures of brokers. This runs on every voter, so a new controller knows them.
    /// May be cancelled.
    pub(super) async fn count_failures(&self) {
        let mut images = self.metadata.watch();
        while images.changed().await.is_ok() {
            self.review();
        }
    }

    /// Updates the probation, and returns the current reports.
    fn review(&self) -> Unreachable {
        let image = self.metadata.image();
        let mut unreachable = Unreachable::new();
        let mut reports = self.reports.lock();
        reports.retain(|id, (_, at)| {
            image.is_active(*id) && at.elapsed() < self.config.session_timeout
        });
        for (from, (report, _)) in &*reports {
            for to in report.unreachable.iter().filter(|id| image.is_active(**id)) {
                unreachable.entry(*to).or_default().insert(*from);
            }
        }
        let slow = self.disks.slow();
        let brokers = image.brokers.values().map(|it| {
            let health = if it.in_controlled_shutdown {
                Health::Stopping
            } else if it.fenced || unreachable.contains_key(&it.id) || slow.contains(&it.id) {
                Health::Failed
            } else {
                Health::Serving {
                    broker_epoch: it.broker_epoch,
                }
            };
            (it.id, health)
        });
        self.probation.lock().note(brokers, Instant::now());
        unreachable
    }

    fn is_responsive(&self, broker: BrokerId) -> bool {
        let lately = self.config.heartbeat_interval * MISSED_HEARTBEATS_MAX;
        let reports = self.reports.lock();
        reports
            .get(&broker)
            .is_some_and(|(report, at)| report.is_responsive && at.elapsed() < lately)
    }

    /// Runs on the active controller until it is dropped.
    pub(super) async fn replace_unreachable(&self) {
        loop {
            sleep(LOOK_INTERVAL).await;
            let unreachable = self.review();
            for &broker in unreachable.keys() {
                // Load on either side is no reason to move a leader.
                let mut proven = unreachable.clone();
                let from = proven.entry(broker).or_default();
                from.retain(|it| self.is_responsive(*it));
                if from.is_empty() || !self.is_responsive(broker) {
                    continue;
                }
                match self
                    .metadata
                    .replace_unreachable_leader(broker, proven)
                    .await
                {
                    Ok(0) => {}
                    Ok(partitions) => tracing::warn!(
                        %broker,
                        partitions,
                        "replaced a leader that its followers cannot reach"
                    ),
                    Err(error) => tracing::debug!(%error, "could not replace a leader"),
                }
            }
        }
    }

    /// Runs on the active controller until it is dropped. The next batch of leaders returns when
    /// the brokers have applied the last one, which `is_applied` tells for a metadata index.
    pub(super) async fn restore_preferred(&self, is_applied: impl Fn(u64) -> bool + Sync) {
        let (topics, interval) = match self.config.preferred_leaders_interval {
            Some(interval) => (Restored::All, interval),
            None => (Restored::Pinned, self.config.pinned_leaders_interval),
        };
        self.review();
        loop {
            sleep(interval).await;
            while let Some(index) = self.restore_batch(topics, interval).await {
                let applied = async {
                    sleep(BATCH_PAUSE).await;
                    while !is_applied(index) {
                        sleep(BATCH_PAUSE).await;
                    }
                };
                let _ = timeout(interval, applied).await;
            }
        }
    }

    /// Returns the index of the change, if more partitions may wait.
    async fn restore_batch(&self, topics: Restored, probation: Duration) -> Option<u64> {
        if topics == Restored::Pinned && !self.metadata.image().has_pinned_topics() {
            return None;
        }
        self.review();
        let candidates = self.probation.lock().passed(probation, Instant::now());
        let restored = self
            .metadata
            .restore_preferred_leaders(candidates, topics)
            .await;
        let (has_more, index) = restored
            .inspect_err(|error| tracing::debug!(%error, "could not restore preferred leaders"))
            .ok()?;
        has_more.then_some(index)
    }
}
