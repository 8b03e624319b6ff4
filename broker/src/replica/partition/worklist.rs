//! A list of partitions that a background loop must process.
//!
//! **Bound:** a partition is in the list at most once, however often it was added.
//!
//! `P` is a partition or its identity. The list only stores these values.

use std::{collections::BTreeMap, mem, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Worklist<P> {
    /// By topic id and partition index.
    partitions: Mutex<BTreeMap<(Uuid, i32), Arc<P>>>,
    bell: Notify,
}

impl<P> Worklist<P> {
    /// Adds a partition, and wakes the loop.
    pub(in crate::replica) fn add(&self, topic_id: Uuid, index: i32, partition: &Arc<P>) {
        self.add_if(topic_id, index, partition, || true);
    }

    /// Adds the partition if `is_current` returns true. The check runs under the lock of the list,
    /// so a deleted replica cannot replace a newer replica of the same partition in the list.
    pub(in crate::replica) fn add_if(
        &self,
        topic_id: Uuid,
        index: i32,
        partition: &Arc<P>,
        is_current: impl FnOnce() -> bool,
    ) {
        let mut partitions = self.partitions.lock();
        if !is_current() {
            return;
        }
        partitions.insert((topic_id, index), Arc::clone(partition));
        drop(partitions);
        self.bell.notify_one();
    }

    /// Takes everything that is in the list.
    pub(crate) fn take(&self) -> Vec<Arc<P>> {
        let taken = mem::take(&mut *self.partitions.lock());
        taken.into_values().collect()
    }

    /// Resolves when there is something in the list. Cancellation safe. For one caller at a time.
    pub(crate) async fn has_work(&self) {
        while self.partitions.lock().is_empty() {
            self.bell.notified().await;
        }
    }
}

impl<P> Default for Worklist<P> {
    fn default() -> Self {
        Self {
            partitions: Mutex::default(),
            bell: Notify::new(),
        }
    }
}
