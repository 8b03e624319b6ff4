//! Power cuts for real brokers.
//!
//! A preloaded library notes each sync. After the broker is killed, [`Power::cut`] takes away what
//! no sync has covered, and makes the folder look as it does after a reboot.

use std::{
    collections::HashMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use anyhow::Context;
use tempfile::TempDir;

use crate::preload::Preload;

const NOTES: &str = "syncs";

/// The record of the syncs of any number of brokers.
#[derive(Debug)]
pub struct Power {
    folder: TempDir,
    preload: Preload,
}

impl Power {
    /// Compiles the library with `cc`.
    pub fn new() -> anyhow::Result<Self> {
        let folder = TempDir::new()?;
        let preload = Preload::build(folder.path(), 0, Some(&folder.path().join(NOTES)))?;
        Ok(Self { folder, preload })
    }

    /// The library that notes the syncs. A broker needs it from its first start on, because a
    /// file without a note counts as never synced.
    pub fn library(&self) -> PathBuf {
        self.preload.library().to_owned()
    }

    /// The file in which another copy of the library can note its syncs.
    pub fn notes(&self) -> PathBuf {
        self.folder.path().join(NOTES)
    }

    /// Shortens the segments of a killed broker, and returns how many bytes they have lost.
    /// `written_back` gets the unsynced bytes of a segment, and says how many of them survive.
    pub fn cut(
        &self,
        log_dir: &Path,
        mut written_back: impl FnMut(&Path, u64) -> u64,
    ) -> anyhow::Result<u64> {
        let notes = fs::read_to_string(self.notes()).context("the broker has noted no sync")?;
        let synced: HashMap<_, _> = notes.lines().filter_map(note).collect();
        let mut lost = 0;
        for folder in entries(&log_dir.canonicalize()?)? {
            let files = entries(&folder).unwrap_or_default().into_iter();
            for segment in files.filter(|it| it.extension() == Some("log".as_ref())) {
                let file = fs::File::options().write(true).open(&segment)?;
                let (inode, size) = file.metadata().map(|it| (it.ino(), it.len()))?;
                let unsynced = size.saturating_sub(*synced.get(&(inode, &*folder)).unwrap_or(&0));
                // A segment of the metadata log has its full, synced size before it gets its name.
                anyhow::ensure!(
                    unsynced == 0 || !folder.ends_with("__quorum"),
                    "no sync covers {} (inode {inode}, {size} bytes). The syncs:\n{notes}",
                    segment.display()
                );
                let gone = unsynced.saturating_sub(written_back(&segment, unsynced));
                file.set_len(size - gone)?;
                lost += gone;
            }
        }
        let identity = log_dir.join(".boot-identity");
        if let Ok(text) = fs::read_to_string(&identity) {
            fs::write(identity, text.replace("boot.id=", "boot.id=earlier-"))?;
        }
        Ok(lost)
    }
}

/// The inode and the folder of a file, which a rename does not change, and its synced size.
fn note(line: &str) -> Option<((u64, &Path), u64)> {
    let mut fields = line.splitn(3, ' ');
    let inode = fields.next()?.parse().ok()?;
    let size = fields.next()?.parse().ok()?;
    Some(((inode, Path::new(fields.next()?).parent()?), size))
}

/// In the order of their names, so that a seed decides the same way each time.
fn entries(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(folder)?.map(|it| Ok(it?.path()));
    let mut paths = paths.collect::<anyhow::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}
