//! The file `unrecovered-logs`, which lists the logs for which an earlier stop still counts.
//!
//! The other marks of a log directory describe all its logs at once. This list lets them stay true
//! while one log is offline, so that the healthy logs never share its doubt.

use std::{collections::BTreeMap, io, path::Path};

use odradek_protocol::TopicPartition;

use super::{LogDir, LogDirError, PreviousStop, io_error};
use crate::{
    checkpoint::{CheckpointError, read_offsets, write_offsets},
    disk::{Disk, EntryKind, OpenMode},
};

const FILE_NAME: &str = "unrecovered-logs";

/// The part of its recovery that a log still needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unrecovered {
    /// Its files must be checked as after this stop.
    Files(PreviousStop),
    /// Its files are recovered from a lost page cache. The election that follows has not decided
    /// yet whether records were lost.
    Election,
}

/// The content of the file.
pub type UnrecoveredLogs = BTreeMap<TopicPartition, Unrecovered>;

impl Unrecovered {
    const fn code(self) -> i64 {
        match self {
            Self::Election => 1,
            Self::Files(PreviousStop::Never | PreviousStop::Clean | PreviousStop::ProcessDied) => 2,
            Self::Files(PreviousStop::PageCacheLost) => 3,
            Self::Files(PreviousStop::SyncFailed) => 4,
        }
    }

    const fn of_code(code: i64) -> Self {
        match code {
            1 => Self::Election,
            2 => Self::Files(PreviousStop::ProcessDied),
            3 => Self::Files(PreviousStop::PageCacheLost),
            _ => Self::Files(PreviousStop::SyncFailed),
        }
    }
}

impl LogDir {
    /// The stop from which the files of one log must recover.
    pub fn previous_stop_of(&self, partition: &TopicPartition) -> PreviousStop {
        match self.unrecovered.as_ref().map(|it| it.get(partition)) {
            None => self.previous_stop.max(PreviousStop::PageCacheLost),
            Some(Some(Unrecovered::Files(stop))) => self.previous_stop.max(*stop),
            Some(Some(Unrecovered::Election) | None) => self.previous_stop,
        }
    }

    /// Whether a log has lost its page cache since its last complete recovery.
    pub fn has_lost_page_cache(&self, partition: &TopicPartition) -> bool {
        let listed = self.unrecovered.as_ref().and_then(|it| it.get(partition));
        listed == Some(&Unrecovered::Election)
            || PreviousStop::PageCacheLost <= self.previous_stop_of(partition)
    }

    /// Replaces the list of the logs whose recovery the next start must continue.
    pub fn note_unrecovered(&self, logs: &UnrecoveredLogs) -> Result<(), LogDirError> {
        write(&*self.disk, &self.path, logs)
    }

    /// Syncs all files of a log that is not open, so that a reboot cannot change it.
    pub fn sync_partition(&self, partition: &TopicPartition) -> Result<(), LogDirError> {
        let dir = self.partition_path(partition);
        let entries = match self.disk.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(io_error("list", &dir))?,
        };
        for entry in entries.iter().filter(|it| it.kind == EntryKind::File) {
            let path = dir.join(&entry.name);
            let file = self.disk.open(&path, OpenMode::Read);
            file.and_then(|it| it.sync_data())
                .map_err(io_error("sync", &path))?;
        }
        self.disk.sync_dir(&dir).map_err(io_error("sync", &dir))
    }
}

/// `None` if the file is corrupt.
pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<UnrecoveredLogs>, LogDirError> {
    let codes = match read_offsets(disk, &dir.join(FILE_NAME)) {
        Err(error @ CheckpointError::Malformed { .. }) => {
            tracing::warn!(%error, "a list of offline logs is corrupt, so all logs are checked");
            return Ok(None);
        }
        codes => codes?.into_iter(),
    };
    let logs = codes.map(|(partition, code)| (partition, Unrecovered::of_code(code)));
    Ok(Some(logs.collect()))
}

/// Replaces the file durably, or removes it. A file that returns after a power loss only causes
/// a longer check.
fn write(disk: &dyn Disk, dir: &Path, logs: &UnrecoveredLogs) -> Result<(), LogDirError> {
    let path = dir.join(FILE_NAME);
    if logs.is_empty() {
        return match disk.remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(io_error("remove", &path)),
        };
    }
    let codes = logs.iter().map(|(log, left)| (log.clone(), left.code()));
    Ok(write_offsets(disk, &path, &codes.collect())?)
}
