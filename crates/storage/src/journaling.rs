//! Connects a partition's log to the [journal](crate::journal), the write-ahead log that lets all
//! partitions with `flush.messages=1` share one fsync.
//!
//! After an append, the log copies the batches into the journal as an *entry*, in place of an fsync
//! of its segment. The append may be acknowledged once the journal has fsynced that entry, which a
//! [`Ticket`] tells. After a crash, the log replays the entries that its segments lack.

use std::{
    io,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use odradek_protocol::{LeaderEpoch, records::Batches};

use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    error::{AppendError, IoError, LogError, OpenError},
    flush::flush_for_writer,
    journal::{
        Mark, Ticket,
        of_log::{Journaled, JournaledLog},
    },
    log::Log,
    read::LogView,
    segment_writer::PlacedBatch,
    state::LogState,
};

/// The result of a replay.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replayed {
    /// The bytes of the batches that the log lacked.
    pub(crate) bytes: u64,
    /// Whether the log has the records of every fsynced entry.
    pub(crate) is_complete: bool,
}

impl LogView {
    /// The ticket of the entries that must be fsynced before an acknowledgement; `None` if all are.
    pub fn awaited_ticket(&self) -> Option<Ticket> {
        self.state
            .journaled
            .awaited_ticket(&self.state.context.journal)
    }

    /// The first offset that waits for an fsync of the journal.
    pub fn awaits_journal_from(&self) -> Option<i64> {
        self.state
            .journaled
            .unsynced_from(&self.state.context.journal)
    }

    /// Whether the next append will probably go to the journal.
    pub fn uses_journal(&self) -> bool {
        self.state.journaled.is_used.load(Ordering::Relaxed)
    }
}

impl LogState {
    /// The end offset of the records that are fsynced, or that the journal has accepted. The latter
    /// may still be only in memory.
    pub(crate) fn covered_end(&self) -> i64 {
        self.recovery_point().max(self.journaled.end())
    }

    /// Whether only the journal may have durable copies of some records below `offset`.
    pub(crate) fn needs_journal_below(&self, offset: i64) -> bool {
        self.recovery_point() < offset.min(self.journaled.end())
    }
}

impl JournaledLog for LogState {
    fn name(&self) -> &[u8] {
        let name = self.dir().file_name().unwrap_or_default();
        name.as_encoded_bytes()
    }

    fn journaled(&self) -> &Journaled {
        &self.journaled
    }

    fn flush_if_journaled_below(&self, offset: i64) -> Result<bool, LogError> {
        if self.needs_journal_below(offset) {
            flush_for_writer(self, self.last_flush_ms.load(Ordering::Relaxed))?;
        }
        Ok(!self.needs_journal_below(offset) || self.flushing.lock().closed)
    }
}

impl Log {
    /// Copies the batches that were just written into the journal, if it accepts them. Call this
    /// before readers can see them. `has_gap` says whether their offsets have a gap.
    pub(crate) fn journal(&self, batches: &[PlacedBatch], has_gap: bool) {
        let state = &self.state;
        if self.config.syncs_each_append() && state.journaled.has_mark.load(Ordering::Relaxed) {
            // A replay could not restore the epoch and the index entries of a gap.
            let continues = !has_gap && state.log_end_offset() <= state.covered_end();
            let is_used = continues && state.context.journal.add_entry(state, batches).is_some();
            state.journaled.is_used.store(is_used, Ordering::Relaxed);
        }
    }

    /// Appends the records that only the journal has, and flushes. `mark` names the first frame
    /// that is valid for this log. A replay never removes a record, so it can be repeated.
    pub(crate) fn replay_journal(
        &mut self,
        mark: Mark,
        now_ms: i64,
    ) -> Result<Replayed, OpenError> {
        let journal = Arc::clone(&self.state.context.journal);
        let inherited = journal.inherited(self.state.name(), mark)?;
        let mut replayed = Replayed {
            bytes: self.replay_handed_over(now_ms)?,
            is_complete: inherited.is_complete,
        };
        for entry in &inherited.entries {
            if self.state.log_end_offset() < entry.end_offset {
                replayed.bytes += self.replay_batches(journal.batches_of(entry)?, now_ms)?;
            }
            if self.state.log_end_offset() < entry.end_offset {
                replayed.is_complete = false;
                break;
            }
        }
        if !inherited.entries.is_empty() {
            self.flush_replayed(now_ms)?;
        }
        Ok(replayed)
    }

    /// Flushes after a replay. The batches are fsynced even if a full disk keeps the recovery point
    /// from moving.
    pub(crate) fn flush_replayed(&mut self, now_ms: i64) -> Result<(), OpenError> {
        let flushed = self.flush(now_ms).map(drop);
        flushed.map_err(|error| self.replay_error(error.is_no_space(), error))
    }

    /// Appends the batches that begin at the log end offset, and returns their size in bytes.
    pub(crate) fn replay_batches(&mut self, batches: Bytes, now_ms: i64) -> Result<u64, OpenError> {
        let context = AppendContext {
            origin: AppendOrigin::Leader,
            leader_epoch: LeaderEpoch(i32::MAX),
            now_ms,
        };
        let mut bytes = 0;
        for batch in Batches::new(batches).flatten() {
            if batch.header().base_offset != self.state.log_end_offset() {
                continue;
            }
            let request = AppendRequest::new(batch.to_bytes());
            bytes += request.records.len() as u64;
            if let Some(Err(error)) = self.append_group(&[request], context).results.pop() {
                return Err(self.replay_error(matches!(error, AppendError::NoSpace), error));
            }
        }
        Ok(bytes)
    }

    fn replay_error(
        &self,
        is_no_space: bool,
        error: impl std::error::Error + Send + Sync + 'static,
    ) -> OpenError {
        let kind = if is_no_space {
            io::ErrorKind::StorageFull
        } else {
            io::ErrorKind::Other
        };
        IoError::on("replay the journal into", self.state.dir())(io::Error::new(kind, error)).into()
    }
}
