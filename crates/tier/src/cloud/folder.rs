//! The file system calls for a `file:` store that `object_store` does not make: it checks the
//! mount, lists among foreign files, and cleans up interrupted writes and empty directories. Every
//! call may block, because the directory is usually a network share.

use std::{fs, io, path::PathBuf, time::UNIX_EPOCH};

use crate::{
    relay,
    store::{Listed, Listing, StoreError},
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

    /// Lists a folder. `object_store` fails as a whole for one file name that it cannot represent.
    pub(super) fn list(&self, folder: &str) -> Result<Listing, StoreError> {
        self.read_folder(folder).map_err(|error| {
            let text = format!("cannot list {}: {error}", self.0.join(folder).display());
            match error.kind() {
                io::ErrorKind::PermissionDenied => StoreError::Denied(text),
                _ => StoreError::Failed(text),
            }
        })
    }

    fn read_folder(&self, folder: &str) -> io::Result<Listing> {
        let mut listing = Listing::default();
        let entries = match fs::read_dir(self.0.join(folder)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(listing),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            let found = match fs::metadata(entry.path()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(_) if entry.file_type()?.is_symlink() => continue,
                found => found?,
            };
            // A relay object whose write a crash has interrupted is listed, so that it is deleted.
            let unfinished = name.strip_suffix(STAGING_SUFFIX);
            if let Some(name) = unfinished.filter(|_| folder == relay::FOLDER) {
                listing.objects.push(Listed {
                    name: name.to_owned(),
                    size: 0,
                    modified_ms: 0,
                });
            } else if name.contains(|it: char| it == '#' || it.is_control()) {
                // A staging file, or a file of somebody else.
            } else if found.is_dir() {
                listing.folders.push(name);
            } else {
                let modified = found.modified()?.duration_since(UNIX_EPOCH);
                listing.objects.push(Listed {
                    name,
                    size: found.len(),
                    modified_ms: modified.map_or(0, |it| it.as_millis() as i64),
                });
            }
        }
        listing.folders.sort();
        Ok(listing)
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

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::{
        ffi::OsStr,
        os::unix::{ffi::OsStrExt as _, fs::symlink},
    };

    use super::*;

    #[test]
    fn foreign_names_do_not_hide_the_objects() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("f");
        fs::create_dir_all(folder.join("inner")).unwrap();
        for name in [&b"object"[..], b"object#1", b"Icon\r", b"caf\xe9"] {
            fs::write(folder.join(OsStr::from_bytes(name)), "abc").unwrap();
        }
        symlink("loop", folder.join("loop")).unwrap();
        let store = Folder(root.path().to_owned());
        let listing = store.list("f").unwrap();
        let objects = listing.objects.iter().map(|it| (&*it.name, it.size));
        assert_eq!(objects.collect::<Vec<_>>(), [("object", 3)]);
        assert_eq!(listing.folders, ["inner"]);
        assert!(store.list("absent").unwrap().objects.is_empty());
    }
}
