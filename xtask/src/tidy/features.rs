//! Finds dependencies whose features differ between builds, because cargo compiles them twice.
//!
//! Cargo gives a dependency the features that the packages of one command ask for. Two commands
//! that ask for different features compile the dependency, and everything that uses it, once each.
//!
//! Builds of only the operator or the load client are not checked. They need features of tokio,
//! rustls and others that the broker should not contain, so they compile those crates again.

use std::{collections::BTreeSet, process::Command};

use super::Findings;
use crate::workspace;

const SHIPPED: &[&str] = &[
    "--edges=no-dev",
    "--package=odradek-broker",
    "--package=odradek-cli",
];

/// Two consecutive builds, as flags of `cargo tree`, and the place in which to add a feature that
/// only the second build has.
const BUILDS: &[(&[&str], &[&str], &str)] = &[
    (
        &["--edges=no-dev", "--package=odradek-broker"],
        SHIPPED,
        "[workspace.dependencies] of Cargo.toml",
    ),
    (
        &["--edges=no-dev", "--package=odradek-cli"],
        SHIPPED,
        "[dependencies] of crates/cli/Cargo.toml",
    ),
    (
        &["--edges=no-dev", "--workspace"],
        &["--edges=all", "--workspace"],
        "[dependencies] of tests/Cargo.toml",
    ),
];

pub(super) fn check(findings: &mut Findings) -> anyhow::Result<()> {
    for (first, second, place) in BUILDS {
        let second = dependencies(second)?;
        for dependency in dependencies(first)?.difference(&second) {
            findings.add_whole(format!(
                "{dependency}: compiled again with other features by `cargo build {}`; list the \
                 missing features in {place}",
                first.get(1..).unwrap_or_default().join(" "),
            ));
        }
    }
    Ok(())
}

/// Each dependency with its version and features.
fn dependencies(flags: &[&str]) -> anyhow::Result<BTreeSet<String>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command
        .current_dir(workspace::root())
        .args(["tree", "--prefix=none", "--format={p} [{f}]"])
        .args(flags);
    let listing = workspace::output(&mut command)?;
    // The mark of a dependency whose own dependencies were listed before.
    let unmarked = |line: &str| line.trim_end_matches(" (*)").to_owned();
    Ok(listing.lines().map(unmarked).collect())
}
