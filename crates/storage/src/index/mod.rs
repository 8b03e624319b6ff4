//! Sparse indexes of a segment: sorted files of fixed-size entries.
//!
//! - [`offset`]: offset to position in the segment's file
//! - [`time`]: timestamp to offset
//! - [`transaction`]: which transactions were aborted
//!
//! Lookups use `pread` and binary search. The files are never memory-mapped: the number of mappings
//! is limited, and a sparse mapping kills the process on a full disk.
//!
//! An index is derived from its segment and may lack entries. That only costs time: a lookup finds
//! an entry at or before the target, and the caller scans on from there. So a failed index write
//! does not fail an append, and entries may wait in memory ([`IndexWriter`]) after their records
//! are written. Beside a gap, the offset index is also a [cross-check](crate::verify).
//!
//! One entry is required: the last one in a sealed segment's time index. After a restart, only this
//! entry gives the segment's largest timestamp. A segment is sealed when all entries are in their
//! files.
//!
//! No checksum covers an index. Entries that have vanished read as zeros, like any other
//! corruption. [`crate::index_audit`] compares the entries with the batches.
//!
//! **Invariant:** an entry is written after the records it points to. So the entries in the file
//! are still valid after the process dies.

pub mod offset;
pub mod time;
pub mod transaction;

use std::{
    io::{ErrorKind, IoSlice},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use crate::{
    disk::OpenMode,
    error::IoError,
    file_cache::{CachedFile, FileCache},
};

/// The binary search reads all remaining entries at once when at most this many are left.
const BLOCK_ENTRIES: u32 = 256;

/// The entry count of a file that was not read yet.
const UNKNOWN: u32 = u32::MAX;

/// A file of entries, `LEN` bytes each.
#[derive(Debug)]
pub(crate) struct IndexFile<const LEN: usize> {
    file: Arc<CachedFile>,
    /// The number of entries in the file. It is updated after the entries are written.
    entries: AtomicU32,
}

impl<const LEN: usize> IndexFile<LEN> {
    /// A new file; one that exists already is emptied.
    pub(crate) fn create(files: &Arc<FileCache>, path: PathBuf) -> Result<Self, IoError> {
        match files.open(&path, OpenMode::CreateEmpty) {
            Ok(file) => Ok(Self {
                file,
                entries: AtomicU32::new(0),
            }),
            Err(source) => Err(IoError {
                action: "create",
                path,
                source,
            }),
        }
    }

    /// A file that exists. It is not opened before it is needed.
    pub(crate) fn existing(files: &Arc<FileCache>, path: PathBuf) -> Self {
        Self {
            file: files.file(path, OpenMode::Write),
            entries: AtomicU32::new(UNKNOWN),
        }
    }

    /// The file itself, to rename it.
    pub(crate) fn file(&self) -> &Arc<CachedFile> {
        &self.file
    }

    /// Reads the file that has replaced this one from now on.
    pub(crate) fn reopen(&self) {
        self.file.reopen();
        self.entries.store(UNKNOWN, Ordering::Release);
    }

    /// How many entries are in the file. A torn one at the end does not count.
    pub(crate) fn entries(&self) -> Result<u32, IoError> {
        let known = self.entries.load(Ordering::Acquire);
        if known != UNKNOWN {
            return Ok(known);
        }
        let len = match self.file.handle().and_then(|handle| handle.len()) {
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            len => len.map_err(|source| self.error("measure", source))?,
        };
        let entries = u32::try_from(len / LEN as u64).unwrap_or(UNKNOWN - 1);
        self.entries.store(entries, Ordering::Release);
        Ok(entries)
    }

    /// Bytes of all entries in the file.
    pub(crate) fn len_bytes(&self) -> Result<u64, IoError> {
        Ok(u64::from(self.entries()?) * LEN as u64)
    }

    /// The entry with that number, counted from 0; it must exist.
    pub(crate) fn entry(&self, number: u32) -> Result<[u8; LEN], IoError> {
        let mut entry = [0; LEN];
        self.read(&mut entry, number)?;
        Ok(entry)
    }

    /// The last entry, if there is any.
    pub(crate) fn last(&self) -> Result<Option<[u8; LEN]>, IoError> {
        self.entries()?
            .checked_sub(1)
            .map(|last| self.entry(last))
            .transpose()
    }

    /// The last entry for which `belongs` is true. `belongs` must be true for all entries up to
    /// some point, and false for all later ones.
    pub(crate) fn last_while(
        &self,
        belongs: impl Fn(&[u8; LEN]) -> bool,
    ) -> Result<Option<[u8; LEN]>, IoError> {
        let block = self.block_at_change(&belongs, 0)?;
        let count = block.partition_point(belongs);
        Ok(count
            .checked_sub(1)
            .and_then(|last| block.get(last))
            .copied())
    }

    /// Adjacent entries, among them the last one that `belongs`, and at least `ahead` later ones if
    /// the file has so many.
    fn block_at_change(
        &self,
        belongs: impl Fn(&[u8; LEN]) -> bool,
        ahead: u32,
    ) -> Result<Vec<[u8; LEN]>, IoError> {
        let entries = self.entries()?;
        let (mut low, mut high) = (0, entries);
        while high - low > BLOCK_ENTRIES {
            let middle = low + (high - low) / 2;
            if belongs(&self.entry(middle)?) {
                low = middle;
            } else {
                high = middle;
            }
        }
        let end = high.saturating_add(ahead).min(entries);
        let mut block = vec![[0; LEN]; (end - low) as usize];
        self.read(block.as_flattened_mut(), low)?;
        Ok(block)
    }

    /// All entries. For recovery: an index is at most a few MiB.
    pub(crate) fn read_all(&self) -> Result<Vec<[u8; LEN]>, IoError> {
        let mut entries = vec![[0; LEN]; self.entries()? as usize];
        self.read(entries.as_flattened_mut(), 0)?;
        Ok(entries)
    }

    /// Cuts the file to its first `entries` entries, or fewer if it has fewer.
    pub(crate) fn truncate(&self, entries: u32) -> Result<(), IoError> {
        let entries = entries.min(self.entries()?);
        self.entries.store(entries, Ordering::Release);
        let len = u64::from(entries) * LEN as u64;
        self.file
            .handle_or_create()
            .and_then(|handle| {
                if handle.len()? == len {
                    Ok(())
                } else {
                    handle.set_len(len)
                }
            })
            .map_err(|source| self.error("cut", source))
    }

    /// Makes the entries in the file durable.
    pub(crate) fn sync(&self) -> Result<(), IoError> {
        self.file
            .handle_or_create()
            .and_then(|handle| handle.sync_data())
            .map_err(|source| self.error("sync", source))
    }

    fn append(&self, new: &[[u8; LEN]]) -> Result<(), IoError> {
        let entries = self.entries()?;
        self.file
            .handle_or_create()
            .and_then(|handle| {
                let mut parts = [IoSlice::new(new.as_flattened())];
                handle.write_all_at(&mut parts, u64::from(entries) * LEN as u64)
            })
            .map_err(|source| self.error("append to", source))?;
        self.entries
            .store(entries + new.len() as u32, Ordering::Release);
        Ok(())
    }

    fn read(&self, buffer: &mut [u8], first_entry: u32) -> Result<(), IoError> {
        if buffer.is_empty() {
            return Ok(());
        }
        let position = u64::from(first_entry) * LEN as u64;
        let handle = self.file.handle();
        match handle.and_then(|it| it.read_exact_at(buffer, position)) {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) =>
            {
                buffer.fill(0);
                Ok(())
            }
            read => read.map_err(|source| self.error("read", source)),
        }
    }

    fn error(&self, action: &'static str, source: std::io::Error) -> IoError {
        IoError {
            action,
            path: self.file.path(),
            source,
        }
    }
}

/// The entries of an active segment that are not in the file yet.
#[derive(Debug)]
pub(crate) struct IndexWriter<const LEN: usize> {
    pending: Vec<[u8; LEN]>,
    total: u32,
}

impl<const LEN: usize> IndexWriter<LEN> {
    /// A writer that continues after the entries in the file.
    pub(crate) fn behind(index: &IndexFile<LEN>) -> Result<Self, IoError> {
        Ok(Self {
            pending: Vec::new(),
            total: index.entries()?,
        })
    }

    /// Adds an entry, which must be above all earlier ones.
    pub(crate) fn push(&mut self, entry: [u8; LEN]) {
        self.pending.push(entry);
        self.total += 1;
    }

    /// How many entries there are, in the file and waiting.
    pub(crate) fn total(&self) -> u32 {
        self.total
    }

    /// Appends the pending entries to the file. After a failure they stay pending.
    pub(crate) fn write_to(&mut self, index: &IndexFile<LEN>) -> Result<(), IoError> {
        if !self.pending.is_empty() {
            index.append(&self.pending)?;
            self.pending.clear();
        }
        Ok(())
    }
}
