//! The state that the fetch tasks of one mirror share on this broker: the client for the source
//! cluster, the rate limit, and a [`PartitionCopy`] for each mirror partition that this broker
//! leads.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use odradek_config::Config;
use odradek_connection::budget::ResponseBudget;
use odradek_metadata::MetadataImage;
use odradek_protocol::ErrorCode;
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use uuid::Uuid;

use super::{
    problem::{CopyError, Problem},
    session::SourcePartition,
    state::CopyState,
    throttle::Throttle,
};
use crate::{
    disk::DiskPool,
    metadata::MetadataHandle,
    mirror::source::{FetchLink, Source},
    replica::{Partition, Replicas},
};

/// A task that waits for the rate limit notices a new rate after this time.
const THROTTLE_STEP: Duration = Duration::from_millis(250);

/// Our topic id, and the partition's number.
pub(super) type Key = (Uuid, i32);

/// The parts of the broker that all mirrors use.
#[derive(Debug)]
pub(super) struct Local {
    pub(super) config: Arc<Config>,
    pub(super) metadata: MetadataHandle,
    pub(super) replicas: Arc<Replicas>,
    pub(super) disk: Arc<DiskPool>,
    /// Lets only one partition at a time run [`super::second_read`], which keeps its keys in
    /// memory.
    pub(super) second_read: tokio::sync::Mutex<()>,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) local: Arc<Local>,
    pub(super) source: Arc<Source>,
    /// The memory for responses, which the replica fetchers use too.
    pub(super) budget: Arc<ResponseBudget>,
    pub(super) copies: RwLock<BTreeMap<Key, Arc<PartitionCopy>>>,
    pub(super) throttle: Mutex<Throttle>,
    /// Notified when the source may have other leaders.
    pub(super) reroute: Notify,
    /// Notified when a partition may have something to report to the controller.
    pub(super) report: Notify,
}

/// A partition that this broker leads and copies.
#[derive(Debug)]
pub(super) struct PartitionCopy {
    pub(super) key: Key,
    pub(super) name: SourcePartition,
    pub(super) partition: Arc<Partition>,
    pub(super) state: Mutex<CopyState>,
    /// The source's leader, and its epoch.
    pub(super) leader: Mutex<Option<(i32, i32)>>,
    /// Held while a follow-up for this partition is queued or running. Fetches omit it meanwhile.
    pub(super) follow_up_lock: Arc<tokio::sync::Mutex<()>>,
}

impl PartitionCopy {
    pub(super) fn new(name: SourcePartition, partition: Arc<Partition>) -> Self {
        Self {
            key: (partition.identity().topic_id, name.index),
            name,
            partition,
            state: Mutex::default(),
            leader: Mutex::default(),
            follow_up_lock: Arc::default(),
        }
    }
}

/// Whether the metadata says that the partition needs no (further) second read of the source.
pub(super) fn is_verified(image: &MetadataImage, partition: &Partition) -> bool {
    let record = image
        .mirrors
        .partition(partition.identity().topic_id, partition.index());
    let is_read = !partition.config().cleanup_compact || record.is_some_and(|it| it.is_verified);
    is_read && record.is_none_or(|it| !it.has_new_gap)
}

/// Whether the partition is in its initial sync: it is known never to have caught up.
pub(super) fn is_first_copy(image: &MetadataImage, (topic_id, index): Key) -> bool {
    let record = image.mirrors.partition(topic_id, index);
    record.is_none_or(|it| !it.is_complete)
}

/// The offset at which the partition had caught up without having any record, if it has.
pub(super) fn empty_at(image: &MetadataImage, (topic_id, index): Key) -> Option<i64> {
    Some(image.mirrors.partition(topic_id, index)?.empty_at).filter(|it| 0 <= *it)
}

impl Context {
    pub(super) fn new(
        local: &Arc<Local>,
        source: Arc<Source>,
        budget: &Arc<ResponseBudget>,
    ) -> Arc<Self> {
        Arc::new(Self {
            local: Arc::clone(local),
            source,
            budget: Arc::clone(budget),
            copies: RwLock::default(),
            throttle: Mutex::default(),
            reroute: Notify::new(),
            report: Notify::new(),
        })
    }

    /// Replaces the copies. A copy of the same partition in the same log keeps its state.
    pub(super) fn assign(&self, wanted: Vec<PartitionCopy>) {
        let mut copies = self.copies.write();
        let mut before = std::mem::take(&mut *copies);
        for new in wanted {
            let old = before.remove(&new.key);
            let old =
                old.filter(|it| Arc::ptr_eq(&it.partition, &new.partition) && it.name == new.name);
            if old.is_none() {
                self.reroute.notify_one();
            }
            copies.insert(new.key, old.unwrap_or_else(|| Arc::new(new)));
        }
    }

    /// Returns `open` if it still works, or else a new connection for fetches from `broker`.
    pub(super) async fn reconnect(
        &self,
        broker: i32,
        open: Option<FetchLink>,
    ) -> Result<FetchLink, Problem> {
        let opened = self.source.connect_for_fetches(broker, open, &self.budget);
        opened.await.map_err(Problem::of_source)
    }

    pub(super) fn copies(&self) -> Vec<Arc<PartitionCopy>> {
        self.copies.read().values().cloned().collect()
    }

    /// Backs off or stops a partition, and wakes the router or the reporter if the error needs
    /// them.
    pub(super) fn record_error(&self, copy: &PartitionCopy, error: impl Into<CopyError>) {
        let error = error.into();
        let partition = copy.partition.identity();
        match &error {
            CopyError::Fail(cause) => {
                tracing::warn!(%partition, "the mirror stops copying: {cause}");
            }
            CopyError::Retry(cause) => tracing::debug!(%partition, "the mirror waits: {cause}"),
        }
        copy.state
            .lock()
            .record_error(error.clone(), Instant::now());
        if matches!(
            error,
            CopyError::Retry(Problem::Refused(ErrorCode::NotLeaderOrFollower))
        ) {
            self.source.suspect_misrouting();
        }
        match error {
            CopyError::Fail(_) | CopyError::Retry(Problem::EpochTooLow) => self.report.notify_one(),
            CopyError::Retry(Problem::Source(_) | Problem::Refused(_)) => self.reroute.notify_one(),
            CopyError::Retry(_) => {}
        }
    }

    /// Waits until the rate limit allows a fetch, and returns its `max_bytes`. Cancellation safe.
    pub(super) async fn wait_for_throttle(&self) -> i32 {
        loop {
            let pause = self.throttle.lock().pause(Instant::now());
            if pause.is_zero() {
                break;
            }
            sleep(pause.min(THROTTLE_STEP)).await;
        }
        // An eighth is left for the fields around the records.
        let share = self.budget.share() / 8 * 7;
        let allowed = self.throttle.lock().response_bytes_max();
        i32::try_from(share.min(allowed).max(1)).unwrap_or(i32::MAX)
    }
}
