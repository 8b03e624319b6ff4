//! Prepares a follower's log for batches of a compacted log. The batches alone do not show that
//! records were purged, or in which leader epoch a gap at the log start was written.

use odradek_protocol::LeaderEpoch;

use crate::{error::LogError, log::Log, purge_point::PurgePoint, read::LogView, state::LogState};

impl LogView {
    /// The purge point. It changes at the same moment as the segments, so it belongs to located
    /// records if it is the same before and after they were located.
    pub fn purge_point(&self) -> PurgePoint {
        *self.state.purge_point.read()
    }

    /// Whether this log may need a record that a log with the purge point `source` has purged. Then
    /// it must be emptied before it copies that log.
    pub fn may_have_missed(&self, source: PurgePoint) -> bool {
        purge_point_for_copy(&self.state, source).is_none()
    }
}

impl Log {
    /// Call this before appending records of a log with the purge point `source`. Returns `false`
    /// and changes nothing if this log [may have missed](LogView::may_have_missed) a record.
    pub fn prepare_copy(&mut self, source: PurgePoint) -> Result<bool, LogError> {
        self.check_writable()?;
        let state = &*self.state;
        if purge_point_for_copy(state, source) == Some(self.view().purge_point()) {
            return Ok(true);
        }
        // Compaction changes the purge point under this lock.
        let _flushing = state.flushing.lock();
        let Some(point) = purge_point_for_copy(state, source) else {
            return Ok(false);
        };
        point.save(state.disk(), state.dir())?;
        *state.purge_point.write() = point;
        Ok(true)
    }

    /// Notes durably that the log end is in `epoch`. Call this before an empty log gets a batch
    /// that begins above the log end. Otherwise the gap would count as part of an earlier epoch,
    /// and a follower of this replica could keep its uncommitted records there.
    pub fn begin_with_gap(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.check_writable()?;
        let state = &*self.state;
        let end = self.state.log_end_offset();
        state.change_epochs(&mut state.flushing.lock(), |epochs| {
            epochs.assign(epoch, end);
            true
        })
    }
}

fn purge_point_for_copy(state: &LogState, source: PurgePoint) -> Option<PurgePoint> {
    let end = state.log_end_offset();
    // A transaction stays open when retention deletes its records.
    let is_empty =
        state.local_start() == end && state.producers.lock().first_open_transaction().is_none();
    state.purge_point.read().for_copy(source, end, is_empty)
}
