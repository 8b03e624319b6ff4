//! The records of one partition that wait for a sync, and the answers that wait for them.
//!
//! An append writes, wakes the followers and ends. [`syncs`](super::syncs) makes its records
//! durable meanwhile, so the syncs of the leader and of its followers overlap.
//!
//! **Invariants:**
//! - Until a due sync has made a record durable, this replica does not acknowledge it, commit it,
//!   or include it in its fetch offset.
//! - While a sync is due, the partition is listed for exactly one, or has failed.

use std::{mem, sync::Weak};

use odradek_replication::{LogFailure, ReplicaState};
use odradek_storage::{
    error::{AppendError as LogAppendError, LogError},
    writeback::DirtyRange,
};
use tokio::{sync::oneshot, time::Instant};

use super::{
    Partition,
    append_queue::{AppendResult, InLog},
    guarded_log::GuardedLog,
};
use crate::{diagnostics::error_chain::ErrorChain, replica::flow::Syncing};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    /// When the partition was listed for its current sync; `None` if it needs none.
    since: Option<Instant>,
    /// The appends for which no sync has begun.
    work: SyncWork,
    answers: Vec<(oneshot::Sender<AppendResult>, InLog)>,
}

/// The bytes that a sync has to write, for [flow control](crate::replica::flow).
#[derive(Debug, Default)]
pub(super) struct SyncWork {
    /// If the journal takes the records, the writeback gets these.
    pub(super) dirty: Vec<DirtyRange>,
    pub(super) syncing: Option<Syncing>,
}

impl Partition {
    /// Keeps the high watermark below the records that wait for a sync, and lists the partition
    /// for it. Call this after an append of `bytes`, before the replica's state learns the new log
    /// end. Somebody must then [start the syncs](super::PartitionServices::start_syncs).
    pub(super) fn note_unsynced(&self, bytes: u64, mut dirty: Vec<DirtyRange>) {
        if self.view.unsynced_from().is_none() {
            return self.services.writeback.add(dirty);
        }
        self.update(|it| it.awaits_sync_from(self.view.unsynced_from()));
        let unsynced = &mut *self.unsynced.lock();
        unsynced.work.dirty.append(&mut dirty);
        let syncing = &mut unsynced.work.syncing;
        let syncing = syncing.get_or_insert_with(|| self.services.flow.syncing());
        syncing.add(bytes);
        if unsynced.since.is_none() {
            unsynced.since = Some(Instant::now());
            self.services.syncs.list(Weak::clone(&self.this));
        }
    }

    /// Starts a sync that has become due without an append.
    pub(super) fn sync_if_due(&self) {
        self.note_unsynced(0, Vec::new());
        self.services.start_syncs();
    }

    /// See [`PartitionServices::start_syncs`](super::PartitionServices::start_syncs).
    pub(crate) fn start_syncs(&self) {
        self.services.start_syncs();
    }

    /// When the current sync was asked for, if there is one.
    pub(crate) fn syncing_since(&self) -> Option<Instant> {
        self.unsynced.lock().since
    }

    /// Whether a record below `end` waits for a sync.
    pub(super) fn is_syncing_below(&self, end: i64) -> bool {
        self.syncing_since().is_some() && self.state(ReplicaState::synced_end) < end
    }

    /// Sends the result of an append as soon as this replica's disk allows that.
    pub(super) fn answer_when_synced(
        &self,
        answers: impl Iterator<Item = (oneshot::Sender<AppendResult>, AppendResult)>,
    ) {
        let mut unsynced = self.unsynced.lock();
        for (reply, result) in answers {
            match result {
                Ok(records) => unsynced.answers.push((reply, records)),
                // The client may be gone.
                Err(error) => _ = reply.send(Err(error)),
            }
        }
        drop(unsynced);
        self.send_decided_answers();
    }

    /// Answers the appends that are synced, and those that can no longer succeed.
    pub(super) fn send_decided_answers(&self) {
        let mut unsynced = self.unsynced.lock();
        let state = |it: &ReplicaState| (it.leads_in(), it.synced_end(), it.failure());
        let (leads_in, synced_end, failure) = self.state(state);
        let decide = |records: InLog| {
            if leads_in != Some(records.epoch) {
                Some(Err(self.why_not_leader()))
            } else if records.appended.last_offset < synced_end {
                Some(Ok(records))
            } else {
                failure.map(|_| Err(LogAppendError::Offline.into()))
            }
        };
        let decided = unsynced.answers.extract_if(.., |it| decide(it.1).is_some());
        for (reply, records) in decided {
            // The client may be gone. Its records stay in the log.
            let _ = decide(records).map(|result| reply.send(result));
        }
        if unsynced.answers.is_empty() {
            // An idle partition keeps no memory for answers.
            unsynced.answers = Vec::new();
        }
    }

    pub(super) fn begin_sync(&self) -> SyncWork {
        mem::take(&mut self.unsynced.lock().work)
    }

    /// Makes the appends so far durable in the partition's segments. Blocks.
    pub(super) fn sync_own_file(&self) -> Result<(), LogError> {
        // With the mark, the next records can go to the journal.
        self.mark_synced();
        let work = self.begin_sync();
        let bytes = work.dirty.iter().map(DirtyRange::bytes).sum();
        let sync = || self.counted_flush(|| self.flusher.sync(self.services.clock.now_ms()));
        self.services
            .flow
            .sync(bytes, || self.services.syncs.timed(sync))
    }

    /// Lets the high watermark advance, and sends the answers. After a sync that `has_failed`, the
    /// content of the disk is unknown, and nothing more is committed.
    pub(super) fn finish_sync(&self, has_failed: bool) {
        loop {
            self.update(|it| {
                if has_failed {
                    it.failed(LogFailure::Write);
                }
                it.awaits_sync_from(self.view.unsynced_from());
            });
            let mut unsynced = self.unsynced.lock();
            if has_failed {
                (unsynced.since, unsynced.work) = Default::default();
            } else if self.view.unsynced_from().is_some() {
                unsynced.since = Some(Instant::now());
                self.services.syncs.list(Weak::clone(&self.this));
            } else if self.state(ReplicaState::synced_end) == i64::MAX {
                unsynced.since = None;
                self.services
                    .writeback
                    .add(mem::take(&mut unsynced.work).dirty);
            } else {
                // A flush has overtaken this sync, and the state must learn that.
                continue;
            }
            drop(unsynced);
            return self.send_decided_answers();
        }
    }

    /// Whether [`mark_synced`](Self::mark_synced) has any work. A log without records needs no
    /// mark. Does not block.
    pub(super) fn lacks_synced_mark(&self) -> bool {
        !self.awaits_first_records() && self.may_be_marked()
    }

    fn may_be_marked(&self) -> bool {
        !self.view.has_durable_mark()
            && self.config().syncs_each_append()
            && self.state(|it| it.is_complete() && it.health().damaged_from().is_none())
    }

    /// Has the mark written in the background, so that an idle log gets it too.
    pub(super) fn mark_synced_later(&self) {
        if let Some(partition) = self.this.upgrade().filter(|it| it.lacks_synced_mark()) {
            partition.add_to(&self.services.to_mark);
        }
    }

    /// Notes on the disk that a power loss costs this replica no committed record. Without that
    /// note, an election waits for all replicas, and the log cannot use the journal. Blocks.
    pub(crate) fn mark_synced(&self) {
        if self.lacks_synced_mark()
            && let Some(mut log) = self.lock_log()
        {
            self.mark_synced_in(&mut log);
        }
    }

    /// Call this before each append. The first one syncs the names of the new log anyway.
    pub(super) fn mark_new_log(&self, log: &mut GuardedLog) {
        if self.awaits_first_records() {
            self.mark_synced_in(log);
        }
    }

    fn mark_synced_in(&self, log: &mut GuardedLog) {
        if self.may_be_marked()
            && let Err(error) = log.mark_synced(self.services.clock.now_ms())
            && let Some(left_out) = self.services.file_errors.permit()
        {
            let partition = &self.identity;
            let error = ErrorChain(&error);
            tracing::warn!(%partition, %error, "cannot note that each append is synced{left_out}");
        }
    }
}
