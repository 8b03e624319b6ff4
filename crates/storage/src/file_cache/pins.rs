//! Limits the files that are pinned: held open by unsynced writes, or by unsent responses.
//!
//! **Bound:** writes pin at most three quarters of the cache, and readers one quarter. Nobody waits
//! for a descriptor. Beyond its share, a writer syncs at once, and a reader opens the file again
//! for each read.

use std::{
    io::{self, IoSlice},
    ops::Range,
    os::fd::BorrowedFd,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use super::{CachedFile, FileCache};
use crate::disk::DiskFile;

impl FileCache {
    /// Whether unsynced files will soon fill their share, so that a flush should begin now.
    pub fn needs_flush(&self) -> bool {
        self.capacity / 8 * 5 < self.unsynced.load(Ordering::Relaxed)
    }
}

impl CachedFile {
    /// Pins `handle`, which has unsynced writes.
    pub(crate) fn pin_unsynced(&self, handle: Arc<dyn DiskFile>) -> PinnedFile {
        PinnedFile::new(handle, &self.cache.unsynced)
    }

    /// Whether unsynced files exceed their share of this file's cache.
    pub(crate) fn are_too_many_unsynced(&self) -> bool {
        self.cache.capacity / 4 * 3 < self.cache.unsynced.load(Ordering::Relaxed)
    }

    /// Pins `handle` for a reader; `None` if readers have used up their share. Does not block.
    pub(crate) fn pin_for_reader(&self, handle: Arc<dyn DiskFile>) -> Option<Arc<dyn DiskFile>> {
        let cache = &*self.cache;
        // The first few open files are not counted, which saves a lock and an allocation.
        let uncounted = cache.capacity / 16;
        if cache.open_count() <= uncounted {
            return Some(handle);
        }
        let mut readers = self.readers.lock();
        if let Some(pinned) = readers.upgrade() {
            return Some(pinned);
        }
        if cache.capacity / 4 <= uncounted + cache.reading.load(Ordering::Relaxed) {
            return None;
        }
        let pinned = Arc::new(PinnedFile::new(handle, &cache.reading));
        *readers = Arc::downgrade(&pinned);
        Some(pinned)
    }

    /// A read-only handle that needs a descriptor only during a read. Each read may block.
    pub(crate) fn unpinned(self: &Arc<Self>) -> Arc<dyn DiskFile> {
        Arc::new(UnpinnedFile(Arc::clone(self)))
    }

    /// Makes unpinned handles fail. Call this before another file can get the path of this one.
    pub(crate) fn mark_removed(&self) {
        self.is_removed.store(true, Ordering::SeqCst);
    }
}

/// An open file that counts toward a share of the cache until it is dropped.
#[derive(Debug)]
pub(crate) struct PinnedFile {
    handle: Arc<dyn DiskFile>,
    count: Arc<AtomicUsize>,
}

impl PinnedFile {
    fn new(handle: Arc<dyn DiskFile>, count: &Arc<AtomicUsize>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self {
            handle,
            count: Arc::clone(count),
        }
    }

    pub(crate) fn handle(&self) -> Arc<dyn DiskFile> {
        Arc::clone(&self.handle)
    }
}

impl Drop for PinnedFile {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Debug)]
struct UnpinnedFile(Arc<CachedFile>);

impl UnpinnedFile {
    fn open(&self) -> io::Result<Arc<dyn DiskFile>> {
        let check = || {
            if self.0.is_removed.load(Ordering::SeqCst) {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    "the segment was deleted",
                ));
            }
            Ok(())
        };
        check()?;
        let handle = self.0.handle()?;
        // The file may have been replaced while it was opened.
        check()?;
        Ok(handle)
    }
}

impl DiskFile for PinnedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.handle.read_at(buffer, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.handle.len()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.handle.fd()
    }

    fn write_all_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(read_only())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(read_only())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(read_only())
    }

    fn preallocate(&self, _: Range<u64>) -> io::Result<()> {
        Err(read_only())
    }
}

impl DiskFile for UnpinnedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.open()?.read_at(buffer, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.open()?.len()
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn write_all_at(&self, _: &mut [IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(read_only())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(read_only())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(read_only())
    }

    fn preallocate(&self, _: Range<u64>) -> io::Result<()> {
        Err(read_only())
    }
}

fn read_only() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "the handle is for reading only")
}
