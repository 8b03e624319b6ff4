//! Tells the records that cannot have come from the device: those that were appended in the last
//! seconds, while consumers were reading. Consumers get all other batches only after a check.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use odradek_storage::read::LogSlice;

use super::Partition;

/// A record is recent in the window of its append, and in the next one.
const WINDOW_MS: i64 = 1000;

/// See the module's documentation. A stale value only causes one more check.
#[derive(Debug)]
pub(super) struct Recent {
    /// The number of the last window with an append.
    window: AtomicI64,
    /// The first offset of that window, and that of the window before it.
    starts: [AtomicI64; 2],
    /// The log end when the first consumer came.
    first_read: AtomicI64,
}

impl Default for Recent {
    fn default() -> Self {
        Self {
            window: AtomicI64::new(i64::MIN),
            starts: [i64::MAX; 2].map(AtomicI64::new),
            first_read: AtomicI64::new(i64::MAX),
        }
    }
}

impl Recent {
    /// Call this with the log locked.
    pub(super) fn appended(&self, offset: i64, now_ms: i64) {
        let window = now_ms.div_euclid(WINDOW_MS);
        let [this, before] = &self.starts;
        let last = self.window.load(Relaxed);
        if last != window {
            let last_start = this.swap(offset, Relaxed);
            before.store(
                if last == window - 1 {
                    last_start
                } else {
                    offset
                },
                Relaxed,
            );
            self.window.store(window, Relaxed);
        }
    }

    /// Notes a read from `offset`. Returns whether its records are recent.
    fn read(&self, offset: i64, log_end: i64, now_ms: i64) -> bool {
        if log_end < self.first_read.load(Relaxed) {
            self.first_read.store(log_end, Relaxed);
        }
        let start = match now_ms
            .div_euclid(WINDOW_MS)
            .saturating_sub(self.window.load(Relaxed))
        {
            0 => self.starts[1].load(Relaxed),
            1 => self.starts[0].load(Relaxed),
            _ => i64::MAX,
        };
        start.max(self.first_read.load(Relaxed)) <= offset
    }
}

impl Partition {
    /// Whether a consumer may get `slice` only after [`LogSlice::verified`].
    pub(crate) fn must_verify(&self, slice: &LogSlice) -> bool {
        let log_end = self.view.log_end_offset();
        let now_ms = self.services.clock.monotonic_ms();
        let is_recent = self.recent.read(slice.first_offset, log_end, now_ms) && slice.hot;
        !is_recent && self.services.config.now().storage.verifies_reads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_records_of_the_last_seconds_that_came_after_a_consumer_are_recent() {
        let recent = Recent::default();
        recent.appended(0, 100);
        assert!(!recent.read(0, 10, 100));
        recent.appended(10, 900);
        recent.appended(20, 1100);
        let at = |now_ms| [0, 10, 20].map(|offset| recent.read(offset, 30, now_ms));
        assert_eq!(at(1999), [false, true, true]);
        assert_eq!(at(2000), [false, false, true]);
        assert_eq!(at(3000), [false; 3]);
        recent.appended(30, 9000);
        assert_eq!([20, 30].map(|it| recent.read(it, 40, 9000)), [false, true]);
    }
}
