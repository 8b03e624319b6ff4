//! Limits a mirror's fetches from its source cluster. [`Throttle`] enforces the configured bytes
//! per second, and [`Window`] adapts the fetch size to the speed of the network. No I/O.

use std::time::Duration;

use tokio::time::Instant;

const WINDOW_BYTES_MIN: usize = 256 << 10;
const WINDOW_BYTES_MAX: usize = 16 << 20;

/// Well below the time limit of a request.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(2);

/// The `max_bytes` of the fetches from one source broker. Only one fetch is in flight, so a high
/// latency needs a large size, which would time out on a slow link.
#[derive(Debug, Default)]
pub struct Window(usize);

impl Window {
    pub fn bytes(&self) -> i32 {
        self.0.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX) as i32
    }

    /// Grows the size after a fast response of `bytes`, and shrinks it after a slow one.
    pub fn adapt(&mut self, bytes: usize, took: Duration) {
        self.0 = if took < RESPONSE_TIME_MAX {
            self.0.max(bytes * 3)
        } else {
            bytes / 2
        };
    }
}

/// This broker's part of a mirror's rate limit. A response is counted when it has arrived, and
/// delays the next requests. Idle time earns no credit, and a new rate applies at once.
#[derive(Debug, Default)]
pub struct Throttle {
    /// Bytes per second; `None` without a limit.
    rate: Option<f64>,
    /// The bytes that were fetched ahead of the rate, at that time.
    debt: Option<(f64, Instant)>,
}

impl Throttle {
    /// Sets the rate for a broker that leads `led` of `all` partitions. A rate of 0 is no limit.
    pub fn share(&mut self, bytes_per_second: i64, led: usize, all: usize) {
        let share = bytes_per_second as f64 * led as f64 / all.max(1) as f64;
        self.rate = (0.0 < share).then_some(share);
    }

    /// The size of a response that takes a quarter of a second.
    pub fn response_bytes_max(&self) -> usize {
        self.rate
            .map_or(usize::MAX, |rate| (rate / 4.0).ceil() as usize)
    }

    /// Counts the response to a request of `asked_at`.
    pub fn spend(&mut self, bytes: usize, asked_at: Instant) {
        let at = self.debt.map_or(asked_at, |(_, at)| at.max(asked_at));
        self.debt = self
            .rate
            .map(|rate| (self.debt_at(at, rate) + bytes as f64, at));
    }

    /// The time until the next request.
    pub fn pause(&self, now: Instant) -> Duration {
        let seconds = self.rate.map_or(0.0, |rate| self.debt_at(now, rate) / rate);
        Duration::from_millis((seconds * 1000.0) as u64)
    }

    fn debt_at(&self, now: Instant, rate: f64) -> f64 {
        self.debt.map_or(0.0, |(bytes, at)| {
            (bytes - (now - at).as_secs_f64() * rate).max(0.0)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_grow_on_a_fast_link_and_stay_within_the_timeout_on_a_slow_one() {
        for (bytes_per_ms, is_fast) in [(100_000, true), (300, false)] {
            let mut window = Window::default();
            for _ in 0..20 {
                let took = Duration::from_millis(window.bytes() as u64 / bytes_per_ms);
                assert!(took < 3 * RESPONSE_TIME_MAX);
                window.adapt(window.bytes() as usize, took);
            }
            assert_eq!(window.bytes() as usize == WINDOW_BYTES_MAX, is_fast);
        }
    }

    #[test]
    fn a_large_response_is_paid_in_full_unless_the_limit_is_lifted() {
        let mut throttle = Throttle::default();
        let start = Instant::now();
        throttle.share(3000, 1, 3);
        throttle.spend(20_000, start);
        throttle.spend(10_000, start);
        assert_eq!(throttle.pause(start), Duration::from_secs(30));
        let later = start + Duration::from_hours(1);
        throttle.spend(1000, later);
        assert_eq!(throttle.pause(later), Duration::from_secs(1));
        throttle.share(0, 1, 3);
        assert_eq!(throttle.pause(later), Duration::ZERO);
    }
}
