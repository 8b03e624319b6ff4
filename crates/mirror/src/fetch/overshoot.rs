//! Tells a consumer that is ahead of the copy from one whose offset does not exist at all.
//!
//! The first has read the source, and keeps its position. The second must reset it, as it would in
//! the source. MirrorMaker 2 and unclean elections leave such offsets behind.

use std::time::Duration;

use tokio::time::Instant;

/// A leader that the source has deposed shows an old end, until the mirror has asked for the
/// leaders again.
const DOUBT_TIME: Duration = Duration::from_secs(8);

const OFFSETS_MAX: usize = 32;

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Overshoot {
    /// The offsets beyond the copy, and when a consumer first asked for each.
    asked: Vec<(i64, Instant)>,
    /// The source's last high watermark, and the time of the request for it.
    source_end: Option<(i64, Instant)>,
}

impl Overshoot {
    pub const fn source_ends(&mut self, end: i64, asked_at: Instant) {
        self.source_end = Some((end, asked_at));
    }

    /// Notes a fetch beyond `log_end`. Returns whether the source lacks its offset too.
    pub fn is_beyond_source(&mut self, offset: i64, log_end: i64, now: Instant) -> bool {
        self.asked.retain(|it| log_end < it.0);
        let Some(&(_, since)) = self.asked.iter().find(|it| it.0 == offset) else {
            if self.asked.len() == OFFSETS_MAX {
                self.asked.remove(0);
            }
            self.asked.push((offset, now));
            return false;
        };
        self.source_end.is_some_and(|(end, at)| {
            end < offset && since + DOUBT_TIME <= at && now < at + DOUBT_TIME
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
        seen.source_ends(100, at(0));
        assert!(!seen.is_beyond_source(120, 90, at(1)));
        assert!(!seen.is_beyond_source(500, 90, at(1)));
        assert!(!seen.is_beyond_source(500, 90, at(20)));
        seen.source_ends(120, at(20));
        assert!(!seen.is_beyond_source(120, 90, at(21)));
        assert!(seen.is_beyond_source(500, 90, at(21)));
        assert!(!seen.is_beyond_source(500, 90, at(60)));
    }
}
