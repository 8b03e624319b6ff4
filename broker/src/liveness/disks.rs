//! Collects the brokers' reports about their [disks](crate::replica::slow_disk), and replaces the
//! leaders on slow ones.
//!
//! A voter gets its metadata through its own disk, so it may learn of these elections late, or
//! never. The response to its heartbeat tells it which metadata it must have to serve clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use odradek_protocol::{BrokerId, messages::broker_heartbeat::BrokerDisk};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use crate::{metadata::MetadataHandle, replica::slow_disk::DiskReport};

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Disks {
    metadata: MetadataHandle,
    session_timeout: Duration,
    /// The last report of each broker, with the time of its arrival.
    reports: Mutex<BTreeMap<BrokerId, (DiskReport, Instant)>>,
    /// For each slow broker, the index of the last change that has replaced leaders.
    relieved_at: Mutex<BTreeMap<BrokerId, u64>>,
    slow_reported: Notify,
}

/// The controller's part of the response to a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DiskNews {
    /// The reports of the other brokers.
    pub(crate) reports: Vec<(BrokerId, DiskReport)>,
    /// The index of the metadata in which the broker has lost leaders for its slow disk, or 0.
    pub(crate) relieved_at: u64,
}

impl Disks {
    pub(super) fn new(metadata: MetadataHandle, session_timeout: Duration) -> Self {
        Self {
            metadata,
            session_timeout,
            reports: Mutex::default(),
            relieved_at: Mutex::default(),
            slow_reported: Notify::new(),
        }
    }

    /// Notes the report of `broker`, and returns the news for it.
    pub(super) fn exchange(&self, broker: BrokerId, report: DiskReport) -> DiskNews {
        let mut reports = self.reports.lock();
        reports.retain(|_, (_, at)| at.elapsed() < self.session_timeout);
        reports.insert(broker, (report, Instant::now()));
        if report.is_slow {
            self.slow_reported.notify_one();
        }
        let others = reports.iter().filter(|(id, _)| **id != broker);
        let relieved_at = self.relieved_at.lock().get(&broker).copied();
        DiskNews {
            reports: others.map(|(id, it)| (*id, it.0)).collect(),
            relieved_at: relieved_at.filter(|_| report.is_slow).unwrap_or(0),
        }
    }

    /// The brokers that report a slow disk.
    pub(super) fn slow(&self) -> BTreeSet<BrokerId> {
        let reports = self.reports.lock();
        let slow = reports
            .iter()
            .filter(|(_, (it, at))| it.is_slow && at.elapsed() < self.session_timeout);
        slow.map(|(id, _)| *id).collect()
    }

    /// Runs on the active controller until it is dropped.
    pub(super) async fn relieve_slow(&self) {
        let mut reviewed = None;
        loop {
            self.slow_reported.notified().await;
            let slow = self.slow();
            let state = Some((slow.clone(), self.metadata.image().applied_index));
            if state == reviewed {
                continue;
            }
            match self.metadata.replace_slow_leaders(slow.clone()).await {
                Ok((0, _)) => reviewed = state,
                Ok((partitions, index)) => {
                    let brokers = BrokerId::list_to_wire(&Vec::from_iter(slow.iter().copied()));
                    tracing::warn!(?brokers, partitions, "replaced the leaders on a slow disk");
                    *self.relieved_at.lock() = slow.into_iter().map(|id| (id, index)).collect();
                }
                Err(error) => tracing::debug!(%error, "could not replace slow leaders"),
            }
        }
    }
}

/// Encodes the report of `broker`.
pub(crate) fn to_wire((broker, report): (BrokerId, DiskReport)) -> BrokerDisk {
    let ms = |time: Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
    BrokerDisk {
        broker_id: broker.0,
        sync_ms: report.sync_time.map_or(-1, ms),
        is_slow: report.is_slow,
    }
}

pub(super) fn from_wire(sync_ms: i32, is_slow: bool) -> DiskReport {
    let sync_time = u64::try_from(sync_ms).ok().map(Duration::from_millis);
    DiskReport { sync_time, is_slow }
}
