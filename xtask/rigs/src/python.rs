//! A virtual environment for the Python scripts of a folder.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::workspace;

/// Installs its `requirements.txt`, lints its scripts, and returns the Python to run them with.
pub(crate) fn prepare(name: &str, folder: &Path) -> anyhow::Result<PathBuf> {
    let venv = workspace::target_folder(name)?;
    let wanted = folder.join("requirements.txt");
    let installed = venv.join("installed.txt");
    let state = workspace::read(".python-version")? + &fs::read_to_string(&wanted)?;
    if !fs::read_to_string(&installed).is_ok_and(|it| it == state) {
        let mut install = Command::new(workspace::root().join("scripts/venv"));
        workspace::run(install.arg(&venv).args(["--no-compile", "-r"]).arg(&wanted))?;
        fs::write(installed, state)?;
    }
    workspace::run(
        Command::new(venv.join("bin/ruff"))
            .args(["check", "--no-cache"])
            .arg(folder),
    )?;
    Ok(venv.join("bin/python"))
}
