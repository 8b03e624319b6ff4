//! Errors of the log. Each names the file, and the position if there is one.

use std::{
    io,
    path::{Path, PathBuf},
};

use thiserror::Error;

/// A failed operation on the log, its state file or its snapshots.
#[derive(Debug, Error)]
pub enum LogError {
    /// The operating system returned an error.
    #[error("{action} {}", path.display())]
    Io {
        /// The verb, such as "write".
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Bytes that had been synced are corrupt. Nothing was changed.
    #[error("{} is corrupt at position {position}: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Byte position in it.
        position: u64,
        /// The kind of corruption.
        what: String,
    },
    /// The directory was written by a later version of this program.
    #[error("{} was written by a later version: {what}", path.display())]
    TooNew {
        /// The file.
        path: PathBuf,
        /// The unknown version or item.
        what: String,
    },
    /// A file is missing that other files refer to.
    #[error("{} lacks {what}", directory.display())]
    Missing {
        /// The log's directory.
        directory: PathBuf,
        /// The missing file.
        what: String,
    },
    /// A write or sync has failed before. The content of the disk is unknown until a restart.
    #[error("the metadata log is offline since a write or sync of {} failed", path.display())]
    Poisoned {
        /// The file whose write or sync failed.
        path: PathBuf,
    },
    /// An entry above the limit.
    #[error("an entry of {bytes} bytes is above the limit of {limit}")]
    EntryTooLarge {
        /// Its payload's size.
        bytes: usize,
        /// [`crate::ENTRY_BYTES_MAX`].
        limit: usize,
    },
}

/// Adds the action and the file to an I/O error.
pub(crate) trait IoContext<T> {
    fn context(self, action: &'static str, path: &Path) -> Result<T, LogError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, action: &'static str, path: &Path) -> Result<T, LogError> {
        self.map_err(|source| LogError::Io {
            action,
            path: path.to_owned(),
            source,
        })
    }
}
