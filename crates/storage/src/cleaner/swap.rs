//! Replaces segments with the cleaned segment made from them. A crash at any point leaves either
//! all the old segments or the complete new one.
//!
//! ```text
//! 1  X.log.cleaned, its indexes           content synced; a start removes them
//! 2  X.log.cleaned -> X.log.swap          names synced: from here on the new segment counts, and
//!                                         a start after a crash finishes the swap
//! 3  X.log -> X.log.deleted, Y.log …      names synced: no old segment comes back beside the new
//! 4  X.log.swap -> X.log                  not synced: X.log.swap says the same
//! ```
//!
//! The indexes are renamed before the `.log` file in steps 2 and 4, and after it in step 3. Readers
//! switch to the new segment between steps 2 and 3. If step 3 or 4 fails, it is retried before
//! anything else changes the files of sealed segments.

use std::{path::PathBuf, sync::Arc};

use uuid::Uuid;

use super::CleanError;
use crate::{
    error::{IoError, LogError},
    purge_point::PurgePoint,
    replay::{list_snapshots, remove_snapshot},
    segment::{CLEANED_SUFFIX, SWAP_SUFFIX, Segment},
    state::{FlushState, LogState},
    swap::Swap,
};

/// The tombstones and markers that a new segment lacks.
#[derive(Debug)]
pub(super) struct Dropped<'a> {
    /// The offsets of the transaction markers, ascending.
    pub(super) markers: &'a [i64],
    /// If records were purged: the offset after the last of them, and the id of this purge.
    pub(super) purge: Option<(i64, Uuid)>,
}

/// Replaces `old` with `new`, whose files are complete and synced under their `.cleaned` names.
/// Returns the files to be removed later. If this fails while the old segments are still in place,
/// the files of `new` are removed.
pub(super) fn swap(
    state: &LogState,
    old: &[Arc<Segment>],
    new: &Arc<Segment>,
    end_offset: i64,
    dropped: &Dropped<'_>,
) -> Result<Vec<PathBuf>, CleanError> {
    let mut flushing = state.flushing.lock();
    let committed = commit(state, &mut flushing, old, new, dropped);
    if committed.is_err() {
        new.discard(state.disk());
    }
    let raised = committed?;
    flushing.unfinished_swap = Some(Swap {
        old: old.to_vec(),
        new: Arc::clone(new),
        end_offset,
    });
    // Readers of the purge point wait until the segments match it.
    let mut purge_point = state.purge_point.write();
    state.put_in_place_of(old, new);
    *purge_point = raised.unwrap_or(*purge_point);
    drop(purge_point);
    Ok(finish_swap(state, &mut flushing)?)
}

/// Returns the new purge point, if it changes.
fn commit(
    state: &LogState,
    flushing: &mut FlushState,
    old: &[Arc<Segment>],
    new: &Arc<Segment>,
    dropped: &Dropped<'_>,
) -> Result<Option<PurgePoint>, CleanError> {
    state.check_online()?;
    // Retention may have deleted the old segments meanwhile.
    if flushing.closed || !state.segments().hold(old) {
        return Err(CleanError::Stopped);
    }
    let raised = dropped.purge.map(|(purged_to, id)| PurgePoint {
        offset: purged_to.max(state.purge_point.read().offset),
        id,
    });
    if let Some(raised) = raised {
        let saved = raised.save(state.disk(), state.dir());
        saved.map_err(LogError::Io)?;
    }
    if let Some(&last_marker) = dropped.markers.last() {
        // These snapshots may show a transaction as open. After a truncation, a replay from one of
        // them would not find the marker.
        for snapshot in list_snapshots(state.disk(), state.dir()).map_err(LogError::Io)? {
            if snapshot <= last_marker && flushing.snapshot_offset != Some(snapshot) {
                remove_snapshot(state.disk(), state.dir(), snapshot).map_err(LogError::Io)?;
            }
        }
        // Forget these transactions first: a consumer that is told of an aborted transaction waits
        // for its marker.
        let log_start = state.segments().first().base_offset();
        state.aborted.write().forget(dropped.markers, log_start);
        state.save_aborted(flushing).map_err(LogError::Io)?;
    }
    new.change_suffix(CLEANED_SUFFIX, SWAP_SUFFIX)
        .map_err(LogError::Io)?;
    sync_names(state)?;
    Ok(raised)
}

/// Completes a swap that is already committed. Returns the files to be removed later.
pub(crate) fn finish_swap(
    state: &LogState,
    flushing: &mut FlushState,
) -> Result<Vec<PathBuf>, LogError> {
    let Some(swap) = &flushing.unfinished_swap else {
        return Ok(Vec::new());
    };
    let mut deleted = Vec::new();
    for segment in &swap.old {
        deleted.extend(segment.mark_deleted()?);
    }
    for snapshot in list_snapshots(state.disk(), state.dir())? {
        let is_between = swap.new.base_offset() < snapshot && snapshot < swap.end_offset;
        if is_between && flushing.snapshot_offset != Some(snapshot) {
            remove_snapshot(state.disk(), state.dir(), snapshot)?;
        }
    }
    sync_names(state)?;
    swap.new.change_suffix(SWAP_SUFFIX, "")?;
    flushing.unfinished_swap = None;
    Ok(deleted)
}

fn sync_names(state: &LogState) -> Result<(), LogError> {
    let dir = state.dir();
    let synced = state.disk().sync_dir(dir).map_err(IoError::on("sync", dir));
    synced.map_err(|error| state.poison(error))
}
