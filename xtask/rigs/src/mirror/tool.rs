//! Runs `odradek mirror` for the one mirror of a cluster.

use std::{
    path::PathBuf,
    process::{Command, Stdio},
};

use anyhow::{Context, ensure};
use odradek_harness::cluster::Cluster;
use serde_json::Value;

use crate::workspace;

/// The program `odradek`, and the cluster that has the mirror.
#[derive(Debug)]
pub(crate) struct MirrorTool {
    program: PathBuf,
    servers: String,
}

impl MirrorTool {
    pub(crate) fn new(program: PathBuf, target: &Cluster) -> Self {
        let servers = target.bootstrap_servers();
        Self { program, servers }
    }

    /// Runs a verb with its options, which spaces separate. The tool's reasons to wait are shown.
    pub(crate) fn run(&self, words: &str) -> anyhow::Result<String> {
        let mut command = Command::new(&self.program);
        command.arg("mirror").args(words.split(' '));
        command.args(["--mirror", "kafka", "--bootstrap-server", &self.servers]);
        workspace::output(command.stderr(Stdio::inherit()))
    }

    /// Waits until each topic has been in sync.
    pub(crate) fn wait_until_in_sync(&self) -> anyhow::Result<()> {
        self.run("describe --wait --timeout 240").map(drop)
    }

    /// The status of each topic.
    pub(crate) fn topics(&self) -> anyhow::Result<Vec<Value>> {
        let status: Value = serde_json::from_str(&self.run("describe --json")?)?;
        let topics = status["mirrors"][0]["topics"].as_array().cloned();
        topics.with_context(|| format!("find the topics in {status}"))
    }

    /// Fails if the mirror reports a loss or a problem of a topic.
    pub(crate) fn check_topics(&self) -> anyhow::Result<()> {
        for topic in self.topics()? {
            let is_empty = |list: &str| topic[list].as_array().is_some_and(Vec::is_empty);
            ensure!(is_empty("losses") && is_empty("problems"), "{topic:#}");
        }
        Ok(())
    }
}
