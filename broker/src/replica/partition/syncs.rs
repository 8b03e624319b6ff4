//! Group commit: makes the appends of all partitions durable, on threads that no append waits for.
//!
//! A partition with [unsynced](super::unsynced) records is put on a list. One thread works in
//! *rounds*: it takes the list, copies the new records of each partition into the [`Journal`], and
//! syncs that once. Appends meanwhile share the next round. A partition with many new bytes
//! syncs its own file instead, on one of a few other threads, where the topics take turns.
//!
//! A writer that waits for a round brings new records one round trip later. It would just miss the
//! next round, and wait for two. So that round is delayed: until the replica fetchers return, by at
//! most half the duration of the last one, and under load by an eighth for the producers.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use odradek_storage::{
    error::LogError,
    journal::{Copying, Journal},
    log_dir::DirHealth,
};
use parking_lot::{Condvar, Mutex};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};
use uuid::Uuid;

use super::{
    Partition, PartitionServices,
    late_syncs::{LateSync, SyncTimes},
    wakeups::Wake,
};
use crate::{diagnostics::error_chain::ErrorChain, disk::Work};

/// The maximum delay of a round, however long the last one took.
const GATHER_MAX: Duration = Duration::from_millis(5);

/// A shorter delay for producers costs more than it gathers.
const LINGER_MIN: Duration = Duration::from_micros(100);

/// The backoff after a sync that found no space, or no file descriptor.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Syncs {
    journal: Arc<Journal>,
    health: Arc<DirHealth>,
    state: Mutex<State>,
    /// Notified when the last expected fetcher has returned.
    fetchers_returned: Condvar,
    /// Notifies when the syncs of partitions have ended.
    ended: watch::Sender<()>,
    /// Notified when a sync must be repeated after [`RETRY_PAUSE`].
    retry: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The partitions for the next round.
    listed: Vec<Weak<Partition>>,
    /// The partitions that wait for [`RETRY_PAUSE`].
    deferred: Vec<Weak<Partition>>,
    /// When the current round was scheduled, if there is one.
    round_since: Option<Instant>,
    /// When each unfinished sync of a partition's own file was scheduled, in that order.
    own_since: BTreeMap<u64, Instant>,
    /// The syncs among them that wait for a thread, by topic id and that number.
    own_waiting: BTreeMap<(Uuid, u64), Weak<Partition>>,
    /// The times of all syncs that have reached the disk.
    times: SyncTimes,
    /// The topic whose turn was last.
    last_topic: Uuid,
    /// The delay of the next round for producers.
    linger: Duration,
    fetchers: Fetchers,
}

/// The replica fetchers that wait for a round, and the ones that the next round waits for.
#[derive(Debug, Default)]
struct Fetchers {
    /// The number that have brought records for the next round.
    arrived: usize,
    /// The number that the last round has released, and that have not returned yet.
    expected: usize,
    expected_until: Option<Instant>,
}

impl State {
    /// Takes the oldest sync of the next topic.
    fn next_own(&mut self) -> Option<(u64, Weak<Partition>)> {
        let mut later = self.own_waiting.range((self.last_topic, u64::MAX)..);
        let key = *later
            .next()
            .or_else(|| self.own_waiting.first_key_value())?
            .0;
        self.last_topic = key.0;
        Some((key.1, self.own_waiting.remove(&key)?))
    }
}

impl Fetchers {
    /// Notes the end of a round that lasted `took`, and expects its `count` fetchers back.
    fn release(&mut self, count: usize, took: Duration, now: Instant) {
        self.expected = count;
        self.expected_until = Some(now + GATHER_MAX.min(took / 2));
    }

    /// Notes a fetcher that has brought records. Returns whether it was the last expected one.
    fn arrive(&mut self) -> bool {
        self.arrived += 1;
        let is_last = self.expected == 1;
        self.expected = self.expected.saturating_sub(1);
        is_last
    }

    /// How long the next round may still wait.
    fn time_left(&self, now: Instant) -> Option<Duration> {
        let until = self
            .expected_until
            .filter(|it| 0 < self.expected && now < *it)?;
        Some(until - now)
    }
}

impl Syncs {
    pub(crate) fn new(journal: Arc<Journal>, health: Arc<DirHealth>) -> Self {
        Self {
            journal,
            health,
            state: Mutex::default(),
            fetchers_returned: Condvar::new(),
            ended: watch::Sender::new(()),
            retry: Notify::new(),
        }
    }

    /// Notifies after each sync for which partitions have waited.
    pub(crate) fn activity(&self) -> watch::Receiver<()> {
        self.ended.subscribe()
    }

    /// Resolves when the records that these partitions have now are synced, or never will be. Later
    /// appends do not delay it. Cancellation safe.
    pub(crate) async fn until_synced(&self, partitions: Vec<Arc<Partition>>) {
        let mut activity = self.activity();
        let ends = partitions.iter().map(|it| it.view.log_end_offset());
        for (partition, end) in partitions.iter().zip(ends.collect::<Vec<_>>()) {
            while partition.is_syncing_below(end) {
                // Never fails: `self` has the sender.
                let _ = activity.changed().await;
            }
        }
    }

    /// Notes that a replica fetcher has brought records, before it asks for a round.
    pub(crate) fn fetcher_arrives(&self) {
        if self.state.lock().fetchers.arrive() {
            self.fetchers_returned.notify_one();
        }
    }

    /// When the current round was scheduled, if there is one.
    pub(crate) fn round_since(&self) -> Option<Instant> {
        self.state.lock().round_since
    }

    /// When the oldest unfinished sync was scheduled.
    pub(crate) fn busy_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        let own = state.own_since.values().next().copied();
        own.into_iter().chain(state.round_since).min()
    }

    /// The oldest sync that is under way, if it is late.
    pub(crate) fn late(&self) -> Option<LateSync> {
        self.state.lock().times.late(Instant::now())
    }

    /// Runs a sync, and notes its time for [`late`](Self::late).
    pub(super) fn timed<T>(&self, sync: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.state.lock().times.begin(began);
        let synced = sync();
        self.state.lock().times.end(began, Instant::now());
        synced
    }

    /// Puts a partition on the list for the next round.
    pub(super) fn list(&self, partition: Weak<Partition>) {
        self.state.lock().listed.push(partition);
    }

    /// Blocks until the expected fetchers have returned, or their time is up. Returns the
    /// partitions of the round, and the number of fetchers that wait for it.
    fn gather(&self) -> (Vec<Weak<Partition>>, usize) {
        let mut state = self.state.lock();
        let linger = Some(mem::take(&mut state.linger)).filter(|it| LINGER_MIN <= *it);
        if let Some(left) = state.fetchers.time_left(Instant::now()).or(linger) {
            self.fetchers_returned.wait_for(&mut state, left);
        }
        let arrived = mem::take(&mut state.fetchers.arrived);
        (mem::take(&mut state.listed), arrived)
    }

    /// Whether nothing of a log is durable any more after this error.
    fn is_final(&self, error: &LogError) -> bool {
        matches!(error, LogError::Offline) || self.health.offline().is_some()
    }
}

impl PartitionServices {
    /// Schedules a round, if there is work and none is scheduled. An append only lists its
    /// partition, so that all partitions of a request or a response get into the same round.
    pub(crate) fn start_syncs(&self) {
        let syncs = &self.syncs;
        let mut state = syncs.state.lock();
        if state.round_since.is_none() && (!state.listed.is_empty() || syncs.journal.has_work()) {
            state.round_since = Some(Instant::now());
            drop(state);
            let services = self.clone();
            self.pool
                .spawn_as(Work::Journal, move || services.sync_round());
        }
    }

    /// Repeats each sync that has found no space, or no file descriptor. Never ends.
    pub(crate) async fn retry_syncs(&self) {
        loop {
            self.syncs.retry.notified().await;
            sleep(RETRY_PAUSE).await;
            {
                let state = &mut *self.syncs.state.lock();
                state.listed.append(&mut state.deferred);
            }
            self.start_syncs();
        }
    }

    /// Waits for the syncs that the last process has left undone in these logs. Until then, a
    /// consumer would miss their last records. Works before the background tasks run.
    pub(crate) async fn sync_recovered(&self, mut partitions: Vec<Arc<Partition>>) {
        partitions.retain(|it| it.syncing_since().is_some());
        tokio::select! {
            biased; // The simulation must be repeatable.
            () = self.syncs.until_synced(partitions) => {}
            () = self.retry_syncs() => {}
        }
    }

    fn sync_round(&self) {
        let syncs = &self.syncs;
        let (listed, fetchers) = syncs.gather();
        let mut copied = Vec::with_capacity(listed.len());
        for partition in listed.iter().filter_map(Weak::upgrade) {
            let copying = match partition.view.unsynced_from() {
                Some(_) => syncs.journal.copy(&partition.flusher),
                // A flush has done the work.
                None => Copying::Queued,
            };
            match copying {
                Copying::Queued => {
                    let work = partition.begin_sync();
                    self.writeback.add(work.dirty);
                    copied.push((partition, work.syncing));
                }
                Copying::Later => syncs.list(Arc::downgrade(&partition)),
                Copying::Refused => self.schedule_own_sync(&partition),
            }
        }
        let began = Instant::now();
        let synced = self.sync_journal();
        let now = Instant::now();
        let has_failed = synced.as_ref().is_err_and(|it| syncs.is_final(it));
        syncs
            .state
            .lock()
            .fetchers
            .release(fetchers, now - began, now);
        if !copied.is_empty() {
            for (partition, _syncing) in copied {
                partition.finish_sync(has_failed);
            }
            syncs.ended.send_replace(());
        }
        if syncs.journal.needs_checkpoint() {
            self.wakeups.wake(Wake::FlushNow);
        }
        let mut state = syncs.state.lock();
        state.round_since = None;
        if fetchers == 0 && !state.listed.is_empty() {
            state.linger = GATHER_MAX.min((now - began) / 8);
        }
        let must_pause = synced.is_err() && state.listed.is_empty();
        drop(state);
        if must_pause {
            syncs.retry.notify_one();
        } else {
            self.start_syncs();
        }
    }

    fn sync_journal(&self) -> Result<(), LogError> {
        let journal = &self.syncs.journal;
        let has_work = journal.has_work();
        let began = Instant::now();
        let synced = self.syncs.timed(|| journal.sync());
        match &synced {
            Ok(()) if has_work => {
                self.flow.journal_synced(began.elapsed());
                self.metrics.log_flushed(began.elapsed());
            }
            Err(error) if has_work && self.syncs.is_final(error) => {
                tracing::error!(error = %ErrorChain(error), "cannot sync the journal");
            }
            _ => {}
        }
        synced
    }

    fn schedule_own_sync(&self, partition: &Arc<Partition>) {
        {
            let state = &mut *self.syncs.state.lock();
            let number = state.own_since.last_key_value().map_or(0, |it| it.0 + 1);
            state.own_since.insert(number, Instant::now());
            let key = (partition.identity.topic_id, number);
            state.own_waiting.insert(key, Arc::downgrade(partition));
        }
        let services = self.clone();
        self.pool.spawn_as(Work::Sync, move || {
            let syncs = &services.syncs;
            let next = syncs.state.lock().next_own();
            let (number, partition) = next.expect("each job has added a sync");
            if let Some(partition) = partition.upgrade() {
                services.sync_own_file(&partition);
            }
            syncs.state.lock().own_since.remove(&number);
            syncs.ended.send_replace(());
            services.start_syncs();
        });
    }

    fn sync_own_file(&self, partition: &Arc<Partition>) {
        let syncs = &self.syncs;
        match partition.sync_own_file() {
            Ok(()) => partition.finish_sync(false),
            Err(error) if syncs.is_final(&error) => {
                // The failure of the log directory was logged when it happened.
                if !matches!(error, LogError::Offline) {
                    tracing::error!(
                        partition = %partition.identity,
                        error = %ErrorChain(&error),
                        "cannot flush before an acknowledgement"
                    );
                }
                partition.finish_sync(true);
            }
            Err(error) => {
                if let Some(left_out) = self.file_errors.permit() {
                    let partition = &partition.identity;
                    let error = ErrorChain(&error);
                    tracing::warn!(%partition, %error, "a sync must be repeated{left_out}");
                }
                syncs.state.lock().deferred.push(Arc::downgrade(partition));
                syncs.retry.notify_one();
            }
        }
    }
}

#[cfg(test)]
#[path = "syncs_tests.rs"]
mod tests;
