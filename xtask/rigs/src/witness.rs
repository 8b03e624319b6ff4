//! The clients of `odradek-load witness`, which check every answer while their cluster is
//! disturbed.

use std::{
    collections::BTreeMap,
    fs::File,
    path::Path,
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::cluster::Cluster;
use serde::Deserialize;

use crate::dialogue::Dialogue;

/// The topic that every run has.
pub(crate) const TOPIC: &str = "plain";

/// The partitions of that topic.
pub(crate) const PARTITIONS: i32 = 3;

/// The file with the output of the client libraries.
pub(crate) const LOG: &str = "clients.log";

/// The name of a scan in the waits.
const SCAN: &str = "the scan";

/// How long the clients may take for their last records.
const FINISH_LIMIT: Duration = Duration::from_mins(5);

pub(crate) struct Witness(Dialogue);

#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Status {
    /// Wrong answers, and records that have failed.
    violations: Vec<String>,
    pub(crate) waits: Vec<Wait>,
    /// The longest call of a light client that has ended since the previous status.
    pub(crate) latency_seconds: f64,
    /// The calls of each client, and other events.
    pub(crate) counts: BTreeMap<String, u64>,
    /// The partition and the offset of each unsynced record that the last scan has missed.
    pub(crate) lost: Vec<(i32, i64)>,
}

/// A call without an answer, or a confirmed record that a consumer has not got.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Wait {
    pub(crate) client: String,
    /// Whether it needs only the leaders of its partitions, and sends little.
    pub(crate) is_light: bool,
    pub(crate) seconds: f64,
}

impl Status {
    pub(crate) fn is_scanning(&self) -> bool {
        self.waits.iter().any(|it| it.client == SCAN)
    }
}

impl Witness {
    /// Creates the topics, and starts the clients. `load` is the program `odradek-load`.
    pub(crate) fn start(
        load: &Path,
        cluster: &Cluster,
        folder: &Path,
        flags: &[String],
    ) -> anyhow::Result<Self> {
        let mut command = Command::new(load);
        command.args(["--broker", &cluster.bootstrap_servers(), "witness"]);
        command.args(flags).stderr(File::create(folder.join(LOG))?);
        let mut witness = Self(Dialogue::start(&mut command)?);
        witness.check().context("start the clients")?;
        Ok(witness)
    }

    /// Sends a command or an empty line, and fails if the clients have seen a violation.
    pub(crate) fn say(&mut self, command: &str) -> anyhow::Result<Status> {
        let status: Status = self.0.say(command)?;
        ensure!(status.violations.is_empty(), status.violations.join("\n"));
        Ok(status)
    }

    pub(crate) fn check(&mut self) -> anyhow::Result<()> {
        self.say("").map(drop)
    }

    /// Stops the producers, and waits until every consumer and a last scan have all records.
    pub(crate) fn finish(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + FINISH_LIMIT;
        let mut status = self.say("finish")?;
        while let Some(wait) = status.waits.first() {
            ensure!(Instant::now() < deadline, "{} does not end", wait.client);
            sleep(Duration::from_millis(200));
            status = self.say("")?;
        }
        println!("the clients have counted {:?}", status.counts);
        let missing = status.counts.iter().find(|(_, count)| **count == 0);
        ensure!(missing.is_none(), "the run proves too little: {missing:?}");
        Ok(())
    }
}
