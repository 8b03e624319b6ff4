//! Replication throttles (KIP-73) for replicas that are far behind. One rate limits the bytes that
//! this broker sends to such replicas. Another rate limits the bytes that such replicas on this
//! broker receive.
//!
//! A topic's configuration lists the throttled replicas. Only a replica that lacks committed
//! records is delayed, so no commit waits for a throttle.
//!
//! **Invariant:** no pause is longer than [`PAUSE_MAX`], so a copy makes progress at any rate.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use odradek_config::Replication;
use odradek_protocol::BrokerId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The longest pause. Kafka measures rates over a window of about this length.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The limits of one broker, over all its partitions.
#[derive(Debug)]
pub(crate) struct CopyLimits {
    /// `leader.replication.throttled.rate`.
    pub(crate) sent: CopyLimit,
    /// `follower.replication.throttled.rate`.
    pub(crate) received: CopyLimit,
}

/// The throttles that apply to one replica on this broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Limited {
    /// Whether the replica is in `leader.replication.throttled.replicas`.
    pub(crate) sent: bool,
    /// Whether the replica is in `follower.replication.throttled.replicas`.
    pub(crate) received: bool,
}

/// A rate limit, and the bytes that count against it.
#[derive(Debug)]
pub(crate) struct CopyLimit {
    bytes_per_second: AtomicU64,
    copied: Mutex<Copied>,
}

#[derive(Debug, Clone, Copy)]
struct Copied {
    /// Bytes that were copied ahead of the rate, at the time `at`.
    bytes: f64,
    at: Instant,
}

impl CopyLimits {
    pub(crate) fn new(config: &Replication) -> Self {
        Self {
            sent: CopyLimit::new(config.sent_bytes_per_second_max),
            received: CopyLimit::new(config.received_bytes_per_second_max),
        }
    }

    /// Applies new rates at once.
    pub(crate) fn configure(&self, config: &Replication) {
        self.sent.set(config.sent_bytes_per_second_max);
        self.received.set(config.received_bytes_per_second_max);
    }
}

impl CopyLimit {
    fn new(bytes_per_second: u64) -> Self {
        let copied = Copied {
            bytes: 0.0,
            at: Instant::now(),
        };
        Self {
            bytes_per_second: AtomicU64::new(bytes_per_second),
            copied: Mutex::new(copied),
        }
    }

    fn set(&self, bytes_per_second: u64) {
        self.bytes_per_second
            .store(bytes_per_second, Ordering::Relaxed);
    }

    /// The time to wait before the next copy.
    pub(crate) fn pause(&self, now: Instant) -> Duration {
        self.pause_after(*self.copied.lock(), now)
    }

    /// Counts `bytes` as copied.
    pub(crate) fn spend(&self, bytes: u64, now: Instant) {
        let copied = &mut *self.copied.lock();
        let is_over = self.pause_after(*copied, now).is_zero();
        let made_up = now.saturating_duration_since(copied.at).as_secs_f64() * self.rate();
        let due = if is_over {
            0.0
        } else {
            (copied.bytes - made_up).max(0.0)
        };
        *copied = Copied {
            bytes: due + bytes as f64,
            at: now,
        };
    }

    fn pause_after(&self, copied: Copied, now: Instant) -> Duration {
        if copied.bytes <= 0.0 {
            return Duration::ZERO;
        }
        let takes = Duration::try_from_secs_f64(copied.bytes / self.rate()).unwrap_or(PAUSE_MAX);
        let passed = now.saturating_duration_since(copied.at);
        takes.min(PAUSE_MAX).saturating_sub(passed)
    }

    fn rate(&self) -> f64 {
        self.bytes_per_second.load(Ordering::Relaxed) as f64
    }
}

/// Whether `list` (`*` or `partition:broker,…`) contains the replica of `partition` on `broker`.
pub(crate) fn names(list: &str, partition: i32, broker: BrokerId) -> bool {
    let replica = format!("{partition}:{broker}");
    list == "*" || list.split(',').any(|named| named.trim() == replica)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn the_wait_matches_the_rate() {
        let limit = CopyLimit::new(100);
        let start = Instant::now();
        assert_eq!(limit.pause(start), Duration::ZERO);
        limit.spend(300, start);
        assert_eq!(limit.pause(start), seconds(3));
        // Two responses come at the same time, and the pause covers both.
        limit.spend(100, start + seconds(1));
        assert_eq!(limit.pause(start + seconds(1)), seconds(3));
        assert_eq!(limit.pause(start + seconds(4)), Duration::ZERO);
        // Idle time gives no credit for later copies.
        limit.spend(100, start + seconds(60));
        assert_eq!(limit.pause(start + seconds(60)), seconds(1));
    }

    #[test]
    fn a_changed_rate_applies_at_once() {
        let limit = CopyLimit::new(100);
        let start = Instant::now();
        limit.spend(800, start);
        limit.set(400);
        assert_eq!(limit.pause(start), seconds(2));
        limit.set(u64::MAX);
        assert!(limit.pause(start) < Duration::from_millis(1));
    }

    #[test]
    fn a_rate_of_zero_still_allows_occasional_fetches() {
        for rate in [0, 1] {
            let limit = CopyLimit::new(rate);
            let start = Instant::now();
            limit.spend(1_000_000, start);
            assert_eq!(limit.pause(start), PAUSE_MAX);
            assert_eq!(limit.pause(start + PAUSE_MAX), Duration::ZERO);
            limit.spend(1_000_000, start + PAUSE_MAX);
            assert_eq!(limit.pause(start + PAUSE_MAX), PAUSE_MAX);
        }
    }

    #[test]
    fn replicas_are_named_one_by_one_or_all_together() {
        for (list, expected) in [
            ("", false),
            ("*", true),
            ("0:1,2:3", true),
            ("0:1, 2:3", true),
            ("2:1,12:3,2:31", false),
        ] {
            assert_eq!(names(list, 2, BrokerId(3)), expected, "{list}");
        }
    }
}
