//! The entries of a log whose folder is set aside before its replay.
//!
//! They may be the only copy of acknowledged records, and the journal drops them when it resumes.
//! So their batches move into a file in that folder, which is replayed if the folder comes back.

use std::{
    io::{ErrorKind, IoSlice},
    path::Path,
};

use crate::{
    disk::{OpenMode, read_file},
    error::{IoError, OpenError},
    journal::{Journal, Mark},
    log::Log,
    synced,
};

const FILE_NAME: &str = "journaled-batches";

impl Journal {
    /// Call this before the folder of a log that is not open is renamed and kept. After an error,
    /// that log no longer claims to have all its records.
    pub fn hand_over(&self, dir: &Path) -> Result<(), IoError> {
        let path = dir.join(synced::FILE_NAME);
        let mark = match read_file(&*self.disk, &path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            read => read.map_err(IoError::on("read", &path)),
        };
        mark.and_then(|it| Mark::decode(&it).map_or(Ok(()), |it| self.copy_entries(dir, it)))
            .inspect_err(|_| {
                _ = self
                    .disk
                    .remove_file(&path)
                    .and_then(|()| self.disk.sync_dir(dir));
            })
    }

    fn copy_entries(&self, dir: &Path, mark: Mark) -> Result<(), IoError> {
        let name = dir.file_name().unwrap_or_default().as_encoded_bytes();
        let entries = self.inherited(name, mark)?.entries;
        let path = dir.join(FILE_NAME);
        if entries.is_empty() {
            return Ok(());
        }
        let failed = || IoError::on("write", &path);
        let file = self
            .disk
            .open(&path, OpenMode::CreateEmpty)
            .map_err(failed())?;
        let mut position = 0;
        for entry in &entries {
            let batches = self.batches_of(entry)?;
            file.write_all_at(&mut [IoSlice::new(&batches)], position)
                .map_err(failed())?;
            position += batches.len() as u64;
        }
        file.sync_data()
            .and_then(|()| self.disk.sync_dir(dir))
            .map_err(failed())
    }
}

impl Log {
    /// Appends the batches that were [handed over](Journal::hand_over), and returns their bytes.
    pub(crate) fn replay_handed_over(&mut self, now_ms: i64) -> Result<u64, OpenError> {
        let path = self.state.dir().join(FILE_NAME);
        let batches = match read_file(self.state.disk(), &path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
            read => read.map_err(IoError::on("read", &path))?,
        };
        let bytes = self.replay_batches(batches.into(), now_ms)?;
        self.flush_replayed(now_ms)?;
        // The file must not come back after a truncation.
        let disk = self.state.disk();
        let removed = disk
            .remove_file(&path)
            .and_then(|()| disk.sync_dir(self.state.dir()));
        removed.map_err(IoError::on("remove", &path))?;
        Ok(bytes)
    }
}
