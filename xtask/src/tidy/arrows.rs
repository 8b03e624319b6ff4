//! Checks the dependencies (arrows) between packages against a table. ARCHITECTURE.md repeats it.

use std::process::Command;

use anyhow::Context;
use serde::Deserialize;

use super::Findings;
use crate::workspace;

/// The packages of ours that each package may use. Its tests may use more.
const CRATES: &[(&str, &[&str])] = &[
    ("odradek-protocol", &[]),
    ("odradek-disk", &["odradek-sys"]),
    ("odradek-admin-api", &[]),
    ("odradek-features", &[]),
    ("odradek-log-queue", &[]),
    ("odradek-sys", &[]),
    (
        "odradek-storage",
        &["odradek-protocol", "odradek-disk", "odradek-text"],
    ),
    (
        "odradek-mirror",
        &[
            "odradek-config",
            "odradek-connection",
            "odradek-metadata",
            "odradek-protocol",
            "odradek-replication",
            "odradek-security",
            "odradek-tier",
        ],
    ),
    ("odradek-placement", &[]),
    (
        "odradek-metadata",
        &["odradek-admin-api", "odradek-placement", "odradek-protocol"],
    ),
    ("odradek-text", &[]),
    (
        "odradek-tier",
        &[
            "odradek-metadata",
            "odradek-protocol",
            "odradek-replication",
            "odradek-security",
            "odradek-storage",
            "odradek-text",
        ],
    ),
    ("odradek-security", &["odradek-text"]),
    (
        "odradek-connection",
        &["odradek-protocol", "odradek-security", "odradek-text"],
    ),
    ("odradek-schemas", &["odradek-connection"]),
    (
        "odradek-cli",
        &[
            "odradek-admin-api",
            "odradek-client",
            "odradek-connection",
            "odradek-features",
            "odradek-mirror",
            "odradek-placement",
            "odradek-protocol",
            "odradek-rebalance",
            "odradek-schemas",
            "odradek-storage",
            "odradek-text",
            "odradek-tier",
        ],
    ),
    (
        "odradek-client",
        &["odradek-connection", "odradek-protocol", "odradek-security"],
    ),
    (
        "odradek-console",
        &[
            "odradek-admin-api",
            "odradek-client",
            "odradek-connection",
            "odradek-placement",
            "odradek-protocol",
            "odradek-rebalance",
            "odradek-schemas",
        ],
    ),
    (
        "odradek-rebalance",
        &["odradek-client", "odradek-placement"],
    ),
    ("odradek-quorum", &["odradek-disk", "odradek-logged-errors"]),
    (
        "odradek-operator",
        &[
            "odradek-admin-api",
            "odradek-client",
            "odradek-connection",
            "odradek-features",
            "odradek-log-queue",
            "odradek-mirror",
            "odradek-placement",
            "odradek-protocol",
            "odradek-rebalance",
            "odradek-security",
            "odradek-text",
        ],
    ),
    (
        "kubectl-odradek",
        &[
            "odradek-admin-api",
            "odradek-config",
            "odradek-operator",
            "odradek-text",
        ],
    ),
    (
        "odradek-config",
        &[
            "odradek-connection",
            "odradek-metadata",
            "odradek-protocol",
            "odradek-security",
            "odradek-storage",
            "odradek-text",
            "odradek-tier",
        ],
    ),
    (
        "odradek-coordinator",
        &["odradek-config", "odradek-metadata", "odradek-protocol"],
    ),
    (
        "odradek-replication",
        &["odradek-metadata", "odradek-protocol", "odradek-storage"],
    ),
    (
        "odradek-broker",
        &[
            "odradek-admin-api",
            "odradek-replication",
            "odradek-coordinator",
            "odradek-config",
            "odradek-connection",
            "odradek-console",
            "odradek-protocol",
            "odradek-disk",
            "odradek-features",
            "odradek-log-queue",
            "odradek-sys",
            "odradek-storage",
            "odradek-metadata",
            "odradek-mirror",
            "odradek-quorum",
            "odradek-security",
            "odradek-text",
            "odradek-tier",
        ],
    ),
    (
        "odradek-tests",
        &[
            "odradek-disk",
            "odradek-harness",
            "odradek-metadata",
            "odradek-quorum",
        ],
    ),
    (
        "odradek-sim",
        &[
            "odradek-broker",
            "odradek-connection",
            "odradek-disk",
            "odradek-logged-errors",
            "odradek-metadata",
            "odradek-protocol",
            "odradek-quorum",
            "odradek-storage",
            "odradek-tier",
        ],
    ),
    ("odradek-harness", &[]),
    ("odradek-logged-errors", &[]),
    ("odradek-compat-librdkafka", &[]),
    ("odradek-compat-odradek", &["odradek-client"]),
    (
        "odradek-compat-rights",
        &[
            "odradek-client",
            "odradek-connection",
            "odradek-protocol",
            "odradek-security",
        ],
    ),
    (
        "odradek-load",
        &["odradek-client", "odradek-features", "odradek-protocol"],
    ),
    ("xtask", &["odradek-harness"]),
    ("xtask-rigs", &["odradek-harness", "xtask"]),
];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
}

pub(super) fn check(findings: &mut Findings) -> anyhow::Result<()> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.current_dir(workspace::root());
    command.args([
        "metadata",
        "--no-deps",
        "--format-version",
        "1",
        "--offline",
    ]);
    let metadata: Metadata =
        serde_json::from_str(&workspace::output(&mut command)?).context("read cargo metadata")?;
    let ours = |name: &str| metadata.packages.iter().any(|package| package.name == name);
    for package in &metadata.packages {
        let Some((_, allowed)) = CRATES.iter().find(|(name, _)| *name == package.name) else {
            findings.add_whole(format!(
                "{}: add this crate to xtask/src/tidy/arrows.rs",
                package.name
            ));
            continue;
        };
        let used = package
            .dependencies
            .iter()
            .filter(|used| used.kind.as_deref() != Some("dev"));
        for used in used.filter(|used| ours(&used.name)) {
            if !allowed.contains(&used.name.as_str()) {
                findings.add_whole(format!("{} may not use {}", package.name, used.name));
            }
        }
    }
    Ok(())
}
