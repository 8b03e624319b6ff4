//! The load of `stress`: `xtask/clients/franz-go/stress`, one process with many clients.
//!
//! Each client has its own connections. librdkafka would need five threads for each client.

use std::{path::Path, process::Command, time::Instant};

use anyhow::{Context, ensure};
use odradek_harness::cluster::Cluster;
use serde::Deserialize;

use super::{plan::CrowdSize, rules::Ages};
use crate::{credentials::Credentials, dialogue::Dialogue};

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

pub(super) struct Crowd {
    dialogue: Dialogue,
    pub(super) status: Status,
    /// When the clients were asked for that status.
    asked: Instant,
    /// How long a record of the steady load may wait at present.
    pub(super) stall_seconds: f64,
}

pub(super) fn of(crowd: &mut Option<Crowd>) -> anyhow::Result<&mut Crowd> {
    crowd.as_mut().context("only `stress` has these clients")
}

impl Crowd {
    pub(super) fn start(
        program: &Path,
        cluster: &Cluster,
        credentials: &Credentials,
        size: CrowdSize,
    ) -> anyhow::Result<Self> {
        let topics = size.topics;
        let has_enough = topics <= size.partitions;
        ensure!(
            has_enough,
            "{topics} topics need at least {topics} partitions"
        );
        let mut command = Command::new(program);
        command.args([
            format!("-brokers={}", cluster.tls_servers()),
            format!("-ca={}", credentials.path("ca.pem")),
            format!("-clients={}", size.clients),
            format!("-topics={topics}"),
            format!("-partitions={}", size.partitions),
        ]);
        Ok(Self {
            dialogue: Dialogue::start(&mut command)?,
            status: Status::default(),
            asked: Instant::now(),
            stall_seconds: size.stall_seconds.into(),
        })
    }

    /// Fails on a loss or a stall. One partition is enough, however well the others do.
    pub(super) fn poll(&mut self, ages: Ages) -> anyhow::Result<()> {
        self.asked = Instant::now();
        self.status = self.dialogue.ask()?;
        let status = &self.status;
        ensure!(status.violations.is_empty(), status.violations.join("\n"));
        for (wait, what) in [
            (&status.produce, "acknowledged"),
            (&status.consume, "consumed"),
        ] {
            let Wait { seconds, partition } = wait;
            ensure!(
                seconds.min(ages.outage) <= self.stall_seconds,
                "stall: a record of {partition} has not been {what} for {seconds:.0} s"
            );
        }
        Ok(())
    }

    /// Whether all records that the steady load had sent by then are acknowledged and consumed.
    pub(super) fn has_moved_since(&self, then: Instant) -> bool {
        let oldest = self.status.produce.seconds.max(self.status.consume.seconds);
        oldest < self.asked.saturating_duration_since(then).as_secs_f64()
    }

    /// Whether each broker has since then reported a leader and a full ISR for each partition.
    pub(super) fn is_whole_since(&self, then: Instant) -> bool {
        let waited = self.asked.saturating_duration_since(then).as_secs_f64();
        self.status.audit.age_seconds < waited && self.status.audit.problem.is_none()
    }

    /// The check after [`Job::Finish`].
    pub(super) fn check_verified(&self) -> anyhow::Result<()> {
        let Status {
            acknowledged,
            verified,
            replaced_topics,
            last_error,
            ..
        } = &self.status;
        println!(
            "the crowd has read {verified} of {acknowledged} records back, and replaced \
             {replaced_topics} topics"
        );
        ensure!(
            acknowledged == verified,
            "records are missing, after {last_error:?}"
        );
        Ok(())
    }

    /// Does not wait for the end of the job.
    pub(super) fn begin(&mut self, job: Job) -> anyhow::Result<()> {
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
        self.status = self.dialogue.say(line)?;
        Ok(())
    }
}
