//! The file system calls for a `file:` store that `object_store` does not make: it checks the
//! mount, and cleans up interrupted writes and empty directories. Every call may block, because the
//! directory is usually a network share.

use std::{fs, path::PathBuf};

use crate::{
    relay,
    store::{Listed, StoreError},
};

/// In a directory, `object_store` first writes a new object under its name with this suffix.
const STAGING_SUFFIX: &str = "#1";

/// The root of a store.
#[derive(Debug)]
pub(super) struct Folder(pub(super) PathBuf);

impl Folder {
    /// Fails unless the parent of the root exists. Creating it would hide a missing mount.
    pub(super) fn check_mounted(&self) -> Result<(), StoreError> {
        match self.0.parent() {
            Some(parent) if !parent.is_dir() => Err(StoreError::Failed(format!(
                "{} is no directory: mount or create it",
                parent.display()
            ))),
            _ => Ok(()),
        }
    }

    /// The relay's objects whose write a crash has interrupted. No listing of `object_store` has
    /// them.
    pub(super) fn unfinished(&self) -> Vec<Listed> {
        let files = fs::read_dir(self.0.join(relay::FOLDER));
        let listed = files.into_iter().flatten().flatten().filter_map(|it| {
            let name = it.file_name();
            Some(Listed {
                name: name.to_str()?.strip_suffix(STAGING_SUFFIX)?.to_owned(),
                size: 0,
                modified_ms: 0,
            })
        });
        listed.collect()
    }

    /// Removes the staging file and the empty directories that a deleted object leaves. A bucket
    /// has no empty folders, so those of a deleted topic go too.
    pub(super) fn clean_up_after(&self, key: &str) {
        if key.split_once('/').is_some_and(|it| it.0 == relay::FOLDER) {
            // Usually there is none. A file that stays is listed again.
            let _ = fs::remove_file(self.0.join(format!("{key}{STAGING_SUFFIX}")));
        }
        let folders = std::path::Path::new(key).ancestors().skip(1);
        for folder in folders.take_while(|it| 1 < it.components().count()) {
            if fs::remove_dir(self.0.join(folder)).is_err() {
                return;
            }
        }
    }
}
