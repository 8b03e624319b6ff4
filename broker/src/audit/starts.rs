//! Numbers the starts of a node, so that a search notices a start from which no line is left.
//!
//! The count is a file in the log directory. Once it exists, starts without an audit log count too.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

const FILE: &str = "audit-starts";

/// The number of the present start.
#[derive(Debug)]
pub(super) struct Start {
    path: PathBuf,
    /// Counts from 1.
    pub(super) number: u64,
}

impl Start {
    /// A count that cannot be read begins again. Blocks.
    pub(super) fn after_last_in(folder: &Path) -> Self {
        let path = folder.join(FILE);
        let text = fs::read_to_string(&path).unwrap_or_default();
        let number = text.trim().parse().unwrap_or(0_u64).saturating_add(1);
        Self { path, number }
    }

    /// Call it once the folder is locked, and before the node serves a client. Blocks.
    pub(super) fn store(&self) -> io::Result<()> {
        // An overwrite of the same length needs no free space on most file systems.
        let mut options = File::options();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.path)?;
        file.write_all(format!("{:20}\n", self.number).as_bytes())?;
        file.sync_data()
    }
}
