//! Finds the broker whose disk holds up the commits of the whole cluster.
//!
//! Each broker judges its own disk by a [`comparison`] with the others, and the heartbeats carry
//! the reports. The controller then replaces the leaders on a slow disk. Each leader removes such a
//! follower from its ISR, as far as `min.insync.replicas` allows, and takes it back after its
//! probation.

mod comparison;

use std::{sync::Arc, time::Duration};

use odradek_protocol::BrokerId;
use odradek_storage::log_dir;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};

pub(crate) use self::comparison::DiskReport;
use self::comparison::{Comparison, LATE};
use super::{log_dirs::Logs, partition::late_syncs::LateSync};
use crate::disk::{DiskPool, Work};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct SlowDisks {
    comparison: Mutex<Comparison>,
    probe_wanted: Notify,
    /// The other brokers whose disks are slow.
    others: watch::Sender<Vec<BrokerId>>,
}

impl SlowDisks {
    /// The report for the next heartbeat. The oldest unfinished write of this broker has `waited`
    /// so long, and the journal syncs since `journal_since`. `others` are the other brokers that
    /// serve.
    pub(super) fn report(
        &self,
        waited: Duration,
        journal_since: Option<Instant>,
        late: Option<LateSync>,
        others: &[BrokerId],
    ) -> DiskReport {
        let mut comparison = self.comparison.lock();
        if !others.is_empty() && (LATE <= waited || comparison.needs_probe()) {
            self.probe_wanted.notify_one();
        }
        let was_slow = comparison.found_slow_at().is_some();
        let report = comparison.judge(others, journal_since, late, Instant::now());
        if report.is_slow && !was_slow {
            tracing::warn!(
                sync_ms = report.sync_time.map(|it| it.as_millis() as u64),
                "the disk is much slower than those of the other brokers: this broker hands over \
                 its leaders, and leaves each ISR that can spare it"
            );
        } else if was_slow && !report.is_slow {
            tracing::info!("the disk is as fast as the others again: this broker rejoins its ISRs");
        }
        report
    }

    /// Notes the reports of other brokers.
    pub(crate) fn note(&self, reports: impl Iterator<Item = (BrokerId, DiskReport)>) {
        let mut comparison = self.comparison.lock();
        comparison.note(reports, Instant::now());
        if comparison.needs_probe() {
            self.probe_wanted.notify_one();
        }
        let slow = comparison.slow_brokers();
        self.others
            .send_if_modified(|known| std::mem::replace(known, slow) != *known);
    }

    /// Whether another broker has reported a slow disk.
    pub(super) fn has(&self, broker: BrokerId) -> bool {
        self.others.borrow().contains(&broker)
    }

    /// Notifies when the result of [`has`](Self::has) changes for any broker.
    pub(super) fn changes(&self) -> watch::Receiver<Vec<BrokerId>> {
        self.others.subscribe()
    }

    /// How long this broker's disk has counted as slow.
    pub(crate) fn slow_for(&self) -> Option<Duration> {
        let found_at = self.comparison.lock().found_slow_at();
        found_at.map(|it| it.elapsed())
    }

    /// Probes the disk while the comparison needs that. Runs until it is dropped.
    pub(super) async fn probe(&self, logs: &Logs, pool: &DiskPool) {
        loop {
            self.probe_wanted.notified().await;
            loop {
                let began = Instant::now();
                self.comparison.lock().probe_began(began);
                let dir = Arc::clone(&logs.dir);
                let probe = move || log_dir::probe(&**dir.disk(), dir.path());
                let has_synced = matches!(pool.submit_as(Work::Probe, probe).await, Ok(Ok(())));
                self.comparison
                    .lock()
                    .probe_ended(has_synced, Instant::now());
                sleep(LATE.saturating_sub(began.elapsed())).await;
                let mut comparison = self.comparison.lock();
                if !comparison.needs_probe() {
                    comparison.rest();
                    break;
                }
            }
        }
    }
}
