//! Three brokers in three racks with a topic for each path, and a round of load on one of them.
//!
//! A bystander writes to a direct topic in the first half of a round. Bytes, requests and CPU time
//! are counted in the second half, because the bystander would add to both paths and hide their
//! ratio.

use std::{
    path::PathBuf,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    thread::{self, sleep},
    time::{Duration, Instant},
};

use anyhow::{anyhow, ensure};
use odradek_harness::{cluster::Cluster, port::first_free, server::Program, wait};
use serde_json::Value;

use super::{MB, report::Round, sockets::Sockets};
use crate::{
    bench::{
        rows::{GB, number, warm_bytes},
        usage::Meter,
    },
    dialogue::Dialogue,
    load::Load,
    relay::Store,
    s3::{Request, Server},
    tiering::{self, Evicted, Site},
    workspace,
};

const FIRST_PORT: u16 = 25392;

/// The two measured topics are named after their paths.
pub(super) const DIRECT: &str = "direct";
pub(super) const BUCKET: &str = "bucket";

const BYSTANDER: &str = "bystander";
const HISTORY: &str = "history";
const TUNED: &str = "tuned";

/// The partitions of the bystander and of the tiered topic.
const OTHER_PARTITIONS: i32 = 6;

const TIERED: &[&str] = &["remote.storage.enable=true", "local.retention.ms=1000"];

const TIER_SETTINGS: &[&str] = &[
    "log.retention.check.interval.ms=1000",
    "log.segment.delete.delay.ms=0",
    "tier.upload.pause.intervals=0",
    // A backup would upload the measured topics too.
    "tier.backup.enable=false",
    "quota.window.num=2",
];

const DELETION_LIMIT: Duration = Duration::from_mins(1);

/// The things that all clusters share.
pub(super) struct Setup {
    pub(super) program: Program,
    /// It only creates topics, so a debug build is enough.
    pub(super) load: Load,
    /// The load of franz-go.
    pub(super) client: PathBuf,
    pub(super) store: Store,
    pub(super) folder: PathBuf,
    pub(super) bytes_per_second: u64,
    /// The duration of half a round.
    pub(super) half: Duration,
}

/// See the module's documentation.
pub(super) struct Subject<'a> {
    setup: &'a Setup,
    cluster: Cluster,
    pub(super) partitions: i32,
    has_backfill: bool,
}

/// For each broker. A backfill at full speed saturates the S3 server, and measures only that.
const BACKFILL_QUOTA: &str = "-quota=15000000";

impl<'a> Subject<'a> {
    /// With remote segments, the cluster also has `tier.url`, and each round has a backfill.
    pub(super) fn start(
        setup: &'a Setup,
        partitions: i32,
        history_bytes: u64,
    ) -> anyhow::Result<Self> {
        let has_backfill = 0 < history_bytes;
        let mut settings = setup.store.settings(&[]);
        if has_backfill {
            settings.push(format!("tier.url={}", Server::location(HISTORY)));
            settings.extend(TIER_SETTINGS.iter().map(|&it| it.to_owned()));
        }
        let folder = setup
            .folder
            .join(format!("{partitions}-{}", history_bytes / MB));
        let site = Site {
            program: &setup.program,
            folder: &folder,
            port: first_free(FIRST_PORT, 9)?,
            brokers: 3,
            settings: &settings,
        };
        let cluster = site.start_in_racks()?;
        let load = &setup.load;
        load.create(&cluster, DIRECT, partitions, &[])?;
        load.create(&cluster, BUCKET, partitions, &["replication.path=bucket"])?;
        load.create(&cluster, BYSTANDER, OTHER_PARTITIONS, &[])?;
        let mut subject = Self {
            setup,
            cluster,
            partitions,
            has_backfill,
        };
        if has_backfill {
            load.create(&subject.cluster, HISTORY, OTHER_PARTITIONS, TIERED)?;
            workspace::output(
                subject
                    .job("set-quota", HISTORY, OTHER_PARTITIONS)
                    .arg(BACKFILL_QUOTA),
            )?;
            let mut fill = subject.job("sustained", HISTORY, OTHER_PARTITIONS);
            workspace::output(fill.arg(format!("-bytes={history_bytes}")))?;
            let cluster = &mut subject.cluster;
            tiering::wait_for_eviction(cluster, HISTORY, OTHER_PARTITIONS, Evicted::All)?;
        }
        Ok(subject)
    }

    pub(super) fn bootstrap_servers(&self) -> String {
        self.cluster.bootstrap_servers()
    }

    pub(super) fn create_relayed(&self, topic: &str, partitions: i32) -> anyhow::Result<()> {
        let configs = ["replication.path=bucket"];
        self.setup
            .load
            .create(&self.cluster, topic, partitions, &configs)
    }

    /// Runs `work` while a tuned producer writes 3 MB/s to a relayed topic. Also returns the bytes
    /// of that topic between racks, in percent of the produced ones.
    pub(super) fn beside_tuned_producer<T>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<(T, f64)> {
        self.create_relayed(TUNED, OTHER_PARTITIONS)?;
        let mut command = self.job("stream", TUNED, OTHER_PARTITIONS);
        command.args([format!("-pace={}", 3 * MB), "-patience=1h".to_owned()]);
        let mut producer = Dialogue::start(&mut command)?;
        producer.ask::<Value>()?;
        let mut count = || {
            let produced = number(&producer.ask::<Value>()?, "bytes")?;
            anyhow::Ok([self.bytes_between_racks(TUNED), produced])
        };
        let before = count()?;
        let result = work()?;
        let after = count()?;
        producer.finish::<Value>()?;
        Ok((
            result,
            100.0 * (after[0] - before[0]) / (after[1] - before[1]),
        ))
    }

    /// The bytes that leaders have sent directly to their followers.
    pub(super) fn bytes_between_racks(&self, topic: &str) -> f64 {
        self.sum(&format!(
            r#"odradek_cross_rack_bytes_total{{topic="{topic}",cause="replication"}}"#
        ))
    }

    /// The records that leaders have appended.
    pub(super) fn records_in(&self, topic: &str) -> f64 {
        self.sum(&format!(
            r#"kafka_server_brokertopicmetrics_messagesin_total{{topic="{topic}"}}"#
        ))
    }

    fn sum(&self, series: &str) -> f64 {
        let ids = self.cluster.ids().into_iter();
        ids.filter_map(|id| self.cluster.metric(id, series)).sum()
    }

    /// Runs only the lead-in of a load, which opens all files and connections.
    pub(super) fn warm_up(&self, topic: &str) -> anyhow::Result<()> {
        workspace::output(&mut self.stream(topic)).map(drop)
    }

    pub(super) fn round(&self, topic: &str) -> anyhow::Result<Round> {
        self.settle()?;
        if !self.has_backfill {
            return self.produce(topic);
        }
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            let reader = scope.spawn(|| self.backfill(&is_over));
            let round = self.produce(topic);
            is_over.store(true, Ordering::Relaxed);
            let backfill_mb = reader.join().map_err(|_| anyhow!("a thread panicked"))??;
            round.map(|round| Round {
                backfill_mb,
                ..round
            })
        })
    }

    /// Ends the cluster, and frees its disk space. Fails if a broker has logged an error, or if the
    /// records did not go through the bucket.
    pub(super) fn delete(self) -> anyhow::Result<()> {
        // The next cluster would sweep the objects of this one during its rounds.
        self.settle()?;
        let used = self.setup.store.check_use(&self.cluster);
        let logged = self.cluster.check_logs();
        self.cluster.delete_data().and(logged).and(used)
    }

    /// Keeps the writes and the deletions of one round out of the next round.
    fn settle(&self) -> anyhow::Result<()> {
        rustix::fs::sync();
        wait::try_until("the relay objects are deleted", DELETION_LIMIT, || {
            sleep(Duration::from_millis(200));
            let objects = |id| self.cluster.metric(id, "odradek_relay_objects");
            Ok(self
                .cluster
                .ids()
                .into_iter()
                .filter_map(objects)
                .all(|it| it < 1.0))
        })?;
        warm_bytes(2 * GB)
    }

    fn produce(&self, topic: &str) -> anyhow::Result<Round> {
        let mut bystander = self.job("steady", BYSTANDER, OTHER_PARTITIONS);
        let mut bystander = Dialogue::start(bystander.arg("-rate=500"))?;
        bystander.ask::<Value>()?;
        let mut producer = Dialogue::start(&mut self.stream(topic))?;
        producer.ask::<Value>()?;
        bystander.ask::<Value>()?;
        let beside: Value = bystander.finish()?;
        let costs = self.count_costs(&mut producer)?;
        let delays: Value = producer.finish()?;
        Ok(Round {
            p50_ms: number(&delays, "p50_ms")?,
            p99_ms: number(&delays, "p99_ms")?,
            bystander_p99_ms: number(&beside, "p99_ms")?,
            ..costs
        })
    }

    /// The second half of a round.
    fn count_costs(&self, producer: &mut Dialogue) -> anyhow::Result<Round> {
        let mut count = || {
            let done = |request| self.setup.store.proxy.done(request) as f64;
            let bytes = number(&producer.ask::<Value>()?, "bytes")?;
            anyhow::Ok([bytes, done(Request::WriteRelay), done(Request::ReadRelay)])
        };
        let first = Sockets::of(&self.cluster)?;
        let before = count()?;
        let meter = Meter::begin(&self.cluster)?;
        sleep(self.setup.half);
        let after = count()?;
        let reading = meter.end(&self.cluster)?;
        let last = Sockets::of(&self.cluster)?;
        let closed = last.closed_since(&first);
        if 0 < closed {
            println!("{closed} connections between brokers have closed: their bytes are missing");
        }
        let [bytes, puts, gets] = [0_usize, 1, 2].map(|index| after[index] - before[index]);
        ensure!(0.0 < bytes, "no record was acknowledged");
        Ok(Round {
            rate_mb: bytes / MB as f64 / reading.seconds,
            crossed_percent: 100.0 * last.bytes_since(&first) as f64 / bytes,
            puts: puts / reading.seconds,
            gets: gets / reading.seconds,
            cpu_percent: 100.0 * reading.brokers.cpu_seconds / reading.seconds,
            busy_percent: reading.busy_percent(),
            ..Round::default()
        })
    }

    /// Reads the remote segments at full speed, again and again. Returns the MB/s.
    fn backfill(&self, is_over: &AtomicBool) -> anyhow::Result<f64> {
        let reads = || self.setup.store.proxy.done(Request::ReadSegment);
        let begin = Instant::now();
        let before = reads();
        let mut bytes = 0.0_f64;
        while !is_over.load(Ordering::Relaxed) {
            let report = workspace::output(
                self.job("history", HISTORY, OTHER_PARTITIONS)
                    .arg(BACKFILL_QUOTA),
            )?;
            bytes += number(&serde_json::from_str::<Value>(&report)?, "bytes")?;
        }
        ensure!(before < reads(), "the backfill did not read the bucket");
        Ok(bytes / MB as f64 / begin.elapsed().as_secs_f64())
    }

    fn stream(&self, topic: &str) -> Command {
        let mut command = self.job("stream", topic, self.partitions);
        command.arg(format!("-pace={}", self.setup.bytes_per_second));
        command
    }

    fn job(&self, job: &str, topic: &str, partitions: i32) -> Command {
        let seconds = self.setup.half.as_secs();
        let mut command = Command::new(&self.setup.client);
        command.args(["-brokers", &self.cluster.bootstrap_servers()]);
        command.args(["-job", job, "-topic", topic, "-spread"]);
        command.arg(format!("-partitions={partitions}"));
        command.arg(format!("-for={seconds}s"));
        command.arg(format!("-patience={}s", seconds + 120));
        command
    }
}
