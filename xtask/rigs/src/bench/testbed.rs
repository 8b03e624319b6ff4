//! Three running brokers, their segments on disk, and the franz-go client that puts load on them.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, anyhow};
use odradek_harness::{
    cluster::{Cluster, Launch},
    server::Program,
};
use rustix::fs::{Advice, fadvise};
use serde_json::Value;

use super::{
    Bench,
    report::BASELINE,
    rows::Row,
    usage::{Meter, Reading},
};
use crate::{
    credentials::Credentials,
    dialogue::Dialogue,
    memory_limit::{BROKERS, MemoryLimit},
};

const PORTS: u16 = 9;
const FOLDER: &str = "clusters";
const LARGE_SEGMENT_BYTES: u64 = 16 << 20;

/// How a cluster differs from the defaults.
#[derive(Default)]
pub(super) struct Setup<'a> {
    /// A part of the folder's name.
    pub(super) name: &'static str,
    /// For TLS with clients, between brokers and between controllers.
    pub(super) credentials: Option<&'a Credentials>,
    pub(super) limit: Option<&'a MemoryLimit>,
    /// The words before each broker's command, after those of `limit`.
    pub(super) wrapper: Vec<String>,
    /// The folder for the cluster's own folder, if it must be on another disk.
    pub(super) disk: Option<&'a Path>,
    /// The same for single brokers.
    pub(super) own_disks: Vec<(i32, &'a Path)>,
    pub(super) settings: Vec<String>,
}

/// Dropping it kills the brokers and deletes their large segments. Thousands of small files can
/// take minutes on a disk with `discard`, so [`delete_data`] follows after all measurements.
pub(super) struct Testbed {
    pub(super) cluster: Cluster,
    client: PathBuf,
    authority: Option<String>,
    /// The file for the error output of the client.
    errors: PathBuf,
}

impl Testbed {
    /// Clusters that run at the same time need different values of `place`.
    pub(super) fn start(
        bench: &Bench,
        client: &Path,
        subject: &str,
        program: &Program,
        place: u16,
        setup: &Setup<'_>,
    ) -> anyhow::Result<Self> {
        let wrappers = BROKERS.map(|id| {
            let of_limit = setup.limit.map_or_default(|it| it.wrapper(id));
            (id, [of_limit, setup.wrapper.clone()].concat())
        });
        let own_disks = setup.own_disks.iter();
        let launch = Launch {
            has_tls: setup.credentials.is_some(),
            wrappers: wrappers.into_iter().filter(|it| !it.1.is_empty()).collect(),
            folders: own_disks.map(|(id, it)| (*id, it.join(subject))).collect(),
            ..Launch::default()
        };
        let tls = setup.credentials.map(|it| it.settings("broker"));
        let own = (bench.baseline_setting.iter()).filter(|_| subject == BASELINE);
        let settings = tls.iter().flatten().chain(&setup.settings).chain(own);
        let settings: Vec<_> = settings.map(String::as_str).collect();
        let folder = match setup.disk {
            Some(disk) => disk.join(subject),
            None => bench.empty_folder(&format!("{FOLDER}/{}-{subject}", setup.name))?,
        };
        let port = bench.port + place * PORTS;
        rustix::fs::sync();
        Ok(Self {
            cluster: Cluster::start_with(launch, program, &folder, port, 3, &settings)?,
            client: client.to_owned(),
            authority: setup.credentials.map(|it| it.path("ca.pem")),
            errors: folder.join("client.log"),
        })
    }

    /// Runs a load. Its error is replaced with the cause: a dead broker, or the client's message.
    pub(super) fn run<T>(
        &mut self,
        load: impl FnOnce(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        self.cluster.check_alive()?;
        File::create(&self.errors)?;
        let result = load(self);
        self.cluster.check_alive()?;
        let errors = fs::read_to_string(&self.errors)?;
        let reason = errors.lines().next();
        result.map_err(|error| reason.map_or(error, |reason| anyhow!("{reason}")))
    }

    pub(super) fn create_topic(&mut self, row: Row) -> anyhow::Result<()> {
        // On a small machine, Kafka needs long for 1 800 replicas.
        self.run(|it| it.complete(it.command("create", row, 0.0).arg("-patience=3m")))
    }

    /// A job on the row's topic. A later flag overrides an earlier one.
    pub(super) fn command(&self, job: &str, row: Row, seconds: f64) -> Command {
        let mut command = Command::new(&self.client);
        command.args(["-job", job, "-brokers"]);
        command.arg(self.cluster.bootstrap_servers());
        command.args([format!("-topic={row:?}"), format!("-for={seconds:.3}s")]);
        command.args(self.authority.iter().map(|file| format!("-ca={file}")));
        command.args::<&[&str], _>(match row {
            Row::SmallBatches => &["-batch-bytes=16384"],
            Row::Lz4 => &["-lz4"],
            Row::WideBatches => &[
                "-topic=Wide",
                "-partitions=600",
                "-spread",
                "-batch-bytes=16384",
            ],
            Row::WideBystander => &["-partitions=600"],
            Row::CloudVolumes => &["-partitions=300", "-spread"],
            Row::WideRecords | Row::Synced => {
                &["-topic=Wide", "-partitions=600", "-spread", "-rate=3000"]
            }
            Row::ColdReader | Row::PacedReader => &["-topic=SingleRecords"],
            Row::ControllerKill => &["-controller"],
            Row::Freeze => &["-controller", "-timeout=500ms"],
            _ => &[],
        });
        command
    }

    /// Runs all steps of a job.
    pub(super) fn complete(&self, command: &mut Command) -> anyhow::Result<()> {
        let status = command.stderr(self.error_output()?).output()?.status;
        anyhow::ensure!(status.success(), "the load ended with {status}");
        Ok(())
    }

    /// Starts a job and runs its first step, in which most jobs only connect.
    pub(super) fn begin(&self, command: &mut Command) -> anyhow::Result<(Dialogue, Value)> {
        let mut load = self.talk_to(command)?;
        let report = load.ask().context("prepare the load")?;
        Ok((load, report))
    }

    /// Starts a client whose first error explains a failed [run](Self::run).
    pub(super) fn talk_to(&self, command: &mut Command) -> anyhow::Result<Dialogue> {
        Dialogue::start(command.stderr(self.error_output()?))
    }

    pub(super) fn step(&self, load: &mut Dialogue) -> anyhow::Result<(Value, Reading)> {
        let meter = Meter::begin(&self.cluster)?;
        Ok((load.ask()?, meter.end(&self.cluster)?))
    }

    fn error_output(&self) -> std::io::Result<File> {
        File::options().create(true).append(true).open(&self.errors)
    }

    /// The resident memory of the largest broker.
    pub(super) fn memory_mb(&self) -> anyhow::Result<f64> {
        Ok(self.cluster.memory_mb()?.into_iter().fold(0.0, f64::max))
    }

    /// The threads of the broker that has the most.
    pub(super) fn threads(&self) -> anyhow::Result<f64> {
        let count = |pid| Ok(fs::read_dir(format!("/proc/{pid}/task"))?.count());
        let counts: anyhow::Result<Vec<_>> = self.cluster.pids().map(count).collect();
        Ok(counts?.into_iter().max().unwrap_or(0) as f64)
    }

    /// Leaves an idle disk and free memory for the next load.
    pub(super) fn settle(&self) -> anyhow::Result<()> {
        rustix::fs::sync();
        self.evict("")
    }

    /// Removes the flushed part of [`Self::segments`] from the page cache.
    pub(super) fn evict(&self, prefix: &str) -> anyhow::Result<()> {
        for segment in self.segments(prefix)? {
            fadvise(File::open(segment)?, 0, None, Advice::DontNeed)?;
        }
        Ok(())
    }

    /// The segments of all replicas of the topics with this prefix, without internal topics.
    pub(super) fn segments(&self, prefix: &str) -> anyhow::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for id in BROKERS {
            for entry in self.cluster.data(id)?.read_dir()? {
                let entry = entry?;
                let name = entry.file_name().to_string_lossy().into_owned();
                if name.starts_with(prefix) && !name.starts_with("__") && entry.path().is_dir() {
                    for file in entry.path().read_dir()? {
                        files.push(file?.path());
                    }
                }
            }
        }
        files.retain(|file| file.extension().is_some_and(|it| it == "log"));
        Ok(files)
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        for id in BROKERS {
            // The load may have killed it already.
            let _ = self.cluster.kill(id);
        }
        for segment in self.segments("").unwrap_or_default() {
            if segment
                .metadata()
                .is_ok_and(|it| LARGE_SEGMENT_BYTES < it.len())
            {
                let _ = fs::remove_file(segment);
            }
        }
    }
}

/// Deletes the data of all dropped testbeds. The logs of their brokers stay.
pub(super) fn delete_data(bench: &Bench) {
    let clusters = bench.folder.join(FOLDER).read_dir();
    for cluster in clusters.into_iter().flatten().flatten() {
        for id in BROKERS {
            let _ = fs::remove_dir_all(cluster.path().join(format!("node-{id}/data")));
        }
    }
}
