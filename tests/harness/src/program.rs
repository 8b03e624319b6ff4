//! Programs of this workspace, built for the tests that run them.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

/// The program that the variable names, or else the workspace's `binary`, built with the same
/// profile as this test.
///
/// Cargo builds the binaries of a package only for that package's own tests, so this function runs
/// Cargo. If nothing has changed, that costs a fraction of a second. `--workspace` gives the
/// program's dependencies the features that `cargo test --workspace` has compiled already.
///
/// # Panics
/// When it cannot be built.
pub(crate) fn find(variable: &str, binary: &str) -> PathBuf {
    if let Some(path) = env::var_os(variable) {
        return PathBuf::from(path);
    }
    build("--bin", binary).join(binary)
}

/// An example of the workspace, built with the same profile as this test.
pub fn example(name: &str) -> PathBuf {
    build("--example", name).join("examples").join(name)
}

/// Builds a program of that kind, and returns the folder of the profile.
fn build(kind: &str, binary: &str) -> PathBuf {
    let test = env::current_exe().expect("a running program knows its file");
    let profile_dir = test
        .ancestors()
        .find(|dir| dir.ends_with("debug") || dir.ends_with("release"))
        .expect("tests run inside the target directory");
    let mut build = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.args(["build", "--quiet", "--workspace", kind, binary]);
    if profile_dir.ends_with("release") {
        build.arg("--release");
    }
    // A relative CARGO_TARGET_DIR begins at the root of the workspace.
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let built = build.current_dir(root).status();
    assert!(
        built.is_ok_and(|status| status.success()),
        "{binary} cannot be built"
    );
    profile_dir.to_owned()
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
