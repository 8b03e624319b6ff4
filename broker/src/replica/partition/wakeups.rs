//! Wakes the flusher and the checkpointer, which sleep while nothing is appended.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// A reason to wake a background task. One task waits for each.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wake {
    /// The interval until the next flush begins.
    FlushLater,
    /// Too many bytes or files are unflushed.
    FlushNow,
    HighWatermarks,
    LogStarts,
    RecoveryPoints,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct Wakeups {
    /// Whether the tasks know of a change already, so that appends need not wake them.
    is_noted: AtomicBool,
    /// One for each [`Wake`].
    notifications: [Notify; 5],
}

impl Wakeups {
    /// A log or an offset for a checkpoint file has changed.
    pub(super) fn note_change(&self) {
        if !self.is_noted.swap(true, Ordering::AcqRel) {
            for reason in [Wake::FlushLater, Wake::HighWatermarks, Wake::LogStarts] {
                self.wake(reason);
            }
        }
    }

    /// Makes the next change wake the tasks again.
    pub(crate) fn listen_again(&self) {
        self.is_noted.store(false, Ordering::Release);
    }

    /// Ends the present or the next [`wait_for`](Self::wait_for) this reason.
    pub(crate) fn wake(&self, reason: Wake) {
        self.notifications[reason as usize].notify_one();
    }

    /// Cancellation safe.
    pub(crate) async fn wait_for(&self, reason: Wake) {
        self.notifications[reason as usize].notified().await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn many_changes_cause_one_notification() {
        let wakeups = Wakeups::default();
        let is_woken = || wakeups.wait_for(Wake::FlushLater).now_or_never().is_some();
        wakeups.note_change();
        assert!(is_woken());
        wakeups.note_change();
        assert!(!is_woken(), "the flusher knows already");
        wakeups.listen_again();
        wakeups.note_change();
        assert!(is_woken());
    }
}
