//! Clients that write and read while their cluster is disturbed, and the final check that nothing
//! was lost.
//!
//! The clients and the checker are `odradek-load history`. No record may fail permanently. At the
//! end the replicas of each partition are compared byte for byte, and then in the output of
//! `kafka-dump-log`.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use odradek_harness::cluster::Cluster;
use serde::Deserialize;

use crate::{
    dialogue::Dialogue,
    layout::{Layout, Partition},
    tools::Tools,
    workspace,
};

/// The topic that the clients use.
pub(crate) const TOPIC: &str = "witness";

/// The partitions of that topic.
pub(crate) const PARTITIONS: i32 = 6;

/// How long the last records may take to reach every replica.
const COPY_LIMIT: Duration = Duration::from_secs(30);

/// See the module's documentation.
pub(crate) struct Witness {
    clients: Dialogue,
    /// The program `odradek-load`.
    load: PathBuf,
}

/// The checker's counts.
#[derive(Debug, Deserialize)]
struct Findings {
    acknowledged: u64,
    #[serde(flatten)]
    anomalies: Anomalies,
}

#[derive(Debug, Deserialize)]
struct Anomalies {
    lost: u64,
    moved: u64,
    duplicated: u64,
    reordered: u64,
    phantom: u64,
    taken_back: u64,
    unseen: u64,
}

impl Anomalies {
    fn is_clean(&self) -> bool {
        let Self {
            lost,
            moved,
            duplicated,
            reordered,
            phantom,
            taken_back,
            unseen,
        } = self;
        lost + moved + duplicated + reordered + phantom + taken_back + unseen == 0
    }
}

impl Witness {
    /// Creates the topic, with three replicas, and begins to write `rate` records per second.
    pub(crate) fn begin(load: PathBuf, cluster: &Cluster, rate: u32) -> anyhow::Result<Self> {
        Self::begin_with(load, cluster, rate, &[])
    }

    /// Like [`begin`](Self::begin), with `configs` for the topic.
    pub(crate) fn begin_with(
        load: PathBuf,
        cluster: &Cluster,
        rate: u32,
        configs: &[&str],
    ) -> anyhow::Result<Self> {
        let servers = cluster.bootstrap_servers();
        let mut create = Command::new(&load);
        create.args(["--broker", &servers, "topics", "--name", TOPIC]);
        create.args(["--partitions", &PARTITIONS.to_string(), "--replicas", "3"]);
        create.args(configs.iter().flat_map(|config| ["--config", config]));
        workspace::output(&mut create)?;
        let mut clients = Command::new(&load);
        clients.args(["--broker", &servers, "history", "--topic", TOPIC]);
        clients.args(["--rate", &rate.to_string()]);
        let clients = Dialogue::start(&mut clients)?;
        Ok(Self { clients, load })
    }

    /// Fails when the clients have given up.
    pub(crate) fn check_alive(&mut self) -> anyhow::Result<()> {
        self.clients.check_alive()
    }

    /// Waits until the cluster is healthy, stops the clients, and compares their observations with
    /// the logs. Fails on any anomaly.
    pub(crate) fn conclude(self, cluster: &mut Cluster, tools: &Tools) -> anyhow::Result<()> {
        let layout = Layout::heal(&self.load, cluster)?;
        let Findings { anomalies, .. } = self.findings()?;
        let bytes = compare_replicas(cluster, &layout)?;
        let batches = compare_dumps(cluster, &layout, tools)?;
        println!("the replicas are equal: {bytes} bytes, {batches} valid batches in the dump");
        ensure!(anomalies.is_clean(), "guarantees were violated");
        cluster.check_logs()
    }

    /// Like [`conclude`](Self::conclude), without a look at the replicas. Returns the number of
    /// acknowledged records.
    pub(crate) fn conclude_for_clients(self, cluster: &mut Cluster) -> anyhow::Result<u64> {
        Layout::heal(&self.load, cluster)?;
        let findings = self.findings()?;
        ensure!(findings.anomalies.is_clean(), "guarantees were violated");
        Ok(findings.acknowledged)
    }

    fn findings(self) -> anyhow::Result<Findings> {
        let findings: Findings = self.clients.finish()?;
        let acknowledged = findings.acknowledged;
        let anomalies = &findings.anomalies;
        println!("{acknowledged} records were acknowledged: {anomalies:?}");
        Ok(findings)
    }
}

/// Waits until the replicas of every partition have the same bytes. Returns the size of one copy.
fn compare_replicas(cluster: &Cluster, layout: &Layout) -> anyhow::Result<u64> {
    let deadline = Instant::now() + COPY_LIMIT;
    let partitions = layout.partitions.iter().filter(|it| it.topic == TOPIC);
    let mut bytes = 0;
    for Partition {
        index, replicas, ..
    } in partitions
    {
        let name = format!("{TOPIC}-{index}");
        loop {
            let mut lengths = BTreeMap::new();
            let mut logs = Vec::new();
            for id in replicas {
                let log = read_log(&cluster.data(*id)?.join(&name))?;
                lengths.insert(id, log.len());
                logs.push(log);
            }
            if logs.windows(2).all(|pair| pair[0] == pair[1]) {
                bytes += logs.first().map_or(0, Vec::len) as u64;
                break;
            }
            if deadline < Instant::now() {
                bail!("the replicas of {name} differ; bytes by broker: {lengths:?}");
            }
            sleep(Duration::from_millis(200));
        }
    }
    Ok(bytes)
}

/// Compares the batches that `kafka-dump-log` finds in the first, second and third replicas of all
/// partitions. Returns how many batches one copy of the topic has.
fn compare_dumps(cluster: &Cluster, layout: &Layout, tools: &Tools) -> anyhow::Result<usize> {
    let mut dumps = Vec::new();
    for copy in 0..3 {
        let mut files = Vec::new();
        for partition in layout.partitions.iter().filter(|it| it.topic == TOPIC) {
            let id = partition
                .replicas
                .get(copy)
                .context("find three replicas")?;
            let name = format!("{TOPIC}-{}", partition.index);
            let found = segments(&cluster.data(*id)?.join(name))?;
            files.extend(found.iter().map(|path| path.display().to_string()));
        }
        let mut tool = tools.command("dump-log")?;
        let dump = workspace::output(tool.args(["--files", &files.join(",")]))?;
        let mut batches = Vec::new();
        for line in dump.lines().filter(|line| line.starts_with("baseOffset")) {
            ensure!(line.ends_with("isvalid: true"), "a damaged batch: {line}");
            // The position in the file may differ between replicas.
            let (before, rest) = line.split_once("position: ").context("read the dump")?;
            batches.push([before, rest.trim_start_matches(char::is_numeric)].concat());
        }
        ensure!(!batches.is_empty(), "the dump shows no batch");
        dumps.push(batches);
        dumps.dedup();
    }
    ensure!(dumps.len() == 1, "the dumps of the replicas differ");
    Ok(dumps[0].len())
}

/// The batches of a partition. Replicas may begin segments at different offsets, so files are
/// joined.
fn read_log(folder: &Path) -> anyhow::Result<Vec<u8>> {
    let mut log = Vec::new();
    for segment in segments(folder)? {
        log.extend(fs::read(segment)?);
    }
    Ok(log)
}

/// The segment files of a partition, oldest first.
pub(crate) fn segments(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = folder
        .read_dir()
        .with_context(|| format!("read {}", folder.display()))?;
    let mut segments = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    Ok(segments)
}
