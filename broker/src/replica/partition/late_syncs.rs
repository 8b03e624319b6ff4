//! Times the syncs for which commits wait. Pure: the time is an argument.
//!
//! A probe of the disk can be fast while these are late: a segment grows, so its sync also needs
//! the file system's own journal, and a disk may stall only now and then.
//!
//! The measure is a leaky bucket. The *backlog* grows while a late sync runs, and shrinks as fast
//! at all other times. So it builds up only if commits wait for more than half of the time.

use std::time::Duration;

use tokio::time::Instant;

/// Flow control keeps the disk's queue far shorter, so load does not explain a sync this long.
const LATE: Duration = Duration::from_secs(1);

/// A disk is forgiven any stall after this time.
const BACKLOG_MAX: Duration = Duration::from_secs(5);

/// A sync that is under way, and late.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LateSync {
    pub(crate) age: Duration,
    /// See the module's documentation.
    pub(crate) backlog: Duration,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct SyncTimes {
    /// When each running sync began, the oldest first.
    running: Vec<Instant>,
    /// The end of the last late sync, and the backlog then.
    last: Option<(Instant, Duration)>,
}

impl SyncTimes {
    pub(super) fn begin(&mut self, now: Instant) {
        self.running.push(now);
    }

    pub(super) fn end(&mut self, began: Instant, now: Instant) {
        if let Some(index) = self.running.iter().position(|it| *it == began) {
            self.running.remove(index);
        }
        if let Some(late) = self.if_late(began, now) {
            self.last = Some((now, late.backlog));
        }
    }

    /// The oldest running sync, if it is late.
    pub(super) fn late(&self, now: Instant) -> Option<LateSync> {
        self.if_late(*self.running.first()?, now)
    }

    fn if_late(&self, began: Instant, now: Instant) -> Option<LateSync> {
        let age = Some(now - began).filter(|it| LATE <= *it)?;
        let (ended, backlog) = self.last.unwrap_or((began, Duration::ZERO));
        let uncounted = began.max(ended);
        let backlog = backlog.saturating_sub(uncounted - ended) + (now - uncounted);
        Some(LateSync {
            age,
            backlog: backlog.max(age).min(BACKLOG_MAX),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The backlog in ms at `now_ms`. Each sync has its begin and its end in ms.
    fn backlog_ms(syncs: &[(u64, u64)], now_ms: u64) -> Option<u128> {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut times = SyncTimes::default();
        for &(began, ended) in syncs {
            times.begin(at(began));
            if ended <= now_ms {
                times.end(at(began), at(ended));
            }
        }
        times.late(at(now_ms)).map(|it| it.backlog.as_millis())
    }

    #[test]
    fn stalls_add_up_across_fast_syncs_unless_the_disk_works_for_most_of_the_time() {
        let bursts = [(0, 2000), (2000, 2005), (2300, 4300)];
        assert_eq!(backlog_ms(&bursts, 3800), Some(3200));
        assert_eq!(backlog_ms(&bursts, 2500), None);
        assert_eq!(backlog_ms(&[(0, 2000), (5000, 7000)], 6900), Some(1900));
        assert_eq!(
            backlog_ms(&[(0, 60_000), (66_000, 68_000)], 67_000),
            Some(1000)
        );
    }

    #[test]
    fn the_syncs_of_other_files_do_not_hide_one_that_hangs() {
        assert_eq!(backlog_ms(&[(0, u64::MAX), (3000, 3001)], 4000), Some(4000));
    }
}
