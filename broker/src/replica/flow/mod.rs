//! Flow control: shares the disk among all that write records to it.
//!
//! - [`scheduler`]: the rule. [`fair_queue`]: the shares. [`writer`]: who gets one.
//! - [`writeback`]: hands appended bytes to the disk, and so measures its rate.
//! - this file: the scheduler under its lock.
//!
//! A writer [reserves](Flow::reserve) a turn, and writes when it has no [pause](Flow::pause) any
//! more. It holds no thread meanwhile, except for the cleaner, which has threads of its own. A
//! follower that waits delays the commit, and so slows the producer on whichever broker it writes.

mod fair_queue;
mod scheduler;
pub(super) mod writeback;
mod writer;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use self::scheduler::Scheduler;
pub(crate) use self::{
    scheduler::Turn,
    writer::{Writer, WriterKind},
};

/// See the module's documentation. No function blocks, except for [`sync`](Self::sync).
#[derive(Debug)]
pub(crate) struct Flow {
    scheduler: Mutex<Scheduler>,
    /// A copy of [`Scheduler::is_pacing`], which writers read without the lock.
    is_pacing: AtomicBool,
    pacing_began: Notify,
    /// Bytes that were flushed since the start, or that never will be.
    flushed: AtomicU64,
    /// Bytes whose writeback has ended since the start.
    written: AtomicU64,
    /// The syncs of the journal since the start.
    journal_syncs: AtomicU64,
}

/// Counts bytes whose answers wait for a sync, until it is dropped.
#[derive(Debug)]
pub(super) struct Syncing {
    flow: Arc<Flow>,
    bytes: u64,
}

impl Syncing {
    /// The answers for these bytes wait for a sync too: of their own file, or of the journal.
    pub(super) fn add(&mut self, bytes: u64) {
        self.flow.update(|it, now| it.sync_began(bytes, now));
        self.bytes += bytes;
    }
}

impl Drop for Syncing {
    fn drop(&mut self) {
        self.flow.update(|it, now| it.sync_ended(self.bytes, now));
    }
}

/// For writers.
impl Flow {
    /// `flush_bytes_max` is `log.recovery.flush.bytes`.
    pub(super) fn new(flush_bytes_max: u64) -> Self {
        Self {
            scheduler: Mutex::new(Scheduler::new(flush_bytes_max, Instant::now())),
            is_pacing: AtomicBool::new(false),
            pacing_began: Notify::new(),
            flushed: AtomicU64::new(0),
            written: AtomicU64::new(0),
            journal_syncs: AtomicU64::new(0),
        }
    }

    /// Whether writers must ask for turns.
    pub(super) fn is_pacing(&self) -> bool {
        self.is_pacing.load(Ordering::Acquire)
    }

    /// The largest write that a writer should make now; `None` while there is no pace.
    pub(super) fn write_bytes_max(&self) -> Option<u64> {
        self.is_pacing()
            .then(|| self.scheduler.lock().write_bytes_max())
    }

    /// The turn for a write of `bytes`.
    pub(super) fn reserve(&self, writer: Writer, bytes: u64) -> Turn {
        self.update(|it, now| it.reserve(writer, bytes, now))
    }

    /// For a writer that learns the size of a write only afterwards. Returns its next turn.
    pub(super) fn charge(&self, writer: Writer, bytes: u64) -> Turn {
        self.update(|it, now| {
            it.reserve(writer, bytes, now);
            it.reserve(writer, 0, now)
        })
    }

    /// `None` if the turn has come. Otherwise the time after which to ask again.
    pub(super) fn pause(&self, turn: Turn) -> Option<Duration> {
        self.update(|it, now| it.pause(turn, now))
    }

    /// Resolves when `writer` may write `bytes`. If it is cancelled, the turn is lost.
    pub(super) async fn until_turn(&self, writer: Writer, bytes: u64) {
        let turn = self.reserve(writer, bytes);
        while let Some(pause) = self.pause(turn) {
            sleep(pause).await;
        }
    }

    fn update<T>(&self, change: impl FnOnce(&mut Scheduler, Instant) -> T) -> T {
        let mut scheduler = self.scheduler.lock();
        let result = change(&mut scheduler, Instant::now());
        let is_pacing = scheduler.is_pacing();
        if is_pacing != self.is_pacing.swap(is_pacing, Ordering::AcqRel) && is_pacing {
            self.pacing_began.notify_one();
        }
        result
    }
}

/// For appends and flushes.
impl Flow {
    /// Counts unflushed bytes. Returns whether they make a flush necessary.
    pub(super) fn appended(&self, bytes: u64) -> bool {
        self.update(|it, now| {
            let needed_flush = it.needs_flush();
            it.appended(bytes, now);
            it.needs_flush() && !needed_flush
        })
    }

    /// These bytes are flushed, or never will be.
    pub(super) fn flushed(&self, bytes: u64) {
        self.update(|it, now| it.flushed(bytes, now));
        self.flushed.fetch_add(bytes, Ordering::Relaxed);
    }

    /// A round of the flusher has ended.
    pub(super) fn flushed_round(&self, bytes: u64, partitions: u64, took: Duration) {
        self.update(|it, _| it.flushed_round(bytes, partitions, took));
    }

    /// A count that begins at no bytes.
    pub(super) fn syncing(self: &Arc<Self>) -> Syncing {
        let flow = Arc::clone(self);
        Syncing { flow, bytes: 0 }
    }

    /// The disk has synced entries of the journal.
    pub(super) fn journal_synced(&self, took: Duration) {
        self.update(|it, now| it.sync_took(took, now));
        self.journal_syncs.fetch_add(1, Ordering::Relaxed);
    }

    /// Runs a sync that takes the place of the writeback for `bytes`.
    pub(super) fn sync<T>(&self, bytes: u64, sync: impl FnOnce() -> T) -> T {
        if bytes == 0 {
            return sync();
        }
        let began = self.update(|it, now| {
            it.queued(bytes, now);
            it.started(bytes, now);
            now
        });
        let result = sync();
        self.update(|it, now| it.sync_took(now - began, now));
        self.written(bytes);
        result
    }

    fn written(&self, bytes: u64) {
        self.update(|it, now| it.written(bytes, now));
        self.written.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The unflushed bytes at which a flush must begin.
    pub(super) fn flush_bytes(&self) -> u64 {
        self.scheduler.lock().flush_bytes()
    }

    /// From 0 while the flushes keep up, to 1 when they set the pace of the writers.
    pub(super) fn flush_pressure(&self) -> f64 {
        self.scheduler.lock().flush_pressure()
    }

    /// Whether a flush without a deadline had better wait for the writeback.
    pub(super) fn should_flush_wait(&self) -> bool {
        self.scheduler.lock().should_flush_wait()
    }

    /// Whether so many bytes are unflushed.
    pub(super) fn needs_flush(&self) -> bool {
        self.scheduler.lock().needs_flush()
    }
}

/// For reports.
impl Flow {
    /// Bytes that are appended and not flushed, over all partitions.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.scheduler.lock().unflushed()
    }

    /// Bytes that were flushed since the start, or that never will be.
    pub(super) fn flushed_bytes(&self) -> u64 {
        self.flushed.load(Ordering::Relaxed)
    }

    /// Bytes that wait for their writeback.
    pub(super) fn backlog_bytes(&self) -> u64 {
        self.scheduler.lock().backlog()
    }

    /// A number that grows as long as the disk works.
    pub(super) fn progress(&self) -> u64 {
        let bytes = self.flushed_bytes() + self.written.load(Ordering::Relaxed);
        bytes + self.journal_syncs.load(Ordering::Relaxed)
    }

    /// The bytes a second that the disk has written while it had work.
    pub(super) fn rate(&self) -> Option<u64> {
        self.scheduler.lock().rate()
    }

    /// How long producers have kept waiting for the disk; `None` while it keeps up.
    pub(super) fn slow_for(&self) -> Option<Duration> {
        self.update(Scheduler::slow_for)
    }

    /// Resolves when writers must ask for turns. Cancellation safe. For one caller at a time.
    pub(super) async fn until_pacing(&self) {
        while !self.is_pacing() {
            self.pacing_began.notified().await;
        }
    }
}
