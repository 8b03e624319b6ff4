//! The settings of a group that decide about its records, and the times that follow from them.

/// Times are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    pub lock_ms: i64,
    pub locks_max: i64,
    pub deliveries_max: i16,
    /// The wait after the first failed delivery; 0 turns the back-off off.
    pub backoff_ms: i64,
    pub backoff_ms_max: i64,
    /// The least age of a batch at its first delivery; 0 turns the delay off.
    pub delay_ms: i64,
    pub has_dead_letters: bool,
}

/// One moment on both clocks. Waits outlive a leader, so they use the wall clock. Locks do not.
#[derive(Debug, Clone, Copy)]
pub struct Now {
    pub wall_ms: i64,
    pub monotonic_ms: i64,
}

/// The time of records that do not wait.
pub(super) const AT_ONCE: i64 = -1;

impl Rules {
    /// When a record may return after its last delivery failed.
    ///
    /// The jitter adds up to a fifth. It depends only on the moment, so records that fail together
    /// stay one range.
    pub(super) fn retry_ms(&self, deliveries: i16, now: Now) -> i64 {
        if self.backoff_ms == 0 {
            return AT_ONCE;
        }
        let wait_ms = self
            .backoff_ms
            .saturating_mul(1 << (deliveries - 1).clamp(0, 62));
        let noise = now.monotonic_ms.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 16;
        let wait_ms = wait_ms.saturating_add(noise.rem_euclid(wait_ms / 5 + 1));
        let wait_ms = wait_ms.min(self.backoff_ms_max.max(self.backoff_ms));
        // A part of the current millisecond is over already.
        (now.wall_ms + 1).saturating_add(wait_ms)
    }

    /// When to look at a delayed batch again; `None` if the batch is due.
    ///
    /// The time is rounded down, and more so for a longer wait, as in a hierarchical timer wheel.
    /// So millions of batches need some dozen ranges, and each header is read only a few times.
    pub(super) fn next_look_ms(&self, timestamp_ms: i64, now: Now) -> Option<i64> {
        let due_ms = timestamp_ms.saturating_add(self.delay_ms);
        (0 < self.delay_ms && now.wall_ms < due_ms).then(|| {
            let step_ms = 16_i64.pow(due_ms.saturating_sub(now.wall_ms).ilog(16));
            due_ms - due_ms % step_ms
        })
    }
}
