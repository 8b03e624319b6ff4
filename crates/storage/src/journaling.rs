//! Connects a partition's log to the [journal](crate::journal), the write-ahead log that lets all
//! partitions share one fsync.
//!
//! The journal has copies of the log's last batches, as *entries*, until the log is flushed. After
//! a crash, the log replays the entries that its segments lack.

use std::{
    io,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use odradek_protocol::{LeaderEpoch, records::Batches};

use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    error::{AppendError, IoError, LogError, OpenError},
    flush::{LogFlusher, flush_for_writer},
    journal::{
        Copying, Journal, Mark,
        of_log::{Journaled, JournaledLog, Uncopied},
    },
    log::Log,
    log_dir::PreviousStop,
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

impl Journal {
    /// Queues the records of `log` that are not durable yet for the next sync, if they are few. For
    /// many, a second write costs more than an fsync of their segment. May read the disk.
    pub fn copy(&self, log: &LogFlusher) -> Copying {
        self.copy_from(&log.state)
    }
}

impl LogState {
    /// Shows readers and the journal that the batches `written` take the log to `end`.
    pub(crate) fn publish_end(&self, end: i64, written: Uncopied) {
        let offsets = self.log_end_offset()..end;
        let publish = || self.set_log_end_offset(end);
        self.journaled.note_written(self, offsets, written, publish);
    }

    /// Whether only the journal may have durable copies of some records below `offset`.
    pub(crate) fn needs_journal_below(&self, offset: i64) -> bool {
        self.durable.in_segments() < offset.min(self.journaled.end())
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

    fn covered_end(&self) -> i64 {
        self.durable.in_segments().max(self.journaled.end())
    }

    fn flush_if_journaled_below(&self, offset: i64) -> Result<bool, LogError> {
        if self.needs_journal_below(offset) {
            flush_for_writer(self, self.last_flush_ms.load(Ordering::Relaxed))?;
        }
        Ok(!self.needs_journal_below(offset) || self.flushing.lock().closed)
    }
}

impl Log {
    /// Appends the records that only the journal has. `mark` names the first frame that is valid
    /// for this log. A replay never removes a record, so it can be repeated.
    pub(crate) fn replay_journal(
        &mut self,
        mark: Mark,
        previous_stop: PreviousStop,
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
        let Some(last) = inherited.entries.last() else {
            return Ok(replayed);
        };
        // After a failed sync, the page cache may show entries that the disk lacks.
        if replayed.is_complete && previous_stop != PreviousStop::SyncFailed {
            journal.keep_entries_of(&self.state);
            self.state.journaled.inherit(last.end_offset);
        } else {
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
