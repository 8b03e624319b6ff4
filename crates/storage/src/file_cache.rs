//! A bounded set of open files.
//!
//! A broker with thousands of partitions has far more files than descriptors. A [`CachedFile`]
//! stands for one file. Its descriptor is opened on demand, and closed when the cache is full and
//! the file has not been used for a while. The cache uses the clock algorithm: one "used" bit per
//! file, so that a hit touches no shared state.
//!
//! A handle that is still held is never closed. So a running transfer keeps its file. And a writer
//! that holds its handle from the first unsynced write to the sync always learns of a failed
//! write-back: the kernel reports that reliably only to descriptors that were open at the time.
//! `pins` limits the handles that are held for long, so that they fit into the capacity.

mod pins;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub(crate) use self::pins::PinnedFile;
use crate::disk::{Disk, DiskFile, OpenMode};

/// A search for a file to close gives up after this many held files, and the next search continues
/// there. Every partition with unsynced records holds a file, so thousands can be held.
const HELD_LOOKS_MAX: usize = 64;

/// The open files of one process.
#[derive(Debug)]
pub struct FileCache {
    disk: Arc<dyn Disk>,
    capacity: usize,
    clock: Mutex<Clock>,
    /// The length of the clock's list, for readers that take no lock.
    open_count: AtomicUsize,
    /// The number of files that are pinned by unsynced writes.
    unsynced: Arc<AtomicUsize>,
    /// The number of files that are pinned by readers.
    reading: Arc<AtomicUsize>,
}

/// The files that have a handle, and the position at which the search for one to close continues.
#[derive(Debug, Default)]
struct Clock {
    open: Vec<Weak<CachedFile>>,
    hand: usize,
}

/// The state of a file after the clock's hand has passed.
enum Look {
    Closed,
    /// The file was used since the hand last passed.
    Used,
    /// The file cannot be closed now.
    Held,
}

impl FileCache {
    /// A cache that keeps about `capacity` files open.
    pub fn new(disk: Arc<dyn Disk>, capacity: usize) -> Arc<Self> {
        Arc::new(Self {
            disk,
            capacity,
            clock: Mutex::default(),
            open_count: AtomicUsize::new(0),
            unsynced: Arc::default(),
            reading: Arc::default(),
        })
    }

    /// The file system the files are on.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// The file at `path`, not opened yet. The first handle is opened with `mode`; later ones
    /// neither create nor empty the file.
    pub fn file(self: &Arc<Self>, path: impl Into<PathBuf>, mode: OpenMode) -> Arc<CachedFile> {
        Arc::new(CachedFile {
            cache: Arc::clone(self),
            state: Mutex::new(State {
                path: path.into(),
                mode,
                handle: None,
                is_retired: false,
            }),
            used: AtomicBool::new(false),
            readers: Mutex::default(),
            is_removed: AtomicBool::new(false),
        })
    }

    /// Like [`file`](Self::file), but opens the file at once, so that errors appear now.
    pub fn open(
        self: &Arc<Self>,
        path: impl Into<PathBuf>,
        mode: OpenMode,
    ) -> io::Result<Arc<CachedFile>> {
        let file = self.file(path, mode);
        file.handle()?;
        Ok(file)
    }

    /// How many files have a handle now (some of them may have been dropped since).
    pub fn open_count(&self) -> usize {
        self.open_count.load(Ordering::Relaxed)
    }

    fn opened(&self, file: &Arc<CachedFile>) {
        let mut clock = self.clock.lock();
        clock.make_room(self.capacity);
        clock.open.push(Arc::downgrade(file));
        self.open_count.store(clock.open.len(), Ordering::Relaxed);
    }
}

impl Clock {
    /// Closes handles until fewer than `capacity` are open. Gives up after visiting each file
    /// twice: once to clear its "used" bit, once to find it unused. Also see [`HELD_LOOKS_MAX`].
    fn make_room(&mut self, capacity: usize) {
        let mut looks_left = 2 * self.open.len();
        let mut held = 0;
        while self.open.len() >= capacity && looks_left > 0 && held < HELD_LOOKS_MAX {
            looks_left -= 1;
            if self.hand >= self.open.len() {
                self.hand = 0;
            }
            let Some(file) = self.open.get(self.hand) else {
                break;
            };
            match file.upgrade().map_or(Look::Closed, |it| it.close_if_idle()) {
                Look::Closed => drop(self.open.swap_remove(self.hand)),
                Look::Used => self.hand += 1,
                Look::Held => {
                    self.hand += 1;
                    held += 1;
                }
            }
        }
    }
}

/// One file that may or may not be open at the moment.
#[derive(Debug)]
pub struct CachedFile {
    cache: Arc<FileCache>,
    state: Mutex<State>,
    /// Set by each use, cleared when the clock's hand passes.
    used: AtomicBool,
    /// The pin that all readers share.
    readers: Mutex<Weak<PinnedFile>>,
    /// The file has left its log, so its path may name another file.
    is_removed: AtomicBool,
}

#[derive(Debug)]
struct State {
    path: PathBuf,
    mode: OpenMode,
    handle: Option<Arc<dyn DiskFile>>,
    /// See [`CachedFile::retire`].
    is_retired: bool,
}

impl CachedFile {
    /// The open file. It stays open for as long as the returned value lives.
    pub fn handle(self: &Arc<Self>) -> io::Result<Arc<dyn DiskFile>> {
        self.used.store(true, Ordering::Relaxed);
        let mut state = self.state.lock();
        if let Some(handle) = &state.handle {
            return Ok(Arc::clone(handle));
        }
        let handle = self.cache.disk.open(&state.path, state.mode)?;
        if state.mode != OpenMode::Read {
            state.mode = OpenMode::Write;
        }
        if state.is_retired {
            return Ok(handle);
        }
        state.handle = Some(Arc::clone(&handle));
        // This file's lock is held here. The cache only tries the locks of other files, and never
        // waits for them.
        self.cache.opened(self);
        Ok(handle)
    }

    /// The file's handle, if it is open now. Never opens the file, and never waits for another
    /// thread that opens it.
    pub fn handle_if_open(&self) -> Option<Arc<dyn DiskFile>> {
        self.used.store(true, Ordering::Relaxed);
        self.state.try_lock()?.handle.clone()
    }

    /// Closes the handle, because another file has taken the path.
    pub(crate) fn reopen(&self) {
        self.state.lock().handle = None;
    }

    /// Like [`handle`](Self::handle), but creates the file if somebody has removed it.
    pub(crate) fn handle_or_create(self: &Arc<Self>) -> io::Result<Arc<dyn DiskFile>> {
        self.handle().or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                return Err(error);
            }
            self.state.lock().mode = OpenMode::Create;
            self.handle()
        })
    }

    /// Closes a file that is about to be removed. From now on it is open only while somebody holds
    /// a handle, so a forgotten reference to its log occupies no disk space.
    pub(crate) fn retire(&self) {
        let mut state = self.state.lock();
        state.handle = None;
        state.is_retired = true;
    }

    /// Where the file is.
    pub fn path(&self) -> PathBuf {
        self.state.lock().path.clone()
    }

    /// The file, or the directory it is in, was renamed; an open handle stays valid.
    pub fn moved_to(&self, path: &Path) {
        path.clone_into(&mut self.state.lock().path);
    }

    /// Renames the file. A concurrent open waits, and then uses the new name.
    pub(crate) fn rename_to(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        self.cache.disk.rename(&state.path, path)?;
        path.clone_into(&mut state.path);
        Ok(())
    }

    /// Closes the handle if it is unused.
    fn close_if_idle(&self) -> Look {
        // The lock of a busy file is left alone, because `handle_if_open` would fail meanwhile.
        if self.used.swap(false, Ordering::Relaxed) {
            return Look::Used;
        }
        let Some(mut state) = self.state.try_lock() else {
            return Look::Held;
        };
        if state
            .handle
            .as_ref()
            .is_some_and(|handle| Arc::strong_count(handle) > 1)
        {
            return Look::Held;
        }
        state.handle = None;
        Look::Closed
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs;
    use std::io::IoSlice;

    use tempfile::TempDir;

    use super::*;
    use crate::disk::{RealDisk, memory::MemoryDisk};

    fn cache(capacity: usize) -> (TempDir, Arc<FileCache>) {
        (
            TempDir::new().unwrap(),
            FileCache::new(Arc::new(RealDisk), capacity),
        )
    }

    fn is_open(file: &CachedFile) -> bool {
        file.state.lock().handle.is_some()
    }

    #[test]
    fn no_more_files_are_open_than_the_capacity() {
        let (dir, cache) = cache(4);
        let files: Vec<_> = (0..50)
            .map(|index| {
                cache
                    .open(dir.path().join(index.to_string()), OpenMode::Create)
                    .unwrap()
            })
            .collect();
        assert_eq!(files.iter().filter(|file| is_open(file)).count(), 4);
        assert_eq!(cache.open_count(), 4);
    }

    #[test]
    fn a_closed_file_opens_again_with_its_content() {
        let (dir, cache) = cache(1);
        let file = cache
            .open(dir.path().join("a"), OpenMode::CreateEmpty)
            .unwrap();
        file.handle()
            .unwrap()
            .write_all_at(&mut [IoSlice::new(b"kept")], 0)
            .unwrap();
        let _other = cache.open(dir.path().join("b"), OpenMode::Create).unwrap();
        assert!(!is_open(&file));
        assert_eq!(
            file.handle().unwrap().len().unwrap(),
            4,
            "it is not emptied again"
        );
    }

    #[test]
    fn a_handle_in_use_stays_open_even_beyond_the_capacity() {
        let (dir, cache) = cache(2);
        let files: Vec<_> = (0..4)
            .map(|index| cache.file(dir.path().join(index.to_string()), OpenMode::Create))
            .collect();
        let held: Vec<_> = files.iter().map(|file| file.handle().unwrap()).collect();
        assert!(files.iter().all(|file| is_open(file)));
        drop(held);
        let _one_more = cache
            .open(dir.path().join("more"), OpenMode::Create)
            .unwrap();
        assert!(cache.open_count() <= 2);
    }

    #[test]
    fn an_open_looks_at_few_of_many_held_files_and_idle_files_are_still_closed() {
        const HELD: usize = 1000;
        let disk = MemoryDisk::with_directory(Path::new("/d")).unwrap();
        let cache = FileCache::new(Arc::new(disk), 8);
        let open = |name| cache.open(format!("/d/{name}"), OpenMode::Create).unwrap();
        let files: Vec<_> = (0..HELD).map(open).collect();
        let held: Vec<_> = files.iter().map(|file| file.handle().unwrap()).collect();
        for file in &files {
            file.used.store(false, Ordering::Relaxed);
        }
        cache.clock.lock().hand = 0;
        open(HELD);
        assert_eq!(cache.clock.lock().hand, HELD_LOOKS_MAX);

        let idle: Vec<_> = (HELD..3 * HELD).map(open).collect();
        assert!(idle.iter().filter(|file| is_open(file)).count() < HELD / 20);
        drop(held);
        open(3 * HELD);
        assert_eq!(cache.open_count(), 8);
    }

    #[test]
    fn a_file_in_use_outlasts_idle_ones() {
        let (dir, cache) = cache(8);
        let busy = cache
            .open(dir.path().join("busy"), OpenMode::Create)
            .unwrap();
        for index in 0..100 {
            busy.handle().unwrap();
            drop(
                cache
                    .open(dir.path().join(index.to_string()), OpenMode::Create)
                    .unwrap(),
            );
            assert!(is_open(&busy), "closed after {index} others");
        }
    }

    #[test]
    fn a_renamed_file_is_found_at_its_new_place() {
        let (dir, cache) = cache(1);
        let before = dir.path().join("before");
        let after = dir.path().join("after");
        let file = cache.open(&before, OpenMode::Create).unwrap();
        fs::rename(&before, &after).unwrap();
        file.moved_to(&after);
        let _other = cache
            .open(dir.path().join("other"), OpenMode::Create)
            .unwrap();
        assert!(!is_open(&file));
        file.handle().unwrap();
        assert!(!before.exists());
    }

    #[test]
    fn many_threads_share_few_handles() {
        let (dir, cache) = cache(4);
        let files: Vec<_> = (0..16)
            .map(|index| cache.file(dir.path().join(index.to_string()), OpenMode::Create))
            .collect();
        std::thread::scope(|scope| {
            for thread in 0..8_usize {
                let files = &files;
                scope.spawn(move || {
                    for round in 0..500 {
                        let file = &files[(thread * 7 + round) % files.len()];
                        file.handle().unwrap().len().unwrap();
                    }
                });
            }
        });
        let _settle = cache
            .open(dir.path().join("settle"), OpenMode::Create)
            .unwrap();
        assert!(cache.open_count() <= 4);
    }
}
