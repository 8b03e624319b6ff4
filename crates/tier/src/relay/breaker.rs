//! A circuit breaker for the uploads and downloads of the [relay](super).
//!
//! Each failed transfer delays replication. So repeated failures *open* the breaker for a pause, in
//! which records go directly from leader to follower, and not through object storage.

use std::{ops::Range, time::Duration};

use tokio::time::Instant;

/// This many consecutive failures open the breaker. After the pause, one more opens it again.
const FAILURES_MAX: u32 = 3;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Breaker {
    failures: u32,
    failed_at: Option<Instant>,
    open_until: Option<Instant>,
}

impl Breaker {
    /// Records the result of a transfer that ran during `time`. Failures that overlap count as one,
    /// so that a single stall of the store does not open the breaker.
    pub fn note(&mut self, is_success: bool, time: Range<Instant>, pause: Duration) {
        if is_success {
            self.failures = 0;
        } else if self.failed_at <= Some(time.start) {
            self.failures = self.failures.saturating_add(1);
            self.failed_at = Some(time.end);
        }
        if FAILURES_MAX <= self.failures {
            self.open_until = Some(time.end + pause);
        }
    }

    /// The end of the pause, while it lasts.
    pub fn open_until(&self, now: Instant) -> Option<Instant> {
        self.open_until.filter(|it| now < *it)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stall_of_many_uploads_begins_no_pause() {
        let mut breaker = Breaker::default();
        let now = Instant::now();
        let second = Duration::from_secs(1);
        for began in (0..8).map(|it| now + it * second / 4) {
            breaker.note(false, began..began + second, 30 * second);
        }
        assert_eq!(breaker.open_until(now), None);
    }

    #[test]
    fn three_failures_in_a_row_begin_a_pause_and_one_more_the_next() {
        let mut breaker = Breaker::default();
        let now = Instant::now();
        let pause = Duration::from_secs(30);
        for is_success in [false, false, true, false, false] {
            breaker.note(is_success, now..now, pause);
            assert_eq!(breaker.open_until(now), None);
        }
        for now in [now, now + pause] {
            breaker.note(false, now..now, pause);
            assert_eq!(breaker.open_until(now), Some(now + pause));
            assert_eq!(breaker.open_until(now + pause), None);
        }
    }
}
