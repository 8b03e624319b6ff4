//! One cluster with its remote segments, and each measurement on it.
//!
//! The cluster has a voter and a second broker, and both have every partition. The second broker
//! does not vote, so its return with an empty disk needs no tool.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, ensure};
use odradek_harness::{
    cluster::Cluster, port::first_free, process::Running, server::Program, wait,
};
use serde_json::Value;

use super::{MB, report::Size};
use crate::{
    bench::rows::number,
    layout::Layout,
    load::Load,
    s3::{Object, Server},
    tiering::{self, Digest, Evicted, Site},
    workspace,
};

const FIRST_PORT: u16 = 25192;
const PARTITIONS: i32 = 6;

/// The topic with the remote segments, the topic that stays on the disks, and the producer's topic.
const HISTORY: &str = "history";
const RECENT: &str = "recent";
const LIVE: &str = "live";

/// The size of the records that `odradek-load` writes.
const RECORD_BYTES: u64 = 1024;

/// A partition leaves the disks when it has had no write for a second.
const TIERED: &[&str] = &["remote.storage.enable=true", "local.retention.ms=1000"];

const SETTINGS: &[&str] = &[
    "log.retention.check.interval.ms=1000",
    "log.segment.delete.delay.ms=0",
];

const UNDER_REPLICATED: &str = "kafka_server_replicamanager_underreplicatedpartitions";
const SYNC_LIMIT: Duration = Duration::from_mins(20);

/// The things that all clusters share.
pub(super) struct Setup {
    pub(super) program: Program,
    pub(super) load: Load,
    pub(super) server: Server,
    pub(super) folder: PathBuf,
    pub(super) recent_bytes: u64,
}

/// The work that runs while the producer's latency is measured.
#[derive(Debug, Clone, Copy)]
pub(super) enum Background {
    None,
    ColdRead,
    /// It shows the share of the S3 server, which runs on the same processors.
    Download,
}

/// See the module's documentation.
pub(super) struct Subject<'a> {
    setup: &'a Setup,
    cluster: Cluster,
    history_bytes: u64,
    /// The name of the folder, and the prefix in the bucket.
    name: String,
    settings: Vec<String>,
    /// The objects of the remote segments.
    objects: Vec<Object>,
}

impl<'a> Subject<'a> {
    /// Starts a cluster, and writes its records. Without `is_tiered` it has no bucket.
    pub(super) fn fill(
        setup: &'a Setup,
        size: Size,
        history_bytes: u64,
        is_tiered: bool,
    ) -> anyhow::Result<Self> {
        let name = format!("{size:?}-{}", if is_tiered { "tiered" } else { "plain" });
        let name = name.to_lowercase();
        let Setup { load, server, .. } = setup;
        println!("writing {} MB to the cluster {name}", history_bytes / MB);
        let mut settings: Vec<_> = SETTINGS.iter().map(|&it| it.to_owned()).collect();
        if is_tiered {
            settings.extend(server.settings(&name, server.address()));
            settings.push("tier.upload.pause.intervals=0".to_owned());
        }
        let mut cluster = site(setup, &setup.folder.join(&name), 1, &settings)?.start()?;
        cluster.add()?;
        let write = |cluster: &Cluster, topic, bytes, configs| {
            load.create(cluster, topic, PARTITIONS, configs)?;
            let arguments = format!("own-produce --topic {topic} --bytes {bytes}");
            load.run::<Value>(cluster, &format!("{arguments} --batch-bytes 262144"))
        };
        let mut objects = Vec::new();
        if is_tiered {
            write(&cluster, HISTORY, history_bytes, TIERED)?;
            tiering::wait_for_eviction(&mut cluster, HISTORY, PARTITIONS, Evicted::All)?;
            objects = server.segments(&name)?;
            let has_all = history_bytes < objects.iter().map(|it| it.bytes).sum();
            ensure!(has_all, "the objects are smaller than the history");
            load.create(&cluster, LIVE, PARTITIONS, TIERED)?;
        } else {
            write(&cluster, HISTORY, history_bytes, &[])?;
            load.create(&cluster, LIVE, PARTITIONS, &[])?;
        }
        write(&cluster, RECENT, setup.recent_bytes, &[])?;
        if is_tiered {
            tiering::wait_for_backup(&mut cluster)?;
        }
        Ok(Self {
            setup,
            cluster,
            history_bytes,
            name,
            settings,
            objects,
        })
    }

    /// The seconds from the start of the second broker with an empty disk until it is in sync.
    pub(super) fn replace_broker(&mut self) -> anyhow::Result<f64> {
        let cluster = &mut self.cluster;
        let load = &self.setup.load.0;
        let partitions = Layout::heal(load, cluster)?.partitions.len();
        let wait_for_lagging = |cluster: &mut Cluster, count: usize| {
            let what = format!("{count} partitions lack a replica");
            wait::try_until(&what, SYNC_LIMIT, || {
                cluster.check_alive()?;
                Ok(cluster.metric(1, UNDER_REPLICATED) == Some(count as f64))
            })
        };
        cluster.terminate(2)?;
        wait_for_lagging(cluster, partitions)?;
        cluster.wipe(2)?;
        rustix::fs::sync();
        let begin = Instant::now();
        cluster.spawn(2)?;
        wait_for_lagging(cluster, 0)?;
        let seconds = begin.elapsed().as_secs_f64();
        let lagging = Layout::ask(load, cluster)?.lagging();
        ensure!(lagging == 0, "{lagging} partitions still lack a replica");
        Layout::heal(load, cluster)?;
        Ok(seconds)
    }

    /// The speed of a consumer of all remote segments, in MB/s.
    pub(super) fn read(&self) -> anyhow::Result<f64> {
        let report = self.setup.load.run(&self.cluster, &self.read_arguments())?;
        Ok(number(&report, "bytes")? / MB as f64 / number(&report, "seconds")?)
    }

    fn read_arguments(&self) -> String {
        format!(
            "own-consume --topic {HISTORY} --bytes {}",
            self.history_bytes
        )
    }

    /// The speed of a plain download of the remote segments, in MB/s.
    pub(super) fn download(&self) -> anyhow::Result<f64> {
        let begin = Instant::now();
        workspace::run(&mut self.setup.server.download(&self.objects))?;
        let bytes: u64 = self.objects.iter().map(|it| it.bytes).sum();
        Ok(bytes as f64 / MB as f64 / begin.elapsed().as_secs_f64())
    }

    /// The 99th percentile of a producer's latency, in milliseconds.
    pub(super) fn latency(&mut self, background: Background, seconds: u32) -> anyhow::Result<f64> {
        let Setup { load, server, .. } = self.setup;
        let other = match background {
            Background::None => None,
            Background::ColdRead => Some(load.command(&self.cluster, &self.read_arguments())),
            Background::Download => Some(server.download(&self.objects)),
        };
        let arguments = format!("latency --topic {LIVE} --warm-seconds 2 --seconds {seconds}");
        let report: Value = thread::scope(|scope| {
            let producer = scope.spawn(|| load.run(&self.cluster, &arguments));
            if let Some(mut other) = other {
                repeat(&mut other, || producer.is_finished())?;
            }
            producer.join().map_err(|_| anyhow!("a thread panicked"))?
        })?;
        // Each measurement begins without uploads that an earlier one has left.
        tiering::wait_for_eviction(&mut self.cluster, LIVE, PARTITIONS, Evicted::All)?;
        number(&report, "p99_ms")
    }

    /// The seconds until two brokers are ready that only read the backup.
    pub(super) fn rehearse(&mut self) -> anyhow::Result<f64> {
        tiering::wait_for_backup(&mut self.cluster)?;
        let folder = self.setup.folder.join("rehearsal");
        let cluster = site(self.setup, &folder, 2, &self.settings)?.rehearse(self.cluster.id())?;
        let seconds = cluster.start_duration().as_secs_f64();
        check_records(self.setup, &cluster)?;
        cluster.check_logs()?;
        cluster.delete_data()?;
        Ok(seconds)
    }

    /// Replaces the cluster by two restored brokers. Also returns the seconds until they are ready.
    pub(super) fn restore(self) -> anyhow::Result<(Self, f64)> {
        let id = tiering::destroy(self.cluster)?;
        let setup = self.setup;
        rustix::fs::sync();
        let folder = setup.folder.join(&self.name);
        let cluster = site(setup, &folder, 2, &self.settings)?.restore(&id)?;
        let seconds = cluster.start_duration().as_secs_f64();
        Ok((Self { cluster, ..self }, seconds))
    }

    /// See [`check_records`].
    pub(super) fn check_records(&self) -> anyhow::Result<()> {
        check_records(self.setup, &self.cluster)
    }

    /// The resident memory of the largest broker.
    pub(super) fn memory_mb(&self) -> anyhow::Result<f64> {
        let each = self.cluster.memory_mb()?.into_iter();
        each.reduce(f64::max).context("no broker runs")
    }

    /// Ends the cluster, and frees its disk space. Fails if a broker has logged an error.
    pub(super) fn delete(self) -> anyhow::Result<()> {
        self.cluster.check_logs()?;
        self.cluster.delete_data()
    }
}

/// Fails unless a restored cluster has the recent records, and serves its remote segments.
fn check_records(setup: &Setup, cluster: &Cluster) -> anyhow::Result<()> {
    let found = Digest::of(&setup.load, cluster, RECENT)?.records;
    let written = setup.recent_bytes.div_ceil(RECORD_BYTES);
    ensure!(found == written, "{found} of {written} records are back");
    let arguments = format!("own-consume --topic {HISTORY} --bytes {MB}");
    setup.load.run::<Value>(cluster, &arguments).map(drop)
}

fn site<'a>(
    setup: &'a Setup,
    folder: &'a Path,
    brokers: u8,
    settings: &'a [String],
) -> anyhow::Result<Site<'a>> {
    Ok(Site {
        program: &setup.program,
        folder,
        port: first_free(FIRST_PORT, 6)?,
        brokers,
        settings,
    })
}

/// Runs the command again and again, and kills it when `is_over` says so.
fn repeat(command: &mut Command, is_over: impl Fn() -> bool) -> anyhow::Result<()> {
    command.stdout(Stdio::null());
    while !is_over() {
        let mut running = Running::start("the reader", command)?;
        wait::try_until("the reader ends", SYNC_LIMIT, || {
            Ok(is_over() || running.has_succeeded()?)
        })?;
    }
    Ok(())
}
