//! One log's side of the journal: adds its entries, tells which are not synced yet, and replays
//! them after a crash.

use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use odradek_protocol::{LeaderEpoch, records::Batches};
use parking_lot::Mutex;

use super::{Mark, Ticket, format::EntryHead};
use crate::{
    append::{AppendContext, AppendOrigin, AppendRequest},
    error::{AppendError, IoError, LogError, OpenError},
    flush::flush_for_writer,
    log::Log,
    read::LogView,
    segment_writer::PlacedBatch,
    state::LogState,
};

/// The entries of one log. Only its writer adds some.
#[derive(Debug, Default)]
pub(crate) struct Journaled {
    /// Whether the log's mark is durable. A replay needs it.
    pub(crate) has_mark: AtomicBool,
    /// The end offset of the last entry.
    end: AtomicI64,
    /// See [`Ticket`].
    ticket: AtomicU64,
    /// Whether the journal has taken the last append that needed a sync.
    is_used: AtomicBool,
    /// One more than the number of the checkpoint for which the journal lists this log.
    listed_for: AtomicU64,
    /// For each frame that may be unsynced, the first offset in it.
    unsynced: Mutex<VecDeque<(Ticket, i64)>>,
}

impl Journaled {
    pub(super) fn end(&self) -> i64 {
        self.end.load(Ordering::Acquire)
    }
}

/// The result of a replay.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replayed {
    /// The bytes of the batches that the log lacked.
    pub(crate) bytes: u64,
    /// Whether the log has every entry that was synced.
    pub(crate) is_complete: bool,
}

impl LogView {
    /// The entries that must be synced before anything is acknowledged; `None` if all are.
    pub fn awaited_ticket(&self) -> Option<Ticket> {
        let ticket = Ticket(self.state.journaled.ticket.load(Ordering::Acquire));
        (!self.state.context.journal.has_synced(ticket)).then_some(ticket)
    }

    /// The first offset that waits for a sync of the journal.
    pub fn awaits_journal_from(&self) -> Option<i64> {
        self.awaited_ticket()?;
        let (journal, unsynced) = (&self.state.context.journal, &self.state.journaled.unsynced);
        let unsynced = unsynced.lock();
        let first = unsynced.iter().find(|it| !journal.has_synced(it.0));
        first.map(|it| it.1)
    }

    /// Whether the next append will probably go to the journal.
    pub fn uses_journal(&self) -> bool {
        self.state.journaled.is_used.load(Ordering::Relaxed)
    }
}

impl LogState {
    fn name(&self) -> &[u8] {
        let name = self.dir().file_name().unwrap_or_default();
        name.as_encoded_bytes()
    }

    /// The end of the records that are synced, or that the journal has taken.
    pub(crate) fn covered_end(&self) -> i64 {
        self.recovery_point().max(self.journaled.end())
    }

    /// Whether only the journal may have durable copies of some records below `offset`.
    pub(crate) fn needs_journal_below(&self, offset: i64) -> bool {
        self.recovery_point() < offset.min(self.journaled.end())
    }

    /// Flushes, if the log needs the journal below `offset`. Returns whether it no longer does.
    pub(crate) fn outlive_journal(&self, offset: i64) -> Result<bool, LogError> {
        if self.needs_journal_below(offset) {
            flush_for_writer(self, self.last_flush_ms.load(Ordering::Relaxed))?;
        }
        Ok(!self.needs_journal_below(offset) || self.flushing.lock().closed)
    }

    /// Forgets the entries, which a flush has made needless. No more follow without a new mark.
    pub(crate) fn forget_journaled(&self) {
        self.journaled.has_mark.store(false, Ordering::Relaxed);
        self.journaled.end.store(0, Ordering::Release);
        self.journaled.is_used.store(false, Ordering::Relaxed);
        self.journaled.unsynced.lock().clear();
    }
}

impl Log {
    /// Offers the journal the batches that were just written, before they are published.
    pub(crate) fn journal(&self, batches: &[PlacedBatch], has_gap: bool) {
        let state = &self.state;
        if self.config.syncs_each_append() && state.journaled.has_mark.load(Ordering::Relaxed) {
            // A replay could not restore the epoch and the index entries of a gap.
            let continues = !has_gap && state.log_end_offset() <= state.covered_end();
            let is_used = continues && self.add_entry(batches).is_some();
            state.journaled.is_used.store(is_used, Ordering::Relaxed);
        }
    }

    fn add_entry(&self, batches: &[PlacedBatch]) -> Option<()> {
        let (journal, own) = (&self.state.context.journal, &self.state.journaled);
        let head = EntryHead {
            log: self.state.name(),
            end_offset: batches.last()?.last_offset + 1,
            batch_bytes: batches.iter().map(PlacedBatch::len).sum(),
        };
        // For a large append, a second write costs more than a sync of its own.
        let is_small = u64::from(head.batch_bytes) < journal.chunk_bytes / 4;
        if !is_small || !journal.is_enabled.load(Ordering::Relaxed) {
            return None;
        }
        let mut unsynced = own.unsynced.lock();
        let queue = &mut *journal.queue.lock();
        queue.may_grow = true;
        let frame = queue.ring.frame_for(head.entry_bytes())?;
        head.encode(&mut frame.bytes);
        for batch in batches {
            frame.bytes.extend(batch.header);
            frame.bytes.extend_from_slice(&batch.body);
        }
        let ticket = Ticket(frame.sequence + 1);
        unsynced.retain(|it| !journal.has_synced(it.0));
        if unsynced.back().is_none_or(|it| it.0 < ticket) {
            unsynced.push_back((ticket, batches.first()?.base_offset));
        }
        own.ticket.store(ticket.0, Ordering::Release);
        own.end.store(head.end_offset, Ordering::Release);
        let checkpoint = queue.checkpoints + 1;
        if own.listed_for.swap(checkpoint, Ordering::Relaxed) != checkpoint {
            queue.logs.push(Arc::downgrade(&self.state));
        }
        Some(())
    }

    /// Appends the records that only the journal has, and flushes. It never removes a record, so it
    /// can be repeated.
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

    pub(super) fn flush_replayed(&mut self, now_ms: i64) -> Result<(), OpenError> {
        let end = self.flush(now_ms);
        let end = end.map_err(|error| self.replay_error(error.is_no_space(), error))?;
        if end < self.state.log_end_offset() {
            return Err(self.replay_error(true, AppendError::NoSpace));
        }
        Ok(())
    }

    /// Appends the batches that continue the log, and returns their bytes.
    pub(super) fn replay_batches(&mut self, batches: Bytes, now_ms: i64) -> Result<u64, OpenError> {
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
