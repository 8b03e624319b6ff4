//! Finds dependencies whose features differ between builds, because cargo compiles them twice.
//!
//! Cargo gives a dependency the features that the packages of one command ask for. Two commands
//! that ask for different features compile the dependency, and everything that uses it, once each.

use std::{collections::BTreeSet, ffi::OsStr, process::Command};

use super::Findings;
use crate::workspace;

/// The large programs that are built separately, as flags of cargo.
const PROGRAMS: [&str; 4] = [
    "--package=odradek-broker",
    "--package=odradek-cli",
    "--package=odradek-operator",
    "--package=odradek-load",
];

/// The features of this crate keep the log and the metadata out of the CLI and the operator.
const SPLIT: &str = "odradek-mirror ";

pub(super) fn check(findings: &mut Findings) -> anyhow::Result<()> {
    let all_programs = dependencies("no-dev", &PROGRAMS)?;
    for program in PROGRAMS {
        let own = dependencies("no-dev", &[program])?;
        for dependency in own
            .difference(&all_programs)
            .filter(|it| !it.starts_with(SPLIT))
        {
            findings.add_whole(advice(dependency, program, "crates/features"));
        }
    }
    let tests = dependencies("all", &["--workspace"])?;
    for dependency in dependencies("no-dev", &["--workspace"])?.difference(&tests) {
        findings.add_whole(advice(dependency, "--workspace", "tests"));
    }
    check_quick_build(findings)
}

/// `scripts/test` must reuse all dependencies that `scripts/start` has compiled.
fn check_quick_build(findings: &mut Findings) -> anyhow::Result<()> {
    const FEATURE: &str = "--features=odradek-broker/test-dependencies";
    let mut tested = vec![FEATURE.to_owned(), PROGRAMS[0].to_owned()];
    tested.push("--package=odradek-harness".to_owned());
    for folder in workspace::root().join("crates").read_dir()? {
        tested.push(format!(
            "--package=odradek-{}",
            folder?.file_name().display()
        ));
    }
    let tested = dependencies("all", &tested)?;
    let started = dependencies("no-dev", &[FEATURE, PROGRAMS[0], PROGRAMS[1]])?;
    for dependency in started.difference(&tested) {
        findings.add_whole(format!(
            "{dependency}: compiled again with other features by scripts/test; list the missing \
             features under `test-dependencies` in broker/Cargo.toml"
        ));
    }
    Ok(())
}

fn advice(dependency: &str, flag: &str, folder: &str) -> String {
    format!(
        "{dependency}: compiled again with other features by `cargo build {flag}`; list the \
         missing features in [dependencies] of {folder}/Cargo.toml"
    )
}

/// Each dependency of the packages with its version and features. `edges` is the option of
/// `cargo tree`.
fn dependencies(edges: &str, packages: &[impl AsRef<OsStr>]) -> anyhow::Result<BTreeSet<String>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command
        .current_dir(workspace::root())
        .args(["tree", "--prefix=none", "--format={p} [{f}]"])
        .args(["--edges", edges])
        .args(packages);
    let listing = workspace::output(&mut command)?;
    // The mark of a dependency whose own dependencies were listed before.
    let unmarked = |line: &str| line.trim_end_matches(" (*)").to_owned();
    Ok(listing.lines().map(unmarked).collect())
}
