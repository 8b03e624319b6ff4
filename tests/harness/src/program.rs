//! Programs of this workspace, built for the tests that run them.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The program in the folder that `ODRADEK_PROGRAMS` names, if it is there.
pub fn prebuilt(program: &str) -> Option<PathBuf> {
    let folder = env::var_os("ODRADEK_PROGRAMS")?;
    // A test runs in the folder of its package, so a relative path begins at the root.
    Path::new(ROOT)
        .join(folder)
        .join(program)
        .canonicalize()
        .ok()
}

/// Makes an executable copy of a file.
///
/// Another process writes the copy. If this one did, a child that another test is starting could
/// inherit the open file, and running it would fail with `ETXTBSY`.
pub fn install(file: &Path, copy: &Path) {
    let installed = Command::new("install").args([file, copy]).status();
    assert!(
        installed.is_ok_and(|status| status.success()),
        "{} cannot be copied",
        file.display()
    );
}

/// The program that the variable names, or else the [`prebuilt`] one, or else a new build.
pub(crate) fn find(variable: &str, binary: &str) -> PathBuf {
    let named = env::var_os(variable).map(PathBuf::from);
    named
        .or_else(|| prebuilt(binary))
        .unwrap_or_else(|| build("--bin", binary).join(binary))
}

/// An example of the workspace. A [`prebuilt`] one is in the folder `examples`.
pub fn example(name: &str) -> PathBuf {
    let file = format!("examples/{name}");
    prebuilt(&file).unwrap_or_else(|| build("--example", name).join(file))
}

/// Builds a program of that kind with the profile of this test, and returns the profile's folder.
///
/// Cargo builds the binaries of a package only for that package's own tests. If nothing has
/// changed, this costs a fraction of a second. `--workspace` gives the program's dependencies the
/// features that `cargo test --workspace` has compiled already.
fn build(kind: &str, binary: &str) -> PathBuf {
    let test = env::current_exe().expect("a running program knows its file");
    let folder = test
        .ancestors()
        .nth(5)
        .expect("a test is in PROFILE/build/PACKAGE/HASH/out");
    let mut build = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.args(["build", "--quiet", "--workspace", kind, binary]);
    if let Some(profile) = folder.file_name().filter(|name| *name != "debug") {
        build.arg("--profile").arg(profile);
    }
    // A relative CARGO_TARGET_DIR begins at the root of the workspace.
    let built = build.current_dir(ROOT).status();
    assert!(
        built.is_ok_and(|status| status.success()),
        "{binary} cannot be built"
    );
    folder.to_owned()
}

/// The operator: the binary that `ODRADEK_OPERATOR` names, or else the workspace's own.
pub fn operator() -> PathBuf {
    find("ODRADEK_OPERATOR", "odradek-operator")
}

/// The plugin for kubectl: the binary that `ODRADEK_PLUGIN` names, or else the workspace's own.
pub fn plugin() -> PathBuf {
    find("ODRADEK_PLUGIN", "kubectl-odradek")
}

/// The command-line tools: the binary that `ODRADEK_CLI` names, or else the workspace's own.
pub fn cli() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| find("ODRADEK_CLI", "odradek"))
}
