//! Reclaims space in the [journal](super), as a database checkpoints its write-ahead log.
//!
//! A checkpoint flushes (fsyncs) each partition log that has appends in the journal. The journal's
//! copies are then redundant, so the header's *tail* moves past their *frames* (numbered groups of
//! appends), and new frames can overwrite them. A checkpoint has two steps, so that the caller can
//! flush the logs in parallel between them.

use std::{mem, sync::Weak};

use super::{Journal, of_log::JournaledLog};
use crate::error::LogError;

/// A checkpoint in progress.
#[derive(Debug)]
#[must_use]
pub struct JournalCheckpoint {
    /// The checkpoint frees the frames below this sequence number.
    tail: u64,
    /// The logs to flush, each with the end offset of its records in the journal.
    logs: Vec<(Weak<dyn JournaledLog>, i64)>,
}

impl Journal {
    /// Whether half of the journal's maximum size is in use. Does not block.
    pub fn needs_checkpoint(&self) -> bool {
        let queue = self.queue.lock();
        !queue.logs.is_empty() && self.chunks_max(&queue) <= 2 * queue.ring.chunks().0
    }

    /// Begins a checkpoint of all current frames, if there are any. The caller should flush the
    /// logs in parallel before it [finishes](Self::finish_checkpoint), and must finish before it
    /// begins again. Does not block.
    pub fn begin_checkpoint(&self) -> Option<JournalCheckpoint> {
        let (tail, logs) = {
            let queue = &mut *self.queue.lock();
            queue.checkpoints += 1;
            queue.checkpointed.clone_from(&queue.logs);
            (queue.ring.close(), mem::take(&mut queue.logs))
        };
        let with_end = |log: Weak<dyn JournaledLog>| {
            let end = log.upgrade().map_or(0, |it| it.journaled().end());
            (log, end)
        };
        let logs: Vec<_> = logs.into_iter().map(with_end).collect();
        (!logs.is_empty()).then_some(JournalCheckpoint { tail, logs })
    }

    /// Flushes the logs that still need the frames, and frees the frames. Returns `false` if a log
    /// could not be flushed far enough. The next checkpoint then includes these frames.
    pub fn finish_checkpoint(&self, checkpoint: JournalCheckpoint) -> Result<bool, LogError> {
        let mut is_flushed = Ok(true);
        for (log, end) in checkpoint.logs {
            let flushed = log
                .upgrade()
                .map_or(Ok(true), |it| it.flush_if_journaled_below(end));
            if !matches!(flushed, Ok(true)) {
                let logs = &mut self.queue.lock().logs;
                if !logs.iter().any(|it| it.ptr_eq(&log)) {
                    logs.push(log);
                }
                is_flushed = is_flushed.and(flushed);
            }
        }
        if !is_flushed? {
            return Ok(false);
        }
        if let Some(file) = &mut self.file_state.lock().file {
            file.tail = file.tail.max(checkpoint.tail);
            self.queue.lock().is_header_dirty = true;
        }
        self.sync().map(|()| true)
    }
}
