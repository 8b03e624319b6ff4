//! Copies the new records of one partition's log into the [journal](super), and tracks how far the
//! journal has made that log durable.
//!
//! An append only notes where its batches are. When the next sync begins, all batches since the
//! last one are read back from the page cache, and become one *entry*. So an append takes no lock
//! of the journal, and the choice between the journal and the log's own file sees all that waits.
//! An entry is queued in a *frame*: a group of entries that are written together.

use std::{
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

use super::{Journal, Queue, format::EntryHead};
use crate::{error::LogError, segment::Segment};

/// The journal's view of a partition's log.
pub(crate) trait JournaledLog: Send + Sync + 'static {
    /// The name of the log's directory, such as `clicks-0`.
    fn name(&self) -> &[u8];
    fn journaled(&self) -> &Journaled;
    /// The end offset of the records that are fsynced, or that the journal has accepted. The latter
    /// may still be only in memory.
    fn covered_end(&self) -> i64;
    /// Flushes the log, if records below `offset` are durable only in the journal. Returns whether
    /// the journal may now drop their entries.
    fn flush_if_journaled_below(&self, offset: i64) -> Result<bool, LogError>;
}

/// The journal's answer to the new records of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Copying {
    /// They are durable after the next [`Journal::sync`].
    Queued,
    /// The next [`Journal::sync`] makes room for them. Ask again afterwards.
    Later,
    /// The log must [sync its own file](crate::flush::LogFlusher::sync).
    Refused,
}

/// The state of one log's entries.
#[derive(Debug, Default)]
pub(crate) struct Journaled {
    /// Whether the log's [`Mark`](super::Mark) is durable. Without it, a replay ignores the
    /// entries.
    pub(crate) has_mark: AtomicBool,
    /// The end offset of the last entry. It changes under `progress`.
    end: AtomicI64,
    /// The number of the checkpoint that will flush this log, counted from 1. It keeps the journal
    /// from listing the log twice.
    next_checkpoint: AtomicU64,
    /// Held while an entry is made, so that none is from before a truncation and comes after it.
    copying: Mutex<()>,
    /// Never held during I/O.
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The last entry is durable when all frames below this sequence number are.
    frames_end: u64,
    /// The durable end until then.
    durable_before: i64,
    /// The batches since the last entry, with their offsets.
    uncopied: Option<(Range<i64>, Uncopied)>,
}

/// The place of batches that the journal lacks.
#[derive(Debug)]
pub(crate) struct Uncopied {
    /// `None` if a replay could not restore the batches: they are in several segments, or their
    /// offsets have a gap, whose epoch and index entries are not in the batches.
    segment: Option<Weak<Segment>>,
    positions: Range<u32>,
}

impl Uncopied {
    /// The batches from `position` to the end of `segment`.
    pub(crate) fn new(segment: &Arc<Segment>, position: u32, has_gap: bool) -> Self {
        Self {
            segment: (!has_gap).then(|| Arc::downgrade(segment)),
            positions: position..segment.size(),
        }
    }

    fn extend(&mut self, next: &Self) {
        let segments = self.segment.as_ref().zip(next.segment.as_ref());
        if segments.is_some_and(|(own, next)| own.ptr_eq(next)) {
            self.positions.end = next.positions.end;
        } else {
            self.segment = None;
        }
    }
}

impl Journaled {
    pub(crate) fn end(&self) -> i64 {
        self.end.load(Ordering::Acquire)
    }

    /// The end offset of the last entry that is durable.
    pub(crate) fn durable_end(&self, journal: &Journal) -> i64 {
        let progress = self.progress.lock();
        if journal.has_synced(progress.frames_end) {
            self.end()
        } else {
            progress.durable_before
        }
    }

    /// The entries from before the restart end at `end`.
    pub(crate) fn inherit(&self, end: i64) {
        let _progress = self.progress.lock();
        self.end.store(end, Ordering::Release);
    }

    /// The batches so far need no entry, because their segments are about to be synced.
    pub(crate) fn skip_uncopied(&self) {
        self.progress.lock().uncopied = None;
    }

    /// Waits for the entry that is being made. Further ones need a new mark.
    pub(crate) fn stop(&self) {
        let _copying = self.copying.lock();
        self.has_mark.store(false, Ordering::Relaxed);
    }

    /// Forgets the entries of a log that has [stopped](Self::stop), and was flushed since.
    pub(crate) fn forget(&self) {
        let mut progress = self.progress.lock();
        *progress = Progress::default();
        self.end.store(0, Ordering::Release);
    }

    /// Notes the batches `written` of `log`, and calls `publish` before anybody can copy them.
    pub(crate) fn note_written(
        &self,
        log: &impl JournaledLog,
        offsets: Range<i64>,
        written: Uncopied,
        publish: impl FnOnce(),
    ) {
        let mut progress = self.progress.lock();
        match &mut progress.uncopied {
            Some((earlier_offsets, earlier)) if log.covered_end() < earlier_offsets.end => {
                earlier_offsets.end = offsets.end;
                earlier.extend(&written);
            }
            uncopied => *uncopied = Some((offsets, written)),
        }
        publish();
    }
}

impl Journal {
    /// See [`copy`](Self::copy).
    pub(crate) fn copy_from(&self, state: &Arc<impl JournaledLog>) -> Copying {
        let journaled = state.journaled();
        let _copying = journaled.copying.lock();
        let mut progress = journaled.progress.lock();
        let Some((offsets, uncopied)) = &progress.uncopied else {
            return Copying::Refused;
        };
        let head = EntryHead {
            log: state.name(),
            end_offset: offsets.end,
            batch_bytes: uncopied.positions.end - uncopied.positions.start,
        };
        let position = u64::from(uncopied.positions.start);
        let may_be_copied = journaled.has_mark.load(Ordering::Relaxed)
            && offsets.start <= state.covered_end()
            && u64::from(head.batch_bytes) < self.entry_bytes_max;
        let segment = uncopied.segment.as_ref().and_then(Weak::upgrade);
        let Some(segment) = segment.filter(|_| may_be_copied) else {
            return Copying::Refused;
        };
        match self.make_room(head.entry_bytes()) {
            Copying::Queued => progress.uncopied = None,
            answer => return answer,
        }
        drop(progress);
        let buffer = &mut *self.read_buffer.lock();
        let len = head.batch_bytes as usize;
        buffer.resize(buffer.len().max(len), 0);
        let batches = &mut buffer[..len];
        // After a failure, the sync of the segment decides whether the disk works.
        let file = segment.handle().ok();
        let read = file.and_then(|it| it.read_exact_at(batches, position).ok());
        let added = read.and_then(|()| self.add_entry(state, head, batches));
        added.map_or(Copying::Refused, |()| Copying::Queued)
    }

    fn make_room(&self, entry_bytes: usize) -> Copying {
        let queue = &mut *self.queue.lock();
        if !self.takes_entries(queue) {
            return Copying::Refused;
        }
        queue.may_grow = true;
        queue.offered_bytes += entry_bytes as u64;
        if queue.ring.frame_for(entry_bytes).is_some() {
            Copying::Queued
        } else if queue.ring.is_buffer_full() || self.wants_growth(queue) && !queue.cannot_grow {
            queue.lacks_room = true;
            Copying::Later
        } else {
            Copying::Refused
        }
    }

    fn takes_entries(&self, queue: &Queue) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
            && self.health.offline().is_none()
            && !queue.lacks_space
            && !queue.is_file_lost
    }

    fn add_entry(
        &self,
        log: &Arc<impl JournaledLog>,
        head: EntryHead<'_>,
        batches: &[u8],
    ) -> Option<()> {
        let journaled = log.journaled();
        let mut progress = journaled.progress.lock();
        let queue = &mut *self.queue.lock();
        if !self.takes_entries(queue) {
            return None;
        }
        let frame = queue.ring.frame_for(head.entry_bytes())?;
        head.encode(&mut frame.bytes);
        frame.bytes.extend_from_slice(batches);
        if self.has_synced(progress.frames_end) {
            progress.durable_before = journaled.end();
        }
        progress.frames_end = frame.sequence + 1;
        journaled.end.store(head.end_offset, Ordering::Release);
        let checkpoint = queue.checkpoints + 1;
        if journaled
            .next_checkpoint
            .swap(checkpoint, Ordering::Relaxed)
            != checkpoint
        {
            queue.logs.push(Arc::downgrade(log) as _);
        }
        Some(())
    }
}
