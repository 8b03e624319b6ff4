//! Notices a consumer that reads the same records again and again.
//!
//! The broker sends records without reading them, so only the consumer sees a corrupt batch. It
//! cannot say so, but it asks for the batch again. One sampled offset for each partition is enough
//! to find such a consumer, and keeps the cost of healthy consumers low.

use std::time::Duration;

use tokio::time::Instant;

/// Consumers that keep up read one offset within less time.
const REREAD_AFTER: Duration = Duration::from_millis(500);

/// After this time, a read of another offset replaces the sample.
const SAMPLE_LASTS: Duration = Duration::from_secs(2);

/// The sampled offset, and the time of its read.
#[derive(Debug, Default)]
pub(super) struct Rereads(Option<(i64, Instant)>);

impl Rereads {
    /// Notes that a consumer gets the records at `offset`. Returns whether they should be verified.
    pub(super) fn note(&mut self, offset: i64, now: Instant) -> bool {
        let is_same = self.0.is_some_and(|(sampled, _)| sampled == offset);
        let lasts = if is_same { REREAD_AFTER } else { SAMPLE_LASTS };
        let is_due = self.0.is_none_or(|(_, at)| at + lasts <= now);
        if is_due {
            self.0 = Some((offset, now));
        }
        is_due && is_same
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_consumer_that_stays_at_one_offset_causes_work() {
        let mut rereads = Rereads::default();
        let start = Instant::now();
        let at = |step: i64| start + Duration::from_millis(100) * step as u32;
        // Two groups read each offset.
        assert!((0..100).all(|step| !rereads.note(step / 2, at(step))));
        let stuck = (100..140).filter(|step| rereads.note(7, at(*step)));
        assert_eq!(stuck.count(), 7);
    }
}
