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
    /// How many times longer the lock of a last attempt lasts. A slow member may still be working
    /// on records of other brokers, whose locks have expired.
    pub last_lock_factor: i64,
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

/// The size of the last response in which a failing record has neighbours.
const SMALLEST_BATCH_RECORDS: i64 = 16;

impl Rules {
    /// When a lock for this delivery of a record expires, if it is taken or renewed now.
    pub(super) const fn expiry_ms(&self, delivery: i16, now: Now) -> i64 {
        let is_last = self.deliveries_max <= delivery;
        now.monotonic_ms + self.lock_ms * if is_last { self.last_lock_factor } else { 1 }
    }

    /// The most records in a response that has this delivery of a record.
    ///
    /// Two attempts are alone, so that few records need a last one, which pauses other brokers.
    pub(super) fn response_records_max(&self, delivery: i16) -> i64 {
        match (delivery, self.deliveries_max - delivery) {
            (2.., ..=1) => 1,
            _ if delivery <= 2 => i64::MAX,
            (_, left) => SMALLEST_BATCH_RECORDS << (left - 2).min(32),
        }
    }

    /// When a record may return after so many deliveries, of which the last ended at `failed_ms`.
    ///
    /// The jitter adds up to a fifth. It depends only on the moment, so records that fail together
    /// stay one range, and every leader gets the same result.
    pub(super) fn retry_ms(&self, deliveries: i16, failed_ms: i64) -> i64 {
        let wait_ms = self
            .backoff_ms
            .saturating_mul(1 << (deliveries - 1).clamp(0, 62));
        let noise = failed_ms.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 16;
        let wait_ms = wait_ms.saturating_add(noise.rem_euclid(wait_ms / 5 + 1));
        let wait_ms = wait_ms.min(self.backoff_ms_max.max(self.backoff_ms));
        if wait_ms == 0 {
            return AT_ONCE;
        }
        // A part of that millisecond was over already.
        (failed_ms + 1).saturating_add(wait_ms)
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
