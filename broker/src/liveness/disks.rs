//! Collects the brokers' reports about their [disks](crate::replica::slow_disk), and replaces the
//! leaders on slow ones.
//!
//! A voter gets its metadata through its own disk, so it may learn late or never that it has lost a
//! leader, or left an ISR. The response to its heartbeat names the metadata that it must have to
//! serve clients.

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
    reliefs: Mutex<BTreeMap<BrokerId, Relief>>,
    slow_reported: Notify,
}

/// The duties that a slow broker has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Relief {
    /// The number of its leaders and ISR memberships.
    duties: usize,
    /// The index of the metadata in which that number has last fallen.
    index: u64,
}

impl Relief {
    fn after(last: Option<Self>, duties: usize, index: u64) -> Self {
        let kept = last.filter(|it| it.duties <= duties);
        let index = kept.map_or(index, |it| it.index);
        Self { duties, index }
    }
}

/// The controller's part of the response to a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DiskNews {
    /// The reports of the other brokers.
    pub(crate) reports: Vec<(BrokerId, DiskReport)>,
    /// The index of the metadata in which the broker has last lost a duty for its slow disk, or 0.
    pub(crate) relieved_at: u64,
}

impl Disks {
    pub(super) fn new(metadata: MetadataHandle, session_timeout: Duration) -> Self {
        Self {
            metadata,
            session_timeout,
            reports: Mutex::default(),
            reliefs: Mutex::default(),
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
        let relieved_at = self.reliefs.lock().get(&broker).map(|it| it.index);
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
                Ok(0) => reviewed = state,
                Ok(partitions) => {
                    let brokers = BrokerId::list_to_wire(&Vec::from_iter(slow.iter().copied()));
                    tracing::warn!(?brokers, partitions, "replaced the leaders on a slow disk");
                }
                Err(error) => tracing::debug!(%error, "could not replace slow leaders"),
            }
            self.note_reliefs(&slow);
        }
    }

    fn note_reliefs(&self, slow: &BTreeSet<BrokerId>) {
        let image = self.metadata.image();
        let last = self.reliefs.lock().clone();
        let relief = |id: &BrokerId| {
            let partitions = image.topics.iter().flat_map(|it| &it.partitions);
            let duties = partitions
                .map(|it| usize::from(it.leader == Some(*id)) + usize::from(it.isr.contains(id)));
            (
                *id,
                Relief::after(last.get(id).copied(), duties.sum(), image.applied_index),
            )
        };
        let reliefs = slow.iter().map(relief).collect();
        *self.reliefs.lock() = reliefs;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_broker_needs_the_metadata_in_which_it_has_last_lost_a_duty() {
        let mut relief = None;
        for (duties, index, needed) in [(5, 10, 10), (5, 11, 10), (6, 12, 10), (5, 13, 13)] {
            relief = Some(Relief::after(relief, duties, index));
            assert_eq!(relief.map(|it| it.index), Some(needed));
        }
    }
}
