//! The steps that the image and the packages share.
//!
//! **Invariant:** the same files give the same archive, whatever the user, the time and the umask.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::workspace;

/// The processor of this machine, as Debian and OCI name it.
pub(crate) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The names of Kafka's scripts. `odradek` runs the tool under whose name it is started.
pub(crate) fn tool_names() -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(workspace::root().join("bin"))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.starts_with("kafka-"));
    Ok(names)
}

/// Creates the folder, or removes its content.
pub(crate) fn empty_folder(folder: PathBuf) -> anyhow::Result<PathBuf> {
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Copies a program without the names of its functions, which take megabytes. A panic still names
/// its file and line.
pub(crate) fn strip(program: &Path, copy: &Path) -> anyhow::Result<()> {
    let mut strip = Command::new("strip");
    workspace::run(strip.args(["--strip-all", "-o"]).arg(copy).arg(program))
}

/// Gives folders and programs the mode 755, and other files 644.
pub(crate) fn set_modes(folder: &Path) -> anyhow::Result<()> {
    let mut chmod = Command::new("chmod");
    workspace::run(chmod.args(["-R", "u=rwX,go=rX,a-st"]).arg(folder))
}

/// Packs the content of a folder reproducibly: with fixed order, owners and times.
pub(crate) fn tar(folder: &Path, archive: &Path) -> anyhow::Result<()> {
    let mut command = Command::new("tar");
    command
        .args(["--sort=name", "--owner=0", "--group=0", "--numeric-owner"])
        .args(["--mtime=@0", "--create", "--file"])
        .arg(archive)
        .arg("--directory")
        .arg(folder);
    // List the entries one by one, because the archive itself may be in the folder.
    let mut names: Vec<_> = fs::read_dir(folder)?.collect::<Result<_, _>>()?;
    names.retain(|entry| entry.path() != archive);
    names.sort_by_key(fs::DirEntry::file_name);
    workspace::run(command.args(names.iter().map(fs::DirEntry::file_name)))
}

/// Replaces a file by its compressed form, and returns the new path. `hasty` compresses faster, for
/// when size does not matter.
pub(crate) fn gzip(file: &Path, hasty: bool) -> anyhow::Result<PathBuf> {
    let effort = if hasty { "-1" } else { "-6" };
    workspace::run(Command::new("gzip").args(["--no-name", effort]).arg(file))?;
    Ok(file.with_added_extension("gz"))
}
