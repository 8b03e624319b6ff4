//! Shows whether this node still follows the metadata log, and if not, why. The part that fails
//! first sets the reason.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// Whether this node still follows the log. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct QuorumHealth {
    failure: Arc<OnceLock<String>>,
    is_superseded: watch::Sender<bool>,
    has_disk_failed: watch::Sender<bool>,
    is_outdated: Arc<OnceLock<()>>,
    writing_since: Arc<Mutex<Option<Instant>>>,
}

impl QuorumHealth {
    /// The reason why this node has stopped following the log; `None` while it follows. A restart
    /// may help.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Whether the [failure](Self::failure) is that other nodes have seen newer metadata. A restart
    /// does not help, and its new entries could hide the difference.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated.get().is_some()
    }

    pub(crate) fn outdate(&self, reason: String) {
        let _ = self.is_outdated.set(());
        self.fail(reason);
    }

    /// Notes that a write or a sync of the log has failed.
    pub(crate) fn fail_on_disk(&self, reason: &str) {
        if self.failure.set(reason.to_owned()).is_ok() {
            self.has_disk_failed.send_replace(true);
        }
    }

    /// Resolves if the [failure](Self::failure) is one of the disk. A restart then helps as soon as
    /// the disk works: it writes again what may not have reached the disk, before it relies on it.
    pub async fn disk_failed(&self) {
        // Never fails: `self` has the sender.
        let _ = self.has_disk_failed.subscribe().wait_for(|it| *it).await;
    }

    /// How long the current write of the log has been waiting for the disk.
    pub fn disk_wait(&self) -> Duration {
        let since = *self.writing_since.lock();
        since.map_or(Duration::ZERO, |it| it.elapsed())
    }

    pub(crate) fn set_writing(&self, is_writing: bool) {
        *self.writing_since.lock() = is_writing.then(Instant::now);
    }

    /// Notes that the quorum was [recovered](crate::recovery) without this node, whose metadata
    /// no longer counts. A restart lets it join the new quorum.
    pub fn supersede(&self) {
        self.is_superseded.send_replace(true);
        self.fail("the metadata quorum was recovered without this node, which must restart");
    }

    /// Resolves after [`supersede`](Self::supersede).
    pub async fn superseded(&self) {
        // Never fails: `self` has the sender.
        let _ = self.is_superseded.subscribe().wait_for(|it| *it).await;
    }

    /// Notes that this node has stopped following the log. Only the first reason is kept.
    pub fn fail(&self, reason: impl Into<String>) {
        // A second reason is a consequence of the first.
        let _ = self.failure.set(reason.into());
    }
}
