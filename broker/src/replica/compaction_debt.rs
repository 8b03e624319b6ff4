//! How much there is to compact. The threads for compaction update these figures.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct CompactionDebt {
    dirty_bytes: AtomicU64,
    /// The highest dirty ratio of all logs, in percent.
    dirty_percent_max: AtomicU64,
    /// When a thread last went through all logs, in ms since the Unix epoch; 0: never.
    looked_at_ms: AtomicI64,
}

/// The figures for metrics and the admin port.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompactionReport {
    /// Bytes that could be compacted now.
    pub(crate) dirty_bytes: u64,
    /// The highest dirty ratio of all logs, in percent.
    pub(crate) dirty_percent_max: u64,
    /// Time since a thread last looked for work, in ms.
    pub(crate) since_last_look_ms: u64,
}

impl CompactionDebt {
    /// Stores the figures after a thread went through all logs. `dirty_ratio_max` is from 0 to 1.
    pub(super) fn found(&self, dirty_bytes: u64, dirty_ratio_max: f64, now_ms: i64) {
        self.dirty_bytes.store(dirty_bytes, Ordering::Relaxed);
        let percent = (dirty_ratio_max * 100.0).round() as u64;
        self.dirty_percent_max.store(percent, Ordering::Relaxed);
        self.looked_at_ms.store(now_ms, Ordering::Relaxed);
    }

    pub(super) fn report(&self, now_ms: i64) -> CompactionReport {
        let looked_at_ms = self.looked_at_ms.load(Ordering::Relaxed);
        let since_ms = now_ms.saturating_sub(looked_at_ms).max(0) as u64;
        CompactionReport {
            dirty_bytes: self.dirty_bytes.load(Ordering::Relaxed),
            dirty_percent_max: self.dirty_percent_max.load(Ordering::Relaxed),
            since_last_look_ms: if looked_at_ms == 0 { 0 } else { since_ms },
        }
    }
}
