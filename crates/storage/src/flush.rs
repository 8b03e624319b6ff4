//! Making a log durable: before an acknowledgement, or in the background.
//!
//! The background flush limits how much recovery must scan. It syncs the batches, advances the
//! recovery point, and from time to time saves the aborted transactions and the producers as of the
//! same offset. It runs concurrently with the writer. Batches appended meanwhile are left to the
//! next flush.
//!
//! **Invariant:** a failed sync takes the log directory offline and is not repeated.

use std::sync::{Arc, atomic::Ordering};

use odradek_protocol::Offset;

use crate::{
    error::{IoError, LogError},
    producer_state::{ProducerState, SnapshotError, snapshot_file_name},
    segment::Segment,
    state::{FlushState, LogState},
};

/// A producer snapshot costs two syncs. It is worth them if it saves recovery from reading this
/// many bytes.
const SNAPSHOT_INTERVAL_BYTES: u64 = 16 << 20;

/// Flushes a log in the background. Cheap to clone.
#[derive(Debug, Clone)]
pub struct LogFlusher {
    pub(crate) state: Arc<LogState>,
}

impl LogFlusher {
    pub(crate) fn new(state: Arc<LogState>) -> Self {
        Self { state }
    }

    /// Syncs the batches appended before this call, while appends continue. Also saves the producer
    /// state as of that offset, so that recovery can start there. Returns the new recovery point.
    pub fn flush(&self, now_ms: i64) -> Result<i64, LogError> {
        self.flush_with(0, now_ms)
    }

    /// Like [`flush`](Self::flush), but saves the producer state only once for 16 MiB of batches
    /// and for each new segment. So it usually costs one sync.
    pub fn flush_batches(&self, now_ms: i64) -> Result<i64, LogError> {
        self.flush_with(SNAPSHOT_INTERVAL_BYTES, now_ms)
    }

    /// Whether [`flush_batches`](Self::flush_batches) has any work. A log whose batches are synced
    /// may still lack a producer snapshot, without which recovery reads them all. Does not block.
    pub fn has_work(&self) -> bool {
        let state = &self.state;
        state.recovery_point() < state.log_end_offset()
            || SNAPSHOT_INTERVAL_BYTES <= state.bytes_since_snapshot.load(Ordering::Relaxed)
            || state.has_roll_snapshots()
    }

    fn flush_with(&self, snapshot_bytes_min: u64, now_ms: i64) -> Result<i64, LogError> {
        let state = &*self.state;
        let mut flushing = state.flushing.lock();
        if flushing.closed {
            return Ok(state.recovery_point());
        }
        flush_with_producers(state, &mut flushing, snapshot_bytes_min, now_ms)
    }
}

/// Syncs everything appended so far. Also saves the producers, if at least `snapshot_bytes_min`
/// were appended since their last snapshot. Returns the new recovery point.
pub(crate) fn flush_with_producers(
    state: &LogState,
    flushing: &mut FlushState,
    snapshot_bytes_min: u64,
    now_ms: i64,
) -> Result<i64, LogError> {
    let known_to = flushing
        .snapshot_offset
        .unwrap_or_else(|| state.segments().first().base_offset());
    let bytes = state.bytes_since_snapshot.load(Ordering::Relaxed);
    let (end, producers) = {
        let producers = state.producers.lock();
        let end = state.log_end_offset();
        let is_due = known_to < end && snapshot_bytes_min <= bytes;
        (end, is_due.then(|| producers.clone()))
    };
    if !sync_up_to(state, Offset(end), now_ms)? {
        // The epochs are not saved, so write no snapshot: recovery looks for epochs only after
        // the newest snapshot.
        return Ok(state.recovery_point());
    }
    // The writer may have rolled meanwhile, with batches and epochs that are not saved.
    for (offset, producers) in state.take_roll_snapshots(end) {
        save_producers(state, flushing, &producers, offset)?;
    }
    if let Some(producers) = producers {
        save_producers(state, flushing, &producers, end)?;
        state
            .bytes_since_snapshot
            .fetch_sub(bytes, Ordering::Relaxed);
    }
    Ok(state.recovery_point())
}

/// Syncs everything appended so far, on behalf of the writer.
pub(crate) fn flush_for_writer(state: &LogState, now_ms: i64) -> Result<i64, LogError> {
    let flushing = state.flushing.lock();
    if !flushing.closed {
        sync_up_to(state, Offset(state.log_end_offset()), now_ms)?;
    }
    Ok(state.recovery_point())
}

/// Syncs one segment, so that its file can be closed. Unlike a flush, this opens no other file. A
/// failure has the same effect as that of a background flush.
pub(crate) fn sync_to_unpin(state: &LogState, segment: &Segment) {
    // The kernel would report a failure to only one of two concurrent syncs.
    let _flushing = state.flushing.lock();
    if state.check_online().is_ok()
        && let Err(error) = segment.sync_batches()
    {
        tracing::error!(
            error = &error as &dyn std::error::Error,
            "cannot flush a segment"
        );
        state.poison(error);
    }
}

/// Syncs the log up to `end` and moves the recovery point there. The caller must hold
/// [`LogState::flushing`]. Returns whether the recovery point could be moved.
fn sync_up_to(state: &LogState, end: Offset, now_ms: i64) -> Result<bool, LogError> {
    let Offset(end) = end;
    sync_segments(state, end, now_ms)?;
    let saved = save_epochs(state)?;
    if saved {
        state.advance_recovery_point(end);
    }
    Ok(saved)
}

/// Makes the batches below `end` durable. The caller must hold [`LogState::flushing`].
pub(crate) fn sync_segments(state: &LogState, end: i64, now_ms: i64) -> Result<(), LogError> {
    state.check_online()?;
    let segments = state.segments();
    let has_new_batches = state.recovery_point() < end;
    let mut unsynced: Vec<&Arc<Segment>> = segments
        .iter()
        .rev()
        // If a segment is synced for good, all earlier segments are too.
        .take_while(|segment| !segment.is_synced_for_good())
        .filter(|segment| has_new_batches || segment.is_sealed())
        .filter(|segment| segment.size() != 0)
        .collect();
    // Sync the oldest segment first, so that the durable part has no gaps. Sync directories before
    // files.
    unsynced.reverse();
    if !unsynced.is_empty() && state.dir_unsynced.load(Ordering::Acquire) {
        state.sync_own_name()?;
        state.dir_unsynced.store(false, Ordering::Release);
        state.names_unsynced.store(true, Ordering::Release);
    }
    if state.names_unsynced.swap(false, Ordering::AcqRel) {
        state
            .sync_names()
            .inspect_err(|_| state.names_unsynced.store(true, Ordering::Release))?;
    }
    for segment in unsynced {
        segment.sync().map_err(|error| state.poison(error))?;
    }
    state.durable.synced_to(end);
    state.last_flush_ms.store(now_ms, Ordering::Relaxed);
    Ok(())
}

/// Saves the epochs that began since the last flush. They must be on disk before the recovery point
/// passes their first batches. Returns whether the recovery point may advance. A full disk gives
/// `false`, not an error, and the next flush tries again.
fn save_epochs(state: &LogState) -> Result<bool, LogError> {
    if !state.epochs_unsaved.swap(false, Ordering::AcqRel) {
        return Ok(true);
    }
    let epochs = state.epochs.read().clone();
    let Err(error) = epochs.save(&state.context, state.dir()) else {
        return Ok(true);
    };
    state.epochs_unsaved.store(true, Ordering::Release);
    if error.is_no_space() {
        tracing::warn!(dir = %state.dir().display(), "no space for the leader epochs");
        return Ok(false);
    }
    Err(error.into())
}

/// Saves a producer snapshot as of `offset`, and removes the previous one unless it is at a
/// segment's base offset. A full disk is not an error: recovery then starts further back.
fn save_producers(
    state: &LogState,
    flushing: &mut FlushState,
    producers: &ProducerState,
    offset: i64,
) -> Result<(), LogError> {
    match state.save_aborted(flushing) {
        Ok(()) => {}
        Err(error) if error.is_no_space() => {
            tracing::warn!(offset, "no space for an index of aborted transactions");
            return Ok(());
        }
        Err(error) => return Err(state.poison(error)),
    }
    match producers.save(state.disk(), state.dir(), offset) {
        Ok(()) => {}
        Err(SnapshotError::Io { path, source }) => {
            let error = IoError {
                action: "write",
                path,
                source,
            };
            if error.is_no_space() {
                tracing::warn!(offset, "no space for a producer snapshot");
                return Ok(());
            }
            return Err(state.poison(error));
        }
        Err(corrupt @ SnapshotError::Corrupt { .. }) => return Err(corrupt.into()),
    }
    let previous = flushing.snapshot_offset.replace(offset);
    if let Some(previous) = previous.filter(|previous| *previous != offset)
        && !state
            .segments()
            .iter()
            .any(|segment| segment.base_offset() == previous)
    {
        // Errors are ignored, because an extra snapshot does no harm.
        let _ = state
            .disk()
            .remove_file(&state.dir().join(snapshot_file_name(previous)));
    }
    Ok(())
}
