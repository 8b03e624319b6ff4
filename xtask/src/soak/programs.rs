//! Builds and fetches the programs of a run. In its network namespace nothing can be downloaded.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use odradek_harness::server::Program;

use super::plan::Plan;
use crate::{load::Load, other_commit, peer::Peer, s3, tools::Tools, upgrade, workspace};

pub(super) struct Programs {
    pub(super) broker: Program,
    /// The broker with which the run begins, if it has an upgrade.
    pub(super) last_release: Option<Program>,
    pub(super) odradek: PathBuf,
    /// Apache Kafka's tools, or else ours.
    pub(super) tools: Tools,
    pub(super) load: Load,
    /// The flags that give the witness its clients in other languages.
    pub(super) client_flags: Vec<String>,
    pub(super) crowd: Option<PathBuf>,
    /// The S3 server.
    pub(super) weed: Option<PathBuf>,
}

impl Programs {
    pub(super) fn build(plan: &Plan, folder: &Path) -> anyhow::Result<Self> {
        let broker = if plan.is_release {
            workspace::build_release("odradek-broker")?
        } else {
            workspace::build_debug("odradek-broker")?
        };
        let mut client_flags = Vec::new();
        if plan.crowd.is_none() {
            if let Some(missing) = Peer::missing() {
                println!("skipped: Java's clients, because {missing}");
            } else {
                let class_path = Peer::fetch()?.compile("Witness")?;
                client_flags.push(format!("--java={}", class_path.display()));
            }
            if workspace::is_installed("go", "version") {
                client_flags.push(format!("--go={}", build_go("witness", folder)?.display()));
            } else {
                println!("skipped: the clients of franz-go, which need Go");
            }
        }
        let last_release = plan.has_upgrade.then(|| {
            let built = other_commit::debug_broker(&upgrade::last_release()?);
            built.context("build the last release, or use --no-upgrade")
        });
        Ok(Self {
            broker: Program::Odradek(broker),
            last_release: last_release.transpose()?.map(Program::Odradek),
            odradek: workspace::build_debug("odradek")?,
            tools: Tools::preferably_kafka()?,
            load: Load(workspace::build_debug("odradek-load")?),
            client_flags,
            crowd: plan.crowd.map(|_| build_go("stress", folder)).transpose()?,
            weed: plan.has_store().then(s3::weed).transpose()?,
        })
    }
}

fn build_go(name: &str, folder: &Path) -> anyhow::Result<PathBuf> {
    let program = folder.join(name);
    let mut command = Command::new("go");
    command.current_dir(workspace::root().join("xtask/clients/franz-go").join(name));
    command.args(["build", "-buildvcs=false", "-o"]);
    workspace::run(command.arg(&program)).context("build the clients, which needs Go")?;
    Ok(program)
}
