//! Deleted files, which are removed some time later, so that reads can finish.

use odradek_storage::retention::PendingDeletion;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::machine::clock::Clock;

/// Files to be removed later. If the broker stops first, the next start removes them.
#[derive(Debug)]
pub(super) struct Deletions {
    clock: Clock,
    /// Their times are on the monotonic clock.
    pending: Mutex<Vec<PendingDeletion>>,
    added: Notify,
}

impl Deletions {
    pub(super) fn new(clock: Clock) -> Self {
        Self {
            clock,
            pending: Mutex::default(),
            added: Notify::new(),
        }
    }

    /// Adds files to the list. Housekeeping removes them when they are due.
    pub(super) fn add(&self, mut deletion: PendingDeletion) {
        let wait_ms = deletion.due_ms.saturating_sub(self.clock.now_ms());
        deletion.due_ms = self.clock.monotonic_ms().saturating_add(wait_ms);
        self.pending.lock().push(deletion);
        self.added.notify_one();
    }

    /// Resolves when files were added since the last call.
    pub(super) async fn added(&self) {
        self.added.notified().await;
    }

    /// When the first files may be removed, on the monotonic clock.
    pub(super) fn first_due_ms(&self) -> Option<i64> {
        let pending = self.pending.lock();
        pending.iter().map(|deletion| deletion.due_ms).min()
    }

    /// Takes the files that are due.
    pub(super) fn take_due(&self, now_ms: i64) -> Vec<PendingDeletion> {
        let mut pending = self.pending.lock();
        pending
            .extract_if(.., |deletion| deletion.due_ms <= now_ms)
            .collect()
    }
}
