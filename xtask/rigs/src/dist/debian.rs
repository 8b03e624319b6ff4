//! The Debian package. `packaging/` has its control files and its systemd unit.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use anyhow::{Context, ensure};

use super::{Programs, VERSION, copy};
use crate::{packing, workspace};

/// For each shell: its folder for completions, and the name of a file there, with `*` in the place
/// of the command.
const COMPLETIONS: [(&str, &str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions", "*"),
    ("fish", "usr/share/fish/vendor_completions.d", "*.fish"),
    ("zsh", "usr/share/zsh/vendor-completions", "_*"),
];

/// Writes the package into `out`.
pub(super) fn build(programs: &Programs, out: &Path, hasty: bool) -> anyhow::Result<()> {
    let stage = tempfile::tempdir()?;
    let root = stage.path().join("package");
    add_programs(programs, &root.join("usr/bin"))?;
    add_completions(&root)?;
    add_configuration(&root.join("etc/odradek"))?;
    copy(
        &["packaging/odradek.service"],
        &root.join("usr/lib/systemd/system"),
    )?;
    let documents = root.join("usr/share/doc/odradek");
    copy(&["README.md", "docs", "config", "LICENSE"], &documents)?;
    copy(&["CHANGELOG.md"], &documents)?;
    fs::rename(documents.join("LICENSE"), documents.join("copyright"))?;
    let control = workspace::read("packaging/debian/control")?
        .replace("@VERSION@", &VERSION.replace('-', "~"))
        .replace("@ARCHITECTURE@", packing::architecture())
        .replace("@SIZE@", &size_kib(&root)?)
        .replace("@LIBRARIES@", &libraries(programs, stage.path())?);
    copy(&["packaging/debian/."], &root.join("DEBIAN"))?;
    fs::write(root.join("DEBIAN/control"), control)?;
    packing::set_modes(&root)?;
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.env("SOURCE_DATE_EPOCH", commit_time());
    dpkg.args([
        "--root-owner-group",
        "-Zxz",
        if hasty { "-z0" } else { "-z6" },
    ]);
    workspace::output(dpkg.arg("--build").arg(&root).arg(out)).map(drop)
}

fn add_programs(programs: &Programs, folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder)?;
    for (name, program) in programs {
        packing::strip(program, &folder.join(name))?;
    }
    for name in packing::tool_names()? {
        symlink("odradek", folder.join(name))?;
    }
    Ok(())
}

/// One script completes all tools. A shell looks for it under the name of the command.
fn add_completions(root: &Path) -> anyhow::Result<()> {
    for (shell, folder, pattern) in COMPLETIONS {
        let mut odradek = Command::new(root.join("usr/bin/odradek"));
        let mut script = workspace::output(odradek.args(["completions", shell]))?;
        let folder = root.join(folder);
        let file = pattern.replace('*', "odradek");
        fs::create_dir_all(&folder)?;
        let tools = packing::tool_names()?;
        if shell == "zsh" {
            // zsh reads the commands of a file from its first line.
            script = format!("#compdef odradek {}\n{script}", tools.join(" "));
        } else {
            for tool in tools {
                symlink(&file, folder.join(pattern.replace('*', &tool)))?;
            }
        }
        fs::write(folder.join(file), script)?;
    }
    Ok(())
}

/// The example configuration, with the log directory of the service.
fn add_configuration(folder: &Path) -> anyhow::Result<()> {
    const KEY: &str = "log.dirs=/var/lib/odradek\n";
    let example = workspace::read("config/server.properties")?;
    let configuration = example.replace(&format!("\n#{KEY}"), &format!("\n{KEY}"));
    ensure!(
        configuration != example,
        "config/server.properties must show #{KEY}"
    );
    fs::create_dir_all(folder)?;
    Ok(fs::write(folder.join("server.properties"), configuration)?)
}

/// The packages of the shared libraries that the programs need, with their lowest versions.
fn libraries(programs: &Programs, scratch: &Path) -> anyhow::Result<String> {
    // The tool insists on the control file of a source package.
    fs::create_dir(scratch.join("debian"))?;
    fs::write(scratch.join("debian/control"), "Source: odradek\n")?;
    let mut tool = Command::new("dpkg-shlibdeps");
    tool.current_dir(scratch).arg("-O");
    // A compiler's own libraries belong to no package.
    tool.arg(format!("-l/usr/lib/{}-linux-gnu", std::env::consts::ARCH));
    let printed = workspace::output(tool.args(programs.iter().map(|(_, path)| path)))?;
    let list = printed.trim().strip_prefix("shlibs:Depends=");
    Ok(list.context("read what dpkg-shlibdeps printed")?.to_owned())
}

fn size_kib(folder: &Path) -> anyhow::Result<String> {
    let printed = workspace::output(
        Command::new("du")
            .args(["-sk", "--apparent-size"])
            .arg(folder),
    )?;
    let size = printed.split_whitespace().next();
    Ok(size.context("read what du printed")?.to_owned())
}

/// The time of all files in the package, in seconds since 1970. Zero without git.
fn commit_time() -> String {
    let mut git = Command::new("git");
    git.current_dir(workspace::root());
    let printed = workspace::output(git.args(["log", "-1", "--format=%ct"]));
    printed.map_or_else(|_| "0".to_owned(), |time| time.trim().to_owned())
}
