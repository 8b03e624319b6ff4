//! Notices a producer that cannot keep up with the latency of the relay, before its records expire.
//!
//! A connection has few requests in flight, so slow acknowledgements limit its throughput, also to
//! direct topics. The producer's queue then grows, and its batches arrive older and older. Only
//! that growth counts, so neither a wrong clock nor old event times look like a backlog.

use std::time::Duration;

use tokio::time::Instant;

/// The oldest batch of each such part of [`BacklogLimits::growth`] stands for the queue.
const WINDOWS: u32 = 4;

/// A timestamp that differs more from the clock is not the time at which its record was queued.
const AGE_MS_MAX: u64 = 3_600_000;

/// The pause doubles with each repetition, this many times.
const DOUBLINGS_MAX: u32 = 5;

/// The times of the rule.
#[derive(Debug, Clone, Copy)]
pub struct BacklogLimits {
    /// `replication.bucket.backlog.ms`.
    pub growth: Duration,
    /// After this time without a relayed batch, the relay no longer delays the connection.
    pub silence: Duration,
    /// How long records first go directly.
    pub pause: Duration,
}

/// One batch with `acks=all`.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// Its highest timestamp.
    pub timestamp_ms: i64,
    /// The broker's time of day.
    pub now_ms: i64,
    /// Whether its topic is relayed.
    pub is_relayed: bool,
}

/// The batches of one connection.
#[derive(Debug, Default)]
pub struct Backlog {
    relayed_at: Option<Instant>,
    window: Option<Window>,
    previous: Option<Window>,
    /// The growth of the queue since it was shortest.
    behind_ms: i64,
    direct_until: Option<Instant>,
    repeats: u32,
}

#[derive(Debug, Clone, Copy)]
struct Window {
    began: Instant,
    /// The age and the timestamp of its oldest batch.
    oldest: (i64, i64),
}

impl Backlog {
    /// Whether the connection's records should go directly.
    pub fn is_too_long(&self, now: Instant) -> bool {
        Some(now) < self.direct_until
    }

    /// Returns whether this batch makes the backlog too long.
    pub fn note(&mut self, batch: Arrival, limits: BacklogLimits, now: Instant) -> bool {
        if self.is_too_long(now) || self.relayed_at.is_none_or(|it| it + limits.silence < now) {
            (self.window, self.previous, self.behind_ms) = (None, None, 0);
        }
        self.relayed_at = self.relayed_at.max(batch.is_relayed.then_some(now));
        if AGE_MS_MAX < batch.now_ms.abs_diff(batch.timestamp_ms) {
            return false;
        }
        if let Some(ended) = self.window.take_if(|it| it.began + limits.growth / WINDOWS <= now)
            && let Some(before) = self.previous.replace(ended)
            // A burst may have one timestamp, but a round one is rather the start of a period.
            && (before.oldest.1 != ended.oldest.1 || ended.oldest.1 % 1000 != 0)
        {
            // No queue grows faster than the time passes. That limits the weight of an outlier.
            let passed_ms = (now - ended.began).as_millis() as i64;
            self.behind_ms =
                (self.behind_ms + passed_ms.min(ended.oldest.0 - before.oldest.0)).max(0);
        }
        let oldest = (batch.now_ms - batch.timestamp_ms, batch.timestamp_ms);
        let window = self.window.get_or_insert(Window { began: now, oldest });
        window.oldest = window.oldest.max(oldest);
        let is_too_long = limits.growth.as_millis() <= self.behind_ms as u128;
        if is_too_long {
            let pause_max = limits.pause * (1 << DOUBLINGS_MAX);
            let is_repeat = self.direct_until.is_some_and(|it| now < it + pause_max);
            self.repeats = if is_repeat {
                DOUBLINGS_MAX.min(self.repeats + 1)
            } else {
                0
            };
            self.direct_until = Some(now + limits.pause * (1 << self.repeats));
        }
        is_too_long
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: BacklogLimits = BacklogLimits {
        growth: Duration::from_secs(8),
        silence: Duration::from_secs(3),
        pause: Duration::from_secs(30),
    };

    const EPOCH_MS: i64 = 1_800_000_000_000;

    /// The seconds at which pauses begin. Each second has a direct batch with the given timestamp,
    /// and every `period` seconds have a fresh relayed one.
    fn pauses(period: i64, timestamp_at: fn(i64) -> i64) -> Vec<i64> {
        let (mut backlog, began) = (Backlog::default(), Instant::now());
        let begins = |&second: &i64| {
            let (now, now_ms) = (
                began + Duration::from_secs(second as u64),
                EPOCH_MS + second * 1000,
            );
            let mut note = |timestamp_ms, is_relayed| {
                backlog.note(
                    Arrival {
                        timestamp_ms,
                        now_ms,
                        is_relayed,
                    },
                    LIMITS,
                    now,
                )
            };
            note(EPOCH_MS + timestamp_at(second), false) | note(now_ms, second % period == 0)
        };
        (0..150).filter(begins).collect()
    }

    #[test]
    fn a_queue_that_grows_behind_relayed_batches_gets_ever_longer_pauses() {
        assert_eq!(pauses(1, |it| it * 500), [18, 65, 142]);
        assert_eq!(
            pauses(1, |it| if it == 4 { 600_000 } else { it * 500 })[0],
            18
        );
    }

    #[test]
    fn a_burst_that_takes_long_is_a_backlog() {
        assert_eq!(pauses(1, |_| 1)[0], 10);
    }

    #[test]
    fn a_queue_that_the_relay_has_not_caused_gets_none() {
        assert!(pauses(10, |it| it * 500).is_empty());
    }

    #[test]
    fn wrong_clocks_replays_outliers_and_odd_timestamps_are_no_backlog() {
        let cases: [fn(i64) -> i64; 7] = [
            |it| it * 1000 - 600_000,
            |it| it * 5000 - 600_000,
            |it| it * 1000 + if it == 30 { 15_000 } else { 0 },
            |it| it * 1000 - if it == 30 { 600_000 } else { 0 },
            |it| it / 20 * 20_000,
            |it| EPOCH_MS / 1000 + it - EPOCH_MS,
            |_| 0,
        ];
        for (number, case) in cases.into_iter().enumerate() {
            assert!(pauses(1, case).is_empty(), "case {number}");
        }
    }
}
