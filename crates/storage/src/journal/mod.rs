//! The journal: a write-ahead log that all partitions of a log directory share, so that one fsync
//! makes the appends of many partitions durable (group commit, docs/design/log-storage.md).
//!
//! A log writes its segment file first. In place of an fsync of that file, the new batches are
//! copied into the journal. The journal is read only at startup, to replay the records that a crash
//! has removed from the segments. A log whose batches the journal refuses, because they are many or
//! the journal is full, fsyncs its own segment.
//!
//! Terms:
//! - An *entry* is the copy of the batches that one log got between two syncs.
//! - A *frame* is a checksummed group of entries, the unit of a write. Each has a sequence number.
//! - A *chunk* is a preallocated, fixed-size region of the file that holds frames, and is reused.
//! - A *checkpoint* flushes (fsyncs) the logs that have entries, so that their chunks can be
//!   reused.
//! - The *tail* is the sequence number of the oldest frame that a replay still needs.
//! - A log's *mark* names the first frame that is valid for that log.
//!
//! On btrfs and ZFS an overwrite needs free space too. While the disk is full, the frames wait in
//! memory, their logs are flushed instead, and the journal accepts no new entries.
//!
//! Modules:
//! - this file: the shared state, and the fsync.
//! - `of_log`: adds the entries of one log.
//! - `format`: the on-disk format; `ring`: allocates space for frames; `file`: writes them.
//! - `checkpoint`: frees chunks.
//! - `start`, `scan`: recovery at startup.
//! - `tampering`: notices a file that was deleted or replaced.
//!
//! **Invariants:**
//! - The entries of a log continue its fsynced records without a gap.
//! - An entry stays until its log is flushed beyond it.
//! - A log that may have lost an entry never claims that it was [synced](crate::synced).
//!
//! Lock order: a log's flush, then `file_state`, then the log's entries, then `queue`.

mod checkpoint;
mod file;
mod format;
pub(crate) mod of_log;
mod ring;
mod scan;
mod start;
mod tampering;
#[cfg(test)]
mod tests;

use std::{
    io, mem,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;

pub(crate) use self::format::Mark;
pub use self::{checkpoint::JournalCheckpoint, of_log::Copying};
use self::{
    file::JournalFile,
    format::BLOCK_BYTES,
    of_log::JournaledLog,
    ring::{QUEUED_CHUNKS_MAX, Ring},
    scan::Scanned,
};
use crate::{
    disk::Disk,
    error::{IoError, LogError, is_no_space},
    log_dir::DirHealth,
};

/// The name of the journal in its log directory.
pub const FILE_NAME: &str = "journal";

const CHUNK_BYTES_MIN: u64 = 4 * BLOCK_BYTES;
const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// The file grows while it has fewer free chunks than this, beyond those for two more syncs.
const FREE_CHUNKS_MIN: u64 = 2;

/// A sync preallocates this much ahead of the need, because produce responses wait for it.
const GROWTH_STEP_BYTES: u64 = 256 << 10;

/// The file may grow to the disk's spare space divided by this.
const FREE_SPACE_DIVISOR: u64 = 16;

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
    /// An entry has fewer bytes of batches than this.
    entry_bytes_max: u64,
    is_enabled: AtomicBool,
    /// The entries of the frames below this sequence number are fsynced, here or in their logs.
    durable_below: AtomicU64,
    /// Held during all I/O.
    file_state: Mutex<FileState>,
    queue: Mutex<Queue>,
    /// For the batches on their way from a segment into a frame.
    read_buffer: Mutex<Vec<u8>>,
}

/// The open file, and the result of the scan at startup.
#[derive(Debug, Default)]
struct FileState {
    is_scanned: bool,
    /// `None` until a log needs it.
    file: Option<JournalFile>,
    /// The entries from before the restart, until their logs have replayed them.
    scanned: Option<Scanned>,
}

/// The in-memory state. It is never locked during I/O.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Queue {
    ring: Ring,
    /// The logs that have added entries since the last checkpoint began.
    logs: Vec<Weak<dyn JournaledLog>>,
    /// The logs of the last checkpoint.
    checkpointed: Vec<Weak<dyn JournaledLog>>,
    /// The logs that rely on entries from before the restart, until [`Journal::resume`].
    heirs: Vec<Weak<dyn JournaledLog>>,
    /// The number of checkpoints that have begun.
    checkpoints: u64,
    /// Whether the file exists, and has no entries left from before the restart.
    is_open: bool,
    /// Whether a log has tried to add an entry since the file last failed to grow.
    may_grow: bool,
    /// Whether the last attempt to grow the file has failed.
    cannot_grow: bool,
    /// The bytes of the entries that were queued or deferred since the last sync.
    offered_bytes: u64,
    /// Whether an entry was deferred since the last sync.
    lacks_room: bool,
    /// Whether the last write failed because the disk was full.
    lacks_space: bool,
    /// Whether the open file is no longer the one at the journal's path.
    is_file_lost: bool,
    /// Whether the header on disk may be outdated, so that a sync is due even without frames.
    is_header_dirty: bool,
    /// See [`Journal::seal`].
    is_seal_due: bool,
}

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
            entry_bytes_max: chunk_bytes / 4,
            is_enabled: AtomicBool::new(false),
            durable_below: AtomicU64::new(0),
            file_state: Mutex::default(),
            queue: Mutex::default(),
            read_buffer: Mutex::default(),
        })
    }

    /// Accepts entries from now on. A tool that only reads a folder does not call this.
    pub fn enable(&self) {
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    /// Whether the frames below this sequence number are durable.
    fn has_synced(&self, frames_end: u64) -> bool {
        frames_end <= self.durable_below.load(Ordering::Acquire)
    }

    /// Whether [`sync`](Self::sync) has anything to do. Does not block.
    pub fn has_work(&self) -> bool {
        let queue = self.queue.lock();
        self.health.offline().is_none()
            && (queue.ring.has_frames()
                || queue.is_header_dirty
                || queue.is_seal_due
                || self.wants_growth(&queue))
    }

    /// Writes the queued frames and fsyncs once, which makes all entries added before this call
    /// durable. If the disk is full, call it again later. Any other failure takes the log directory
    /// offline.
    pub fn sync(&self) -> Result<(), LogError> {
        let mut file_state = self.file_state.lock();
        self.check_online()?;
        let Some(file) = file_state.file.as_mut().filter(|_| self.has_work()) else {
            return Ok(());
        };
        // A new chunk becomes usable with the next header, so do not preallocate another one.
        let is_growing = file
            .next_header(self.chunk_bytes)
            .is_some_and(|it| file.header.len < it.len);
        let growth = self.take_growth();
        let mut len = None;
        if !is_growing && 0 < growth {
            // If the file cannot grow, logs fsync their own segments.
            len = file.extend(growth, self.chunk_bytes).ok();
            let mut queue = self.queue.lock();
            queue.may_grow = len.is_some();
            queue.cannot_grow = len.is_none();
        }
        let (mut frames, end) = {
            let ring = &mut self.queue.lock().ring;
            (ring.take(), ring.close())
        };
        if mem::take(&mut self.queue.lock().is_seal_due) {
            file.sealed_below = file.synced_below;
        }
        let synced = match file.write_frames(&mut frames, self.chunk_bytes) {
            Err(source) if is_no_space(&source) => {
                let mut queue = self.queue.lock();
                queue.ring.put_back(frames);
                queue.lacks_space = true;
                queue.is_header_dirty = true;
                drop((queue, file_state));
                self.flush_logs_instead()?;
                return Err(self.error("write", source).into());
            }
            written => written.and_then(|()| file.sync(end, self.chunk_bytes, len)),
        };
        let added = synced.map_err(|source| self.poison(source))?;
        self.durable_below.fetch_max(end, Ordering::AcqRel);
        let mut queue = self.queue.lock();
        queue.lacks_space = false;
        queue.ring.recycle(frames);
        queue.ring.grow(added);
        queue.ring.release(file.header.tail);
        queue.is_header_dirty = file.next_header(self.chunk_bytes).is_some();
        Ok(())
    }

    /// Makes all entries durable by flushing their logs, because the journal cannot be written.
    /// Returns whether each log could be flushed far enough.
    fn flush_logs_instead(&self) -> Result<bool, LogError> {
        let (end, logs) = {
            let queue = &mut *self.queue.lock();
            let logs = [&queue.checkpointed[..], &queue.logs].concat();
            (queue.ring.close(), logs)
        };
        let mut are_flushed = true;
        for log in logs.iter().filter_map(Weak::upgrade) {
            are_flushed &= log.flush_if_journaled_below(i64::MAX)?;
        }
        if are_flushed {
            self.durable_below.fetch_max(end, Ordering::AcqRel);
        }
        Ok(are_flushed)
    }

    /// Makes the next sync record in the header which frames are fsynced. Recovery can then tell
    /// corruption of the last frames from a torn write. Does not block.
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
        let free_min = FREE_CHUNKS_MIN + 2 * queue.offered_bytes / self.chunk_bytes;
        free < free_min && used + free < self.chunks_max(queue)
    }

    /// The bytes by which this sync should grow the file: faster than the logs fill it, and by a
    /// whole chunk if an entry waits for one.
    fn take_growth(&self) -> u64 {
        let queue = &mut *self.queue.lock();
        let (used, free) = queue.ring.chunks();
        let allowed = (self.chunks_max(queue) - used - free).min(QUEUED_CHUNKS_MAX);
        let wants_growth = self.wants_growth(queue);
        let wanted = GROWTH_STEP_BYTES.max(2 * mem::take(&mut queue.offered_bytes));
        let wanted = if mem::take(&mut queue.lacks_room) {
            wanted.next_multiple_of(self.chunk_bytes)
        } else {
            wanted
        };
        u64::from(wants_growth) * wanted.min(allowed * self.chunk_bytes)
    }

    /// The number of chunks that the file may have.
    fn chunks_max(&self, queue: &Queue) -> u64 {
        let (used, free) = queue.ring.chunks();
        let bytes = self.allowed_bytes();
        let allowed = (queue.is_open && queue.may_grow).then_some(bytes / self.chunk_bytes);
        allowed.unwrap_or(0).max(used + free)
    }

    /// The bytes of chunks that the config and the disk's spare space allow.
    fn allowed_bytes(&self) -> u64 {
        let disk_share = self.health.spare_bytes() / FREE_SPACE_DIVISOR;
        self.bytes_max.min(disk_share)
    }

    fn check_online(&self) -> Result<(), LogError> {
        self.health
            .offline()
            .map_or(Ok(()), |_| Err(LogError::Offline))
    }

    fn error(&self, action: &'static str, source: io::Error) -> IoError {
        IoError::on(action, &self.path)(source)
    }

    /// Takes the log directory offline. The file's content is unknown after a failed write or
    /// fsync, so recovery could not trust any later frame.
    fn poison(&self, source: io::Error) -> LogError {
        let error = self.error("sync", source);
        self.health.poison(format!("{error}: {}", error.source));
        error.into()
    }
}
