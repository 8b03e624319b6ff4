//! The partitions with `flush.ms` that have unflushed records, the earliest deadline first.
//!
//! `P` is the type of a partition. This module only stores partitions.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct FlushDeadlines<P> {
    partitions: Mutex<BTreeMap<Instant, Vec<Weak<P>>>>,
    added: Notify,
}

impl<P> Default for FlushDeadlines<P> {
    fn default() -> Self {
        Self {
            partitions: Mutex::default(),
            added: Notify::new(),
        }
    }
}

impl<P> FlushDeadlines<P> {
    /// Schedules a flush of `partition` within `flush_ms`.
    pub(super) fn add(&self, partition: &Arc<P>, flush_ms: i64) {
        let wait = Duration::from_millis(flush_ms.unsigned_abs());
        // A deadline that overflows the clock means never.
        if let Some(at) = Instant::now().checked_add(wait) {
            let mut partitions = self.partitions.lock();
            partitions
                .entry(at)
                .or_default()
                .push(Arc::downgrade(partition));
            self.added.notify_one();
        }
    }

    /// Resolves after the next [`add`](Self::add). Cancellation safe.
    pub(crate) async fn added(&self) {
        self.added.notified().await;
    }

    /// The earliest deadline.
    pub(crate) fn first(&self) -> Option<Instant> {
        self.partitions.lock().keys().next().copied()
    }

    /// Removes a partition whose deadline has passed.
    pub(crate) fn take_due(&self, now: Instant) -> Option<Weak<P>> {
        let mut partitions = self.partitions.lock();
        let mut first = partitions.first_entry().filter(|it| *it.key() <= now)?;
        let partition = first.get_mut().pop();
        if first.get().is_empty() {
            first.remove();
        }
        partition
    }
}
