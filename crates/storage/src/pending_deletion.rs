//! Files that were taken out of a log, until they are removed.

use std::{io, path::PathBuf, sync::Arc};

use crate::{
    disk::{Disk, EntryKind, remove_dir_all},
    error::IoError,
};

/// Files that no longer belong to the log, still on disk under a name ending in `.deleted` so that
/// reads under way can finish. The caller waits until `due_ms` and then calls [`remove`].
///
/// Dropping this value leaves the files to the next start, which removes them.
///
/// [`remove`]: PendingDeletion::remove
#[derive(Debug)]
#[must_use]
pub struct PendingDeletion {
    /// When the files may be removed, in ms since the Unix epoch.
    pub due_ms: i64,
    /// The renamed files, or the renamed directory if the whole log was deleted.
    pub paths: Vec<PathBuf>,
    /// Bytes of records that will be free then.
    pub bytes: u64,
}

impl PendingDeletion {
    /// Removes the files now. Missing files are not an error. Blocks.
    pub fn remove(self, disk: &Arc<dyn Disk>) -> Result<(), IoError> {
        for path in &self.paths {
            let removed = disk.stat(path).and_then(|stat| match stat.kind {
                EntryKind::Directory => remove_dir_all(disk.as_ref(), path),
                EntryKind::File => disk.remove_file(path),
            });
            match removed {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(IoError::on("remove", path)(error));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
