//! Takes the segments below the local log start offset out of a log.
//!
//! This needs a flush and several syncs, which take seconds on a busy disk. So it runs beside the
//! writer, like a background flush. Readers are not affected: they stop at the local log start
//! offset. A writer that must sync gets its turn after each segment.
//!
//! **Invariant:** the producers of a segment are saved before its files are renamed.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

use parking_lot::MutexGuard;

use crate::{
    cleaner::swap::finish_swap,
    error::{IoError, LogError},
    flush::flush_with_producers,
    pending_deletion::PendingDeletion,
    producer_state::snapshot_file_name,
    replay::{list_snapshots, producers_at},
    segment::{DELETED_SUFFIX, Segment},
    state::LogState,
};

/// The closed segments that are wholly below the local log start offset.
///
/// Dropping this value leaves them to the next [`Log::expire`](crate::log::Log::expire).
#[derive(Debug)]
#[must_use]
pub struct ExpiredSegments {
    state: Arc<LogState>,
    now_ms: i64,
    due_ms: i64,
}

impl ExpiredSegments {
    /// `None` if there are none. Their files may be removed at `due_ms`.
    pub(crate) fn of(state: &Arc<LogState>, now_ms: i64, due_ms: i64) -> Option<Self> {
        (0 < count(state)).then(|| Self {
            state: Arc::clone(state),
            now_ms,
            due_ms,
        })
    }

    /// Renames their files, to be removed later. Blocks, but does not delay appends. `None` if the
    /// log was closed or has lost these segments meanwhile.
    pub fn delete(self) -> Result<Option<PendingDeletion>, LogError> {
        let state = &*self.state;
        // No flush may look for files under their old names, and only a roll may change the list.
        let mut flushing = state.flushing.lock();
        let count = count(state);
        if flushing.closed || count == 0 {
            return Ok(None);
        }
        state.check_writable()?;
        flush_with_producers(state, &mut flushing, 0, self.now_ms)?;
        let mut pending = PendingDeletion {
            due_ms: self.due_ms,
            paths: finish_swap(state, &mut flushing)?,
            bytes: 0,
        };
        let segments = Arc::clone(&*state.segments());
        let first_offset = segments.end_offset(count - 1, state.log_end_offset());
        let history_start = || state.history_start.load(Ordering::Acquire);
        if history_start() < first_offset {
            keep_producers_at(state, first_offset);
        }
        for segment in segments.iter().take(count) {
            MutexGuard::bump(&mut flushing);
            if flushing.closed || state.is_broken() {
                return Ok(Some(pending));
            }
            // A truncation or a compaction has had its turn. The next call looks again.
            if flushing.unfinished_swap.is_some()
                || !Arc::ptr_eq(segment, state.segments().first())
                || self::count(state) == 0
            {
                break;
            }
            state.drop_first_segments(1);
            pending.bytes += u64::from(segment.size());
            let log_and_indexes = segment.mark_deleted()?;
            pending.paths.extend(log_and_indexes);
            // Sync after each segment. If only an older segment reappeared after a crash, the log
            // would have a hole, and recovery treats everything after a hole as a torn tail.
            state.sync_names()?;
            // A first segment needs its snapshot for the state of the tiered records.
            pending.paths.extend(mark_snapshot_deleted(state, segment)?);
        }
        let first_offset = state.segments().first().base_offset();
        let first_known = first_offset.min(history_start());
        state.aborted.write().forget(&[], first_offset);
        state.save_aborted(&mut flushing)?;
        state.change_epochs(&mut flushing, |it| it.truncate_from_start(first_known))?;
        Ok(Some(pending))
    }
}

/// The number of segments before the one that has the local log start offset.
fn count(state: &LogState) -> usize {
    state.segments().index_of(state.local_start()).unwrap_or(0)
}

/// Saves the producers at `offset`, where the first segment will begin, unless they are saved. A
/// failure does not stop the deletion, which may be needed to free the disk.
fn keep_producers_at(state: &LogState, offset: i64) {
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

fn mark_snapshot_deleted(state: &LogState, segment: &Segment) -> Result<Option<PathBuf>, IoError> {
    let name = snapshot_file_name(segment.base_offset());
    let from = state.dir().join(&name);
    let to = state.dir().join(name + DELETED_SUFFIX);
    match state.disk().rename(&from, &to) {
        Ok(()) => Ok(Some(to)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(IoError::on("rename", &from)(error)),
    }
}
