//! Builds and controls `xtask/clients/franz-go/stress`, one process with all clients.
//!
//! Each client has its own connections. librdkafka would need five threads for each client.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context;
use odradek_harness::cluster::Cluster;
use serde::Deserialize;

use super::Arguments;
use crate::{credentials::Credentials, dialogue::Dialogue, workspace};

/// Work for the clients. One job runs at a time, beside the steady load.
#[derive(Debug, Clone, Copy)]
pub(super) enum Job {
    /// Creates the topics, and starts the steady load.
    Start,
    /// Creates the topic for a burst or for slow clients.
    Prepare {
        leader: i32,
    },
    /// All producers send a large record at once.
    Burst,
    SlowSenders,
    SlowReaders,
    /// Ends the slow clients, and verifies and deletes the prepared topic, if there is one.
    CleanUp,
    PrepareFlood,
    /// The producers together offer this rate from now on.
    Flood {
        bytes_per_second: u64,
    },
    /// Stops the producers, and reads all topics from their start.
    Finish,
}

/// The observations of the clients.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Status {
    /// Whether a job runs.
    pub(super) is_busy: bool,
    pub(super) acknowledged: u64,
    /// Records that were read back before the deletion of their topic, or at the end.
    pub(super) verified: u64,
    /// The oldest record of the steady load without an acknowledgement.
    pub(super) produce: Wait,
    /// The oldest acknowledged record of the steady load that its consumer lacks.
    pub(super) consume: Wait,
    /// The longest wait for an acknowledgement since the previous status, finished or not.
    pub(super) latency_seconds: f64,
    /// Lost topics, and lost, corrupt, duplicated or refused records.
    #[serde(default)]
    pub(super) violations: Vec<String>,
    pub(super) audit: Audit,
    pub(super) replaced_topics: u64,
    /// The acknowledged bytes of [`Job::Flood`].
    pub(super) flood_bytes: u64,
    /// The last error that a client has retried.
    pub(super) last_error: String,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Wait {
    pub(super) seconds: f64,
    pub(super) partition: String,
}

/// The latest check of the metadata of all brokers.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Audit {
    pub(super) age_seconds: f64,
    /// `None` if each broker reports a leader and a full ISR for each partition.
    pub(super) problem: Option<String>,
}

pub(super) fn build(folder: &Path) -> anyhow::Result<PathBuf> {
    let program = folder.join("clients");
    let mut command = Command::new("go");
    command.current_dir(workspace::root().join("xtask/clients/franz-go/stress"));
    command
        .args(["build", "-buildvcs=false", "-o"])
        .arg(&program);
    workspace::run(&mut command).context("build the clients, which needs Go")?;
    Ok(program)
}

pub(super) struct Clients(Dialogue);

impl Clients {
    pub(super) fn start(
        program: &Path,
        cluster: &Cluster,
        credentials: &Credentials,
        arguments: &Arguments,
    ) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        command.args([
            format!("-brokers={}", cluster.bootstrap_servers()),
            format!("-ca={}", credentials.path("ca.pem")),
            format!("-clients={}", arguments.clients),
            format!("-topics={}", arguments.topics),
            format!("-partitions={}", arguments.partitions),
        ]);
        Dialogue::start(&mut command).map(Self)
    }

    pub(super) fn status(&mut self) -> anyhow::Result<Status> {
        self.0.ask()
    }

    /// Does not wait for the end of the job.
    pub(super) fn begin(&mut self, job: Job) -> anyhow::Result<Status> {
        let line = match job {
            Job::Start => "start",
            Job::Prepare { leader } => &format!("prepare {leader}"),
            Job::Burst => "burst",
            Job::SlowSenders => "slow-senders",
            Job::SlowReaders => "slow-readers",
            Job::CleanUp => "clean-up",
            Job::PrepareFlood => "prepare-flood",
            Job::Flood { bytes_per_second } => &format!("flood {bytes_per_second}"),
            Job::Finish => "finish",
        };
        self.0.say(line)
    }
}
