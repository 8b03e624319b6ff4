//! Retention: finds expired segments, whose files are removed later.
//!
//! The oldest segments are deleted first. A segment with records at or above the high watermark is
//! never deleted. One segment always remains: if all have expired, a new empty one is rolled first.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

use odradek_protocol::Offset;

pub use crate::pending_deletion::PendingDeletion;
use crate::{
    cleaner::swap::finish_swap,
    config::Retention,
    error::{IoError, LogError},
    log::Log,
    producer_state::snapshot_file_name,
    read::LogView,
    replay::{list_snapshots, producers_at},
    segment::{DELETED_SUFFIX, Segment},
    segments::Segments,
    state::LogState,
};

impl Log {
    /// Applies retention by time, size and log start offset. Nothing at or above `high_watermark`
    /// is deleted. `None` if there is nothing to delete.
    pub fn delete_old_segments(
        &mut self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        self.delete_expired(high_watermark, Some(now_ms), now_ms)
    }

    /// Like [`delete_old_segments`](Self::delete_old_segments), but the age of segments is measured
    /// at `expiry_ms`. With `None`, no segment is deleted because of its age.
    pub fn delete_expired(
        &mut self,
        high_watermark: Offset,
        expiry_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        self.delete_beyond(self.config.retention(), high_watermark, expiry_ms, now_ms)
    }

    /// Deletes the oldest segments that are beyond `limits`, and end at or below `upper`. In a log
    /// with a [history](crate::history), only the local start moves.
    pub fn delete_beyond(
        &mut self,
        limits: Retention,
        upper: Offset,
        expiry_ms: Option<i64>,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        let count = |log: &Self| {
            let segments = log.state.segments();
            Ok(count_expired(
                &log.state, &segments, limits, upper, expiry_ms,
            )?)
        };
        self.delete_oldest(count, now_ms)
    }

    /// Deletes the segments that are wholly below the local start, whatever their age and
    /// size. `None` if there is nothing to delete.
    pub fn delete_below_log_start(
        &mut self,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        self.delete_oldest(|log| Ok(log.count_below_log_start()), now_ms)
    }

    /// Deletes as many segments as `count` says.
    fn delete_oldest(
        &mut self,
        count: impl Fn(&Self) -> Result<usize, LogError>,
        now_ms: i64,
    ) -> Result<Option<PendingDeletion>, LogError> {
        self.check_writable()?;
        if count(self)? == 0 {
            return Ok(None);
        }
        // Save the state of producers that appear only in the expired segments.
        self.flusher().flush(now_ms)?;
        let state = Arc::clone(&self.state);
        // No flush may look for files under their old names, and no compaction may change the list.
        let mut flushing = state.flushing.lock();
        let mut pending = PendingDeletion {
            due_ms: self.due_ms(now_ms),
            paths: finish_swap(&state, &mut flushing)?,
            bytes: 0,
        };
        let count = count(self)?;
        if state.segments().iter().len() == count {
            self.roll(now_ms)?;
        }
        let segments = Arc::clone(&*state.segments());
        let kept = segments.without_first(count);
        let first_offset = kept.first().base_offset();
        let first_known = first_offset.min(state.history_start.load(Ordering::Acquire));
        if first_known < first_offset {
            self.keep_producers_at(first_offset);
        }
        self.advance_log_start(first_offset)?;
        state.replace_segments(kept);
        for segment in segments.iter().take(count) {
            pending.bytes += u64::from(segment.size());
            let log_and_indexes = segment.mark_deleted()?;
            pending.paths.extend(log_and_indexes);
            // Sync after each segment. If only an older segment reappeared after a crash, the log
            // would have a hole, and recovery treats everything after a hole as a torn tail.
            self.sync_names()?;
            // A first segment needs its snapshot for the state of the tiered records.
            pending.paths.extend(self.mark_snapshot_deleted(segment)?);
        }
        state.aborted.write().forget(&[], first_offset);
        state.save_aborted(&mut flushing)?;
        state.change_epochs(&mut flushing, |epochs| epochs.truncate_from_start(first_known))?;
        Ok(Some(pending))
    }

    pub(crate) fn sync_names(&self) -> Result<(), LogError> {
        let (state, dir) = (&self.state, self.state.dir());
        let synced = state.disk().sync_dir(dir).map_err(IoError::on("sync", dir));
        synced.map_err(|error| state.poison(error))
    }

    fn count_below_log_start(&self) -> usize {
        let segments = self.state.segments();
        let (start, end) = (self.state.local_start(), self.state.log_end_offset());
        let below = segments.iter().enumerate().take_while(|(index, segment)| {
            // An empty active segment stays.
            segment.base_offset() < end && segments.end_offset(*index, end) <= start
        });
        below.count()
    }

    /// Saves the producers at `offset`, where the first segment will begin, unless they are saved.
    /// A failure does not stop the deletion, which may be needed to free the disk.
    fn keep_producers_at(&self, offset: i64) {
        let state = &*self.state;
        let saved = || {
            if !list_snapshots(state.disk(), state.dir())?.contains(&offset) {
                producers_at(state, offset, ())?.save(state.disk(), state.dir(), offset)?;
            }
            Ok::<_, LogError>(())
        };
        if let Err(error) = saved() {
            let error = &error as &dyn std::error::Error;
            tracing::warn!(error, "cannot save the producers of the tiered records");
        }
    }

    fn mark_snapshot_deleted(&self, segment: &Segment) -> Result<Option<PathBuf>, IoError> {
        let name = snapshot_file_name(segment.base_offset());
        let from = self.state.dir().join(&name);
        let to = self.state.dir().join(name + DELETED_SUFFIX);
        match self.state.disk().rename(&from, &to) {
            Ok(()) => Ok(Some(to)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(IoError::on("rename", &from)(error)),
        }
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
        let (log_end, segments) = (self.log_end_offset(), self.state.segments());
        let count = count_expired(&self.state, &segments, limits, upper, now_ms)?;
        Ok(segments
            .get(count)
            .map_or_else(|| log_end.min(upper.0), |kept| kept.base_offset()))
    }
}

/// How many of the oldest segments are beyond `limits`, or below the local start.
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
            let Some((age_max_ms, now_ms)) = limits.ms.zip(now_ms) else {
                return Ok(false);
            };
            let mut newest_ms = segment.newest_ms(state.disk())?;
            if limits.ignores_future && now_ms < newest_ms {
                newest_ms = segment.modified_ms(state.disk())?;
            }
            let age_ms = now_ms.saturating_sub(newest_ms);
            Ok::<_, IoError>(u64::try_from(age_ms).is_ok_and(|age_ms| age_max_ms < age_ms))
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
