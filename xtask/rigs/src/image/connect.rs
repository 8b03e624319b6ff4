//! The images for the scenarios of Kafka Connect. Each function returns the archive.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;

use super::{add_program, empty_root, pack, system};
use crate::{
    peer::{self, Peer},
    workspace,
};

const DEBEZIUM: &str = "io.debezium:debezium-connector-postgres:3.8.0.Final:tar.gz:plugin";

/// Java, and Kafka's jars where `apache/kafka` has them.
pub(crate) fn workers(name: &str) -> anyhow::Result<PathBuf> {
    const MODULES: &str = "java.se,jdk.management,jdk.net,jdk.unsupported";
    let folder = workspace::target_folder("connect-image")?;
    let root = empty_root(&folder)?;
    system::add_java(&root, MODULES)?;
    symlink("/java/bin/java", root.join("bin/java"))?;
    copy_folder(Peer::fetch()?.jars(), &root.join("opt/kafka/libs"))?;
    pack(&folder, name)
}

/// Debezium for PostgreSQL in `/plugin`, and Kafka's file connectors in `/files`.
pub(crate) fn plugins(name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("plugins-image")?;
    let root = empty_root(&folder)?;
    add_busybox(&root)?;
    let [plugin, files] = ["plugin", "files"].map(|it| root.join(it));
    fs::create_dir(&plugin)?;
    fs::create_dir(&files)?;
    let jar = format!("org.apache.kafka:connect-file:{}", peer::version()?);
    peer::fetch_artifact(&jar, &files)?;
    peer::fetch_artifact(DEBEZIUM, &plugin)?;
    let archive = fs::read_dir(&plugin)?.next().context("no archive")??.path();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--file"]);
    workspace::run(tar.arg(&archive).current_dir(&plugin))?;
    fs::remove_file(archive)?;
    pack(&folder, name)
}

/// This machine's PostgreSQL. Its programs find their files by their own paths.
pub(crate) fn postgres(name: &str) -> anyhow::Result<PathBuf> {
    let folder = workspace::target_folder("postgres-image")?;
    let root = empty_root(&folder)?;
    add_busybox(&root)?;
    let place = |option| {
        let printed = workspace::output(Command::new("pg_config").arg(option))?;
        anyhow::Ok(PathBuf::from(printed.trim()))
    };
    for program in ["initdb", "postgres", "psql"] {
        let path = place("--bindir")?.join(program);
        system::add(&root, &path)?;
        system::add_libraries(&root, &path)?;
        symlink(path, root.join("bin").join(program))?;
    }
    for library in ["dict_snowball.so", "pgoutput.so", "plpgsql.so"] {
        system::add(&root, &place("--pkglibdir")?.join(library))?;
    }
    for shared in [place("--sharedir")?, "/usr/share/zoneinfo/Etc".into()] {
        copy_folder(&shared, &root.join(shared.strip_prefix("/")?))?;
    }
    symlink("Etc/UTC", root.join("usr/share/zoneinfo/UTC"))?;
    pack(&folder, name)
}

fn add_busybox(root: &Path) -> anyhow::Result<()> {
    let path = workspace::output(Command::new("which").arg("busybox"))?;
    add_program(root, Path::new(path.trim()))?;
    for applet in ["cp", "sh"] {
        symlink("busybox", root.join("bin").join(applet))?;
    }
    Ok(())
}

fn copy_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to)?;
    workspace::run(Command::new("cp").arg("-R").arg(from.join(".")).arg(to))
}
