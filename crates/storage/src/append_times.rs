//! Remembers roughly when the records of a log were appended, by the broker's clock.
//!
//! A producer chooses the timestamps of its records. So they cannot tell whether it is idle: it
//! may be replaying old events.

use std::collections::VecDeque;

/// The expiration is divided into this many periods.
const PERIODS: i64 = 16;

/// The records from before a start count as recent for this long, so that their producers have
/// time to retry.
const AFTER_START_MS: i64 = 60 * 60 * 1000;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct AppendTimes {
    expiration_ms: i64,
    /// In the order of their offsets.
    periods: VecDeque<Period>,
}

#[derive(Debug)]
struct Period {
    first_offset: i64,
    first_ms: i64,
    last_ms: i64,
}

impl AppendTimes {
    /// For a log that is opened at `now_ms`.
    pub(crate) fn new(expiration_ms: i64, now_ms: i64) -> Self {
        let age_ms = expiration_ms.saturating_sub(AFTER_START_MS).max(0);
        let last_ms = now_ms.saturating_sub(age_ms);
        let before = Period {
            first_offset: i64::MIN,
            first_ms: i64::MIN,
            last_ms,
        };
        Self {
            expiration_ms,
            periods: [before].into(),
        }
    }

    /// Records from `first_offset` on were appended at `now_ms`.
    pub(crate) fn note(&mut self, first_offset: i64, now_ms: i64) {
        // A truncation has removed these.
        while (self.periods.back()).is_some_and(|it| first_offset <= it.first_offset) {
            self.periods.pop_back();
        }
        match self.periods.back_mut() {
            Some(last) if now_ms.saturating_sub(last.first_ms) <= self.expiration_ms / PERIODS => {
                last.last_ms = last.last_ms.max(now_ms);
            }
            _ => {
                self.forget_expired(now_ms);
                self.periods.push_back(Period {
                    first_offset,
                    first_ms: now_ms,
                    last_ms: now_ms,
                });
            }
        }
    }

    /// The records below this offset are older than the expiration.
    pub(crate) fn expired_end(&mut self, now_ms: i64) -> i64 {
        self.forget_expired(now_ms);
        self.periods.front().map_or(i64::MAX, |it| it.first_offset)
    }

    fn forget_expired(&mut self, now_ms: i64) {
        let has_expired = |it: &mut Period| self.expiration_ms <= now_ms.saturating_sub(it.last_ms);
        while self.periods.pop_front_if(has_expired).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_expire_after_the_expiration_and_at_most_one_period_later() {
        let mut times = AppendTimes::new(1600, 0);
        for now_ms in 0..10_000 {
            times.note(now_ms, now_ms);
            let due = now_ms - 1600 + 1;
            let expired_end = times.expired_end(now_ms);
            assert!(expired_end <= due.max(0), "{expired_end} at {now_ms}");
            assert!(
                due <= 0 || due - 101 <= expired_end,
                "{expired_end} at {now_ms}"
            );
            assert!(times.periods.len() <= PERIODS as usize + 2);
        }
        assert_eq!(times.expired_end(11_600), i64::MAX);
    }

    #[test]
    fn the_records_from_before_a_start_stay_for_an_hour() {
        let mut times = AppendTimes::new(24 * AFTER_START_MS, 0);
        assert_eq!(times.expired_end(AFTER_START_MS - 1), i64::MIN);
        assert_eq!(times.expired_end(AFTER_START_MS), i64::MAX);
    }
}
