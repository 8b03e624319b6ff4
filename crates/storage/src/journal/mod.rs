//! The journal: one file per log directory, whose sync makes the appends of many logs durable.
//!
//! A log with `flush.messages=1` writes its own file as any log does, and gives the journal a copy
//! of the batches. The journal is read only at a start. An append that it does not take, because it
//! is large or the journal is full, syncs its own file.
//!
//! On btrfs and ZFS an overwrite needs space too. While the disk has none, the frames wait in
//! memory, their logs are flushed instead, and the journal takes no new entries.
//!
//! - this file: entries and their sync.
//! - `format`: the bytes; `ring`: their places; `file`: their writes.
//! - `checkpoint`: frees the frames whose logs are flushed.
//! - `start`, `scan`: the journal of the last process.
//! - `of_log`: the side of one log.
//!
//! **Invariants:**
//! - The entries of a log continue its synced records without a gap.
//! - An entry stays until its log is synced beyond it.
//! - A log that may have lost an entry never claims that it was [synced](crate::synced).
//!
//! Lock order: a log's entries or its flush, then `stored`, then `queue`.

mod checkpoint;
mod file;
mod format;
pub(crate) mod of_log;
mod ring;
mod scan;
mod start;
#[cfg(test)]
mod tests;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

pub use self::checkpoint::JournalCheckpoint;
pub(crate) use self::format::Mark;
use self::{file::JournalFile, format::BLOCK_BYTES, of_log::JournaledLog, ring::Ring, scan::Found};
use crate::{
    disk::Disk,
    error::{IoError, LogError, is_no_space},
    log_dir::DirHealth,
};

/// The name of the journal in its log directory.
pub const FILE_NAME: &str = "journal";

const CHUNK_BYTES_MIN: u64 = 4 * BLOCK_BYTES;
const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// The file grows while fewer chunks are free.
const FREE_CHUNKS_MIN: u64 = 2;

/// The file takes at most the disk's spare space divided by this.
const SPARE_PARTS: u64 = 16;

/// See the module's documentation.
#[derive(Debug)]
pub struct Journal {
    pub(crate) disk: Arc<dyn Disk>,
    path: PathBuf,
    health: Arc<DirHealth>,
    /// The id of the file, if this process creates it.
    new_id: u64,
    bytes_max: u64,
    chunk_bytes: u64,
    is_enabled: AtomicBool,
    /// The entries of the frames below this sequence number are synced, here or in their logs.
    durable_below: AtomicU64,
    /// Held during all I/O.
    stored: Mutex<Stored>,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Stored {
    is_read: bool,
    /// `None` until a log needs it.
    file: Option<JournalFile>,
    /// The entries of the last process, until their logs have them.
    found: Option<Found>,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Queue {
    ring: Ring,
    /// The logs that have added entries since the last checkpoint began.
    logs: Vec<Weak<dyn JournaledLog>>,
    /// The logs of the last checkpoint.
    checkpointed: Vec<Weak<dyn JournaledLog>>,
    /// The number of checkpoints that have begun.
    checkpoints: u64,
    /// Whether the file exists, and has no entry of the last process.
    is_open: bool,
    /// Whether a log has asked for room since the disk last refused some.
    may_grow: bool,
    /// Whether the last write has found the disk full.
    lacks_space: bool,
    /// Whether the next sync writes a header.
    has_news: bool,
    /// See [`Journal::seal`].
    is_seal_due: bool,
}

/// Stands for the entries that a log has added so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

impl Journal {
    /// The journal of the log directory `dir`, which is read at its first use. `new_id` must be
    /// random.
    pub fn new(
        disk: Arc<dyn Disk>,
        dir: &Path,
        health: Arc<DirHealth>,
        bytes_max: u64,
        new_id: u64,
    ) -> Arc<Self> {
        let chunk_bytes = (bytes_max / 256).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX);
        Arc::new(Self {
            disk,
            path: dir.join(FILE_NAME),
            health,
            new_id,
            bytes_max,
            chunk_bytes: chunk_bytes.next_multiple_of(BLOCK_BYTES),
            is_enabled: AtomicBool::new(false),
            durable_below: AtomicU64::new(0),
            stored: Mutex::default(),
            queue: Mutex::default(),
        })
    }

    /// Takes entries from now on. Call this once no build that would ignore them can start here.
    pub fn enable(&self) {
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    /// Whether these entries are durable. Does not block.
    pub fn has_synced(&self, ticket: Ticket) -> bool {
        ticket.0 <= self.durable_below.load(Ordering::Acquire)
    }

    /// Whether [`sync`](Self::sync) has anything to do. Does not block.
    pub fn has_work(&self) -> bool {
        let queue = self.queue.lock();
        self.health.offline().is_none()
            && (queue.ring.has_frames()
                || queue.has_news
                || queue.is_seal_due
                || self.wants_growth(&queue))
    }

    /// Makes all entries durable that were added before this call, with one sync. If the disk is
    /// full, call it again later. Any other failure takes the log directory offline.
    pub fn sync(&self) -> Result<(), LogError> {
        let mut stored = self.stored.lock();
        self.check_online()?;
        let Some(file) = stored.file.as_mut().filter(|_| self.has_work()) else {
            return Ok(());
        };
        // A chunk that waits for its header is about to be free.
        let is_growing = file
            .next_header(self.chunk_bytes)
            .is_some_and(|it| file.header.len < it.len);
        let mut len = None;
        if !is_growing && self.wants_growth(&self.queue.lock()) {
            // Without more room, appends sync their own files.
            len = file.extend(self.chunk_bytes).ok();
            self.queue.lock().may_grow = len.is_some();
        }
        let (mut frames, end) = {
            let ring = &mut self.queue.lock().ring;
            (ring.take(), ring.close())
        };
        if std::mem::take(&mut self.queue.lock().is_seal_due) {
            file.sealed_below = file.synced_below;
        }
        let synced = match file.write_frames(&mut frames, self.chunk_bytes) {
            Err(source) if is_no_space(&source) => {
                let mut queue = self.queue.lock();
                queue.ring.put_back(frames);
                queue.lacks_space = true;
                queue.has_news = true;
                drop((queue, stored));
                self.sync_logs()?;
                return Err(self.error("write", source).into());
            }
            written => written.and_then(|()| file.sync(end, self.chunk_bytes, len)),
        };
        let added = synced.map_err(|source| self.poison(source))?;
        self.durable_below.fetch_max(end, Ordering::AcqRel);
        let mut queue = self.queue.lock();
        queue.lacks_space = false;
        queue.ring.grow(added);
        queue.ring.release(file.header.tail);
        queue.has_news = file.next_header(self.chunk_bytes).is_some();
        Ok(())
    }

    /// Makes all entries durable without the journal, if their logs can be flushed.
    fn sync_logs(&self) -> Result<(), LogError> {
        let (end, logs) = {
            let queue = &mut *self.queue.lock();
            let logs = [&queue.checkpointed[..], &queue.logs].concat();
            (queue.ring.close(), logs)
        };
        let mut are_flushed = true;
        for log in logs.iter().filter_map(Weak::upgrade) {
            are_flushed &= log.outlive_journal(i64::MAX)?;
        }
        if are_flushed {
            self.durable_below.fetch_max(end, Ordering::AcqRel);
        }
        Ok(())
    }

    /// Has the next sync note in the header which frames are synced. So recovery does not take the
    /// last frames for a torn write, if the disk has lost them. Does not block.
    pub fn seal(&self) {
        let mut queue = self.queue.lock();
        queue.is_seal_due |= !queue.logs.is_empty();
    }

    /// The bytes of the chunks whose logs are not flushed yet.
    pub fn used_bytes(&self) -> u64 {
        self.queue.lock().ring.chunks().0 * self.chunk_bytes
    }

    fn wants_growth(&self, queue: &Queue) -> bool {
        let (used, free) = queue.ring.chunks();
        free < FREE_CHUNKS_MIN && used + free < self.chunks_max(queue)
    }

    /// The number of chunks that the file may have.
    fn chunks_max(&self, queue: &Queue) -> u64 {
        let (used, free) = queue.ring.chunks();
        let bytes = self.bytes_max.min(self.health.spare_bytes() / SPARE_PARTS);
        let allowed = Some(bytes / self.chunk_bytes).filter(|_| queue.is_open && queue.may_grow);
        allowed.unwrap_or(0).max(used + free)
    }

    fn check_online(&self) -> Result<(), LogError> {
        self.health
            .offline()
            .map_or(Ok(()), |_| Err(LogError::Offline))
    }

    fn error(&self, action: &'static str, source: io::Error) -> IoError {
        IoError::on(action, &self.path)(source)
    }

    /// The content of the file is unknown after a failed write, so no later frame would count.
    fn poison(&self, source: io::Error) -> LogError {
        let error = self.error("sync", source);
        self.health.poison(format!("{error}: {}", error.source));
        error.into()
    }
}
