//! One log directory: its owner, how the previous process stopped, and whether it is still online.
//!
//! ```text
//! LOG_DIR/.lock                               held while a process uses the directory
//!         meta.properties                     cluster, broker, this directory
//!         .kafka_cleanshutdown                present only between a clean stop and the next open
//!         .boot-identity                      kernel and mount that the last writer wrote through
//!         recovery-point-offset-checkpoint    below these offsets everything is synced
//!         replication-offset-checkpoint       high watermarks
//!         log-start-offset-checkpoint         log starts moved inside a segment
//!         cleaner-offset-checkpoint           how far logs are compacted
//!         unrecovered-logs                    logs for which an earlier stop still counts
//!         journal                             copies of acknowledged records that are not flushed
//!         audit-starts                        the number of starts, for the audit log
//!         TOPIC-PARTITION/                    one log
//!         TOPIC-PARTITION.UNIQUE-delete/      a deleted log, being removed
//!         TOPIC-PARTITION.UNIQUE-stray/       a log the cluster does not know
//! ```
//!
//! **Invariant:** the marker of a clean stop is used only once. [`LogDir::open`] removes it durably
//! before anything is written, and [`LogDir::mark_clean`] puts it back after everything is synced.
//!
//! **Invariant:** `.boot-identity` names the present kernel only after recovery is complete
//! ([`LogDir::mark_recovered`]). A process that dies while it recovers from a power loss
//! leaves the old identity, so the next one recovers from the power loss again.
//!
//! **Invariant:** a log to which either mark does not apply is listed before that mark is written
//! ([`LogDir::note_unrecovered`]).

mod guard;
mod partition_dir;
mod unrecovered;

use std::fmt;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};

use odradek_protocol::{BrokerId, TopicPartition};
use thiserror::Error;
use uuid::Uuid;

use self::guard::GuardedDisk;
pub use self::partition_dir::PartitionDir;
pub(crate) use self::partition_dir::partition_of;
pub use self::unrecovered::{Unrecovered, UnrecoveredLogs};
use crate::checkpoint::{self, Checkpoint, CheckpointError, DirIdentity, Offsets};
use crate::disk::{self, Disk, EntryKind, FileLock, OpenMode, PageCacheIdentity};
use crate::error::is_no_space;

/// The name of the file that a process locks while it uses a log directory.
pub const LOCK_FILE: &str = ".lock";
/// The name of the file with the ids of a log directory.
pub const IDENTITY_FILE: &str = "meta.properties";
const CLEAN_STOP_FILE: &str = ".kafka_cleanshutdown";
const BOOT_IDENTITY_FILE: &str = ".boot-identity";

/// How the process that used the directory before this one ended. Each kind needs more recovery
/// than those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PreviousStop {
    /// There was no previous process: the directory is new.
    Never,
    /// Everything was synced.
    Clean,
    /// The process died, but the page cache survived: every completed write is still there.
    ProcessDied,
    /// The machine went down or the file system was remounted. Unsynced data may be lost.
    PageCacheLost,
    /// A sync had failed, so the page cache may hold data that is not on the disk. The same is
    /// assumed if a process died before its first recovery was complete.
    SyncFailed,
}

impl fmt::Display for PreviousStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Never => "never",
            Self::Clean => "clean",
            Self::ProcessDied => "process-died",
            Self::PageCacheLost => "page-cache-lost",
            Self::SyncFailed => "sync-failed",
        })
    }
}

/// Writes one byte to the lock file of the log directory `path`, whose content means nothing, and
/// syncs it. That shows whether the disk works, and how fast.
pub fn probe(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    let file = disk.open(&path.join(LOCK_FILE), crate::disk::OpenMode::Create)?;
    file.write_all_at(&mut [io::IoSlice::new(b"\n")], 0)?;
    file.sync_data()
}

/// The ids expected in an existing directory, and the ids to write into a new one.
#[derive(Debug, Clone)]
pub struct DirExpectation {
    /// The broker's id.
    pub node_id: BrokerId,
    /// The cluster's id if it is known; otherwise the directory's own is accepted.
    pub cluster_id: Option<String>,
    /// The cluster id for a new directory when none is expected.
    pub new_cluster_id: String,
    /// The directory id for a new directory.
    pub new_directory_id: Uuid,
}

/// A log directory that cannot be used.
#[derive(Debug, Error)]
pub enum LogDirError {
    /// A file operation failed.
    #[error("{action} {}", path.display())]
    Io {
        /// The action that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Another process has locked the directory.
    #[error(
        "log directory {} is in use by another process: stop that process, or set log.dirs to \
         another directory", path.display()
    )]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The directory has logs but no `meta.properties`.
    #[error(
        "log directory {} contains logs but no {IDENTITY_FILE}: restore that file, or set log.dirs \
         to an empty directory", path.display()
    )]
    Unidentified {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another cluster.
    #[error(
        "log directory {} belongs to cluster {found}, but this broker must join cluster \
         {expected}: set log.dirs to this cluster's directory or to an empty one", path.display()
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The cluster in `meta.properties`.
        found: String,
        /// The cluster expected.
        expected: String,
    },
    /// The directory belongs to another broker.
    #[error(
        "log directory {} belongs to broker {found}, but node.id is {expected}: set node.id to \
         {found}, or log.dirs to another directory", path.display()
    )]
    OtherBroker {
        /// The directory.
        path: PathBuf,
        /// The broker in `meta.properties`.
        found: BrokerId,
        /// The broker expected.
        expected: BrokerId,
    },
    /// A checkpoint file cannot be used.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
}

impl LogDirError {
    /// Whether the content of a checkpoint file is corrupt.
    pub fn is_malformed(&self) -> bool {
        matches!(self, Self::Checkpoint(it)
            if matches!(it, CheckpointError::Malformed { .. }) || it.is_bad_block())
    }

    /// Whether the disk, or the quota on it, is full.
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_no_space(source),
            Self::Checkpoint(error) => error.is_no_space(),
            _ => false,
        }
    }
}

/// Whether a log directory is still online, how much spare space it has, and the format of its
/// checkpoints. All users of the directory share it.
///
/// After a failed sync the content of the disk is unknown. The directory goes offline until the
/// process ends, and the sync is never retried. [`LogDir::disk`] enforces this.
#[derive(Debug)]
pub struct DirHealth {
    offline: OnceLock<String>,
    /// The tasks that wait in [`DirHealth::failed`].
    waiting: parking_lot::Mutex<Vec<Waker>>,
    spare_bytes: AtomicU64,
}

impl Default for DirHealth {
    /// Online, with unlimited spare space.
    fn default() -> Self {
        Self {
            offline: OnceLock::new(),
            waiting: parking_lot::Mutex::default(),
            spare_bytes: AtomicU64::new(u64::MAX),
        }
    }
}

impl DirHealth {
    /// Sets the spare space of the disk. Appends may preallocate some of it.
    pub fn set_spare_bytes(&self, bytes: u64) {
        self.spare_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The spare space of the disk, in bytes, as last measured.
    pub fn spare_bytes(&self) -> u64 {
        self.spare_bytes.load(Ordering::Relaxed)
    }

    /// Takes the directory offline for good. Only the first reason is kept.
    pub fn poison(&self, reason: impl Into<String>) {
        // A second reason is a consequence of the first.
        let _ = self.offline.set(reason.into());
        let waiting = std::mem::take(&mut *self.waiting.lock());
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Resolves when the directory is offline. Meant for a few tasks that live long: the waker of a
    /// cancelled call is kept.
    pub async fn failed(&self) {
        poll_fn(|context| {
            let mut waiting = self.waiting.lock();
            if self.offline().is_some() {
                return Poll::Ready(());
            }
            if !waiting.iter().any(|it| it.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await;
    }

    /// Why the directory is offline, if it is.
    pub fn offline(&self) -> Option<&str> {
        self.offline.get().map(String::as_str)
    }
}

/// A log directory that this process owns until the value is dropped.
#[derive(Debug)]
pub struct LogDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    identity: DirIdentity,
    previous_stop: PreviousStop,
    /// As the previous process has left them; `None` if their list is corrupt.
    unrecovered: Option<UnrecoveredLogs>,
    health: Arc<DirHealth>,
    _lock: Box<dyn FileLock>,
}

/// Whether the directory has a `meta.properties`, from formatting or from a first start. An
/// unreadable directory counts as not formatted.
pub fn is_formatted(disk: &dyn Disk, path: &Path) -> bool {
    disk::exists(disk, &path.join(IDENTITY_FILE)).unwrap_or(false)
}

/// Creates a directory and its parents, unless it exists. Each is durable before the next is
/// created.
pub fn create(disk: &dyn Disk, path: &Path) -> Result<(), LogDirError> {
    if disk::exists(disk, path).map_err(io_error("look for", path))? {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    create(disk, parent)?;
    disk.create_dir(path)
        .and_then(|()| disk.sync_dir(parent))
        .map_err(io_error("create log directory", path))
}

impl LogDir {
    /// Locks the directory, checks its owner, and finds out how the previous process stopped.
    /// Creates the directory if it is missing.
    pub fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        expected: &DirExpectation,
    ) -> Result<Self, LogDirError> {
        let health = Arc::<DirHealth>::default();
        let boot_identity = path.join(BOOT_IDENTITY_FILE);
        let disk: Arc<dyn Disk> =
            Arc::new(GuardedDisk::new(disk, Arc::clone(&health), boot_identity));
        create(&*disk, path)?;
        let lock_path = path.join(LOCK_FILE);
        let lock = disk
            .lock(&lock_path)
            .map_err(io_error("take the lock", &lock_path))?
            .ok_or_else(|| LogDirError::Locked {
                path: path.to_owned(),
            })?;
        let identity_path = path.join(IDENTITY_FILE);
        let (identity, previous_stop) =
            if let Some(identity) = checkpoint::read_identity(&*disk, &identity_path)? {
                check_identity(path, &identity, expected)?;
                (identity, previous_stop(&*disk, path)?)
            } else {
                let identity = adopt(&*disk, path, expected)?;
                checkpoint::write_identity(&*disk, &identity_path, &identity)?;
                (identity, PreviousStop::Never)
            };
        let unrecovered = unrecovered::read(&*disk, path)?;
        believe_clean_stop_once(&*disk, path)?;
        let path = path.to_owned();
        Ok(Self {
            disk,
            path,
            identity,
            previous_stop,
            unrecovered,
            health,
            _lock: lock,
        })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory's file system. A failed sync through it takes the directory offline.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// The cluster id, node id and directory id.
    pub fn identity(&self) -> &DirIdentity {
        &self.identity
    }

    /// How the previous process stopped.
    pub fn previous_stop(&self) -> PreviousStop {
        self.previous_stop
    }

    /// Whether the directory is still online.
    pub fn health(&self) -> &Arc<DirHealth> {
        &self.health
    }

    /// The directory of a partition's log.
    pub fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// The directories of live, deleted and stray logs, in no particular order. Other directories
    /// are ignored.
    pub fn partitions(&self) -> Result<Vec<PartitionDir>, LogDirError> {
        partition_dirs(&*self.disk, &self.path)
    }

    /// Call this when every log is recovered or [listed](Self::note_unrecovered). From then on, the
    /// next start can tell a process crash from a lost page cache.
    pub fn mark_recovered(&self) -> Result<(), LogDirError> {
        let path = self.path.join(BOOT_IDENTITY_FILE);
        // The file is already correct. Rewriting it on a full disk would lose its content.
        if self.previous_stop == PreviousStop::ProcessDied {
            return Ok(());
        }
        let current = current_boot_identity(&*self.disk, &self.path)?;
        // No sync is needed: after a power loss the kernel has a new identity, which the file
        // cannot match.
        let written = self
            .disk
            .open(&path, OpenMode::CreateEmpty)
            .and_then(|file| {
                // A failed sync removes the file, and the file must stay away. If a sync fails
                // after this check, the write goes to the removed file.
                if self.health.offline().is_some() {
                    return self.disk.remove_file(&path);
                }
                file.write_all_at(&mut [IoSlice::new(current.as_bytes())], 0)
            });
        written.map_err(io_error("write", &path))
    }

    /// Call this when every log is synced, and closed or [listed](Self::note_unrecovered). The next
    /// open then finds a clean stop.
    pub fn mark_clean(&self) -> Result<(), LogDirError> {
        let path = self.path.join(CLEAN_STOP_FILE);
        // Kafka's version 0 of the file, without a broker epoch. Only the name is synced, because
        // only the file's existence matters.
        overwrite(&*self.disk, &path, br#"{"version":0,"brokerEpoch":-1}"#)
            .and_then(|()| self.disk.sync_dir(&self.path))
            .map_err(io_error("write", &path))
    }

    /// Reads one of the checkpoint files; a missing one is empty.
    pub fn read_checkpoint(&self, which: Checkpoint) -> Result<Offsets, LogDirError> {
        let path = self.path.join(which.file_name());
        Ok(checkpoint::read_offsets(&*self.disk, &path)?)
    }

    /// Replaces one of the checkpoint files durably.
    pub fn write_checkpoint(
        &self,
        which: Checkpoint,
        offsets: &Offsets,
    ) -> Result<(), LogDirError> {
        let path = self.path.join(which.file_name());
        Ok(checkpoint::write_offsets(&*self.disk, &path, offsets)?)
    }
}

fn check_identity(
    path: &Path,
    found: &DirIdentity,
    expected: &DirExpectation,
) -> Result<(), LogDirError> {
    let path = path.to_owned();
    if let Some(cluster_id) = &expected.cluster_id
        && *cluster_id != found.cluster_id
    {
        let found = found.cluster_id.clone();
        let expected = cluster_id.clone();
        return Err(LogDirError::OtherCluster {
            path,
            found,
            expected,
        });
    }
    if found.node_id != expected.node_id {
        let found = found.node_id;
        let expected = expected.node_id;
        return Err(LogDirError::OtherBroker {
            path,
            found,
            expected,
        });
    }
    Ok(())
}

/// The identity for a directory that has none yet. Fails if the directory already has logs.
fn adopt(
    disk: &dyn Disk,
    path: &Path,
    expected: &DirExpectation,
) -> Result<DirIdentity, LogDirError> {
    if !partition_dirs(disk, path)?.is_empty() {
        return Err(LogDirError::Unidentified {
            path: path.to_owned(),
        });
    }
    let cluster_id = expected
        .cluster_id
        .as_ref()
        .unwrap_or(&expected.new_cluster_id)
        .clone();
    let node_id = expected.node_id;
    let directory_id = expected.new_directory_id;
    Ok(DirIdentity {
        cluster_id,
        node_id,
        directory_id,
    })
}

fn previous_stop(disk: &dyn Disk, path: &Path) -> Result<PreviousStop, LogDirError> {
    let clean_stop_path = path.join(CLEAN_STOP_FILE);
    if disk::exists(disk, &clean_stop_path).map_err(io_error("look for", &clean_stop_path))? {
        return Ok(PreviousStop::Clean);
    }
    let boot_path = path.join(BOOT_IDENTITY_FILE);
    match disk::read_file(disk, &boot_path) {
        Ok(before) if before == current_boot_identity(disk, path)?.as_bytes() => {
            Ok(PreviousStop::ProcessDied)
        }
        Ok(_) => Ok(PreviousStop::PageCacheLost),
        // Removed after a failed sync, or never written.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(PreviousStop::SyncFailed),
        Err(source) => Err(io_error("read", &boot_path)(source)),
    }
}

fn overwrite(disk: &dyn Disk, path: &Path, content: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::CreateEmpty)?;
    file.write_all_at(&mut [IoSlice::new(content)], 0)
}

fn believe_clean_stop_once(disk: &dyn Disk, path: &Path) -> Result<(), LogDirError> {
    let marker = path.join(CLEAN_STOP_FILE);
    match disk.remove_file(&marker) {
        Ok(()) => disk.sync_dir(path).map_err(io_error("sync", path)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(io_error("remove", &marker)(source)),
    }
}

fn current_boot_identity(disk: &dyn Disk, path: &Path) -> Result<String, LogDirError> {
    let PageCacheIdentity { boot_id, mount } = disk
        .page_cache_identity(path)
        .map_err(io_error("identify the mount of", path))?;
    Ok(format!("version=0\nboot.id={boot_id}\nmount={mount}\n"))
}

/// The folders of partitions in the log directory at `path`, which need not be open.
pub fn partition_dirs(disk: &dyn Disk, path: &Path) -> Result<Vec<PartitionDir>, LogDirError> {
    let entries = disk.list(path).map_err(io_error("list", path))?;
    let dirs = entries
        .into_iter()
        .filter(|entry| entry.kind == EntryKind::Directory);
    Ok(dirs
        .filter_map(|dir| PartitionDir::from_name(dir.name))
        .collect())
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogDirError {
    let path = path.to_owned();
    move |source| LogDirError::Io {
        action,
        path,
        source,
    }
}

#[cfg(test)]
#[path = "log_dir_tests.rs"]
mod tests;
