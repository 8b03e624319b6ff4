//! The recent traffic of clients with one replica, for plans that balance by load.
//!
//! A produce or a fetch only adds to an atomic counter. A rate is the growth of the counter since
//! the start of the previous window.
//!
//! **Invariant:** a rate covers one role. Otherwise a new leader would look nearly idle.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Meter {
    produced: AtomicU64,
    consumed: AtomicU64,
    windows: Mutex<Windows>,
}

#[derive(Debug)]
struct Windows {
    is_leader: bool,
    /// The starts of the previous window and of the current one.
    starts: [Sample; 2],
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Instant,
    produced: u64,
    consumed: u64,
}

/// Bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rates {
    pub(crate) measured_for: Duration,
    pub(crate) produced: u64,
    pub(crate) consumed: u64,
}

impl Meter {
    pub(super) fn new(is_leader: bool, now: Instant) -> Self {
        let starts = [Sample {
            at: now,
            produced: 0,
            consumed: 0,
        }; 2];
        Self {
            produced: AtomicU64::new(0),
            consumed: AtomicU64::new(0),
            windows: Mutex::new(Windows { is_leader, starts }),
        }
    }

    pub(crate) fn count_produced(&self, bytes: u64) {
        self.produced.fetch_add(bytes, Relaxed);
    }

    pub(super) fn count_consumed(&self, bytes: u64) {
        self.consumed.fetch_add(bytes, Relaxed);
    }

    /// Forgets the past if the role is another one.
    pub(super) fn note_role(&self, is_leader: bool, now: Instant) {
        let mut windows = self.windows.lock();
        if windows.is_leader != is_leader {
            let starts = [self.sample(now); 2];
            *windows = Windows { is_leader, starts };
        }
    }

    /// Begins a new window, and forgets the previous one.
    pub(in crate::replica) fn roll(&self, now: Instant) {
        let mut windows = self.windows.lock();
        windows.starts = [windows.starts[1], self.sample(now)];
    }

    pub(crate) fn rates(&self, is_leader: bool, now: Instant) -> Rates {
        self.note_role(is_leader, now);
        let first = self.windows.lock().starts[0];
        let last = self.sample(now);
        let measured_for = now.duration_since(first.at);
        let rate = |bytes: u64| (u128::from(bytes) * 1000 / measured_for.as_millis().max(1)) as u64;
        Rates {
            measured_for,
            produced: rate(last.produced - first.produced),
            consumed: rate(last.consumed - first.consumed),
        }
    }

    fn sample(&self, at: Instant) -> Sample {
        Sample {
            at,
            produced: self.produced.load(Relaxed),
            consumed: self.consumed.load(Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_covers_two_windows_and_one_role() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let meter = Meter::new(false, start);
        let read = |seconds| {
            let it = meter.rates(true, at(seconds));
            (it.measured_for.as_secs(), it.produced, it.consumed)
        };
        meter.count_consumed(9000);
        meter.note_role(true, at(100));
        meter.count_produced(600);
        meter.roll(at(110));
        meter.count_consumed(400);
        assert_eq!(read(120), (20, 30, 20));
        meter.roll(at(120));
        assert_eq!(read(120), (10, 0, 40));
    }
}
