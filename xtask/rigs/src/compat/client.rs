//! A client program: its folder under `tests/compat`, its requirements, and its build.
//!
//! The folder is copied to `target/compat/build` and built there, so that downloads and build
//! output never land beside the sources.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use odradek_harness::process::wait_at_most;
use serde::Deserialize;

use crate::{peer::Peer, workspace};

/// The requirement of a client that needs Apache Kafka's tools. It means the fetched jars.
const KAFKA_TOOLS: &str = "kafka-tools";

/// The variable that gives a program its `group.protocol`.
pub(super) const GROUP_PROTOCOL: &str = "COMPAT_GROUP_PROTOCOL";

/// The time limit of each build step, so that a dead network does not block other clients.
const BUILD_LIMIT: Duration = Duration::from_mins(5);

/// `client.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    /// The client's display name.
    pub(super) name: String,
    /// The pinned version.
    pub(super) version: String,
    /// `SSL` if the client has TLS, and its SASL mechanisms.
    #[serde(default)]
    pub(super) security: Vec<String>,
    /// Whether the program has no cases, and so no column in the matrix.
    #[serde(default)]
    reads_only_tables: bool,
    /// Another folder of `tests/compat`, whose files are built with those of the client.
    shared: Option<String>,
    /// Programs that must be on the PATH, or `kafka-tools`.
    #[serde(default)]
    needs: Vec<String>,
    /// The command that downloads the build's dependencies, or checks that they are there. If it
    /// fails, the client is skipped: a machine without a network is no reason to fail.
    prepare: Option<Vec<String>>,
    /// The command that compiles the client, offline. If it fails, the run fails.
    build: Option<Vec<String>>,
    /// The command that runs one case. BOOTSTRAP PREFIX CASE are appended.
    run: Vec<String>,
}

/// A client, found but not built.
#[derive(Debug)]
pub(super) struct Client {
    /// The name of the client's folder, which selects it on the command line.
    pub(super) id: String,
    pub(super) manifest: Manifest,
}

/// A client that can run cases.
#[derive(Debug)]
pub(super) struct Program {
    folder: PathBuf,
    argv: Vec<String>,
    environment: BTreeMap<&'static str, PathBuf>,
}

/// The result of building a client.
pub(super) enum Build {
    Ready(Program),
    /// A requirement is missing on this machine.
    Skipped(String),
}

/// The clients of the matrix with these ids, sorted. All of them if `ids` is empty.
pub(super) fn find(ids: &[String]) -> anyhow::Result<Vec<Client>> {
    let mut clients = find_readers(ids)?;
    clients.retain(|it| !it.manifest.reads_only_tables);
    Ok(clients)
}

/// Like [`find`], with the programs that only read compacted topics.
pub(super) fn find_readers(ids: &[String]) -> anyhow::Result<Vec<Client>> {
    let folder = workspace::root().join("tests/compat");
    let mut clients = Vec::new();
    for entry in fs::read_dir(&folder)? {
        let path = entry?.path().join("client.toml");
        if path.is_file() {
            clients.push(read(&path).with_context(|| format!("read {}", path.display()))?);
        }
    }
    clients.sort_by(|a, b| a.id.cmp(&b.id));
    if let Some(unknown) = ids
        .iter()
        .find(|id| clients.iter().all(|client| client.id != **id))
    {
        bail!("{unknown} is not a folder of tests/compat with a client.toml");
    }
    clients.retain(|client| ids.is_empty() || ids.contains(&client.id));
    Ok(clients)
}

fn read(path: &Path) -> anyhow::Result<Client> {
    let manifest: Manifest = toml::from_str(&fs::read_to_string(path)?)?;
    ensure!(!manifest.run.is_empty(), "`run` is empty");
    let folder = path.parent().and_then(Path::file_name);
    let id = folder
        .context("name the folder")?
        .to_string_lossy()
        .into_owned();
    Ok(Client { id, manifest })
}

impl Client {
    /// Copies, prepares and builds the client.
    ///
    /// # Errors
    ///
    /// The client's sources do not build. A missing requirement gives [`Build::Skipped`] instead.
    pub(super) fn build(&self, logs: &Path) -> anyhow::Result<Build> {
        let mut environment = BTreeMap::new();
        for need in &self.manifest.needs {
            if need == KAFKA_TOOLS {
                match Peer::missing().map_or_else(Peer::fetch, |missing| bail!(missing)) {
                    Ok(peer) => environment.insert("KAFKA_JARS", peer.jars().to_owned()),
                    Err(error) => return Ok(Build::Skipped(format!("{error:#}"))),
                };
            } else if !is_on_path(need) {
                return Ok(Build::Skipped(format!("{need} is not installed")));
            }
        }
        let program = Program {
            folder: self.copy()?,
            argv: self.manifest.run.clone(),
            environment,
        };
        if let Some(argv) = &self.manifest.prepare {
            let log = logs.join(format!("{}.prepare.log", self.id));
            if let Err(reason) = program.finish(argv, &log)? {
                return Ok(Build::Skipped(format!("cannot be prepared: {reason}")));
            }
        }
        if let Some(argv) = &self.manifest.build {
            let log = logs.join(format!("{}.build.log", self.id));
            if let Err(reason) = program.finish(argv, &log)? {
                bail!(
                    "{} does not build: {reason} (see {})",
                    self.id,
                    log.display()
                );
            }
        }
        Ok(Build::Ready(program))
    }

    /// Copies changed sources to the build folder, and keeps the earlier build output.
    fn copy(&self) -> anyhow::Result<PathBuf> {
        let folders = self.manifest.shared.iter().chain([&self.id]);
        let prefixes: Vec<_> = folders.map(|it| format!("tests/compat/{it}/")).collect();
        let build = workspace::target_folder(&format!("compat/build/{}", self.id))?;
        for file in workspace::files()? {
            let Some(name) = prefixes.iter().find_map(|it| file.strip_prefix(it)) else {
                continue;
            };
            let target = build.join(name);
            let source = fs::read(workspace::root().join(&file))?;
            // An unchanged file keeps its modification time, so it causes no rebuild.
            if fs::read(&target).is_ok_and(|there| there == source) {
                continue;
            }
            fs::create_dir_all(target.parent().context("name the folder")?)?;
            fs::copy(workspace::root().join(&file), &target)
                .with_context(|| format!("copy {file}"))?;
        }
        Ok(build)
    }
}

impl Program {
    /// The command of one case, without its arguments.
    pub(super) fn command(&self) -> Command {
        self.start(&self.argv)
    }

    /// Builds a command. `{workspace}` in a word stands for the folder of the root manifest, and
    /// `{target}` for the build directory.
    fn start(&self, argv: &[String]) -> Command {
        let root = workspace::root().display().to_string();
        let target = workspace::target().display().to_string();
        let words = argv.iter().map(|word| word.replace("{workspace}", &root));
        let mut words = words.map(|word| word.replace("{target}", &target));
        let program = words.next().unwrap_or_default();
        // Look for the program in the client's folder, and otherwise on the PATH.
        let local = self.folder.join(&program);
        let mut command = if program.contains('/') && local.is_file() {
            Command::new(local)
        } else {
            Command::new(program)
        };
        command
            .args(words)
            .current_dir(&self.folder)
            .envs(&self.environment)
            .stdin(Stdio::null());
        command
    }

    /// Runs a build step to its end. The inner `Err` holds the last line of its output.
    fn finish(&self, argv: &[String], log: &Path) -> anyhow::Result<Result<(), String>> {
        let output = fs::File::create(log)?;
        let mut command = self.start(argv);
        command
            .stdout(output.try_clone()?)
            .stderr(output)
            .process_group(0);
        let child = match command.spawn() {
            Ok(child) => child,
            Err(error) => return Ok(Err(format!("{}: {error}", argv.join(" ")))),
        };
        Ok(match wait_at_most(child, BUILD_LIMIT)? {
            Some(status) if status.success() => Ok(()),
            Some(status) => {
                let said = last_line(&fs::read_to_string(log).unwrap_or_default());
                Err(said.unwrap_or_else(|| status.to_string()))
            }
            None => Err(format!("timed out after {} s", BUILD_LIMIT.as_secs())),
        })
    }
}

/// The last line that is not blank.
pub(super) fn last_line(text: &str) -> Option<String> {
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty())?;
    Some(line.chars().take(300).collect())
}

fn is_on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_client_of_the_repository_has_a_manifest_that_is_understood() {
        let clients = find(&[]).expect("the manifests are read");
        assert!(clients.iter().any(|client| client.id == "kcat"));
        assert!(find(&["no-such-client".to_owned()]).is_err());
    }

    #[test]
    fn the_last_line_is_the_last_that_says_something() {
        assert_eq!(last_line("a\n  b \n\n \n").as_deref(), Some("b"));
        assert_eq!(last_line(" \n"), None);
    }

    #[test]
    fn programs_are_looked_for_where_a_shell_would() {
        assert!(is_on_path("sh"));
        assert!(!is_on_path("no-such-program-anywhere"));
    }
}
