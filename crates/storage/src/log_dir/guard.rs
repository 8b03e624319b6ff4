//! Wraps the file system of a log directory, to react to failed syncs.
//!
//! **Invariant:** any failed sync takes the directory offline. The kernel forgets that the pages
//! were never written, so a second sync would succeed without writing them. For the same reason the
//! next process must not trust the page cache, so `.boot-identity` is removed.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::DirHealth;
use crate::disk::{
    DirEntry, Disk, DiskFile, FileLock, FileStat, OpenMode, PageCacheIdentity, Space,
};
use crate::error::is_out_of_descriptors;

/// A file system whose failed syncs take a log directory offline.
#[derive(Debug)]
pub(super) struct GuardedDisk {
    guard: Arc<Guard>,
}

#[derive(Debug)]
struct Guard {
    disk: Arc<dyn Disk>,
    health: Arc<DirHealth>,
    /// The path of `.boot-identity`, which tells the next process that it can trust the page cache.
    boot_identity: PathBuf,
}

impl GuardedDisk {
    pub(super) fn new(disk: Arc<dyn Disk>, health: Arc<DirHealth>, boot_identity: PathBuf) -> Self {
        let guard = Guard {
            disk,
            health,
            boot_identity,
        };
        Self {
            guard: Arc::new(guard),
        }
    }
}

impl Guard {
    /// Takes the directory offline if the sync failed.
    fn judge(&self, path: &Path, synced: io::Result<()>) -> io::Result<()> {
        synced.inspect_err(|error| {
            // If no descriptor was available, the sync never started and nothing is lost.
            if !is_out_of_descriptors(error) {
                self.health
                    .poison(format!("sync {}: {error}", path.display()));
                // The next process must not assume that the data it reads is on the disk. If the
                // removal fails too, nothing more can be done.
                let _ = self.disk.remove_file(&self.boot_identity);
            }
        })
    }
}

impl Disk for GuardedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.guard.disk.open(path, mode)?;
        let guard = Arc::clone(&self.guard);
        let path = path.to_owned();
        Ok(Arc::new(GuardedFile { file, guard, path }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.guard.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.guard.disk.remove_file(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.guard.disk.create_dir(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.guard.disk.remove_dir(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.guard.judge(path, self.guard.disk.sync_dir(path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.guard.disk.list(path)
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        self.guard.disk.stat(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        self.guard.disk.lock(path)
    }

    fn page_cache_identity(&self, dir: &Path) -> io::Result<PageCacheIdentity> {
        self.guard.disk.page_cache_identity(dir)
    }

    fn space(&self, dir: &Path) -> io::Result<Space> {
        self.guard.disk.space(dir)
    }
}

#[derive(Debug)]
struct GuardedFile {
    file: Arc<dyn DiskFile>,
    guard: Arc<Guard>,
    /// The path at the time of opening. Later renames are not tracked.
    path: PathBuf,
}

impl DiskFile for GuardedFile {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn write_all_at(&self, parts: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_all_at(parts, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.guard.judge(&self.path, self.file.sync_data())
    }

    fn start_writeback(&self, bytes: Range<u64>) {
        self.file.start_writeback(bytes);
    }

    fn await_writeback(&self, bytes: Range<u64>) -> io::Result<()> {
        self.guard
            .judge(&self.path, self.file.await_writeback(bytes))
    }

    fn preallocate(&self, bytes: Range<u64>) -> io::Result<()> {
        self.file.preallocate(bytes)
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.file.fd()
    }
}
