//! Takes over the journal of the last process, and leaves an empty one at a clean stop.
//!
//! **Invariant:** the journal takes no entry until each log has replayed its old ones, or is gone.

use std::io;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::{
    Journal, Mark, Stored,
    file::JournalFile,
    ring::Ring,
    scan::{self, Entry},
};
use crate::{
    disk::OpenMode,
    error::{IoError, LogError},
};

/// Each process skips this many sequence numbers, which is more than a file has frames. So its
/// numbers are above those of all older marks and frames, also of the frames that were lost.
const SEQUENCE_GAP: u64 = 1 << 32;

/// The entries of one log.
#[derive(Debug)]
pub(crate) struct Inherited {
    pub(crate) entries: Vec<Entry>,
    /// Whether no synced entry can be missing.
    pub(crate) is_complete: bool,
}

impl Journal {
    /// Drops the entries of the last process, and lets the journal take new ones. Call this when
    /// all logs have been opened, with the folder names of those that may still open later.
    /// Returns `false` and does nothing if one of these has entries.
    pub fn resume(&self, offline: &[String]) -> Result<bool, LogError> {
        let stored = &mut *self.read()?;
        let (Some(found), Some(file)) = (&stored.found, &mut stored.file) else {
            return Ok(true);
        };
        let has_entries = |log: &String| found.entries.contains_key(log.as_bytes());
        if offline.iter().any(has_entries) {
            return Ok(false);
        }
        self.check_online()?;
        self.clear_file(file, found.damage.is_some())?;
        stored.found = None;
        Ok(true)
    }

    /// Whether [`resume`](Self::resume) has nothing to do. Does not block.
    pub fn has_resumed(&self) -> bool {
        let stored = self.stored.try_lock();
        self.queue.lock().is_open || stored.is_some_and(|it| it.is_read && it.found.is_none())
    }

    /// Drops all entries. Call this only when every log is closed cleanly.
    pub fn clear(&self) -> Result<(), LogError> {
        let stored = &mut *self.stored.lock();
        match &mut stored.file {
            Some(file) if stored.found.is_none() => self.clear_file(file, false),
            _ => Ok(()),
        }
    }

    fn clear_file(&self, file: &mut JournalFile, was_damaged: bool) -> Result<(), LogError> {
        let tail = self.queue.lock().ring.close();
        // After a failed write the other header still counts, so a full disk only delays this.
        let cleared = file.clear(tail, was_damaged);
        cleared.map_err(|source| self.error("clear", source))?;
        self.begin_at(tail, true);
        Ok(())
    }

    /// A mark for the entries that a log adds from now on. Creates the file if there is none.
    pub(crate) fn mark(&self) -> Result<Mark, IoError> {
        let stored = &mut *self.read()?;
        let file = if let Some(file) = &stored.file {
            file
        } else {
            let file = JournalFile::create(&*self.disk, &self.path, self.new_id, SEQUENCE_GAP);
            let file = file.map_err(|source| self.error("create", source))?;
            self.begin_at(SEQUENCE_GAP, true);
            stored.file.insert(file)
        };
        Ok(Mark {
            id: file.header.id,
            sequence: self.queue.lock().ring.close(),
        })
    }

    /// The entries that the last process has left for the log with this name and mark.
    pub(crate) fn inherited(&self, log: &[u8], mark: Mark) -> Result<Inherited, IoError> {
        let stored = self.read()?;
        let header = stored.file.as_ref().map(|it| it.header);
        let header = header.filter(|it| it.id == mark.id);
        let found = stored.found.as_ref();
        let all = found.filter(|_| header.is_some());
        let all = all.and_then(|it| it.entries.get(log)).into_iter().flatten();
        let next = self.queue.lock().ring.close();
        Ok(Inherited {
            entries: all
                .filter(|it| mark.sequence <= it.sequence)
                .cloned()
                .collect(),
            is_complete: found.is_none_or(|it| it.damage.is_none())
                && header.is_some_and(|it| (it.intact_from..=next).contains(&mark.sequence)),
        })
    }

    /// The batches of an [inherited](Self::inherited) entry.
    pub(crate) fn batches_of(&self, entry: &Entry) -> Result<Bytes, IoError> {
        let handle = self.stored.lock().file.as_ref().map(|it| it.handle.clone());
        let mut bytes = vec![0; (entry.positions.end - entry.positions.start) as usize];
        let read = handle.map(|it| it.read_exact_at(&mut bytes, entry.positions.start));
        read.transpose()
            .map_err(|source| self.error("read", source))?;
        Ok(bytes.into())
    }

    /// Locks the file, and reads it if this is the first use.
    fn read(&self) -> Result<MutexGuard<'_, Stored>, IoError> {
        let mut stored = self.stored.lock();
        if !stored.is_read {
            *stored = self.scan().map_err(|source| self.error("read", source))?;
        }
        Ok(stored)
    }

    fn scan(&self) -> io::Result<Stored> {
        let nothing = Stored {
            is_read: true,
            ..Stored::default()
        };
        let handle = match self.disk.open(&self.path, OpenMode::Write) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(nothing),
            handle => handle?,
        };
        let path = self.path.display();
        let Some(header) = scan::header(&*handle)? else {
            tracing::warn!(%path, "the journal has no valid header, and is renamed");
            let aside = self.path.with_extension("corrupt");
            return self.disk.rename(&self.path, &aside).map(|()| nothing);
        };
        // New marks depend on this header, which a process may have left in the page cache.
        handle.sync_data()?;
        let found = scan::frames(&*handle, &header)?;
        if let Some(reason) = found.damage {
            tracing::warn!(%path, reason, "the journal is corrupt");
        }
        let last = found.last_sequence.max(header.tail);
        self.begin_at((last / SEQUENCE_GAP + 2) * SEQUENCE_GAP, false);
        Ok(Stored {
            is_read: true,
            file: Some(JournalFile::existing(handle, header)),
            found: Some(found),
        })
    }

    /// Forgets all chunks.
    fn begin_at(&self, sequence: u64, is_open: bool) {
        let mut queue = self.queue.lock();
        queue.ring = Ring::new(self.chunk_bytes, sequence);
        queue.is_open = is_open;
        queue.may_grow = false;
        queue.has_news = false;
        queue.lacks_space = false;
        self.durable_below
            .store(sequence, std::sync::atomic::Ordering::Release);
    }
}
