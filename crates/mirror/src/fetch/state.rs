//! The in-memory state of one mirrored partition on its leader: the backoff after errors, when it
//! last caught up with the source cluster, and whether its log is verified. No I/O.
//!
//! A *gap* is a range of offsets that compaction has removed in the source, and may hide a
//! tombstone. After a gap, a *second read* of the source's log must confirm the copy.
//!
//! Losing this state is safe: a new leader asks the source again, and is stricter about gaps.

use std::{ops::Range, time::Duration};

use odradek_protocol::{ErrorCode, records::BatchHeader};
use tokio::time::Instant;

use super::problem::{CopyError, CopyFailure, Problem};

/// The backoff is as long as the errors have lasted, within these limits.
const BACKOFF: Range<Duration> = Duration::from_millis(20)..Duration::from_secs(1);

/// A shorter error is not reported, because every leader election at the source causes some.
const PROBLEM_AGE_MIN: Duration = Duration::from_secs(2);

/// If the source sends no records below its high watermark for this long, the leader checks why.
const STALL_MAX: Duration = Duration::from_secs(2);

/// After this time without a response, a topic without an id may have been re-created.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// See the module's documentation.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct CopyState {
    /// The source's log start offset, at which a log without any record begins.
    pub source_start: i64,
    /// The last batch after a gap whose offsets the source has confirmed.
    pub confirmed: Option<BatchHeader>,
    /// The source's epoch in which `OffsetForLeaderEpoch` found no divergence.
    pub validated_in: Option<i32>,
    /// Whether our last batch was compared with the source's since the last failed fetch.
    pub is_compared: bool,
    /// The source's leader epoch. Ours must be higher.
    pub source_epoch: Option<i32>,
    /// A failure that is not in the metadata yet.
    pub failure: Option<CopyFailure>,
    /// The last offsets that a client deleted in the source before they were copied.
    pub skipped: Option<Range<i64>>,
    /// Why the last second read has not finished.
    pub second_read_problem: Option<Problem>,
    /// Whether a second read has agreed with the copy since its last gap.
    pub has_second_read: bool,
    /// Whether the source has said that the topic does not exist, and has not served it since.
    pub was_missing: bool,
    /// The number of gaps that may hide a tombstone.
    gaps: u64,
    /// The time of the last response, and whether it had records.
    answered: Option<(Instant, bool)>,
    source_end: Option<i64>,
    backoff: Option<Backoff>,
    /// A high watermark of the source that the copy has yet to commit, and its time.
    target: Option<(i64, Instant)>,
    caught_up_at: Option<Instant>,
    /// This leader has copied the log from its start to this offset, and has seen no gap.
    gapless_end: Option<i64>,
    /// An offset from which the source sends no records, and since when.
    stall: Option<(i64, Instant)>,
}

/// The last retriable error, when the errors began, and the time of the next fetch.
#[derive(Debug)]
struct Backoff {
    problem: Problem,
    since: Instant,
    retry_at: Instant,
}

impl CopyState {
    /// Stops the partition after a permanent error, or backs off after a retriable one.
    pub fn record_error(&mut self, error: CopyError, now: Instant) {
        match error {
            CopyError::Fail(failure) => _ = self.failure.get_or_insert(failure),
            CopyError::Retry(problem) => {
                if problem == Problem::Refused(ErrorCode::UnknownTopicOrPartition) {
                    self.was_missing = true;
                    self.is_compared = false;
                    self.validated_in = None;
                }
                let since = self.backoff.as_ref().map_or(now, |it| it.since);
                let retry_at = now + (now - since).clamp(BACKOFF.start, BACKOFF.end);
                self.backoff = Some(Backoff {
                    problem,
                    since,
                    retry_at,
                });
            }
        }
    }

    pub fn succeeded(&mut self) {
        self.backoff = None;
    }

    /// The time until the next fetch may name the partition; `None` if it may now.
    pub fn pause(&self, now: Instant) -> Option<Duration> {
        if self.failure.is_some() {
            return Some(BACKOFF.end);
        }
        Some(self.backoff.as_ref()?.retry_at - now).filter(|it| !it.is_zero())
    }

    /// The text for the status.
    pub fn problem(&self, now: Instant) -> Option<String> {
        let lasting = self
            .backoff
            .as_ref()
            .filter(|it| PROBLEM_AGE_MIN <= now - it.since);
        let problem = lasting
            .map(|it| &it.problem)
            .or(self.second_read_problem.as_ref());
        let failure = self.failure.as_ref().map(ToString::to_string);
        failure.or_else(|| problem.map(ToString::to_string))
    }

    /// Notes the source's high watermark `source_end`, from a request sent at `asked_at`.
    /// `high_watermark` is ours.
    pub fn observe(&mut self, source_end: i64, asked_at: Instant, high_watermark: i64) {
        self.source_end = Some(source_end);
        if source_end <= high_watermark {
            self.target = None;
            self.caught_up_at = Some(asked_at);
            return;
        }
        if let Some((_, at)) = self.target.take_if(|(end, _)| *end <= high_watermark) {
            self.caught_up_at = Some(at);
        }
        self.target.get_or_insert((source_end, asked_at));
    }

    /// The source's last high watermark.
    pub const fn source_end(&self) -> Option<i64> {
        self.source_end
    }

    /// The copy has committed all records that the source had at this time.
    pub const fn caught_up_at(&self) -> Option<Instant> {
        self.caught_up_at
    }

    /// The log end has moved over `offsets`.
    pub fn appended(&mut self, offsets: Range<i64>, was_blank: bool, has_gaps: bool) {
        let continues = was_blank || self.gapless_end == Some(offsets.start);
        self.gapless_end = (continues && !has_gaps).then_some(offsets.end);
    }

    /// Notes a gap, after which only a new second read can verify the copy.
    pub const fn record_gap(&mut self) {
        self.gaps = self.gaps + 1;
        self.has_second_read = false;
        self.gapless_end = None;
    }

    /// The number of gaps so far. A second read covers those before its start.
    pub const fn gaps(&self) -> u64 {
        self.gaps
    }

    pub const fn has_unverified_gap(&self) -> bool {
        0 < self.gaps && !self.has_second_read
    }

    /// Notes a response for a topic without an id. Returns whether our last batch must be compared
    /// with the source's, because the topic may have been re-created while it was idle or
    /// unreachable.
    pub fn needs_comparison(&mut self, has_records: bool, now: Instant) -> bool {
        let (before, had_records) = self
            .answered
            .replace((now, has_records))
            .unwrap_or((now, true));
        SILENCE_MAX < now - before || has_records && !had_records
    }

    /// Whether the copy has caught up once, and lacks no tombstone or marker below
    /// `high_watermark`.
    pub fn is_verified(&self, high_watermark: i64) -> bool {
        let is_gapless = high_watermark <= self.gapless_end.unwrap_or(0);
        self.caught_up_at.is_some() && (self.has_second_read || is_gapless)
    }

    /// Notes a response without the records from `offset` on. Returns whether a follow-up is due.
    pub fn stalls(&mut self, offset: i64, now: Instant) -> bool {
        self.stall.take_if(|(at, _)| *at != offset);
        self.stall.get_or_insert((offset, now));
        self.stall
            .take_if(|(_, since)| STALL_MAX <= now - *since)
            .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_copy_under_load_is_as_old_as_the_last_end_that_it_has_committed() {
        let mut state = CopyState::default();
        let start = Instant::now();
        state.observe(100, start, 0);
        state.observe(200, start + SECOND, 99);
        assert_eq!(state.caught_up_at(), None);
        state.observe(300, start + 2 * SECOND, 100);
        assert_eq!(state.caught_up_at(), Some(start));
        state.observe(300, start + 3 * SECOND, 300);
        assert_eq!(state.caught_up_at(), Some(start + 3 * SECOND));
    }

    #[test]
    fn only_a_whole_copy_without_gaps_needs_no_second_read() {
        for (was_blank, has_gaps, next, expected) in [
            (true, false, 10, true),
            (true, true, 10, false),
            (false, false, 10, false),
            (true, false, 15, false),
        ] {
            let mut state = CopyState::default();
            state.appended(5..10, was_blank, has_gaps);
            state.appended(next..20, false, false);
            assert!(!state.is_verified(20));
            state.observe(20, Instant::now(), 20);
            assert_eq!(state.is_verified(20), expected);
        }
    }

    #[test]
    fn a_problem_is_reported_if_it_lasts_and_its_pauses_grow() {
        let mut state = CopyState::default();
        let start = Instant::now();
        state.record_error(Problem::Clock.into(), start);
        assert_eq!(
            (state.pause(start), state.problem(start)),
            (Some(BACKOFF.start), None)
        );
        let later = start + 5 * SECOND;
        assert_eq!(state.pause(later), None);
        state.record_error(Problem::Clock.into(), later);
        assert_eq!(state.pause(later), Some(BACKOFF.end));
        assert!(state.problem(later).is_some());
        state.succeeded();
        assert_eq!((state.pause(later), state.problem(later)), (None, None));
    }
}
