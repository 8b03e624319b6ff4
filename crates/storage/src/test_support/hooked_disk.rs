//! Disks that let a test act in the middle of an operation of the log.

use std::{
    fmt::Debug,
    io::{self, IoSlice},
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use crate::disk::{
    DirEntry, Disk, DiskFile, FileLock, FileStat, OpenMode, PageCacheIdentity, Space,
};

/// The callbacks of a [`HookedDisk`].
pub(crate) trait Hooks: Debug + Send + Sync + 'static {
    /// An error fails the operation that needs the space.
    fn take_space(&self) -> io::Result<()> {
        Ok(())
    }

    fn before_read(&self, _path: &Path) {}
}

#[derive(Debug)]
pub(crate) struct HookedDisk<H> {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) hooks: Arc<H>,
}

/// A disk that is full for some of the operations that would need space.
pub(crate) type FullDisk = HookedDisk<Shortage>;

#[derive(Debug)]
pub(crate) struct Shortage {
    count: AtomicUsize,
    full: Range<usize>,
}

impl FullDisk {
    /// The operations in `full`, counted from 0, fail with a full disk.
    pub(crate) fn new(disk: Arc<dyn Disk>, full: Range<usize>) -> Self {
        let count = AtomicUsize::new(0);
        let hooks = Arc::new(Shortage { count, full });
        Self { disk, hooks }
    }

    /// The number of operations that needed space.
    pub(crate) fn operations(&self) -> usize {
        self.hooks.count.load(Ordering::Relaxed)
    }
}

impl Hooks for Shortage {
    fn take_space(&self) -> io::Result<()> {
        let operation = self.count.fetch_add(1, Ordering::Relaxed);
        if self.full.contains(&operation) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }
}

impl<H: Hooks> Disk for HookedDisk<H> {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let creates = matches!(mode, OpenMode::Create | OpenMode::CreateEmpty);
        if creates && self.disk.stat(path).is_err() {
            self.hooks.take_space()?;
        }
        let file = self.disk.open(path, mode)?;
        let hooks = Arc::clone(&self.hooks);
        let path = path.to_owned();
        Ok(Arc::new(HookedFile { file, path, hooks }))
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir(path)
    }
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_dir(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(path)
    }
    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        self.disk.stat(path)
    }
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        self.disk.lock(path)
    }
    fn page_cache_identity(&self, dir: &Path) -> io::Result<PageCacheIdentity> {
        self.disk.page_cache_identity(dir)
    }
    fn space(&self, dir: &Path) -> io::Result<Space> {
        self.disk.space(dir)
    }
}

#[derive(Debug)]
struct HookedFile<H> {
    file: Arc<dyn DiskFile>,
    path: PathBuf,
    hooks: Arc<H>,
}

impl<H: Hooks> DiskFile for HookedFile<H> {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.hooks.before_read(&self.path);
        self.file.read_at(buffer, position)
    }
    fn write_all_at(&self, parts: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        let Err(full) = self.hooks.take_space() else {
            return self.file.write_all_at(parts, position);
        };
        // A part of the write still fits.
        let half = parts.len().div_ceil(2);
        self.file.write_all_at(&mut parts[..half], position)?;
        Err(full)
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
    fn preallocate(&self, bytes: Range<u64>) -> io::Result<()> {
        self.hooks.take_space()?;
        self.file.preallocate(bytes)
    }
    fn fd(&self) -> Option<std::os::fd::BorrowedFd<'_>> {
        self.file.fd()
    }
}
