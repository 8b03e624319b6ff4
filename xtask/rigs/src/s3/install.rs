//! Finds `weed`, the program of SeaweedFS, or installs it under `target`.

use std::{env, path::PathBuf, process::Command};

use anyhow::{Context, ensure};

use crate::workspace;

/// The variable that names the program.
const VARIABLE: &str = "WEED";

/// The version with which the tests were written.
const VERSION: &str = "4.18";

/// The program from the variable `WEED`, from the PATH, or from conda-forge.
pub(crate) fn weed() -> anyhow::Result<PathBuf> {
    if let Some(named) = env::var_os(VARIABLE).filter(|it| !it.is_empty()) {
        let named = std::path::absolute(named)?;
        let path = named.display();
        ensure!(named.is_file(), "{VARIABLE} names {path}, which is no file");
        return Ok(named);
    }
    let path = env::var_os("PATH").unwrap_or_default();
    let mut candidates = env::split_paths(&path).map(|folder| folder.join("weed"));
    match candidates.find(|it| it.is_file()) {
        Some(found) => Ok(std::path::absolute(found)?),
        None => install(),
    }
}

fn install() -> anyhow::Result<PathBuf> {
    let _lock = workspace::lock("seaweedfs")?;
    let environment = workspace::target_folder("seaweedfs")?.join(VERSION);
    let program = environment.join("bin/weed");
    if program.is_file() {
        return Ok(program);
    }
    let advice = || {
        format!(
            "install SeaweedFS {VERSION}: put its program weed on the PATH or into {VARIABLE}, or \
             install micromamba, which fetches it from conda-forge"
        )
    };
    let mut micromamba = Command::new("micromamba");
    micromamba
        .args(["create", "--yes", "--quiet", "--prefix"])
        .arg(&environment)
        .args(["--override-channels", "--channel", "conda-forge"])
        .arg(format!("seaweedfs={VERSION}"));
    workspace::run(&mut micromamba).with_context(advice)?;
    ensure!(program.is_file(), advice());
    Ok(program)
}
