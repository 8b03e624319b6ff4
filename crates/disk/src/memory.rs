//! A file system in memory that records its history, for crash tests.
//!
//! Every change and every sync is recorded. [`MemoryDisk::history`] returns the record, and
//! [`crash`] builds from it the file systems that a crash at any point could have left. POSIX
//! promises nothing about unsynced changes, so each of them may be lost, independently of the
//! others.
//!
//! [`MemoryDisk::fail`] makes a chosen operation fail. A failed write leaves half of its bytes. If
//! it overwrites older bytes, it leaves only whole sectors. After a failed sync, no later sync
//! makes the lost changes durable. [`MemoryDisk::stop_after`] simulates the death of the process in
//! the middle of its work.

pub mod crash;
mod file;
mod image;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use self::crash::{CrashPoint, Event, History};
use self::file::MemoryFile;
use self::image::{Change, Image, Node, NodeId};
use super::{
    DirEntry, Disk, DiskFile, EntryKind, FileLock, FileStat, OpenMode, PageCacheIdentity, Space,
};

/// A file system in memory. Clones share it.
#[derive(Debug, Clone)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    /// The state that a running process sees.
    live: Image,
    /// The state at the start of the history. All of it is durable.
    initial: Image,
    events: Vec<Event>,
    /// The number of events at the start that an earlier process left unsynced.
    inherited: usize,
    locked: BTreeSet<NodeId>,
    boot: u64,
    /// The most bytes of all files together. `None` means no limit.
    total_bytes: Option<u64>,
    /// The number of changes and syncs before the one that fails, and its error.
    fault: Option<(usize, io::ErrorKind)>,
    /// The number of read-only operations before the one that fails, and its error.
    look_fault: Option<(usize, io::ErrorKind)>,
    /// The number of changes and syncs before the process dies, if it should die.
    life: Option<usize>,
    /// Whether a later sync makes the changes of a failed sync durable.
    syncs_recover: bool,
    /// Returns the place in the code that calls a sync.
    sync_caller: Option<fn() -> String>,
    /// The first and the latest time that was set, in ms.
    clock: Option<(i64, i64)>,
    /// The time of each file's last write since the clock was set.
    written_ms: BTreeMap<NodeId, i64>,
    /// The files that were opened. Some of them are closed again.
    opened: Vec<Weak<MemoryFile>>,
}

impl Default for MemoryDisk {
    fn default() -> Self {
        Self::from_image(Image::default(), 0)
    }
}

impl MemoryDisk {
    /// An empty file system.
    pub fn new() -> Self {
        Self::default()
    }

    /// A file system with one empty directory, which is durable.
    pub fn with_directory(path: &Path) -> io::Result<Self> {
        let disk = Self::new();
        disk.create_dir(path)?;
        let image = disk.state.lock().live.clone();
        Ok(Self::from_image(image, 0))
    }

    fn from_image(image: Image, boot: u64) -> Self {
        let state = State {
            live: image.clone(),
            initial: image,
            events: Vec::new(),
            inherited: 0,
            locked: BTreeSet::new(),
            boot,
            total_bytes: None,
            fault: None,
            look_fault: None,
            life: None,
            syncs_recover: false,
            sync_caller: None,
            clock: None,
            written_ms: BTreeMap::new(),
            opened: Vec::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// How many changes and syncs are recorded: a point in the history.
    pub fn event_count(&self) -> usize {
        self.state.lock().events.len()
    }

    /// Everything recorded so far.
    pub fn history(&self) -> History {
        let state = self.state.lock();
        History {
            initial: state.initial.clone(),
            events: state.events.clone(),
            inherited: state.inherited,
            boot: state.boot,
        }
    }

    /// The events after the first `count`, one line for each.
    pub fn events_since(&self, count: usize) -> Vec<String> {
        let state = self.state.lock();
        state
            .events
            .iter()
            .skip(count)
            .map(ToString::to_string)
            .collect()
    }

    /// The crash point for a crash now. [`History::for_each_point`] visits all earlier points too.
    pub fn crash_point(&self) -> CrashPoint {
        self.history().end()
    }

    /// A hash of the visible names, lengths and bytes, to compare two disks.
    pub fn fingerprint(&self) -> u64 {
        self.state.lock().live.fingerprint()
    }

    /// From now on, records each sync with the place in the code that `caller` returns.
    pub fn record_sync_callers(&self, caller: fn() -> String) {
        self.state.lock().sync_caller = Some(caller);
    }

    /// Sets the modification time for later writes. Older files, such as those that a crash has
    /// left, get the first time that is set. Without a call, all times are 0.
    pub fn set_time(&self, now_ms: i64) {
        self.state.lock().clock.get_or_insert((now_ms, now_ms)).1 = now_ms;
    }

    /// Limits the size of all files together to `bytes`. A write that does not fit writes only the
    /// part that fits, and fails.
    pub fn set_total_bytes(&self, bytes: u64) {
        self.state.lock().total_bytes = Some(bytes);
    }

    /// From now on files cannot grow, but their bytes can be replaced.
    /// [`set_total_bytes`](Self::set_total_bytes) makes room again.
    pub fn fill(&self) {
        let mut state = self.state.lock();
        state.total_bytes = Some(state.live.used_bytes());
    }

    /// Simulates the death of the process after `operations` more changes or syncs. Later changes
    /// and syncs fail and have no effect. Unsynced data is kept.
    pub fn stop_after(&self, operations: usize) {
        self.state.lock().life = Some(operations);
    }

    /// Whether the process has died by now.
    pub fn has_stopped(&self) -> bool {
        self.state.lock().life == Some(0)
    }

    /// Releases all locks, as the kernel does when a process ends.
    pub fn release_locks(&self) {
        self.state.lock().locked.clear();
    }

    /// Simulates the start of the next process, after [`stop_after`](Self::stop_after).
    pub fn restart(&self) {
        self.state.lock().life = None;
    }

    /// Lets `operations` more changes or syncs succeed. The next one fails with `error`, once.
    pub fn fail(&self, operations: usize, error: io::ErrorKind) {
        self.state.lock().fault = Some((operations, error));
    }

    /// From now on, a later sync makes the changes of a failed sync durable. Linux does not promise
    /// that; see [`fail`](Self::fail).
    pub fn let_syncs_recover(&self) {
        self.state.lock().syncs_recover = true;
    }

    /// Lets `looks` more read-only operations succeed (open, read, list, length, space, stat). The
    /// next one fails with `error`, once.
    pub fn fail_look(&self, looks: usize, error: io::ErrorKind) {
        self.state.lock().look_fault = Some((looks, error));
    }

    /// Whether an injected failure has not happened yet.
    pub fn fault_pending(&self) -> bool {
        let state = self.state.lock();
        state.fault.is_some() || state.look_fault.is_some()
    }

    /// How many syncs failed since the record began.
    pub fn failed_syncs(&self) -> usize {
        let state = self.state.lock();
        let failed = |event: &&Event| matches!(event, Event::FailedSync { .. });
        state.events.iter().filter(failed).count()
    }

    /// The files that have no name any more, and occupy the disk because they are still open.
    pub fn deleted_but_open(&self) -> Vec<PathBuf> {
        let state = self.state.lock();
        let named = state.live.named_nodes();
        let open = state.opened.iter().filter_map(Weak::upgrade);
        open.filter(|it| !named.contains(&it.node))
            .map(|it| it.path.clone())
            .collect()
    }

    /// Flips the bits of `mask` in one byte of a file, to simulate silent corruption.
    pub fn corrupt(&self, path: &Path, position: u64, mask: u8) -> io::Result<()> {
        let mut state = self.state.lock();
        let file = state.live.resolve(path)?;
        let index = usize::try_from(position).map_err(|_| io::ErrorKind::InvalidInput)?;
        let byte = *state
            .live
            .file(file)?
            .get(index)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let data: Arc<[u8]> = Arc::new([byte ^ mask]);
        let site = "corruption".to_owned();
        state.change(Change::Write {
            file,
            position,
            data,
        });
        state.events.push(Event::Sync { node: file, site });
        Ok(())
    }
}

impl State {
    /// The number of bytes by which files may still grow.
    fn free_bytes(&self) -> u64 {
        let left = |total: u64| total.saturating_sub(self.live.used_bytes());
        self.total_bytes.map_or(u64::MAX, left)
    }

    /// How many of `len` bytes at `position` fit on the disk.
    fn room_for(&self, file: NodeId, position: u64, len: u64) -> io::Result<u64> {
        let end = position.saturating_add(len);
        let grows_by = end.saturating_sub(self.live.file(file)?.len() as u64);
        Ok(len - grows_by.saturating_sub(self.free_bytes()).min(len))
    }

    fn check_alive(&self) -> io::Result<()> {
        if self.life == Some(0) {
            return Err(io::Error::other("the process has died"));
        }
        Ok(())
    }

    /// Counts a change or a sync, which may be made to fail.
    fn operation(&mut self) -> io::Result<()> {
        self.check_alive()?;
        if let Some(left) = &mut self.life {
            *left -= 1;
        }
        count_down(&mut self.fault)
    }

    /// Counts an operation that changes nothing, which may be made to fail.
    fn look(&mut self) -> io::Result<()> {
        count_down(&mut self.look_fault)
    }

    fn change(&mut self, change: Change) {
        if let (Change::Write { file, .. }, Some((_, now_ms))) = (&change, self.clock) {
            self.written_ms.insert(*file, now_ms);
        }
        self.live.apply(&change);
        self.events.push(Event::Change(change));
    }

    fn sync(&mut self, node: NodeId, path: &Path) -> io::Result<()> {
        self.check_alive()?;
        let result = self.operation();
        self.events.push(match result {
            Ok(()) => {
                let mut site = crash::site(&self.events, node, path);
                if let Some(caller) = self.sync_caller {
                    site = format!("{site} ({})", caller());
                }
                Event::Sync { node, site }
            }
            Err(_) if self.syncs_recover => return result,
            Err(_) => Event::FailedSync { node },
        });
        result
    }

    /// The directory that holds the last name of `path`, and that name.
    fn parent(&self, path: &Path) -> io::Result<(NodeId, String)> {
        let name = path.file_name().and_then(|name| name.to_str());
        let name = name.ok_or(io::ErrorKind::InvalidInput)?.to_owned();
        let parent = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
        Ok((self.live.resolve(parent)?, name))
    }

    fn create(&mut self, path: &Path, kind: EntryKind) -> io::Result<NodeId> {
        let (dir, name) = self.parent(path)?;
        self.live.directory(dir)?;
        self.operation()?;
        let node = self.live.unused_node();
        self.change(Change::Create {
            dir,
            name,
            node,
            kind,
        });
        Ok(node)
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        let (dir, name) = self.parent(path)?;
        self.operation()?;
        self.change(Change::Remove { dir, name });
        Ok(())
    }
}

impl Disk for MemoryDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        state.look()?;
        let node = match state.live.resolve(path) {
            Ok(node) => {
                if mode == OpenMode::CreateEmpty && !state.live.file(node)?.is_empty() {
                    state.operation()?;
                    state.change(Change::SetLen { file: node, len: 0 });
                }
                node
            }
            Err(error)
                if error.kind() == io::ErrorKind::NotFound
                    && matches!(mode, OpenMode::Create | OpenMode::CreateEmpty) =>
            {
                state.create(path, EntryKind::File)?
            }
            Err(error) => return Err(error),
        };
        state.live.file(node)?;
        let file = Arc::new(MemoryFile {
            state: Arc::clone(&self.state),
            node,
            path: path.to_owned(),
            writable: mode != OpenMode::Read,
        });
        if state.opened.len() == state.opened.capacity() {
            state.opened.retain(|it| 0 < it.strong_count());
        }
        state.opened.push(Arc::downgrade(&file));
        Ok(file)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        let node = state.live.resolve(from)?;
        let (dir, from) = state.parent(from)?;
        let (to_dir, to) = state.parent(to)?;
        assert_eq!(dir, to_dir, "a rename across directories is not modelled");
        let target = state.live.directory(dir)?.get(&to).copied();
        if let Some(Node::Directory(entries)) = target.and_then(|node| state.live.node(node))
            && !entries.is_empty()
        {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let kind = state.live.node(node).ok_or(io::ErrorKind::NotFound)?.kind();
        state.operation()?;
        state.change(Change::Rename {
            dir,
            from,
            to,
            node,
            kind,
        });
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        let node = state.live.resolve(path)?;
        state.live.file(node)?;
        state.remove(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        match state.live.resolve(path) {
            Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                state.create(path, EntryKind::Directory).map(drop)
            }
            Err(error) => Err(error),
        }
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        let node = state.live.resolve(path)?;
        if !state.live.directory(node)?.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        state.remove(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        let node = state.live.resolve(path)?;
        state.live.directory(node)?;
        state.sync(node, path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut state = self.state.lock();
        state.look()?;
        let entries = state.live.directory(state.live.resolve(path)?)?;
        let entry = |(name, node): (&String, &NodeId)| {
            let kind = state.live.node(*node)?.kind();
            Some(DirEntry {
                name: name.clone(),
                kind,
            })
        };
        Ok(entries.iter().filter_map(entry).collect())
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        let mut state = self.state.lock();
        state.look()?;
        let node = state.live.resolve(path)?;
        let first_ms = state.clock.map_or(0, |(first_ms, _)| first_ms);
        let modified_ms = state.written_ms.get(&node).copied().unwrap_or(first_ms);
        let node = state.live.node(node).ok_or(io::ErrorKind::NotFound)?;
        Ok(FileStat {
            kind: node.kind(),
            len: node.len(),
            modified_ms,
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        drop(self.open(path, OpenMode::Create)?);
        let mut state = self.state.lock();
        let node = state.live.resolve(path)?;
        let taken = state.locked.insert(node);
        let state = Arc::clone(&self.state);
        Ok(taken.then(|| Box::new(MemoryLock { state, node }) as Box<dyn FileLock>))
    }

    fn page_cache_identity(&self, _dir: &Path) -> io::Result<PageCacheIdentity> {
        let mut state = self.state.lock();
        state.look()?;
        let boot_id = format!("boot {}", state.boot);
        Ok(PageCacheIdentity {
            boot_id,
            mount: "memory".to_owned(),
        })
    }

    fn space(&self, _dir: &Path) -> io::Result<Space> {
        let mut state = self.state.lock();
        state.look()?;
        Ok(Space {
            free_bytes: state.free_bytes(),
            total_bytes: state.total_bytes.unwrap_or(u64::MAX),
        })
    }
}

fn count_down(fault: &mut Option<(usize, io::ErrorKind)>) -> io::Result<()> {
    match fault {
        Some((0, error)) => {
            let error = *error;
            *fault = None;
            Err(error.into())
        }
        Some((left, _)) => {
            *left -= 1;
            Ok(())
        }
        None => Ok(()),
    }
}

#[derive(Debug)]
struct MemoryLock {
    state: Arc<Mutex<State>>,
    node: NodeId,
}

impl FileLock for MemoryLock {}

impl Drop for MemoryLock {
    fn drop(&mut self) {
        self.state.lock().locked.remove(&self.node);
    }
}

#[cfg(test)]
#[path = "memory/tests.rs"]
mod tests;
