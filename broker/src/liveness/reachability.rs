//! Finds the leaders that this broker cannot connect to, although the controller hears them.
//!
//! After a failed fetch, the leader is probed until it answers, also when it no longer leads. So
//! its partitions return only after the fault has ended. A broker that has restarted is probed in
//! the same way, before its partitions return.
//!
//! Overloaded network threads fail probes too, on either side. So this runs on those threads, and
//! measures their delay.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use odradek_metadata::MetadataImage;
use odradek_protocol::{BrokerId, messages::peer_hello::PROBE};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    metadata::MetadataHandle,
    peer::{dial::Dialler, directory},
    replica::Replicas,
};

/// The pause between two probes of a leader, and between two measurements of the delay.
const INTERVAL: Duration = Duration::from_secs(1);

/// A leader is reported after this many failed probes in a row.
const FAILURES_TO_REPORT: u32 = 2;

/// The network threads are overloaded if a task starts later than this.
const DELAY_MAX: Duration = Duration::from_millis(250);

/// After an overload, the probes of other brokers get this time to succeed.
const RECOVERY: Duration = Duration::from_secs(5);

/// The findings of one broker, for its heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Report {
    pub(super) unreachable: Vec<BrokerId>,
    /// False if load may be the reason for failed connections from and to this broker.
    pub(super) is_responsive: bool,
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Reachability {
    metadata: MetadataHandle,
    replicas: Arc<Replicas>,
    /// The failed probes in a row, by broker and broker epoch.
    failures: Mutex<BTreeMap<(BrokerId, u64), u32>>,
    /// The epoch in which each broker has answered a probe, or needed none.
    reached: Mutex<BTreeMap<BrokerId, u64>>,
    load: Load,
}

/// The time in which the runtime counts as responsive, unless it is measured again.
#[derive(Debug, Default)]
struct Load(Mutex<Option<std::ops::Range<Instant>>>);

impl Load {
    fn is_responsive(&self) -> bool {
        self.0
            .lock()
            .as_ref()
            .is_some_and(|time| time.contains(&Instant::now()))
    }

    async fn measure(&self) {
        let mut from = Instant::now();
        loop {
            let due = Instant::now() + INTERVAL;
            *self.0.lock() = Some(from..due + DELAY_MAX);
            sleep_until(due).await;
            if DELAY_MAX < due.elapsed() {
                from = Instant::now() + RECOVERY;
            }
        }
    }
}

impl Reachability {
    pub(super) fn new(metadata: MetadataHandle, replicas: Arc<Replicas>) -> Self {
        Self {
            metadata,
            replicas,
            failures: Mutex::default(),
            reached: Mutex::default(),
            load: Load::default(),
        }
    }

    pub(super) fn report(&self) -> Report {
        let image = self.metadata.image();
        let failures = self.failures.lock();
        let lasting = failures.iter().filter(|((id, epoch), count)| {
            FAILURES_TO_REPORT <= **count
                && image
                    .brokers
                    .get(id)
                    .is_some_and(|it| it.broker_epoch == *epoch)
        });
        Report {
            unreachable: lasting.map(|((id, _), _)| *id).collect(),
            is_responsive: self.load.is_responsive(),
        }
    }

    /// Runs on the network threads until it is dropped. Brokers fetch from each other's `listener`.
    pub(crate) async fn run(self: Arc<Self>, dialler: Dialler, listener: String) {
        let dialler = dialler.patient();
        let probing = async {
            loop {
                sleep(INTERVAL).await;
                self.probe(&dialler, &listener).await;
            }
        };
        tokio::join!(self.load.measure(), probing);
    }

    /// The preferred leaders of this broker's partitions that it has not reached since their start.
    /// Such a broker may have a new address that DNS does not know yet, and must not lead then.
    fn untried(&self, image: &MetadataImage, me: BrokerId) -> BTreeSet<BrokerId> {
        let mut reached = self.reached.lock();
        let new = image.brokers.values().filter(|it| {
            it.id != me && it.is_active() && reached.get(&it.id) != Some(&it.broker_epoch)
        });
        let new: Vec<_> = new.collect();
        if new.is_empty() {
            return BTreeSet::new();
        }
        let partitions = image.topics.iter().flat_map(|it| &it.partitions);
        let own = partitions.filter(|it| it.replicas.contains(&me));
        let preferred: BTreeSet<_> = own.filter_map(|it| it.replicas.first().copied()).collect();
        let (due, unneeded): (Vec<_>, Vec<_>) =
            new.into_iter().partition(|it| preferred.contains(&it.id));
        reached.extend(unneeded.iter().map(|it| (it.id, it.broker_epoch)));
        due.iter().map(|it| it.id).collect()
    }

    async fn probe(&self, dialler: &Dialler, listener: &str) {
        let image = &self.metadata.image();
        let leaders = &self.replicas.lost_leaders;
        let lost = leaders.lost().into_iter().map(|(id, _)| id);
        let due: BTreeSet<_> = lost
            .chain(self.untried(image, dialler.me.node_id))
            .collect();
        let probes = due.into_iter().map(|id| async move {
            let broker = image.brokers.get(&id).filter(|it| it.is_active())?;
            let address = directory::address_of(broker, listener)?;
            let Err(error) = dialler.dial(Some(id), &address, PROBE, INTERVAL).await else {
                leaders.find(id, Instant::now());
                self.reached.lock().insert(id, broker.broker_epoch);
                return None;
            };
            let key = (id, broker.broker_epoch);
            let count = self
                .failures
                .lock()
                .get(&key)
                .map_or(1, |it| it.saturating_add(1));
            if count == FAILURES_TO_REPORT {
                tracing::warn!(broker = %id, %error, "cannot reach a broker that is not fenced");
            }
            Some((key, count))
        });
        let failed = join_all(probes).await;
        *self.failures.lock() = failed.into_iter().flatten().collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_runtime_is_unresponsive_during_a_stall_and_for_a_while_after_it() {
        let load = Load::default();
        let mut measuring = std::pin::pin!(load.measure());
        let _ = tokio::time::timeout(RECOVERY, &mut measuring).await;
        assert!(load.is_responsive());
        sleep(2 * INTERVAL).await;
        for _ in 0..2 {
            assert!(!load.is_responsive());
            let _ = tokio::time::timeout(RECOVERY * 2 / 3, &mut measuring).await;
        }
        assert!(load.is_responsive());
    }
}
