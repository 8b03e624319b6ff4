//! Runs the commands of `odradek-load` on a cluster.

use std::{path::PathBuf, process::Command};

use anyhow::Context;
use odradek_harness::cluster::Cluster;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::workspace;

/// The path of the program.
#[derive(Debug, Clone)]
pub(crate) struct Load(pub(crate) PathBuf);

impl Load {
    /// Runs a command to its end, and returns its report. Spaces separate the `arguments`.
    pub(crate) fn run<T: DeserializeOwned>(
        &self,
        cluster: &Cluster,
        arguments: &str,
    ) -> anyhow::Result<T> {
        let report = workspace::output(&mut self.command(cluster, arguments))?;
        serde_json::from_str(&report).with_context(|| format!("understand \"{report}\""))
    }

    /// The command, for a caller that starts it.
    pub(crate) fn command(&self, cluster: &Cluster, arguments: &str) -> Command {
        let mut command = Command::new(&self.0);
        command.args(["--broker", &cluster.bootstrap_servers()]);
        command.args(arguments.split_whitespace());
        command
    }

    /// Creates a topic with a replica on each broker.
    pub(crate) fn create(
        &self,
        cluster: &Cluster,
        topic: &str,
        partitions: i32,
        configs: &[&str],
    ) -> anyhow::Result<()> {
        let replicas = cluster.ids().len();
        let first =
            format!("topics --name {topic} --partitions {partitions} --replicas {replicas}");
        let arguments = [&[first.as_str()], configs].concat().join(" --config ");
        self.run::<Value>(cluster, &arguments).map(drop)
    }
}
