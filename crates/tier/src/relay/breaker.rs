//! A circuit breaker. Each failed transfer delays records, so a store that fails gets a pause.

use std::time::Duration;

use tokio::time::Instant;

/// This many failures in a row begin a pause. After it, a single failure begins the next one.
const FAILURES_MAX: u32 = 3;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Breaker {
    failures: u32,
    open_until: Option<Instant>,
}

impl Breaker {
    /// Notes the result of a transfer.
    pub fn note(&mut self, has_worked: bool, pause: Duration, now: Instant) {
        self.failures = if has_worked {
            0
        } else {
            self.failures.saturating_add(1)
        };
        if FAILURES_MAX <= self.failures {
            self.open_until = Some(now + pause);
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
    fn three_failures_in_a_row_begin_a_pause_and_one_more_the_next() {
        let (mut breaker, now, pause) =
            (Breaker::default(), Instant::now(), Duration::from_secs(30));
        for has_worked in [false, false, true, false, false] {
            breaker.note(has_worked, pause, now);
            assert_eq!(breaker.open_until(now), None);
        }
        for now in [now, now + pause] {
            breaker.note(false, pause, now);
            assert_eq!(breaker.open_until(now), Some(now + pause));
            assert_eq!(breaker.open_until(now + pause), None);
        }
    }
}
