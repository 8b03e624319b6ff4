//! Takes the entries of one log, and tells which are not synced yet.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

use super::{Journal, Ticket, format::EntryHead};
use crate::{error::LogError, segment_writer::PlacedBatch};

/// A log that adds entries.
pub(crate) trait JournaledLog: Send + Sync + 'static {
    /// The name of its folder.
    fn name(&self) -> &[u8];
    fn journaled(&self) -> &Journaled;
    /// Flushes, if the log needs the journal below `offset`. Returns whether it no longer does.
    fn outlive_journal(&self, offset: i64) -> Result<bool, LogError>;
}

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
    pub(crate) is_used: AtomicBool,
    /// One more than the number of the checkpoint for which the journal lists this log.
    listed_for: AtomicU64,
    /// For each frame that may be unsynced, the first offset in it.
    unsynced: Mutex<VecDeque<(Ticket, i64)>>,
}

impl Journaled {
    pub(crate) fn end(&self) -> i64 {
        self.end.load(Ordering::Acquire)
    }

    pub(crate) fn awaited_ticket(&self, journal: &Journal) -> Option<Ticket> {
        let ticket = Ticket(self.ticket.load(Ordering::Acquire));
        (!journal.has_synced(ticket)).then_some(ticket)
    }

    pub(crate) fn unsynced_from(&self, journal: &Journal) -> Option<i64> {
        self.awaited_ticket(journal)?;
        let unsynced = self.unsynced.lock();
        let first = unsynced.iter().find(|it| !journal.has_synced(it.0));
        first.map(|it| it.1)
    }

    /// Forgets the entries, which a flush has made needless. No more follow without a new mark.
    pub(crate) fn forget(&self) {
        self.has_mark.store(false, Ordering::Relaxed);
        self.end.store(0, Ordering::Release);
        self.is_used.store(false, Ordering::Relaxed);
        self.unsynced.lock().clear();
    }
}

impl Journal {
    /// `None` if the log must sync its own file.
    pub(crate) fn add_entry(
        &self,
        log: &Arc<impl JournaledLog>,
        batches: &[PlacedBatch],
    ) -> Option<()> {
        let own = log.journaled();
        let head = EntryHead {
            log: log.name(),
            end_offset: batches.last()?.last_offset + 1,
            batch_bytes: batches.iter().map(PlacedBatch::len).sum(),
        };
        // For a large append, a second write costs more than a sync of its own.
        let is_small = u64::from(head.batch_bytes) < self.chunk_bytes / 4;
        if !is_small || !self.is_enabled.load(Ordering::Relaxed) {
            return None;
        }
        let mut unsynced = own.unsynced.lock();
        let queue = &mut *self.queue.lock();
        if queue.lacks_space {
            return None;
        }
        queue.may_grow = true;
        let frame = queue.ring.frame_for(head.entry_bytes())?;
        head.encode(&mut frame.bytes);
        for batch in batches {
            frame.bytes.extend(batch.header);
            frame.bytes.extend_from_slice(&batch.body);
        }
        let ticket = Ticket(frame.sequence + 1);
        unsynced.retain(|it| !self.has_synced(it.0));
        if unsynced.back().is_none_or(|it| it.0 < ticket) {
            unsynced.push_back((ticket, batches.first()?.base_offset));
        }
        own.ticket.store(ticket.0, Ordering::Release);
        own.end.store(head.end_offset, Ordering::Release);
        let checkpoint = queue.checkpoints + 1;
        if own.listed_for.swap(checkpoint, Ordering::Relaxed) != checkpoint {
            queue.logs.push(Arc::downgrade(log) as _);
        }
        Some(())
    }
}
