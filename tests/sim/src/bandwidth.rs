//! The limited bandwidth of a disk.
//!
//! Writes end in the page cache, and take no time. Their bytes keep the device busy when a
//! writeback or a sync hands them over, and the next flush job then waits for the device.

use std::{
    io::{self, IoSlice},
    ops::Range,
    os::fd::BorrowedFd,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use odradek_disk::{
    DirEntry, Disk, DiskFile, FileLock, FileStat, OpenMode, PageCacheIdentity, Space,
    memory::MemoryDisk,
};

/// The device below the files of one machine. Times are virtual microseconds.
#[derive(Debug)]
pub(crate) struct Device {
    bytes_per_second: u64,
    now_us: AtomicU64,
    busy_until_us: AtomicU64,
}

impl Device {
    pub(crate) fn new(bytes_per_second: u64) -> Arc<Self> {
        Arc::new(Self {
            bytes_per_second,
            now_us: AtomicU64::new(0),
            busy_until_us: AtomicU64::new(0),
        })
    }

    /// A device of between 0.25 and 512 MB/s.
    pub(crate) fn draw(random: &mut fastrand::Rng) -> Arc<Self> {
        let lowest = 250_000 << random.u32(..11);
        Self::new(random.u64(lowest..2 * lowest))
    }

    pub(crate) fn set_time(&self, now_ms: u64) {
        self.now_us.store(now_ms * 1000, Relaxed);
    }

    /// The whole milliseconds until the device has written all that it was given.
    pub(crate) fn busy_for(&self) -> Duration {
        let now_us = self.now_us.load(Relaxed);
        Duration::from_millis(self.busy_until_us.load(Relaxed).saturating_sub(now_us) / 1000)
    }

    fn write(&self, bytes: u64) {
        let start_us = self.busy_until_us.load(Relaxed);
        let start_us = start_us.max(self.now_us.load(Relaxed));
        let takes_us = bytes * 1_000_000 / self.bytes_per_second;
        self.busy_until_us.store(start_us + takes_us, Relaxed);
    }
}

/// The files of `disk`, on `device`.
#[derive(Debug)]
pub(crate) struct DiskOnDevice {
    pub(crate) disk: MemoryDisk,
    pub(crate) device: Arc<Device>,
}

#[derive(Debug)]
struct FileOnDevice {
    file: Arc<dyn DiskFile>,
    device: Arc<Device>,
    /// The bytes that this handle has written, and that the device has not got.
    dirty_bytes: AtomicU64,
}

impl DiskFile for FileOnDevice {
    fn write_all_at(&self, parts: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        let bytes = parts.iter().map(|it| it.len() as u64).sum();
        self.dirty_bytes.fetch_add(bytes, Relaxed);
        self.file.write_all_at(parts, position)
    }

    fn start_writeback(&self, bytes: Range<u64>) {
        let bytes = self.dirty_bytes.load(Relaxed).min(bytes.end - bytes.start);
        self.dirty_bytes.fetch_sub(bytes, Relaxed);
        self.device.write(bytes);
    }

    fn sync_data(&self) -> io::Result<()> {
        self.device.write(self.dirty_bytes.swap(0, Relaxed));
        self.file.sync_data()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn preallocate(&self, bytes: Range<u64>) -> io::Result<()> {
        self.file.preallocate(bytes)
    }

    fn fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

impl Disk for DiskOnDevice {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(FileOnDevice {
            file: self.disk.open(path, mode)?,
            device: Arc::clone(&self.device),
            dirty_bytes: AtomicU64::new(0),
        }))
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
