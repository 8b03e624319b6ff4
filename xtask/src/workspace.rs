//! The workspace on disk: paths, its files, the programs built from it, tools it needs.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, ensure};
pub use odradek_harness::process::{is_installed, output};
use odradek_harness::program::prebuilt;

/// The folder of the root manifest.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("xtask is a folder of the workspace")
}

/// Reads a text file whose path is relative to the root.
pub fn read(path: &str) -> anyhow::Result<String> {
    fs::read_to_string(root().join(path)).with_context(|| format!("read {path}"))
}

/// The variable that moves cargo's build directory.
pub const TARGET_VARIABLE: &str = "CARGO_TARGET_DIR";

/// Cargo's build directory: `target`, unless [`TARGET_VARIABLE`] names another.
pub fn target() -> PathBuf {
    root().join(std::env::var_os(TARGET_VARIABLE).unwrap_or_else(|| "target".into()))
}

/// Gives a build with other compiler flags its own part of a moved build directory. Otherwise the
/// builds would wait for each other's lock.
pub fn separate_target(command: &mut Command, name: &str) {
    if std::env::var_os(TARGET_VARIABLE).is_some() {
        command.env(TARGET_VARIABLE, target().join(name));
    }
}

/// Keeps other runs out of a [`target_folder`] until the result is dropped.
pub fn lock(name: &str) -> anyhow::Result<fs::File> {
    let folder = fs::File::open(target_folder(name)?)?;
    folder.lock().with_context(|| format!("lock {name}"))?;
    Ok(folder)
}

/// A folder in [`target`] for downloads and runs, created if needed.
pub fn target_folder(name: &str) -> anyhow::Result<PathBuf> {
    let folder = target().join(name);
    fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
    Ok(folder)
}

/// Every file of the repository as it would be committed now, relative to the root, sorted. Without
/// git, as in an unpacked archive: every file outside of `target`.
pub fn files() -> anyhow::Result<Vec<String>> {
    let mut files = if root().join(".git").exists() {
        let arguments = ["ls-files", "--cached", "--others", "--exclude-standard"];
        let mut command = Command::new("git");
        let listing = output(command.current_dir(root()).args(arguments))?;
        listing.lines().map(str::to_owned).collect()
    } else {
        files_below(root(), root())?
    };
    // git still lists a deleted file until the deletion is staged.
    files.retain(|file| root().join(file).is_file());
    files.sort();
    files.dedup();
    Ok(files)
}

/// The files below a folder, relative to `root`, without `target` folders.
fn files_below(folder: &Path, root: &Path) -> anyhow::Result<Vec<String>> {
    let mut files = Vec::new();
    for entry in folder.read_dir()? {
        let path = entry?.path();
        if path.ends_with("target") {
            continue;
        }
        if path.is_dir() {
            files.append(&mut files_below(&path, root)?);
        } else if let Some(file) = path.strip_prefix(root)?.to_str() {
            files.push(file.to_owned());
        }
    }
    Ok(files)
}

/// Synchronizes another folder with the files of the workspace. Unchanged files keep their
/// modification times, so that cargo builds only the changes.
pub fn copy_to(copy: &Path) -> anyhow::Result<()> {
    let files = files()?;
    fs::create_dir_all(copy)?;
    for gone in files_below(copy, copy)? {
        if files.binary_search(&gone).is_err() {
            fs::remove_file(copy.join(gone))?;
        }
    }
    for file in files {
        let (from, to) = (root().join(&file), copy.join(&file));
        let content = fs::read(&from)?;
        if !fs::read(&to).is_ok_and(|old| old == content) {
            fs::create_dir_all(to.parent().unwrap_or(copy))?;
            // The copy keeps the permissions, because some files are scripts.
            fs::copy(&from, &to).with_context(|| format!("write {}", to.display()))?;
        }
    }
    Ok(())
}

/// If this variable is set, debug builds replace optimised builds. They build faster, but are
/// useless for measurements.
pub const DEBUG_VARIABLE: &str = "ODRADEK_DEBUG_BUILD";

/// Whether [`DEBUG_VARIABLE`] is set.
pub fn is_debug_wanted() -> bool {
    std::env::var_os(DEBUG_VARIABLE).is_some()
}

/// Builds a program, optimised, and returns its path.
pub fn build_release(program: &str) -> anyhow::Result<PathBuf> {
    match prebuilt(program) {
        Some(path) => Ok(path),
        None if is_debug_wanted() => build_debug(program),
        None => build_release_in(root(), &target(), program),
    }
}

/// Like [`build_release`], in any copy of the workspace. Each copy needs its own `target`: cargo
/// would take the crates of one copy for those of another.
pub fn build_release_in(root: &Path, target: &Path, program: &str) -> anyhow::Result<PathBuf> {
    let package = match program {
        "odradek" => "odradek-cli",
        _ => program,
    };
    let flags = ["--release", "--package", package, "--bin", program];
    cargo_build(root, target, &flags)?;
    Ok(target.join("release").join(program))
}

/// Builds the client that puts load on a broker, optimised, and returns its path.
pub fn build_load() -> anyhow::Result<PathBuf> {
    build_release("odradek-load")
}

/// Builds the Go program in a folder of `xtask/clients`, and returns its path.
pub fn build_go(folder: &str) -> anyhow::Result<PathBuf> {
    let program = target_folder("go")?.join(folder.replace('/', "-"));
    let mut command = Command::new("go");
    command.current_dir(root().join("xtask/clients").join(folder));
    command.args(["build", "-buildvcs=false", "-o"]);
    run(command.arg(&program)).with_context(|| format!("build {folder}, which needs Go"))?;
    Ok(program)
}

/// Builds a program with what the tests have compiled already, and returns its path.
///
/// It builds all programs: for a single one, cargo would compile the dependencies again without the
/// features of the tests.
pub fn build_debug(program: &str) -> anyhow::Result<PathBuf> {
    if let Some(path) = prebuilt(program) {
        return Ok(path);
    }
    cargo_build(root(), &target(), &["--workspace", "--bins"])?;
    Ok(target().join("debug").join(program))
}

fn cargo_build(root: &Path, target: &Path, flags: &[&str]) -> anyhow::Result<()> {
    run(cargo(root, target).args(["build", "--quiet"]).args(flags))
}

/// The command that runs cargo in a copy of the workspace.
pub fn cargo(root: &Path, target: &Path) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root).env(TARGET_VARIABLE, target);
    command
}

/// Runs a command to its end, with inherited input and output.
pub fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command
        .status()
        .with_context(|| format!("start {command:?}"))?;
    ensure!(status.success(), "{command:?} failed: {status}");
    Ok(())
}
