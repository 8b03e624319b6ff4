//! Builds and fetches the programs of a run. In its network namespace nothing can be downloaded.

use std::path::PathBuf;

use anyhow::Context;
use odradek_harness::server::Program;

use super::plan::{Feature, Plan};
use crate::{
    compat::Readers, load::Load, other_commit, peer::Peer, s3, tools::Tools, upgrade, workspace,
};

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
    /// The clients that read the compacted topic at the end.
    pub(super) readers: Option<Readers>,
    /// The S3 server.
    pub(super) weed: Option<PathBuf>,
}

impl Programs {
    pub(super) fn build(plan: &Plan) -> anyhow::Result<Self> {
        let build = if plan.is_release {
            workspace::build_release
        } else {
            workspace::build_debug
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
                let program = workspace::build_go("franz-go/witness")?;
                client_flags.push(format!("--go={}", program.display()));
            } else {
                println!("skipped: the clients of franz-go, which need Go");
            }
        }
        let last_release = plan.has_upgrade.then(|| {
            let built = other_commit::debug_broker(&upgrade::last_release()?);
            built.context("build the last release, or use --no-upgrade")
        });
        let crowd = plan.crowd.map(|_| workspace::build_go("franz-go/stress"));
        Ok(Self {
            broker: Program::Odradek(build("odradek-broker")?),
            last_release: last_release.transpose()?.map(Program::Odradek),
            odradek: workspace::build_debug("odradek")?,
            tools: Tools::preferably_kafka()?,
            load: Load(build("odradek-load")?),
            client_flags,
            crowd: crowd.transpose()?,
            readers: plan
                .features
                .contains(&Feature::Compaction)
                .then(|| Readers::build(&[]))
                .transpose()?,
            weed: plan.has_store().then(s3::weed).transpose()?,
        })
    }
}
