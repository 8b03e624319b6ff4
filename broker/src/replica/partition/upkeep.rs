//! Work on a partition besides appends and reads: background flushes, new configurations,
//! retention, deletion.
//!
//! All work on the log is blocking, and runs on the disk pool. A function that changes the log
//! takes the log's lock, so new appends wait in the queue. A background flush does not take this
//! lock, and retention gives it back before it syncs.

use std::{
    mem,
    sync::{Arc, atomic::Ordering},
};

use odradek_replication::ReplicaState;
use odradek_storage::{
    append::{AppendOutcome, AppendRequest},
    config::LogConfig,
    error::{AppendError as LogAppendError, IoError, LogError},
    retention::{ExpiredSegments, PendingDeletion},
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{Partition, append_queue::AppendError, busy::RENEW_EVERY_MS, wakeups::Wake};
use crate::{
    diagnostics::error_chain::ErrorChain,
    replica::flow::{Writer, WriterKind},
};

impl Partition {
    /// Whether [`flush_in_background`](Self::flush_in_background) has any work. Does not block.
    pub(crate) fn needs_flush(&self) -> bool {
        self.flusher.has_work() || 0 < self.unflushed_bytes.load(Ordering::Acquire)
    }

    /// The bytes that a flush would subtract from the total of all partitions.
    pub(crate) fn bytes_to_flush(&self) -> u64 {
        self.unflushed_bytes.load(Ordering::Acquire)
    }

    /// Flushes everything that was appended so far. New appends need not wait.
    pub(crate) fn flush_in_background(&self) -> Result<(), LogError> {
        // Cleared first, because appends during the flush need another flush.
        self.flush_is_due.store(false, Ordering::Release);
        if self.flusher.has_work() {
            self.counted_flush(|| self.flusher.flush_batches(self.services.clock.now_ms()))?;
        } else {
            // An earlier flush has written these bytes already, before they were counted.
            self.forget_unflushed();
        }
        Ok(())
    }

    /// Whether an append may have to wait for other work on the log. Only a hint.
    pub(crate) fn append_may_wait(&self) -> bool {
        self.log.is_locked()
    }

    /// Whether the next records are the first of a new log, which saves its leader epoch with them.
    pub(crate) fn awaits_first_records(&self) -> bool {
        self.view.log_end_offset() == 0
    }

    /// Counts the unflushed bytes, hands them to a sync or to the writeback, and notes if the disk
    /// was full.
    pub(super) fn note_appended(&self, requests: &[AppendRequest], outcome: &mut AppendOutcome) {
        let results = &outcome.results;
        let mut bytes = 0;
        for (request, result) in requests.iter().zip(results) {
            match result {
                Ok(appended) if !appended.duplicate => bytes += request.records.len() as u64,
                Err(LogAppendError::NoSpace) => {
                    self.services.space.write_found_none();
                    self.update(ReplicaState::cannot_append);
                }
                Err(LogAppendError::Offline) => self.update(ReplicaState::cannot_append),
                Err(LogAppendError::Io(error)) => {
                    if let Some(left_out) = self.services.file_errors.permit() {
                        let partition = &self.identity;
                        let error = ErrorChain(&**error);
                        tracing::warn!(%partition, %error, "cannot append records{left_out}");
                    }
                }
                Ok(_) | Err(_) => {}
            }
        }
        let now_ms = self.services.clock.monotonic_ms();
        if let Some(first) = results.iter().flatten().find(|it| !it.duplicate) {
            self.recent.appended(first.base_offset, now_ms);
        }
        let before_ms = self.appended_ms.swap(now_ms, Ordering::Relaxed);
        if before_ms / RENEW_EVERY_MS != now_ms / RENEW_EVERY_MS {
            let partition = (self.identity.topic_id, self.identity.index);
            self.services.busy.note(partition, now_ms);
        }
        if self.is_relayed() && self.is_leader() && self.relay().direct_for().is_none() {
            self.services.outbox.appended(bytes, Instant::now());
        }
        // The total comes first, so that no flush subtracts bytes which the total lacks.
        let needs_flush = self.services.flow.appended(bytes);
        self.unflushed_bytes.fetch_add(bytes, Ordering::AcqRel);
        self.note_unsynced(bytes, mem::take(&mut outcome.dirty));
        self.services.wakeups.note_change();
        if needs_flush || self.view.is_short_of_files() {
            self.services.wakeups.wake(Wake::FlushNow);
        }
    }

    /// Runs `flush`, notes how long it took, and counts its bytes as flushed.
    pub(crate) fn counted_flush<T>(&self, flush: impl FnOnce() -> T) -> T {
        let bytes = self.unflushed_bytes.swap(0, Ordering::AcqRel);
        let began = Instant::now();
        let flushed = flush();
        self.services.metrics.log_flushed(began.elapsed());
        // The bytes are subtracted even after a failure, because then nothing is appended any more.
        self.services.flow.flushed(bytes);
        flushed
    }

    /// Subtracts all unflushed bytes of this partition.
    fn forget_unflushed(&self) {
        let bytes = self.unflushed_bytes.swap(0, Ordering::AcqRel);
        self.services.flow.flushed(bytes);
    }

    /// The writer of this kind for this partition's topic.
    pub(in crate::replica) const fn writer(&self, kind: WriterKind) -> Writer {
        let topic_id = self.identity.topic_id;
        Writer { topic_id, kind }
    }

    /// Resolves when the disk has time for `bytes` of this kind.
    pub(crate) async fn until_turn(&self, kind: WriterKind, bytes: usize) {
        let flow = &self.services.flow;
        flow.until_turn(self.writer(kind), bytes as u64).await;
    }

    /// Gives back preallocated disk space that is not used yet.
    pub(crate) fn give_back_preallocated(&self) -> Result<(), LogError> {
        match self.log.lock().as_mut() {
            Some(log) => log.give_back_preallocated(),
            None => Ok(()),
        }
    }

    /// Applies a new configuration from the next append on. A new `flush.ms` also counts for
    /// records that are unflushed now.
    pub(crate) fn update_config(self: &Arc<Self>, config: LogConfig) {
        self.cleaning.update_config(config.clone());
        if let Some(log) = self.log.lock().as_mut() {
            log.update_config(config);
            self.note_flush_ms(log);
        }
        self.sync_if_due();
        self.mark_synced_later();
    }

    /// The end of the segments that retention would delete now. The first look at a segment may
    /// read its batches, so it happens here, without the lock.
    pub(crate) fn expired_end(&self) -> Result<i64, IoError> {
        self.tier().deletable_end(0)
    }

    /// Deletes segments whose retention is over up to `end`, and forgets inactive producers.
    /// Uploaded segments go only below `seen_end`, up to which their objects were just seen.
    pub(crate) fn clean_up(
        &self,
        seen_end: i64,
        end: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        let expiry_ms = self.services.clock.now_for_expiry();
        let start = self.local_start();
        let expired = {
            let Some(mut log) = self.lock_log() else {
                return Ok(None);
            };
            if let Some(expiry_ms) = expiry_ms {
                log.expire_producers(expiry_ms);
            }
            // This call frees the memory of ended transactions. A leader makes the call during
            // fetches, but a follower may get no fetches.
            self.view.first_unstable_offset(self.high_watermark());
            let permit = self
                .tier()
                .permit_retention(log.config(), seen_end)
                .up_to(end);
            let expired = log.expire(&permit, &self.services.clock)?;
            self.assert_offsets_in_order();
            expired
        };
        if start < self.local_start() {
            // The new log start must be written to a checkpoint file.
            self.services.wakeups.note_change();
            self.watchers.notify();
        }
        expired.map_or(Ok(None), ExpiredSegments::delete)
    }

    /// Moves idle producers to a file, to free `bytes` of memory. Returns the bytes freed.
    pub(crate) fn evict_idle_producers(&self, bytes: usize) -> usize {
        let log = (0 < bytes).then(|| self.lock_log()).flatten();
        log.map_or(0, |mut it| it.evict_idle_producers(bytes))
    }

    /// Ends the partition in memory, at once: appends are refused with `reason` from now on.
    pub(crate) fn end(&self, reason: &AppendError) {
        self.refuse_appends(reason);
        self.update(ReplicaState::close);
    }

    /// Renames the directory of a partition that has [ended](Self::end), to be removed later.
    /// `None` if the log was closed before.
    pub(crate) fn delete(&self, unique: Uuid) -> Result<Option<PendingDeletion>, LogError> {
        let Some(permit) = self.state(ReplicaState::permit_deletion) else {
            return Ok(None);
        };
        let log = self.log.lock().take();
        let now_ms = self.services.clock.now_ms();
        let deletion = log
            .map(|log| log.delete(&permit, unique, now_ms))
            .transpose();
        self.forget_unflushed();
        deletion
    }

    /// Closes a log whose folder is missing, or whose truncation has failed. An operator may
    /// restore a missing folder, so [`delete`](Self::delete) does not touch the folder from now on.
    pub(crate) fn abandon(&self) {
        self.refuse_appends(&AppendError::NotLeader);
        let log = self.log.lock().take();
        if let Some(log) = log {
            log.abandon();
        }
    }

    /// Closes the log cleanly, so that the next start need not scan it. Fails if the content of the
    /// log is uncertain.
    pub(crate) fn stop(&self) -> Result<(), LogError> {
        self.refuse_appends(&AppendError::Stopping);
        let log = self.log.lock().take();
        self.forget_unflushed();
        if self.failure().is_some() {
            return Err(LogError::Offline);
        }
        let now_ms = self.services.clock.now_ms();
        log.map(|log| log.close_clean(now_ms)).transpose()?;
        Ok(())
    }
}

#[cfg(test)]
#[path = "upkeep_tests.rs"]
mod tests;
