//! A share partition on its leader: the states of its records behind one lock, and the signals for
//! its fetches and its task.
//!
//! **Invariants:**
//! - A share partition lives within one leader epoch and one stored state. Once it has ended, it
//!   delivers nothing.
//! - Records change only in [`Queue::change`], which tells the task about its work.

use std::sync::Arc;

use odradek_coordinator::{
    share_partition::{
        Records,
        rules::{Now, Rules},
    },
    share_progress::Progress,
};
use odradek_protocol::LeaderEpoch;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, Notify, watch};

use super::{
    error::ShareError,
    given_up::GivenUpLog,
    parts::Parts,
    scan::{Scan, readable_end},
    waiters::Waiters,
};
use crate::{
    coordinator::share_state::operation::Key,
    replica::{Partition, PartitionError},
};

/// Records are delivered only this long after the coordinator has confirmed the state. So a leader
/// that is cut off, or whose state was reset, stops soon even if nobody acknowledges anything.
pub(super) const LEASE_MS: i64 = 6000;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Queue {
    pub(super) key: Key,
    pub(super) partition: Arc<Partition>,
    pub(super) epoch: LeaderEpoch,
    pub(super) parts: Arc<Parts>,
    pub(super) inner: Mutex<Inner>,
    pub(super) status: watch::Sender<Status>,
    pub(super) waiters: Arc<Waiters>,
    /// The last two scans: often one of new records, and one of returned records. Locked during a
    /// read, so that other fetches use its result.
    pub(super) scans: AsyncMutex<[Option<Arc<Scan>>; 2]>,
    pub(super) given_up: Mutex<GivenUpLog>,
    pub(super) has_changes: Notify,
    pub(super) has_dead_letters: Notify,
    pub(super) has_earlier_alarm: Notify,
}

/// The part of a share partition that its lock protects.
#[derive(Debug)]
pub(super) struct Inner {
    /// Meaningless until the first write is confirmed.
    pub(super) records: Records,
    pub(super) rules: Rules,
    pub(super) hides_aborted: bool,
    /// The settings are at least as new as this entry of the metadata.
    settings_index: u64,
    /// The number of the last write that has begun.
    pub(super) writes_begun: u64,
    /// The number of the last write that is needed.
    pub(super) writes_needed: u64,
    /// Whether a fetch may not deliver until the next confirmation.
    pub(super) has_blocked_fetch: bool,
    /// When the next tick is planned, on the monotonic clock.
    pub(super) alarm_ms: i64,
    pub(super) seats: usize,
}

/// The news from a share partition's task.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Status {
    /// The number of the last confirmed write.
    pub(super) written: u64,
    /// When that write was sent, on the monotonic clock.
    pub(super) written_ms: i64,
    pub(super) ended: Option<ShareError>,
}

impl Inner {
    /// Applies the current settings of the group.
    pub(super) fn configure(&mut self, parts: &Parts, group: &str) {
        let settings = parts.settings(group);
        let before = std::mem::replace(&mut self.rules, parts.rules(&settings));
        if self.rules != before {
            self.records.reschedule(&before, &self.rules);
        }
        self.hides_aborted = settings.read_committed;
    }
}

impl Queue {
    /// A share partition whose task must still be started.
    pub(super) fn new(key: Key, partition: Arc<Partition>, parts: &Arc<Parts>) -> Arc<Self> {
        let settings = parts.settings(&key.group);
        let rules = parts.rules(&settings);
        let inner = Inner {
            records: Records::new(&Progress::new(0, &[]), &rules),
            rules,
            hides_aborted: settings.read_committed,
            settings_index: 0,
            writes_begun: 0,
            writes_needed: 0,
            has_blocked_fetch: false,
            alarm_ms: i64::MIN,
            seats: 0,
        };
        Arc::new(Self {
            key,
            epoch: partition.leader_epoch(),
            partition,
            parts: Arc::clone(parts),
            inner: Mutex::new(inner),
            status: watch::Sender::default(),
            waiters: Arc::default(),
            scans: AsyncMutex::default(),
            given_up: Mutex::default(),
            has_changes: Notify::new(),
            has_dead_letters: Notify::new(),
            has_earlier_alarm: Notify::new(),
        })
    }

    /// Fails if the share partition has ended. Ends it if its leader epoch is over.
    pub(super) fn check(&self) -> Result<Status, ShareError> {
        if self.partition.leads_in() != Some(self.epoch) {
            self.end(PartitionError::NotLeader.into());
        }
        let status = *self.status.borrow();
        status.ended.map_or(Ok(status), Err)
    }

    /// The first reason counts.
    pub(super) fn end(&self, reason: ShareError) {
        self.status
            .send_modify(|it| it.ended = it.ended.or(Some(reason)));
        self.waiters.wake_all();
    }

    /// Changes records, with the current settings. Then wakes the loops that have new work.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Inner, Now) -> T) -> T {
        let mut inner = self.inner.lock();
        let now = self.parts.now();
        let index = self.parts.metadata.image().applied_index;
        if std::mem::replace(&mut inner.settings_index, index) != index {
            inner.configure(&self.parts, &self.key.group);
        }
        let result = change(&mut inner, now);
        if inner.records.has_changes() {
            self.need_write(&mut inner);
        }
        if inner.records.has_dead_letters() {
            self.has_dead_letters.notify_one();
        }
        if now.monotonic_ms.saturating_add(inner.records.idle_ms(now)) < inner.alarm_ms {
            inner.alarm_ms = i64::MIN;
            self.has_earlier_alarm.notify_one();
        }
        result
    }

    /// Returns the number of a write that has all changes so far.
    pub(super) fn need_write(&self, inner: &mut Inner) -> u64 {
        if inner.writes_needed == inner.writes_begun {
            inner.writes_needed += 1;
            self.has_changes.notify_one();
        }
        inner.writes_needed
    }

    /// Waits until that write is confirmed, or the share partition ends. Cancellation safe.
    pub(super) async fn written(&self, number: u64) -> Result<(), ShareError> {
        let mut news = self.status.subscribe();
        let status = news.wait_for(|it| number <= it.written || it.ended.is_some());
        let status = *status.await.expect("this queue has the sender");
        status
            .ended
            .filter(|_| status.written < number)
            .map_or(Ok(()), Err)
    }

    /// The first offset from `from` on at which a fetch may find records.
    pub(super) fn first_available(&self, inner: &Inner, from: i64, now: Now) -> Option<i64> {
        let first = inner.records.first_available(from, &inner.rules, now)?;
        (first < readable_end(&self.partition, inner.hides_aborted)).then_some(first)
    }

    /// See [`GivenUpLog::write`].
    pub(super) fn log_given_up(&self, now_ms: i64) {
        let group = &self.key.group;
        let partition = self.partition.identity();
        self.given_up.lock().write(group, &partition, now_ms);
    }

    /// Wakes a waiting fetch, if there may be records for it.
    pub(super) fn offer(&self) {
        if !self.waiters.is_empty()
            && self
                .first_available(&self.inner.lock(), 0, self.parts.now())
                .is_some()
        {
            self.waiters.wake_first();
        }
    }

    /// The batches from `from` on; `None` if there are none. Cancellation safe.
    pub(super) async fn scan(&self, from: i64) -> Result<Option<Arc<Scan>>, ShareError> {
        let hides_aborted = self.inner.lock().hides_aborted;
        let serves = |it: &Option<Arc<Scan>>| {
            it.as_ref()
                .is_some_and(|it| it.serves(&self.partition, from, hides_aborted))
        };
        let [last, other] = &mut *self.scans.lock().await;
        if !serves(last) {
            std::mem::swap(last, other);
        }
        if !serves(last) {
            let read = Scan::read(&self.partition, from, hides_aborted, &self.parts.disk);
            *last = read.await?.map(Arc::new);
        }
        Ok(last.clone())
    }
}
