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
    if fs::read(&installed).ok() != Some(fs::read(&wanted)?) {
        workspace::run(Command::new("python3").args(["-m", "venv"]).arg(&venv))?;
        let install = [
            "install",
            "--quiet",
            "--no-compile",
            "--only-binary=:all:",
            "-r",
        ];
        workspace::run(
            Command::new(venv.join("bin/pip"))
                .args(install)
                .arg(&wanted),
        )?;
        fs::copy(wanted, installed)?;
    }
    workspace::run(
        Command::new(venv.join("bin/ruff"))
            .args(["check", "--no-cache"])
            .arg(folder),
    )?;
    Ok(venv.join("bin/python"))
}
