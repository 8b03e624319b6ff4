//! The producers that a log has moved from memory to files, so that it still knows their retries.
//!
//! Each eviction writes one `.producers` file in the format of a snapshot. Its name has the range
//! of its producer ids, so a new producer usually costs no read.
//!
//! **Invariant:** no file describes a batch beyond the log end.

use std::{
    io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use crate::{
    disk::{DirEntry, Disk},
    error::IoError,
};

const SUFFIX: &str = ".producers";

/// The files of one log, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct EvictedProducers(pub(crate) Vec<File>);

/// The facts in the name of one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct File {
    /// The offset after the last batch of its producers.
    pub(crate) end_offset: i64,
    pub(crate) ids: RangeInclusive<i64>,
}

impl File {
    fn named(name: &str) -> Option<Self> {
        let mut numbers = name.strip_suffix(SUFFIX)?.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        Some(Self {
            end_offset: next()?,
            ids: next()?..=next()?,
        })
    }

    pub(crate) fn path(&self, dir: &Path) -> PathBuf {
        let (first, last) = (self.ids.start(), self.ids.end());
        dir.join(format!("{:020}-{first}-{last}{SUFFIX}", self.end_offset))
    }

    pub(crate) fn remove(&self, disk: &dyn Disk, dir: &Path) -> Result<(), IoError> {
        let path = self.path(dir);
        match disk.remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(IoError::on("remove", &path)),
        }
    }
}

impl EvictedProducers {
    /// Finds the files among `names`, and removes those that reach beyond `log_end_offset`.
    pub(crate) fn up_to(
        disk: &dyn Disk,
        dir: &Path,
        names: &[DirEntry],
        log_end_offset: i64,
    ) -> Result<Self, IoError> {
        let files = names.iter().filter_map(|it| File::named(&it.name));
        let mut evicted = Self(files.collect());
        evicted.0.sort_by_key(|it| (it.end_offset, *it.ids.start()));
        evicted.truncate(disk, dir, log_end_offset)?;
        Ok(evicted)
    }

    /// Removes the files that reach beyond `log_end_offset`. A snapshot and the batches after it
    /// have their other producers.
    pub(crate) fn truncate(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        log_end_offset: i64,
    ) -> Result<(), IoError> {
        while let Some(file) = self.0.pop_if(|it| log_end_offset < it.end_offset) {
            file.remove(disk, dir)?;
        }
        Ok(())
    }
}
