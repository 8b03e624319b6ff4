//! Decides whether a consumer that fetches beyond the log end of a mirror topic gets
//! `OFFSET_OUT_OF_RANGE`.
//!
//! If the source cluster has that offset, the mirror only lags, and the consumer keeps its
//! position. If the source lacks it too, the consumer must reset its position, as it would in the
//! source. MirrorMaker 2 and unclean leader elections leave such committed offsets behind.

use std::time::Duration;

use tokio::time::Instant;

/// A deposed leader of the source may report an old high watermark for this long, until the mirror
/// has refreshed its metadata.
const STALE_LEADER_TIME: Duration = Duration::from_secs(8);

const OFFSETS_MAX: usize = 32;

/// The out-of-range fetches of one partition.
#[derive(Debug, Default)]
pub struct Overshoot {
    /// The offsets beyond our log end, and when a consumer first fetched each.
    requested: Vec<(i64, Instant)>,
    /// The source's last high watermark, and the time of the request for it.
    source_end: Option<(i64, Instant)>,
}

impl Overshoot {
    /// Notes the source's high watermark, from a request that was sent at `asked_at`.
    pub const fn note_source_end(&mut self, end: i64, asked_at: Instant) {
        self.source_end = Some((end, asked_at));
    }

    /// Notes a fetch beyond `log_end`. Returns whether the source lacks its offset too.
    pub fn is_beyond_source(&mut self, offset: i64, log_end: i64, now: Instant) -> bool {
        self.requested.retain(|it| log_end < it.0);
        let Some(&(_, since)) = self.requested.iter().find(|it| it.0 == offset) else {
            if self.requested.len() == OFFSETS_MAX {
                self.requested.remove(0);
            }
            self.requested.push((offset, now));
            return false;
        };
        self.source_end.is_some_and(|(end, at)| {
            end < offset && since + STALE_LEADER_TIME <= at && now < at + STALE_LEADER_TIME
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_and_recent_look_at_the_source_resets_a_consumer() {
        let mut seen = Overshoot::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        seen.note_source_end(100, at(0));
        assert!(!seen.is_beyond_source(120, 90, at(1)));
        assert!(!seen.is_beyond_source(500, 90, at(1)));
        assert!(!seen.is_beyond_source(500, 90, at(20)));
        seen.note_source_end(120, at(20));
        assert!(!seen.is_beyond_source(120, 90, at(21)));
        assert!(seen.is_beyond_source(500, 90, at(21)));
        assert!(!seen.is_beyond_source(500, 90, at(60)));
    }
}
