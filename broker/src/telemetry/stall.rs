//! Decides whether a queue has stalled: something waits in it, and nothing leaves it. Pure.
//!
//! The length of the queue and the time of a single wait do not matter. So an overloaded broker has
//! no stall as long as it completes any work.

use std::time::{Duration, Instant};

/// The usual time between two samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// The most time that one sample adds to a stall. After a longer gap the whole process may have
/// been paused, and the queue has had no chance to move.
const STEP_MAX: Duration = Duration::from_secs(4);

/// A queue at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct QueueSample {
    /// The waiters that depend on the broker. Do not count waits for a client, for a quota or for
    /// new records.
    pub(crate) waiting: u64,
    /// Any counter that changes when a waiter is served.
    pub(crate) served: u64,
}

/// Follows the samples of one queue.
#[derive(Debug, Default)]
pub(crate) struct StallDetector {
    previous: Option<(Instant, QueueSample)>,
    stalled_for: Duration,
}

impl StallDetector {
    pub(crate) fn observe(&mut self, sample: QueueSample, now: Instant) {
        self.stalled_for = match self.previous.replace((now, sample)) {
            Some((then, previous))
                if 0 < previous.waiting.min(sample.waiting) && previous.served == sample.served =>
            {
                self.stalled_for + now.duration_since(then).min(STEP_MAX)
            }
            _ => Duration::ZERO,
        };
    }

    /// How long the queue has had waiters without serving one.
    pub(crate) const fn stalled_for(&self) -> Duration {
        self.stalled_for
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_waiters_without_progress_are_a_stall() {
        // A sample is its second, the waiters, and the served ones.
        for (story, samples, seconds) in [
            ("idle", [(0, 0, 5), (2, 0, 5), (4, 0, 5)], 0),
            ("first waiter", [(0, 0, 5), (2, 0, 5), (4, 1, 5)], 0),
            ("overload", [(0, 10, 5), (2, 900, 6), (4, 9000, 7)], 0),
            ("stall", [(0, 1, 5), (2, 9, 5), (4, 3, 5)], 4),
            ("recovery", [(0, 9, 5), (2, 9, 5), (4, 9, 6)], 0),
            ("waiters left", [(0, 9, 5), (2, 9, 5), (4, 0, 5)], 0),
            ("paused process", [(0, 1, 4), (2, 1, 5), (600, 1, 5)], 4),
        ] {
            let began = Instant::now();
            let mut detector = StallDetector::default();
            for (second, waiting, served) in samples {
                let now = began + Duration::from_secs(second);
                detector.observe(QueueSample { waiting, served }, now);
            }
            assert_eq!(detector.stalled_for().as_secs(), seconds, "{story}");
        }
    }
}
