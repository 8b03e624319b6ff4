//! Judges the speed of peers. A transfer holds memory until it ends, so there are three rules:
//!
//! - Every transfer must make some progress in each `socket.stall.timeout.ms`.
//! - While others wait for its memory, it must move [`STEP_BYTES`] in each [`STEP_TIME_MAX`].
//! - The last transfers of a connection decide the [`Priority`] of its next one.

use std::time::Duration;

use tokio::time::Instant;

use super::memory_budget::Priority;

/// How far a transfer must get in [`STEP_TIME_MAX`] while others wait for its memory. A transfer of
/// a single step is small.
const STEP_BYTES: usize = 64 * 1024;

const STEP_TIME_MAX: Duration = Duration::from_secs(3);

/// How often a transfer that is behind asks whether others wait by now.
const RECHECK: Duration = Duration::from_secs(1);

/// A fast transfer needs at most this long, plus [`FAST_NANOS_PER_BYTE`], which is 10 MB/s.
const FAST_LATENCY: Duration = Duration::from_millis(250);
const FAST_NANOS_PER_BYTE: u64 = 100;

/// The progress of one transfer, since the broker last made it wait.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    began: Instant,
    last_progress: Instant,
    step_began: Instant,
    step_bytes: usize,
}

impl Pace {
    /// A transfer that begins now.
    pub(crate) fn begin(now: Instant) -> Self {
        Self {
            began: now,
            last_progress: now,
            step_began: now,
            step_bytes: 0,
        }
    }

    /// Counts transferred bytes.
    pub(crate) fn progress(&mut self, now: Instant, bytes: usize) {
        self.last_progress = now;
        self.step_bytes = self.step_bytes.saturating_add(bytes);
        if STEP_BYTES <= self.step_bytes {
            self.step_began = now;
            self.step_bytes = 0;
        }
    }

    /// The time from the beginning to the last progress.
    pub(crate) fn duration(&self) -> Duration {
        self.last_progress - self.began
    }

    /// When to ask again. If that is not after `now`, the transfer has stalled.
    pub(crate) fn deadline(
        &self,
        now: Instant,
        stall_timeout: Duration,
        others_wait: bool,
    ) -> Instant {
        let step_end = self.step_began + STEP_TIME_MAX;
        let hurried = if others_wait {
            step_end
        } else {
            step_end.max(now + RECHECK)
        };
        hurried.min(self.last_progress + stall_timeout)
    }
}

/// The record of one direction of a connection: negative after a slow transfer, and rising with
/// each fast one. A peer may pause once, so it takes two slow transfers to be slow.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Rating(i8);

impl Rating {
    const SLOW: i8 = -3;
    const FAST: i8 = 3;

    /// The priority of the next transfer.
    pub(crate) fn priority(self, bytes: usize) -> Priority {
        match self.0 {
            ..Self::SLOW => Priority::Slow,
            _ if bytes <= STEP_BYTES => Priority::Small,
            Self::FAST.. => Priority::Fast,
            _ => Priority::Unrated,
        }
    }

    /// Notes a complete transfer. A small one proves no speed, and one that `was_queued` little:
    /// the buffers of its socket have filled meanwhile.
    pub(crate) fn note(&mut self, bytes: usize, took: Duration, was_queued: bool) {
        let allowed = FAST_LATENCY + Duration::from_nanos(bytes as u64 * FAST_NANOS_PER_BYTE);
        if allowed < took {
            self.0 = (self.0.min(0) - Self::FAST).max(2 * Self::SLOW);
        } else if STEP_BYTES < bytes {
            self.0 = Self::FAST.min(self.0 + if was_queued { 1 } else { Self::FAST });
        } else if self.0 < 0 {
            self.0 += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL: Duration = Duration::from_secs(30);

    fn seconds(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    #[test]
    fn any_progress_is_enough_while_nobody_waits() {
        let start = Instant::now();
        let mut pace = Pace::begin(start);
        pace.progress(start + seconds(29), 1);
        let has_stalled = |now| pace.deadline(now, STALL, false) <= now;
        assert!(!has_stalled(start + seconds(58)));
        assert!(has_stalled(start + seconds(59)));
    }

    #[test]
    fn a_minimal_speed_is_demanded_while_others_wait() {
        let start = Instant::now();
        let mut pace = Pace::begin(start);
        // Haste earns no credit.
        for (at, bytes, deadline) in [(1, STEP_BYTES - 1, 3), (2, 1, 5), (4, 50 * STEP_BYTES, 7)] {
            let now = start + seconds(at);
            pace.progress(now, bytes);
            assert_eq!(pace.deadline(now, STALL, true), start + seconds(deadline));
            assert_eq!(pace.deadline(now, seconds(0), true), now);
        }
    }

    #[test]
    fn slow_transfers_cost_the_priority_and_fast_ones_earn_it_back() {
        const MB: usize = 1_000_000;
        let mut rating = Rating::default();
        assert_eq!(rating.priority(100), Priority::Small);
        for (bytes, took, was_queued, next) in [
            (100, 0, false, Priority::Unrated),
            (MB, 0, true, Priority::Unrated),
            (MB, 0, false, Priority::Fast),
            (MB, 5, false, Priority::Unrated),
            (MB, 5, false, Priority::Slow),
            (MB, 0, true, Priority::Slow),
            (100, 0, false, Priority::Slow),
            (100, 0, false, Priority::Unrated),
        ] {
            rating.note(bytes, seconds(took), was_queued);
            assert_eq!(rating.priority(MB), next);
        }
    }
}
