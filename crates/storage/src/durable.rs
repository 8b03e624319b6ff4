//! The *durable end* of a log: the offset below which a power loss costs no record, because the
//! segments or the [journal](crate::journal) are synced that far.
//!
//! An append never syncs. It only raises the offset up to which a sync is *due*: always, unless the
//! log has `write.caching`. The owner of the log then [copies](crate::journal::Journal::copy) the
//! records into the journal, or [syncs](LogFlusher::sync) the segments, and acknowledges nothing
//! from [`LogView::unsynced_from`] on.
//!
//! **Invariant:** a sync is due before its records are visible to readers.

use std::sync::atomic::Ordering;

use crate::{
    config::LogConfig,
    error::LogError,
    flush::{LogFlusher, sync_segments},
    log::Log,
    read::LogView,
    state::LogState,
};

impl LogState {
    fn durable_end(&self) -> i64 {
        let in_journal = self.journaled.durable_end(&self.context.journal);
        self.durable.in_segments().max(in_journal)
    }

    /// Makes a sync due if `flush.messages` or `flush.ms` asks for one when the log ends at `end`.
    pub(crate) fn apply_flush_limits(&self, config: &LogConfig, end: i64, now_ms: i64) {
        let unflushed = end.saturating_sub(self.durable.in_segments().max(self.durable.due()));
        let since_flush_ms = now_ms - self.last_flush_ms.load(Ordering::Relaxed);
        if config.flush_messages <= unflushed || config.flush_ms <= since_flush_ms {
            self.durable.make_due(end);
        }
    }
}

impl LogView {
    /// The durable end, if a sync of later records is due. Does not block.
    pub fn unsynced_from(&self) -> Option<i64> {
        let state = &self.state;
        let end = state.log_end_offset().min(state.durable.due());
        let durable_end = state.durable_end().max(state.local_start());
        (durable_end < end).then_some(durable_end)
    }
}

impl Log {
    /// With `true`, a sync is due for all records from now on, whatever the config says. With
    /// `false`, the config decides about later records. A sync that is due stays due.
    pub fn sync_all_records(&mut self, is_demanded: bool) {
        let durable = &self.state.durable;
        if is_demanded || self.config.syncs_each_append() {
            durable.make_due(i64::MAX);
        } else {
            durable.limit_due(self.state.log_end_offset());
        }
    }
}

impl LogFlusher {
    /// Makes the batches that were appended before this call durable in their segments, while
    /// appends continue. Fails if the log is closed without them.
    pub fn sync(&self, now_ms: i64) -> Result<(), LogError> {
        let state = &*self.state;
        let flushing = state.flushing.lock();
        state.journaled.skip_uncopied();
        let end = state.log_end_offset();
        if flushing.closed {
            let is_synced = end <= state.durable.in_segments();
            return is_synced.then_some(()).ok_or(LogError::Offline);
        }
        sync_segments(state, end, now_ms)?;
        // A new leader epoch costs two more syncs, and can wait for the background flush.
        if !state.epochs_unsaved.load(Ordering::Acquire) {
            state.advance_recovery_point(end);
        }
        Ok(())
    }
}
