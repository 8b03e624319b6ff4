//! Frees the frames whose records are synced in their own logs.

use std::{mem, sync::Weak};

use super::{Journal, of_log::JournaledLog};
use crate::error::LogError;

/// The frames up to one moment, and the logs that need them.
#[derive(Debug)]
#[must_use]
pub struct JournalCheckpoint {
    tail: u64,
    /// Each with the end of its entries.
    logs: Vec<(Weak<dyn JournaledLog>, i64)>,
}

impl Journal {
    /// Whether half of the room is used. Does not block.
    pub fn needs_checkpoint(&self) -> bool {
        let queue = self.queue.lock();
        !queue.logs.is_empty() && self.chunks_max(&queue) <= 2 * queue.ring.chunks().0
    }

    /// Begins to free all present frames, if there are any. The caller should flush the logs in
    /// parallel before it [finishes](Self::finish_checkpoint), and must finish before it begins
    /// again. Does not block.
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

    /// Flushes the logs that still need the frames, and then frees those. Returns `false` if a log
    /// could not be flushed far enough. The next checkpoint then includes these frames.
    pub fn finish_checkpoint(&self, checkpoint: JournalCheckpoint) -> Result<bool, LogError> {
        let mut is_flushed = Ok(true);
        for (log, end) in checkpoint.logs {
            let flushed = log.upgrade().map_or(Ok(true), |it| it.outlive_journal(end));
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
        if let Some(file) = &mut self.stored.lock().file {
            file.tail = file.tail.max(checkpoint.tail);
            self.queue.lock().has_news = true;
        }
        self.sync().map(|()| true)
    }
}
