//! The archive: one folder with `bin/`, `config/` and `libs/`, as Kafka's download has.
//!
//! `bin/` has the scripts of the checkout. They find the programs in `libs/`.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{Programs, VERSION, copy};
use crate::packing;

/// The name of the folder in the archive.
pub(super) fn folder_name() -> String {
    format!("odradek-{VERSION}")
}

/// Writes the archive into `out`, and returns its path.
pub(super) fn build(programs: &Programs, out: &Path, hasty: bool) -> anyhow::Result<PathBuf> {
    let stage = tempfile::tempdir()?;
    let root = stage.path().join(folder_name());
    copy(&["bin", "config", "docs", "LICENSE", "README.md"], &root)?;
    copy(&["CHANGELOG.md"], &root)?;
    fs::create_dir(root.join("libs"))?;
    for (name, program) in programs {
        packing::strip(program, &root.join("libs").join(name))?;
    }
    let name = format!("{}-linux-{}.tar", folder_name(), packing::architecture());
    let tar = out.join(name);
    packing::set_modes(&root)?;
    packing::tar(stage.path(), &tar)?;
    packing::gzip(&tar, hasty)
}
