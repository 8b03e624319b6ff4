//! Group commit for `flush.messages=1`: schedules the fsyncs of the [`Journal`], the write-ahead
//! log that all partitions share. After each fsync, the partitions that waited for it may advance
//! their high watermarks and answer their producers.
//!
//! One fsync runs at a time, and the appends that arrive meanwhile share the next. No other thread
//! and no log blocks on it, so followers replicate the records during the leader's fsync. An append
//! is represented by a [`Ticket`], which tells whether its copy in the journal is durable.
//!
//! On a follower, each replica fetcher waits for the fsync before its next fetch, and brings new
//! records one round trip later. It would just miss the next fsync, and wait for two. So the next
//! fsync is delayed until these fetchers return, by at most half the duration of the last one.
//!
//! **Invariant:** until the journal has fsynced a record, this replica does not acknowledge it,
//! commit it, or include it in its fetch offset.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use odradek_replication::Failure;
use odradek_storage::{
    error::{AppendError as LogAppendError, LogError},
    journal::{Journal, Ticket},
};
use parking_lot::{Condvar, Mutex};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep},
};

use super::{Partition, PartitionServices, wakeups::Wake, writer::Answers};
use crate::{diagnostics::error_chain::ErrorChain, disk::Work, replica::flow::Syncing};

/// The maximum delay of an fsync for fetchers, however long the last fsync took.
const GATHER_MAX: Duration = Duration::from_millis(5);

/// The backoff after a sync that failed because the disk was full.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct JournalSyncs {
    journal: Arc<Journal>,
    state: Mutex<State>,
    /// Notified when the last expected fetcher has returned.
    fetchers_returned: Condvar,
    /// Notifies when waiting partitions are released. `false` once an fsync has failed.
    is_working: watch::Sender<bool>,
    /// Notified when a sync has found the disk full.
    lacks_space: Notify,
}

#[derive(Debug, Default)]
struct State {
    waiting: Vec<Waiting>,
    /// When the job for the next sync was scheduled, if there is one.
    busy_since: Option<Instant>,
    fetchers: Fetchers,
}

/// The replica fetchers that wait for an fsync, and the ones that the next fsync waits for.
#[derive(Debug, Default)]
struct Fetchers {
    waiting: Vec<Ticket>,
    /// The number of fetchers that the last fsync released, and that have not returned yet.
    expected: usize,
    expected_until: Option<Instant>,
}

impl Fetchers {
    /// Notes the end of an fsync that lasted `took`, and expects the fetchers that waited for it.
    fn release(&mut self, journal: &Journal, took: Duration, now: Instant) {
        self.expected = self
            .waiting
            .extract_if(.., |it| journal.has_synced(*it))
            .count();
        self.expected_until = Some(now + GATHER_MAX.min(took / 2));
    }

    /// Notes a fetcher that waits for `ticket`. Returns whether it was the last expected one.
    fn arrive(&mut self, ticket: Ticket) -> bool {
        self.waiting.push(ticket);
        let is_last = self.expected == 1;
        self.expected = self.expected.saturating_sub(1);
        is_last
    }

    /// How long the next sync may still wait.
    fn time_left(&self, now: Instant) -> Option<Duration> {
        let until = self
            .expected_until
            .filter(|it| 0 < self.expected && now < *it)?;
        Some(until - now)
    }
}

/// A partition whose produce responses wait for an fsync.
#[derive(Debug)]
struct Waiting {
    /// `None` if the entries are synced already.
    ticket: Option<Ticket>,
    partition: Weak<Partition>,
    answers: Answers,
    _syncing: Syncing,
}

impl JournalSyncs {
    pub(crate) fn new(journal: Arc<Journal>) -> Self {
        Self {
            journal,
            state: Mutex::default(),
            fetchers_returned: Condvar::new(),
            is_working: watch::Sender::new(true),
            lacks_space: Notify::new(),
        }
    }

    /// Lets a fetcher wait until its appends are fsynced. Resolves with `false` if they never will
    /// be.
    pub(crate) async fn until_synced(&self, ticket: Ticket) -> bool {
        if *self.is_working.borrow() && self.state.lock().fetchers.arrive(ticket) {
            self.fetchers_returned.notify_one();
        }
        let is_finished = |is_working: &bool| !is_working || self.journal.has_synced(ticket);
        // Never fails: `self` has the sender.
        let _ = self.activity().wait_for(is_finished).await;
        self.journal.has_synced(ticket)
    }

    /// Notifies after each fsync for which appends have waited.
    pub(crate) fn activity(&self) -> watch::Receiver<bool> {
        self.is_working.subscribe()
    }

    pub(super) fn busy_since(&self) -> Option<Instant> {
        self.state.lock().busy_since
    }

    /// Blocks until the expected fetchers have returned, or their time is up.
    fn wait_for_fetchers(&self) {
        let mut state = self.state.lock();
        if let Some(left) = state.fetchers.time_left(Instant::now()) {
            self.fetchers_returned.wait_for(&mut state, left);
        }
    }

    /// Finishes the appends that are fsynced. If `has_failed`, it fails all others.
    fn release(&self, has_failed: bool) {
        let is_synced = |it: &Waiting| it.ticket.is_none_or(|it| self.journal.has_synced(it));
        let finished: Vec<_> = {
            let waiting = &mut self.state.lock().waiting;
            waiting
                .extract_if(.., |it| has_failed || is_synced(it))
                .collect()
        };
        if !finished.is_empty() || has_failed {
            self.is_working.send_modify(|it| *it &= !has_failed);
        }
        for waiting in finished {
            if let Some(partition) = waiting.partition.upgrade() {
                partition.finish_appends(is_synced(&waiting), waiting.answers);
            }
        }
    }
}

impl PartitionServices {
    /// Schedules a sync of the journal, if it has work and none is scheduled.
    pub(crate) fn sync_journal(&self) {
        let syncs = &self.journal;
        let mut state = syncs.state.lock();
        if state.busy_since.is_none() && (!state.waiting.is_empty() || syncs.journal.has_work()) {
            state.busy_since = Some(Instant::now());
            drop(state);
            let services = self.clone();
            self.pool
                .spawn_as(Work::Priority, move || services.sync_journal_once());
        }
    }

    /// Repeats each sync that has found the disk full. Never ends.
    pub(crate) async fn retry_journal(&self) {
        loop {
            self.journal.lacks_space.notified().await;
            sleep(RETRY_PAUSE).await;
            self.sync_journal();
        }
    }

    fn sync_journal_once(&self) {
        let syncs = &self.journal;
        syncs.release(false);
        syncs.wait_for_fetchers();
        let has_work = syncs.journal.has_work();
        let began = Instant::now();
        let synced = syncs.journal.sync();
        let lacks_space =
            synced.as_ref().is_err_and(LogError::is_no_space) && syncs.journal.has_work();
        match &synced {
            Ok(()) if has_work => {
                self.flow.journal_synced();
                self.metrics.log_flushed(began.elapsed());
            }
            Err(error) if has_work && !lacks_space => {
                tracing::error!(error = %ErrorChain(error), "cannot sync the journal");
            }
            _ => {}
        }
        let now = Instant::now();
        syncs
            .state
            .lock()
            .fetchers
            .release(&syncs.journal, now - began, now);
        syncs.release(synced.is_err() && !lacks_space);
        if syncs.journal.needs_checkpoint() {
            self.wakeups.wake(Wake::FlushNow);
        }
        syncs.state.lock().busy_since = None;
        if lacks_space {
            syncs.lacks_space.notify_one();
        } else {
            self.sync_journal();
        }
    }
}

impl Partition {
    /// Keeps the high watermark below the records that wait for the fsync. Call this after an
    /// append, before the replica state learns the new log end offset. Returns whether the caller
    /// must then [wait for the journal](Self::wait_for_journal).
    pub(super) fn note_unsynced(&self) -> bool {
        let waits = self.view.awaited_ticket().is_some();
        if waits {
            self.update(|it| it.awaits_sync_from(self.view.awaits_journal_from()));
        }
        waits
    }

    /// Defers the commit and the responses until the appends so far are fsynced. The caller must
    /// then call [`sync_journal`](PartitionServices::sync_journal).
    pub(super) fn wait_for_journal(&self, answers: Answers) {
        let syncing = self.count_as_syncing();
        self.services.journal.state.lock().waiting.push(Waiting {
            ticket: self.view.awaited_ticket(),
            partition: Weak::clone(&self.this),
            answers,
            _syncing: syncing,
        });
    }

    /// Lets the high watermark advance and sends the responses, or fails them if not `is_synced`.
    fn finish_appends(&self, is_synced: bool, answers: Answers) {
        if is_synced {
            self.update(|it| it.awaits_sync_from(self.view.awaits_journal_from()));
        } else {
            self.update(|it| it.failed(Failure::Write));
        }
        for (reply, result) in answers {
            // The client may be gone. Its records stay in the log.
            let _ = reply.send(match result {
                Ok(_) if !is_synced => Err(LogAppendError::Offline.into()),
                Ok(it) if self.leads_in() != Some(it.epoch) => Err(self.why_not_leader()),
                result => result,
            });
        }
    }
}

#[cfg(test)]
#[path = "journal_tests.rs"]
mod tests;
