//! Deleted files, which are removed some time later, so that reads can finish.

use odradek_storage::retention::PendingDeletion;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Files to be removed later. If the broker stops first, the next start removes them.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    pending: Mutex<Vec<PendingDeletion>>,
    added: Notify,
}

impl Deletions {
    /// Adds files to the list. Housekeeping removes them when they are due.
    pub(super) fn add(&self, deletion: PendingDeletion) {
        self.pending.lock().push(deletion);
        self.added.notify_one();
    }

    /// Resolves when files were added since the last call.
    pub(super) async fn added(&self) {
        self.added.notified().await;
    }

    /// When the first files may be removed, in ms since the Unix epoch.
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
