//! All waits of a run. Each wait checks the brokers and the clients, and has a deadline.

use std::{
    collections::BTreeMap,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::ensure;
use odradek_harness::cluster::Cluster;

use super::{
    BROKERS,
    clients::{Clients, Job, Status},
    verdict::{self, Sample},
};
use crate::memory_limit::MemoryLimit;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PRINT_INTERVAL: Duration = Duration::from_secs(20);

/// The deadline of a job or a recovery, during which the steady load may well make progress.
const WAIT_LIMIT: Duration = Duration::from_mins(5);

const MIB_PER_MB: f64 = 1e6 / 1_048_576.0;

pub(super) struct Monitor<'a> {
    clients: Clients,
    pub(super) cluster: Cluster,
    limit: &'a MemoryLimit,
    /// How long a record of the steady load may wait at present.
    pub(super) stall_seconds: f64,
    /// The longest wait of such a record since this field was reset.
    pub(super) longest_wait_seconds: f64,
    pub(super) status: Status,
    /// The RSS in MiB, by broker.
    memory: BTreeMap<i32, Vec<Sample>>,
    peak_mib: f64,
    begin: Instant,
    printed: Instant,
}

impl<'a> Monitor<'a> {
    pub(super) fn new(
        cluster: Cluster,
        clients: Clients,
        limit: &'a MemoryLimit,
        stall_seconds: u16,
    ) -> Self {
        Self {
            clients,
            cluster,
            limit,
            stall_seconds: stall_seconds.into(),
            longest_wait_seconds: 0.0,
            status: Status::default(),
            memory: BTreeMap::new(),
            peak_mib: 0.0,
            begin: Instant::now(),
            printed: Instant::now(),
        }
    }

    /// Starts the steady load. The first records wait for consumers that do not exist yet.
    pub(super) fn warm_up(&mut self) -> anyhow::Result<()> {
        let usual = std::mem::replace(&mut self.stall_seconds, f64::INFINITY);
        self.complete(Job::Start)?;
        self.await_recovery()?;
        self.stall_seconds = usual;
        self.print_progress();
        Ok(())
    }

    /// Waits for a moment, and makes all checks but that of the logs.
    pub(super) fn poll(&mut self) -> anyhow::Result<()> {
        sleep(POLL_INTERVAL);
        // An OOM kill explains a death, so it is read later and reported first.
        let alive = self.cluster.check_alive();
        self.limit.check_oom_kills()?;
        alive?;
        for id in BROKERS {
            // A dying process has no figures. The next poll reports its end.
            if let Some((value, peak)) = self.mib(id, "VmRSS").zip(self.mib(id, "VmHWM")) {
                let seconds = self.begin.elapsed().as_secs_f64();
                self.memory
                    .entry(id)
                    .or_default()
                    .push(Sample { seconds, value });
                self.peak_mib = self.peak_mib.max(peak);
                self.limit.check_peak(id, peak)?;
            }
        }
        self.status = self.clients.status()?;
        let wait = self.status.latency_seconds.max(self.status.consume.seconds);
        self.longest_wait_seconds = self.longest_wait_seconds.max(wait);
        if PRINT_INTERVAL <= self.printed.elapsed() {
            self.print_progress();
        }
        verdict::check_clients(&self.status, self.stall_seconds)
    }

    pub(super) fn watch(&mut self, duration: Duration) -> anyhow::Result<()> {
        let begin = Instant::now();
        while begin.elapsed() < duration {
            self.poll()?;
        }
        Ok(())
    }

    /// `is_met` also gets the seconds since the wait began. `what` is the condition as a sentence.
    pub(super) fn until(
        &mut self,
        what: &str,
        mut is_met: impl FnMut(&Self, f64) -> bool,
    ) -> anyhow::Result<()> {
        let begin = Instant::now();
        loop {
            // Read before the poll, so that a late status cannot look new.
            let waited = begin.elapsed() + POLL_INTERVAL;
            self.poll()?;
            if is_met(self, waited.as_secs_f64()) {
                return Ok(());
            }
            ensure!(
                waited < WAIT_LIMIT,
                "stall: waited {WAIT_LIMIT:?} until {what}"
            );
        }
    }

    pub(super) fn begin(&mut self, job: Job) -> anyhow::Result<()> {
        self.status = self.clients.begin(job)?;
        Ok(())
    }

    pub(super) fn await_end(&mut self, job: Job) -> anyhow::Result<()> {
        let what = format!("the clients finish the job {job:?}");
        self.until(&what, |it, _| !it.status.is_busy)
    }

    pub(super) fn complete(&mut self, job: Job) -> anyhow::Result<()> {
        self.begin(job)?;
        self.await_end(job)
    }

    /// Waits until all records that the steady load has sent so far are acknowledged and consumed.
    pub(super) fn await_progress(&mut self) -> anyhow::Result<()> {
        self.until("all records are acknowledged", |it, waited| {
            it.status.produce.seconds < waited
        })?;
        self.until("all records are consumed", |it, waited| {
            it.status.consume.seconds < waited
        })
    }

    /// Waits until replication, the steady load and the replacement of topics all work.
    pub(super) fn await_recovery(&mut self) -> anyhow::Result<()> {
        let replaced = self.status.replaced_topics;
        self.until("every partition has a full ISR", |it, waited| {
            it.status.audit.age_seconds < waited && it.status.audit.problem.is_none()
        })?;
        self.await_progress()?;
        self.until("a topic is verified, deleted and replaced", |it, _| {
            replaced < it.status.replaced_topics
        })?;
        self.cluster.check_logs()
    }

    pub(super) fn memory_of(&self, id: i32) -> &[Sample] {
        self.memory.get(&id).map_or(&[], Vec::as_slice)
    }

    fn mib(&self, id: i32, field: &str) -> Option<f64> {
        Some(self.cluster.process(id)?.memory_mb(field).ok()? * MIB_PER_MB)
    }

    pub(super) fn print(&self, line: &str) {
        let seconds = self.begin.elapsed().as_secs();
        println!("{:3}:{:02}  {line}", seconds / 60, seconds % 60);
    }

    pub(super) fn print_progress(&mut self) {
        self.printed = Instant::now();
        let memory = BROKERS.map(|id| match self.mib(id, "VmRSS") {
            Some(mib) => format!("{mib:3.0}"),
            None => "  -".to_owned(),
        });
        self.print(&format!(
            "RSS {} MiB, peak {:.0}; {} records acknowledged",
            memory.join(" "),
            self.peak_mib,
            self.status.acknowledged
        ));
    }

    /// Prints the facts that may explain a failure.
    pub(super) fn print_diagnosis(&mut self) {
        self.print_progress();
        if let Some(problem) = &self.status.audit.problem {
            println!("metadata: {problem}");
        }
        if !self.status.last_error.is_empty() {
            println!("the last error of a client: {}", self.status.last_error);
        }
        if let Err(errors) = self.cluster.check_logs() {
            for line in errors.to_string().lines().take(4) {
                println!("{line}");
            }
        }
    }
}
