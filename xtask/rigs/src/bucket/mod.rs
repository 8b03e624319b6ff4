//! Checks three brokers against a real S3 server: keys, Kafka's tools, large objects, outages and a
//! restore.
//!
//! - [`offsets`]: what Apache Kafka's tools show of a topic with records in both tiers
//!
//! The integration tests check the same behaviour in more cases, with a folder as the bucket. The
//! logs stay in a folder below `target/bucket` if the check fails.

mod offsets;

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, port::first_free, server::Program, wait};
use serde_json::Value;

use self::offsets::Samples;
use crate::{
    layout::Layout,
    load::Load,
    s3::{self, Fault, Outage, Proxy, Request, Server},
    tiering::{self, Digest, Evicted, Site},
    tools::Tools,
    workspace,
};

const PREFIX: &str = "check";
const FIRST_PORT: u16 = 24192;

const BROKER_SETTINGS: &[&str] = &[
    "tier.backup.interval.ms=500",
    "tier.upload.pause.intervals=1",
    "tier.delete.delay.ms=2000",
    "log.retention.check.interval.ms=200",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "group.initial.rebalance.delay.ms=0",
];

/// The configuration of a topic whose records leave the disks as soon as they are uploaded.
const EVICTING: &[&str] = &["remote.storage.enable=true", "local.retention.bytes=0"];

/// The topic that gets records while the store cannot be used.
const PATIENT: &str = "patient";
const PATIENT_PARTITIONS: i32 = 3;
const RECORDS_PER_WRITE: u64 = 300;

/// The topic with an object of several parts. The broker's parts have 8 MiB.
const LARGE: &str = "large";
const LARGE_RECORDS: u64 = 30_000;
const TWO_PARTS_BYTES: u64 = 16 << 20;

/// A start and a produce take seconds. A broker that waits for a silent store needs minutes.
const UNHINDERED_LIMIT: Duration = Duration::from_mins(1);

/// Longer than every step, so an outage lasts until its step ends it.
const OUTAGE_MAX: Duration = Duration::from_mins(10);

/// How long the brokers may take for work in the background, such as a sweep.
const SETTLE_LIMIT: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Only finds or installs the S3 server, and prints the path of its program.
    #[arg(long)]
    install: bool,
}

/// The programs and the store of one run.
struct Check {
    load: Load,
    tools: Tools,
    proxy: Proxy,
    server: Server,
    begin: Instant,
    /// The acknowledged records of [`PATIENT`].
    written: Cell<u64>,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let weed = s3::weed()?;
    if arguments.install {
        println!("{}", weed.display());
        return Ok(());
    }
    println!("building the broker and the clients");
    let program = &Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = Load(workspace::build_debug("odradek-load")?);
    let tools = Tools::preferably_kafka()?;
    let folder = &tempfile::tempdir_in(workspace::target_folder("bucket")?)?.keep();
    let begin = Instant::now();
    let server = Server::start(&weed, &folder.join("store"))?;
    let proxy = Proxy::start(server.address())?;
    let mut settings = server.settings(PREFIX, proxy.address());
    settings.extend(BROKER_SETTINGS.iter().map(|&it| it.to_owned()));
    let site = Site {
        program,
        folder,
        port: first_free(FIRST_PORT, 9)?,
        brokers: 3,
        settings: &settings,
    };
    let check = Check {
        load,
        tools,
        proxy,
        server,
        begin,
        written: Cell::new(0),
    };
    let place = || format!("data and logs are in {}", folder.display());
    check.run(site).with_context(place)?;
    check.step("passed");
    drop(check);
    Ok(std::fs::remove_dir_all(folder)?)
}

impl Check {
    fn run(&self, site: Site<'_>) -> anyhow::Result<()> {
        self.step("a new cluster with wrong keys");
        self.server.write_wrong_keys()?;
        let mut cluster = site.start()?;
        let load = &self.load;
        load.create(&cluster, PATIENT, PATIENT_PARTITIONS, EVICTING)?;
        self.correct_keys(&mut cluster)?;
        self.step("the keys of the running cluster become wrong");
        self.server.write_wrong_keys()?;
        self.correct_keys(&mut cluster)?;
        self.step("the tools read a topic from its tiered start");
        let mut samples = Samples::write(self, &mut cluster)?;
        samples.check(self, &cluster)?;
        self.step("the tools delete tiered records");
        samples.delete_first(self, &cluster)?;
        self.step("an object of several parts, with faults in its upload");
        self.upload_parts(&mut cluster)?;
        self.step("all brokers start during an outage");
        self.outage(&mut cluster)?;

        self.step("a new cluster from the bucket alone");
        let read = |it: &Cluster| -> anyhow::Result<Vec<Digest>> {
            let topics = [PATIENT, LARGE, offsets::TOPIC].into_iter();
            topics.map(|topic| Digest::of(load, it, topic)).collect()
        };
        let before = read(&cluster)?;
        let folder = &site.folder.join("restored");
        let mut cluster = Site { folder, ..site }.restore(&tiering::destroy(cluster)?)?;
        Layout::heal(&load.0, &mut cluster)?;
        let after = read(&cluster)?;
        ensure!(before == after, "the restore has {after:?} for {before:?}");
        samples.check_records(self, &cluster)?;
        self.write(&cluster)?;
        self.check_writes(&mut cluster)?;
        cluster.check_logs()
    }

    fn step(&self, title: &str) {
        println!("{:6.1} s: {title}", self.begin.elapsed().as_secs_f64());
    }

    /// The brokers must name the wrong keys and take records, and then use the corrected keys.
    fn correct_keys(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        wait_for_problem(cluster, "AccessDenied")?;
        self.write(cluster)?;
        self.server.write_right_keys()?;
        self.check_writes(cluster)
    }

    fn write(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let arguments = format!("produce --topic {PATIENT} --size 1 --bytes {RECORDS_PER_WRITE}");
        self.load.run::<Value>(cluster, &arguments)?;
        self.written.update(|it| it + RECORDS_PER_WRITE);
        Ok(())
    }

    /// The brokers must have no problem, and give all records of [`PATIENT`] from the bucket.
    fn check_writes(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        tiering::wait_for_eviction(cluster, PATIENT, PATIENT_PARTITIONS, Evicted::All)?;
        let is_well = |it: &Value| it["state"] == "active" && it["problem"].is_null();
        tiering::wait_for_statuses(cluster, "no broker has a problem", |it| {
            it.iter().all(is_well)
        })?;
        let found = Digest::of(&self.load, cluster, PATIENT)?.records;
        let written = self.written.get();
        ensure!(found == written, "{found} of {written} records were read");
        Ok(())
    }

    fn upload_parts(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        // Without uploads meanwhile, all records go into one object.
        let waiting = ["remote.storage.enable=true", "remote.log.copy.disable=true"];
        self.load.create(cluster, LARGE, 1, &waiting)?;
        let produce = format!("produce --topic {LARGE} --bytes {}", LARGE_RECORDS * 1024);
        self.load.run::<Value>(cluster, &produce)?;
        let local = Digest::of(&self.load, cluster, LARGE)?;
        ensure!(local.records == LARGE_RECORDS, "the disks have {local:?}");

        let faults = [
            (Request::UploadPart, Fault::Unavailable),
            (Request::UploadPart, Fault::LostAnswer),
            (Request::UploadPart, Fault::LateEffect),
            (Request::CompleteParts, Fault::LostAnswer),
        ];
        for (request, fault) in faults {
            self.proxy.inject_once(request, fault);
        }
        let configs = "remote.log.copy.disable=false,local.retention.bytes=0";
        self.configure(cluster, LARGE, configs)?;
        tiering::wait_for_eviction(cluster, LARGE, 1, Evicted::All)?;
        let injected: u64 = self.proxy.counts().faults.values().sum();
        let has_all = injected == faults.len() as u64;
        ensure!(has_all, "the upload had only {injected} faults");
        // A failed attempt may leave a second object, until the sweeper deletes it.
        wait::try_until("the bucket has one large object", SETTLE_LIMIT, || {
            let objects = self.server.segments(PREFIX)?.into_iter();
            Ok(objects.filter(|it| TWO_PARTS_BYTES < it.bytes).count() == 1)
        })?;
        self.proxy
            .inject_once(Request::ReadSegment, Fault::CutAnswer);
        let cold = Digest::of(&self.load, cluster, LARGE)?;
        ensure!(cold == local, "the bucket has {cold:?} for {local:?}");
        Ok(())
    }

    fn outage(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.proxy.begin_outage(Outage::Silent, OUTAGE_MAX);
        let ids = cluster.ids();
        let begin = Instant::now();
        ids.iter().try_for_each(|id| cluster.kill(*id))?;
        ids.iter().try_for_each(|id| cluster.spawn(*id))?;
        ids.iter()
            .try_for_each(|id| cluster.wait_until_ready(*id))?;
        self.write(cluster)?;
        let took = begin.elapsed();
        let is_unhindered = took < UNHINDERED_LIMIT;
        ensure!(is_unhindered, "the start and a produce took {took:.0?}");
        let is_behind = |it: &Value| Some(0) < it["upload_lag_bytes"].as_u64();
        tiering::wait_for_statuses(cluster, "uploads are behind", |it| it.iter().any(is_behind))?;

        self.proxy.begin_outage(Outage::Closed, OUTAGE_MAX);
        wait_for_problem(cluster, "Unreachable")?;
        self.write(cluster)?;
        self.proxy.end_outage();
        let outages = self.proxy.counts().outages;
        ensure!(outages.len() == 2, "the outages have stopped {outages:?}");
        Layout::heal(&self.load.0, cluster)?;
        self.check_writes(cluster)
    }

    /// Runs one of the tools. Spaces separate the `arguments`.
    fn tool(&self, cluster: &Cluster, name: &str, arguments: &str) -> anyhow::Result<String> {
        let mut tool = self.tools.command(name)?;
        tool.args(["--bootstrap-server", &cluster.bootstrap_servers()]);
        workspace::output(tool.args(arguments.split_whitespace()))
    }

    fn configure(&self, cluster: &Cluster, topic: &str, configs: &str) -> anyhow::Result<()> {
        let arguments = format!("--alter --topic {topic} --add-config {configs}");
        self.tool(cluster, "configs", &arguments).map(drop)
    }
}

fn wait_for_problem(cluster: &mut Cluster, reason: &str) -> anyhow::Result<()> {
    let what = format!("each broker has the problem {reason}");
    tiering::wait_for_statuses(cluster, &what, |statuses| {
        statuses.iter().all(|it| it["problem"]["reason"] == reason)
    })
}
