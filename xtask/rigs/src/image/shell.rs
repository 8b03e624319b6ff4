//! The layer that lets scripts for Kafka's images run: bash, busybox and `packaging/image`.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;

use super::system;
use crate::{packing, workspace};

/// Health checks use `/dev/tcp` and `nc -z`, which Debian's busybox lacks. The `timeout` of a
/// static busybox would run its own `nc` and `sh`.
const PROGRAMS: [&str; 4] = ["bash", "busybox", "nc", "timeout"];

/// Each link with its target.
const LINKS: [(&str, &str); 6] = [
    ("bin/sh", "bash"),
    ("bin/zookeeper-server-start.sh", "zookeeper-server-start"),
    ("etc/kafka/docker/run", "/bin/odradek-entrypoint"),
    (
        "opt/bitnami/scripts/kafka/entrypoint.sh",
        "/bin/odradek-entrypoint",
    ),
    (
        "opt/bitnami/scripts/kafka/run.sh",
        "/bin/odradek-entrypoint",
    ),
    // Testcontainers writes this file into the working directory.
    ("zookeeper.properties", "tmp/zookeeper.properties"),
];

/// The config files that commands for Kafka's images name.
const CONFIGS: [&str; 3] = [
    "opt/kafka/config/server.properties",
    "opt/kafka/config/kraft/server.properties",
    "opt/bitnami/kafka/config/server.properties",
];

/// Testcontainers copies files into these folders.
const FOLDERS: [&str; 2] = ["usr/sbin", "etc/kafka/secrets"];

/// Start scripts edit these as the container's user. The entry point runs none of them. `sed -i`
/// replaces a file, so the folders cannot be sticky.
const EDITABLE: [&str; 5] = [
    "etc/kafka",
    "etc/confluent/docker",
    "etc/confluent/docker/bash-config",
    "etc/confluent/docker/configure",
    "etc/confluent/docker/ensure",
];

/// Finds [`PROGRAMS`] on this machine. Missing ones are installed or named.
pub(super) fn programs() -> anyhow::Result<Vec<PathBuf>> {
    const FIND: &str = r#". scripts/needs.sh; need_for_image; provide >&2; type -P "$@""#;
    let mut bash = Command::new("bash");
    bash.current_dir(workspace::root());
    let paths = workspace::output(bash.args(["-c", FIND, "image"]).args(PROGRAMS))?;
    Ok(paths.lines().map(PathBuf::from).collect())
}

/// Fills an empty folder. The layer below has the libraries in `present`.
pub(super) fn fill(root: &Path, programs: &[PathBuf], present: &[PathBuf]) -> anyhow::Result<()> {
    let scripts = workspace::root().join("packaging/image/.");
    let bin = root.join("bin");
    workspace::run(Command::new("cp").arg("-R").arg(scripts).arg(root))?;
    let mut libraries = Vec::new();
    for (name, program) in PROGRAMS.iter().zip(programs) {
        system::copy(program, &bin.join(name))?;
        libraries.extend(system::libraries(program)?);
    }
    libraries.retain(|library| !present.contains(library));
    libraries.iter().try_for_each(|it| system::add(root, it))?;
    system::add_licences(root, &[programs, &libraries].concat())?;

    let place = |path: &str| {
        let path = root.join(path);
        fs::create_dir_all(path.parent().context("a file is in a folder")?)?;
        anyhow::Ok(path)
    };
    for (link, target) in LINKS {
        symlink(target, place(link)?)?;
    }
    for config in CONFIGS {
        fs::write(place(config)?, "#include KAFKA_*\n")?;
    }
    for folder in FOLDERS {
        fs::create_dir_all(root.join(folder))?;
    }
    let applets = workspace::output(Command::new(bin.join("busybox")).arg("--list"))?;
    for link in applets.lines().map(|applet| bin.join(applet)) {
        if !link.exists() {
            symlink("busybox", link)?;
        }
    }
    packing::set_modes(root)?;
    for path in EDITABLE {
        fs::set_permissions(root.join(path), fs::Permissions::from_mode(0o777))?;
    }
    Ok(())
}
