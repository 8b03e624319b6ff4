//! Startup and shutdown of the [journal](super).
//!
//! At startup, the file may have *entries* (copies of appends) from before the restart. It is
//! scanned once, and each log that opens gets its entries for a replay. A log's [`Mark`] says which
//! entries are valid for it. The logs serve at once, and rely on these entries until they are
//! flushed. [`Journal::resume`] then frees the whole file, as a clean shutdown does.
//!
//! **Invariant:** the journal accepts no new entry until each log has replayed and flushed its old
//! entries, or no longer exists.

use std::{
    io,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::{
    FileState, Journal, Mark,
    file::JournalFile,
    format::Header,
    of_log::JournaledLog,
    ring::Ring,
    scan::{self, Entry},
};
use crate::{
    disk::OpenMode,
    error::{IoError, LogError},
};

/// Each restart skips at least this many frame sequence numbers, more than a file can hold. New
/// numbers are then above those of all older marks and frames, including lost frames.
const SEQUENCE_GAP: u64 = 1 << 32;

/// One log's entries from before the restart.
#[derive(Debug)]
pub(crate) struct Inherited {
    pub(crate) entries: Vec<Entry>,
    /// Whether it is certain that no fsynced entry is missing.
    pub(crate) is_complete: bool,
}

impl Journal {
    /// Flushes the logs that still rely on the entries from before the restart, drops these, and
    /// lets the journal accept new ones. Call this after all logs have been opened, and while none
    /// is being opened. `offline` has the directory names of the logs that may still open later.
    /// Returns `false` if one of these has entries.
    pub fn resume(&self, offline: &[String]) -> Result<bool, LogError> {
        let heirs = self.queue.lock().heirs.clone();
        for log in heirs.iter().filter_map(Weak::upgrade) {
            log.flush_if_journaled_below(i64::MAX)?;
        }
        self.queue.lock().heirs.clear();
        let file_state = &mut *self.lock_and_scan()?;
        let (Some(scanned), Some(file)) = (&file_state.scanned, &mut file_state.file) else {
            return Ok(true);
        };
        let has_entries = |log: &String| scanned.entries.contains_key(log.as_bytes());
        if offline.iter().any(has_entries) {
            return Ok(false);
        }
        self.check_online()?;
        self.clear_file(file, scanned.corruption.is_some())?;
        file_state.scanned = None;
        Ok(true)
    }

    /// Whether [`resume`](Self::resume) has nothing to do. Does not block.
    pub fn has_resumed(&self) -> bool {
        let file_state = self.file_state.try_lock();
        self.queue.lock().is_open
            || file_state.is_some_and(|it| it.is_scanned && it.scanned.is_none())
    }

    /// Whether [`resume`](Self::resume) may have to flush logs, one after the other. The caller can
    /// do that first, in parallel. Does not block.
    pub fn has_heirs(&self) -> bool {
        !self.queue.lock().heirs.is_empty()
    }

    /// Keeps the entries from before the restart until `log` is flushed.
    pub(crate) fn keep_entries_of(&self, log: &Arc<impl JournaledLog>) {
        self.queue.lock().heirs.push(Arc::downgrade(log) as _);
    }

    /// Drops all entries. Call this only when every log is closed cleanly.
    pub fn clear(&self) -> Result<(), LogError> {
        let file_state = &mut *self.file_state.lock();
        match &mut file_state.file {
            Some(file) if file_state.scanned.is_none() => self.clear_file(file, false),
            _ => Ok(()),
        }
    }

    fn clear_file(&self, file: &mut JournalFile, was_corrupt: bool) -> Result<(), LogError> {
        let tail = self.queue.lock().ring.close();
        // After a failed write the other header stays valid, so a full disk only delays this.
        let cleared = file.clear(tail, self.allowed_bytes(), was_corrupt);
        cleared.map_err(|source| self.error("clear", source))?;
        self.reset_at(tail, true);
        Ok(())
    }

    /// A mark for the entries that a log adds from now on. Creates the file if there is none.
    pub(crate) fn mark(&self) -> Result<Mark, IoError> {
        let file_state = &mut *self.lock_and_scan()?;
        let file = if let Some(file) = &file_state.file {
            file
        } else {
            let header = Header::new(self.new_id, SEQUENCE_GAP);
            let file = JournalFile::create(&*self.disk, &self.path, header);
            let file = file.map_err(|source| self.error("create", source))?;
            self.reset_at(SEQUENCE_GAP, true);
            file_state.file.insert(file)
        };
        Ok(Mark {
            id: file.header.id,
            sequence: self.queue.lock().ring.close(),
        })
    }

    /// The entries from before the restart for the log with this directory name and mark.
    pub(crate) fn inherited(&self, log: &[u8], mark: Mark) -> Result<Inherited, IoError> {
        let file_state = self.lock_and_scan()?;
        let header = file_state.file.as_ref().map(|it| it.header);
        let header = header.filter(|it| it.id == mark.id);
        let scanned = file_state.scanned.as_ref();
        let all = scanned.filter(|_| header.is_some());
        let all = all.and_then(|it| it.entries.get(log)).into_iter().flatten();
        let next = self.queue.lock().ring.close();
        Ok(Inherited {
            entries: all
                .filter(|it| mark.sequence <= it.sequence)
                .cloned()
                .collect(),
            is_complete: scanned.is_none_or(|it| it.corruption.is_none())
                && header.is_some_and(|it| (it.intact_from..=next).contains(&mark.sequence)),
        })
    }

    /// The batches of an [inherited](Self::inherited) entry.
    pub(crate) fn batches_of(&self, entry: &Entry) -> Result<Bytes, IoError> {
        let file_state = self.file_state.lock();
        let handle = file_state.file.as_ref().map(|it| it.handle.clone());
        drop(file_state);
        let mut bytes = vec![0; (entry.positions.end - entry.positions.start) as usize];
        let read = handle.map(|it| it.read_exact_at(&mut bytes, entry.positions.start));
        read.transpose()
            .map_err(|source| self.error("read", source))?;
        Ok(bytes.into())
    }

    /// Locks the file's state, and scans the file if this is the first use.
    fn lock_and_scan(&self) -> Result<MutexGuard<'_, FileState>, IoError> {
        let mut file_state = self.file_state.lock();
        if !file_state.is_scanned {
            *file_state = self.scan().map_err(|source| self.error("read", source))?;
        }
        Ok(file_state)
    }

    fn scan(&self) -> io::Result<FileState> {
        let no_file = FileState {
            is_scanned: true,
            ..FileState::default()
        };
        let handle = match self.disk.open(&self.path, OpenMode::Write) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(no_file),
            handle => handle?,
        };
        let path = self.path.display();
        let Some(header) = scan::header(&*handle)? else {
            tracing::warn!(%path, "the journal has no valid header, and is renamed");
            let aside = self.path.with_extension("corrupt");
            return self.disk.rename(&self.path, &aside).map(|()| no_file);
        };
        // New marks depend on this header, which may be only in the page cache after a crash.
        handle.sync_data()?;
        let sealed_below = self.read_seal(header.id);
        let scanned = scan::frames(&*handle, &header, sealed_below)?;
        if let Some(reason) = scanned.corruption {
            tracing::warn!(%path, reason, "the journal is corrupt");
        }
        let last = scanned.last_sequence.max(header.tail).max(sealed_below);
        self.reset_at((last / SEQUENCE_GAP + 2) * SEQUENCE_GAP, false);
        Ok(FileState {
            is_scanned: true,
            file: Some(JournalFile::existing(handle, header)),
            scanned: Some(scanned),
        })
    }

    /// Forgets all chunks and queued frames. The next frame gets the number `sequence`.
    pub(super) fn reset_at(&self, sequence: u64, is_open: bool) {
        let mut queue = self.queue.lock();
        queue.ring = Ring::new(self.chunk_bytes, sequence);
        queue.is_open = is_open;
        queue.may_grow = false;
        queue.is_header_dirty = false;
        queue.lacks_space = false;
        queue.is_file_lost = false;
        self.durable_below
            .store(sequence, std::sync::atomic::Ordering::Release);
    }
}
