//! The file `voter`: this log directory has a metadata log.
//!
//! A voter whose log was deleted would start an empty one under its old identity. It would forget
//! its vote, and entries that it helped to commit. Then two controllers could be elected in one
//! epoch, and decisions could be lost. The file is outside the log's directory, so it survives the
//! deletion.

use std::{io, path::Path};

use odradek_disk::{Disk, exists, write_file_atomically};

const FILE_NAME: &str = "voter";

/// Whether `log`, which is in `directory`, was there before and is missing or empty.
pub(super) fn is_log_lost(disk: &dyn Disk, directory: &Path, log: &Path) -> io::Result<bool> {
    Ok(exists(disk, &directory.join(FILE_NAME))?
        && (!exists(disk, log)? || disk.list(log)?.is_empty()))
}

/// Notes durably that there is a metadata log from now on.
pub(super) fn note(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    let path = directory.join(FILE_NAME);
    if exists(disk, &path)? {
        return Ok(());
    }
    write_file_atomically(disk, &path, b"version=1\n")
}
