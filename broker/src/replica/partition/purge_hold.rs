//! Delays the purge of tombstones and markers that a mirror or the backup is about to copy.
//! Any purge ends a first copy, so a busy compacted topic could otherwise never be copied.

use std::time::Duration;

use tokio::time::Instant;

/// A mirror that has got no records for this long, or for `delete.retention.ms`, delays nothing.
const HOLD_MAX: Duration = Duration::from_mins(10);

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct PurgeHold {
    /// The lowest recent position of all mirrors, and when it stops counting.
    mirrors: Option<(i64, Instant)>,
    /// The copies of the whole log that the backup is making.
    pub(super) whole_copies: usize,
}

impl PurgeHold {
    /// A mirror gets records from `offset` on.
    pub(super) fn note(&mut self, offset: i64, delete_retention: Duration, now: Instant) {
        let time = delete_retention.min(HOLD_MAX);
        if self
            .mirrors
            .is_none_or(|(held, until)| offset <= held || until <= now + time / 2)
        {
            self.mirrors = Some((offset, now + time));
        }
    }

    /// The offset below which a log may purge, if it has purged up to `purged_to`.
    pub(super) fn purgeable_below(&self, purged_to: i64, now: Instant) -> i64 {
        match self.mirrors.filter(|(_, until)| now < *until) {
            _ if 0 < self.whole_copies => 0,
            Some((offset, _)) if offset < purged_to => 0,
            Some((offset, _)) => offset,
            None => i64::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn purges_wait_for_the_slowest_mirror_while_it_reads() {
        let mut hold = PurgeHold::default();
        let now = Instant::now();
        hold.note(40, Duration::MAX, now);
        hold.note(90, Duration::MAX, now);
        assert_eq!(hold.purgeable_below(50, now), 0);
        assert_eq!(hold.purgeable_below(40, now), 40);
        hold.note(60, Duration::MAX, now + HOLD_MAX / 2);
        assert_eq!(hold.purgeable_below(50, now + HOLD_MAX), 60);
        assert_eq!(hold.purgeable_below(50, now + HOLD_MAX * 2), i64::MAX);
    }

    #[test]
    fn nothing_is_purged_during_a_whole_copy() {
        let hold = PurgeHold {
            whole_copies: 1,
            ..PurgeHold::default()
        };
        assert_eq!(hold.purgeable_below(50, Instant::now()), 0);
    }
}
