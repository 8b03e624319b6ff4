//! One broker under measurement, with a folder that is removed afterwards.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, ensure};
use odradek_harness::{
    log_errors::check_log,
    process::Running,
    server::{Program, Server},
};
use tempfile::TempDir;

use super::{requests::TOPIC, wire::Connection};
use crate::workspace;

const SETTINGS: [&str; 3] = [
    "group.initial.rebalance.delay.ms=0",
    // Most records of a run have timestamps of 1970.
    "log.retention.ms=-1",
    // Otherwise the flush of the build-up would count for whichever figure is measured then.
    "log.recovery.flush.interval.ms=3600000",
];
const LOG: &str = "broker.log";
const DATA: &str = "data";

#[derive(Debug)]
pub(super) struct Subject {
    /// This field is first, so that the process ends before its folder is removed.
    running: Running,
    broker: Server,
    folder: TempDir,
}

/// The processor time of each thread so far in ns, by the path of its `schedstat`.
#[derive(Debug)]
pub(super) struct ThreadTimes(BTreeMap<PathBuf, u64>);

impl Subject {
    /// Starts a new broker on `port` and the next port, and creates [`TOPIC`].
    pub(super) fn start(program: &Path, port: u16) -> anyhow::Result<Self> {
        Self::start_with(program, port, &[])
    }

    /// Like [`start`](Self::start), with more settings.
    pub(super) fn start_with(program: &Path, port: u16, more: &[&str]) -> anyhow::Result<Self> {
        let settings = [&SETTINGS[..], more].concat();
        let folder = TempDir::new_in(workspace::target_folder("growth")?)?;
        let data = folder.path().join(DATA);
        let broker = Server::standalone(
            &Program::Odradek(program.to_owned()),
            port,
            &data,
            &settings,
        )?;
        let running = broker.start(&folder.path().join(LOG))?;
        Connection::open(port)?.create_topic(TOPIC, 1, &[])?;
        Ok(Self {
            running,
            broker,
            folder,
        })
    }

    /// Stops the broker cleanly, which syncs its files, and starts it again.
    pub(super) fn restart(mut self) -> anyhow::Result<Self> {
        let status = self.running.terminate(Duration::from_mins(2))?;
        ensure!(status.success(), "the broker stopped with {status}");
        self.running = self.broker.start(&self.folder.path().join(LOG))?;
        Ok(self)
    }

    pub(super) fn connect(&self) -> anyhow::Result<Connection> {
        Connection::open(self.port())
    }

    pub(super) fn port(&self) -> u16 {
        self.broker.port()
    }

    pub(super) fn data(&self) -> PathBuf {
        self.folder.path().join(DATA)
    }

    /// Reads `schedstat`, because the ticks of `stat` are too coarse for a short round.
    pub(super) fn thread_times(&self) -> anyhow::Result<ThreadTimes> {
        let mut times = BTreeMap::new();
        for thread in fs::read_dir(format!("/proc/{}/task", self.running.pid()))? {
            let path = thread?.path().join("schedstat");
            // A thread may have ended since the listing.
            if let Ok(text) = fs::read_to_string(&path) {
                times.insert(path, text.split(' ').next().unwrap_or("").parse()?);
            }
        }
        ensure!(!times.is_empty(), "this kernel has no /proc/PID/schedstat");
        Ok(ThreadTimes(times))
    }

    /// A thread that has ended meanwhile does not count.
    pub(super) fn processor_us_since(&self, before: &ThreadTimes) -> anyhow::Result<f64> {
        let mut sum_ns = 0;
        for (thread, ns) in self.thread_times()?.0 {
            sum_ns += ns.saturating_sub(before.0.get(&thread).copied().unwrap_or(0));
        }
        Ok(sum_ns as f64 / 1e3)
    }

    /// Resident memory without the program's file.
    pub(super) fn memory_mb(&self) -> anyhow::Result<f64> {
        self.running.memory_mb("RssAnon")
    }

    /// Resident memory with the program's file.
    pub(super) fn resident_mb(&self) -> anyhow::Result<f64> {
        self.running.memory_mb("VmRSS")
    }

    /// The bytes that the process has read from the disk, not from the page cache.
    pub(super) fn disk_read_bytes(&self) -> anyhow::Result<u64> {
        let text = fs::read_to_string(format!("/proc/{}/io", self.running.pid()))?;
        let bytes = text.lines().find_map(|it| it.strip_prefix("read_bytes: "));
        Ok(bytes.context("find read_bytes")?.parse()?)
    }

    /// Fails if the broker has logged an ERROR.
    pub(super) fn check_log(&self) -> anyhow::Result<()> {
        check_log(&self.folder.path().join(LOG))
    }
}
