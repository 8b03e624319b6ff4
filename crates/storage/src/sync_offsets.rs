//! How far the segments of a log are synced, and how far a sync is due. `durable` has the rules.

use std::sync::atomic::{AtomicI64, Ordering};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct SyncOffsets {
    /// The batches below this offset are synced in their segments. The recovery point may be lower,
    /// because it also needs the file with the leader epochs.
    in_segments: AtomicI64,
    /// The records below this offset must be durable before they are acknowledged. It is `i64::MAX`
    /// in a log that syncs all its records.
    due: AtomicI64,
}

impl SyncOffsets {
    pub(crate) const fn new(recovery_point: i64) -> Self {
        Self {
            in_segments: AtomicI64::new(recovery_point),
            due: AtomicI64::new(0),
        }
    }

    pub(crate) fn in_segments(&self) -> i64 {
        self.in_segments.load(Ordering::Acquire)
    }

    pub(crate) fn synced_to(&self, offset: i64) {
        self.in_segments.fetch_max(offset, Ordering::AcqRel);
    }

    /// Only while flushes are excluded.
    pub(crate) fn cut_at(&self, offset: i64) {
        self.in_segments.fetch_min(offset, Ordering::AcqRel);
    }

    pub(crate) fn make_due(&self, offset: i64) {
        self.due.fetch_max(offset, Ordering::AcqRel);
    }

    pub(crate) fn limit_due(&self, offset: i64) {
        self.due.fetch_min(offset, Ordering::AcqRel);
    }

    pub(crate) fn due(&self) -> i64 {
        self.due.load(Ordering::Acquire)
    }
}
