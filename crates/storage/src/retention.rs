//! Retention: moves the local log start offset past the expired segments.
//!
//! The oldest segments expire first. A segment with records at or above the high watermark never
//! expires. One segment always remains: if all have expired, a new empty one is rolled first.
//! A segment is as old as its largest timestamp, or as its last [arrival](crate::arrivals).
//!
//! This step syncs only records that depend on the journal. [`ExpiredSegments`] does the rest
//! beside the writer.

use odradek_protocol::Offset;

use crate::{
    arrivals::Arrivals,
    config::Retention,
    error::{IoError, LogError},
    log::Log,
    read::LogView,
    segments::Segments,
    state::LogState,
};
pub use crate::{expired::ExpiredSegments, pending_deletion::PendingDeletion};

impl Retention {
    /// Whether the records below `end`, whose largest timestamp is `newest_ms`, are beyond `ms`.
    pub fn is_old(self, newest_ms: i64, end: i64, arrivals: &Arrivals, now_ms: i64) -> bool {
        let arrived_ms = arrivals
            .newest_ms(end, now_ms)
            .filter(|_| self.counts_from_arrival);
        let age_ms = now_ms.saturating_sub(newest_ms.max(arrived_ms.unwrap_or(i64::MIN)));
        let limit = self.ms.zip(u64::try_from(age_ms).ok());
        limit.is_some_and(|(age_max_ms, age_ms)| age_max_ms < age_ms)
    }
}

impl Log {
    /// Applies retention by time, size and log start offset, and waits for the disk. Nothing at or
    /// above `high_watermark` is deleted. `None` if there is nothing to delete.
    pub fn delete_old_segments(
        &mut self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        self.expire(
            self.config.retention(),
            high_watermark,
            Some(now_ms),
            now_ms,
        )?
        .map_or(Ok(None), ExpiredSegments::delete)
    }

    /// Moves the local log start offset past the oldest segments that are beyond `limits`, and end
    /// at or below `upper`. Their age is measured at `expiry_ms`; with `None`, no segment is too
    /// old. In a log with [remote segments](crate::history), the log start stays.
    ///
    /// Returns the segments that are wholly below the local log start offset now, if there are any.
    pub fn expire(
        &mut self,
        limits: Retention,
        upper: Offset,
        expiry_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Option<ExpiredSegments>, LogError> {
        self.check_writable()?;
        let expired_end = self.view().expired_end(limits, upper, expiry_ms)?;
        let start = expired_end.max(self.state.local_start());
        if start == self.state.log_end_offset() {
            self.roll(now_ms)?;
        }
        self.advance_log_start(start)?;
        Ok(ExpiredSegments::of(
            &self.state,
            now_ms,
            self.due_ms(now_ms),
        ))
    }
}

impl LogView {
    /// The end of the oldest segments that are beyond `limits`, or else the base offset of the
    /// first segment. Only segments that end at or below `upper` count. Blocks.
    pub fn expired_end(
        &self,
        limits: Retention,
        upper: Offset,
        now_ms: Option<i64>,
    ) -> Result<i64, IoError> {
        let log_end = self.log_end_offset();
        let segments = self.state.segments();
        let count = count_expired(&self.state, &segments, limits, upper, now_ms)?;
        Ok(segments
            .get(count)
            .map_or_else(|| log_end.min(upper.0), |kept| kept.base_offset()))
    }
}

/// How many of the oldest segments are beyond `limits`, or below the local log start offset.
fn count_expired(
    state: &LogState,
    segments: &Segments,
    limits: Retention,
    upper: Offset,
    now_ms: Option<i64>,
) -> Result<usize, IoError> {
    let log_end_offset = state.log_end_offset();
    let mut size_left = segments.size_bytes();
    for (index, segment) in segments.iter().enumerate() {
        let end_offset = segments.end_offset(index, log_end_offset);
        let is_active = segments.get(index + 1).is_none();
        let size = u64::from(segment.size());
        if upper.0 < end_offset || (is_active && size == 0) {
            return Ok(index);
        }
        let is_deleted = !is_active && end_offset <= state.local_start();
        // At least `limits.bytes` must remain.
        let is_excess = |keep| 0 < size && size <= size_left.saturating_sub(keep);
        let is_old = || {
            let Some(now_ms) = limits.ms.and(now_ms) else {
                return Ok(false);
            };
            let mut newest_ms = segment.newest_ms(state.disk())?;
            if limits.ignores_future && now_ms < newest_ms {
                newest_ms = segment.modified_ms(state.disk())?;
            }
            let arrivals = state.arrivals.read();
            Ok::<_, IoError>(limits.is_old(newest_ms, end_offset, &arrivals, now_ms))
        };
        if !(is_deleted || limits.bytes.is_some_and(is_excess) || is_old()?) {
            return Ok(index);
        }
        size_left -= size;
    }
    Ok(segments.iter().len())
}

#[cfg(test)]
#[path = "retention_tests.rs"]
mod tests;
