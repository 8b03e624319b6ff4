//! Delays the purge of tombstones and markers that the mirror of another cluster is about to copy.
//! Any purge ends a first copy, so a busy compacted topic could otherwise never be mirrored.

use std::time::Duration;

use tokio::time::Instant;

/// A mirror that has got no records for this long, or for `delete.retention.ms`, delays nothing.
const HOLD_MAX: Duration = Duration::from_mins(10);

/// The lowest recent position of all mirrors, and when it stops counting.
#[derive(Debug, Default)]
pub(super) struct PurgeHold(Option<(i64, Instant)>);

impl PurgeHold {
    /// A mirror gets records from `offset` on.
    pub(super) fn note(&mut self, offset: i64, delete_retention: Duration, now: Instant) {
        let time = delete_retention.min(HOLD_MAX);
        if self
            .0
            .is_none_or(|(held, until)| offset <= held || until <= now + time / 2)
        {
            self.0 = Some((offset, now + time));
        }
    }

    /// The offset below which a log may purge, if it has purged up to `purged_to`.
    pub(super) fn purgeable_below(&self, purged_to: i64, now: Instant) -> i64 {
        match self.0.filter(|(_, until)| now < *until) {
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
}
