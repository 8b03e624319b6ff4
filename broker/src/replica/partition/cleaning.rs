//! The state of compaction for one partition.
//!
//! **Invariant:** only one thread at a time looks at or compacts the partition, from
//! [`PartitionCleaning::take`] to [`PartitionCleaning::release`].
//!
//! **Invariant:** records that replace truncated records never count as compacted. Otherwise
//! compaction could purge a tombstone among them, and keep the older value of its key.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use odradek_storage::{cleaner::LogCleaner, config::LogConfig};
use parking_lot::Mutex;

/// After repeated failures, the pause doubles at most this many times.
const DOUBLINGS_MAX: u32 = 6;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct PartitionCleaning {
    cleaner: LogCleaner,
    config: Mutex<Arc<LogConfig>>,
    progress: Mutex<Progress>,
    is_taken: AtomicBool,
    failure: Mutex<Option<CleaningFailure>>,
}

/// How far the log is compacted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Progress {
    /// The log is compacted below this offset. The value is also in a checkpoint file.
    pub(crate) cleaned_to: i64,
    /// The log end at the start, or after the last truncation. The state of the producers may come
    /// from a snapshot at this offset. A snapshot counts every marker before it as committed, so
    /// the last stable offset can be too high until the high watermark is here.
    pub(crate) restored_to: i64,
    /// Counts the truncations. A pass is void if the log was truncated after it was planned.
    truncations: u64,
}

/// A failed compaction.
#[derive(Debug, Clone)]
pub(crate) struct CleaningFailure {
    /// The last attempt's error.
    pub(crate) reason: String,
    /// The number of consecutive failed attempts.
    pub(crate) attempts: u32,
    /// The time of the next attempt, in ms on the monotonic clock.
    pub(crate) retry_at_ms: i64,
}

impl PartitionCleaning {
    /// `cleaned_to` comes from the checkpoint file.
    pub(super) fn new(
        cleaner: LogCleaner,
        config: LogConfig,
        cleaned_to: i64,
        log_end: i64,
    ) -> Self {
        Self {
            cleaner,
            config: Mutex::new(Arc::new(config)),
            progress: Mutex::new(Progress {
                cleaned_to: cleaned_to.min(log_end),
                restored_to: log_end,
                truncations: 0,
            }),
            is_taken: AtomicBool::new(false),
            failure: Mutex::default(),
        }
    }

    pub(super) fn update_config(&self, config: LogConfig) {
        *self.config.lock() = Arc::new(config);
    }

    /// The configuration by which the log is compacted.
    pub(crate) fn config(&self) -> Arc<LogConfig> {
        Arc::clone(&self.config.lock())
    }

    /// The part of the log engine that compacts.
    pub(crate) const fn cleaner(&self) -> &LogCleaner {
        &self.cleaner
    }

    /// Takes the partition for the calling thread, unless another one has it.
    pub(crate) fn take(&self) -> bool {
        !self.is_taken.swap(true, Ordering::AcqRel)
    }

    /// Gives the partition back.
    pub(crate) fn release(&self) {
        self.is_taken.store(false, Ordering::Release);
    }

    /// Whether a thread looks at the partition or compacts it.
    #[cfg(test)]
    pub(crate) fn is_taken(&self) -> bool {
        self.is_taken.load(Ordering::Acquire)
    }

    /// The log is compacted below this offset.
    pub(crate) fn cleaned_to(&self) -> i64 {
        self.progress().cleaned_to
    }

    /// The state from which the next pass is planned.
    pub(crate) fn progress(&self) -> Progress {
        *self.progress.lock()
    }

    /// Whether the log was truncated after a pass was planned.
    pub(crate) fn is_outdated(&self, planned: Progress) -> bool {
        self.progress().truncations != planned.truncations
    }

    /// Notes that the log was truncated, and ends at `log_end`.
    pub(super) fn truncated(&self, log_end: i64) {
        let mut progress = self.progress.lock();
        progress.cleaned_to = progress.cleaned_to.min(log_end);
        progress.restored_to = log_end;
        progress.truncations += 1;
    }

    /// Notes that the records from `offset` on may have older values again.
    pub(in crate::replica) fn begin_again_at(&self, offset: i64) {
        let mut progress = self.progress.lock();
        progress.cleaned_to = progress.cleaned_to.min(offset);
        progress.truncations += 1;
    }

    /// Notes that a pass has compacted the log below `cleaned_to`.
    pub(crate) fn succeeded(&self, planned: Progress, cleaned_to: i64) {
        *self.failure.lock() = None;
        let mut progress = self.progress.lock();
        if progress.truncations == planned.truncations {
            progress.cleaned_to = cleaned_to;
        }
    }

    /// Notes a failure and the time of the next attempt. The pause doubles with each failure.
    pub(crate) fn failed(&self, reason: String, backoff: Duration, now_ms: i64) -> CleaningFailure {
        let mut failure = self.failure.lock();
        let attempts = failure.as_ref().map_or(1, |failure| failure.attempts + 1);
        let wait = backoff.saturating_mul(1 << (attempts - 1).min(DOUBLINGS_MAX));
        let failed = CleaningFailure {
            reason,
            attempts,
            retry_at_ms: now_ms.saturating_add_unsigned(wait.as_millis() as u64),
        };
        failure.insert(failed).clone()
    }

    /// Why the last attempt failed, if it did.
    pub(crate) fn failure(&self) -> Option<CleaningFailure> {
        self.failure.lock().clone()
    }

    /// Whether the pause after the last failure is over.
    pub(crate) fn may_be_tried(&self, now_ms: i64) -> bool {
        let failure = self.failure.lock();
        failure
            .as_ref()
            .is_none_or(|failure| failure.retry_at_ms <= now_ms)
    }
}
