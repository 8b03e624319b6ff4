//! The part of `--bucket`: a real S3 server behind a proxy with faults, a tiered topic, and at the
//! end a new cluster from the bucket alone.
//!
//! The random faults of the proxy go on during the last read and during the restore.

use std::{path::Path, time::Duration};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, wait};

use super::overlap;
use crate::{
    layout::Layout,
    load::Load,
    s3::{Fault, Outage, Proxy, Request, Server},
    tiering::{self, Digest, Evicted, Site},
};

/// A partition keeps the records of a few seconds on the disks. So a broker that was away often
/// continues at the tiered end.
pub(super) const TOPIC_CONFIGS: &[&str] = &[
    "remote.storage.enable=true",
    "retention.ms=-1",
    "segment.ms=1000",
    "local.retention.bytes=65536",
];

/// The same for a topic with few records.
pub(super) const QUIET_TOPIC_CONFIGS: &[&str] = &[
    "remote.storage.enable=true",
    "retention.ms=-1",
    "segment.ms=1000",
    "local.retention.bytes=2048",
];

/// With these times, the sweeper deletes while brokers that were away still name old objects.
const BROKER_SETTINGS: &[&str] = &[
    "tier.backup.interval.ms=500",
    "tier.backup.fold.ms=3000",
    "tier.delete.delay.ms=3000",
    "log.retention.check.interval.ms=500",
    "log.segment.delete.delay.ms=500",
];

/// The share of the requests that get a fault.
pub(super) const FAULTS_PERCENT: u32 = 5;

/// An outage of the store begins with every so many faults of the brokers.
const STRIKES_PER_OUTAGE: usize = 3;
const OUTAGES: [Outage; 2] = [Outage::Closed, Outage::Silent];
const OUTAGE_MS: std::ops::Range<u64> = 1000..6000;

/// The sweeper deletes a tail some checkpoints after its last use.
const EVENTS_LIMIT: Duration = Duration::from_secs(90);

/// The schedule of the store's outages.
pub(super) struct Outages {
    random: fastrand::Rng,
    strikes: usize,
}

impl Outages {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: fastrand::Rng::with_seed(seed),
            strikes: 0,
        }
    }

    /// Begins an outage if one is due.
    pub(super) fn before_strike(&mut self, proxy: &Proxy) {
        if self.strikes % STRIKES_PER_OUTAGE == 1 {
            let outage = OUTAGES[self.strikes / STRIKES_PER_OUTAGE % OUTAGES.len()];
            let length = Duration::from_millis(self.random.u64(OUTAGE_MS));
            println!("          the store has an outage of {length:.1?}: {outage:?}");
            proxy.begin_outage(outage, length);
        }
        self.strikes += 1;
    }
}

/// The store of a run, and the tiered topic.
pub(super) struct Bucket {
    proxy: Proxy,
    server: Server,
    load: Load,
    topic: &'static str,
    partitions: i32,
    outages: Outages,
    /// The bytes that pairs of replicas had in common.
    compared_bytes: usize,
}

impl Bucket {
    /// Starts the server in `folder`. The caller creates the tiered topic.
    pub(super) fn start(
        weed: &Path,
        folder: &Path,
        load: &Path,
        (topic, partitions): (&'static str, i32),
        seed: u64,
    ) -> anyhow::Result<Self> {
        let server = Server::start(weed, &folder.join("store"))?;
        let proxy = Proxy::start(server.address())?;
        proxy.inject_randomly(FAULTS_PERCENT, seed);
        Ok(Self {
            proxy,
            server,
            load: Load(load.to_owned()),
            topic,
            partitions,
            outages: Outages::new(seed),
            compared_bytes: 0,
        })
    }

    /// The lines for the brokers.
    pub(super) fn settings(&self) -> Vec<String> {
        let mut settings = self.server.settings("chaos", self.proxy.address());
        settings.extend(BROKER_SETTINGS.iter().map(|&it| it.to_owned()));
        settings
    }

    /// Compares the replicas. Sometimes it begins an outage, which lasts into the next fault.
    pub(super) fn before_strike(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.compare_replicas(cluster)?;
        self.outages.before_strike(&self.proxy);
        Ok(())
    }

    fn compare_replicas(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        Layout::heal(&self.load.0, cluster)?;
        self.compared_bytes += overlap::compare(cluster, self.topic, self.partitions)?;
        Ok(())
    }

    /// Waits until a read from offset 0 needs the bucket, for each partition and on each broker.
    /// The clients still write, so the sweeper gets its work also after a few quick kills.
    pub(super) fn before_last_read(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.proxy.end_outage();
        wait::try_until("the store has seen every event", EVENTS_LIMIT, || {
            Ok(self.missing_requests().is_empty())
        })
        .with_context(|| format!("missing: {:?}", self.missing_requests()))?;
        self.compare_replicas(cluster)?;
        tiering::wait_for_eviction(cluster, self.topic, self.partitions, Evicted::Start)
    }

    /// Replaces the cluster by one that is restored at `site`, and reads everything again. The
    /// clients must have ended. Returns the number of records in the tiered topic.
    pub(super) fn conclude(
        mut self,
        mut cluster: Cluster,
        site: Site<'_>,
        compacted: Option<&str>,
    ) -> anyhow::Result<u64> {
        overlap::wait_for_same_ends(&cluster, self.topic, self.partitions)?;
        self.compare_replicas(&mut cluster)?;
        let read = |cluster: &Cluster| {
            let of_keys = |topic| Digest::of_keys(&self.load, cluster, topic);
            let tiered = Digest::of(&self.load, cluster, self.topic)?;
            anyhow::Ok((tiered, compacted.map(of_keys).transpose()?))
        };
        let before = read(&cluster)?;
        let id = tiering::destroy(cluster)?;
        let folder = &site.folder.join("restored");
        let mut restored = Site { folder, ..site }.restore(&id)?;
        let ready = restored.start_duration();
        Layout::heal(&self.load.0, &mut restored)?;
        let after = read(&restored)?;
        ensure!(before == after, "the restore has {after:?} for {before:?}");
        restored.check_logs()?;
        let records = after.0.records;
        println!("a restored cluster is ready after {ready:.1?}, with the same {records} records");
        self.check_events()?;
        Ok(records)
    }

    /// The faults and the deletions that no request has had yet.
    fn missing_requests(&self) -> Vec<String> {
        let counts = self.proxy.counts();
        let mut missing = Vec::new();
        for fault in Fault::ALL {
            missing.extend((!counts.faults.contains_key(&fault)).then(|| format!("{fault:?}")));
        }
        for request in [Request::DeleteManifest, Request::DeleteTail] {
            missing.extend((!counts.done.contains_key(&request)).then(|| format!("{request:?}")));
        }
        missing
    }

    /// Fails if the run has proved too little.
    fn check_events(&self) -> anyhow::Result<()> {
        let counts = self.proxy.counts();
        println!("the replicas agree on {} bytes", self.compared_bytes);
        println!("the proxy has injected {:?}", counts.faults);
        println!("its outages have stopped {:?}", counts.outages);
        println!("the store has done {:?}", counts.done);
        let mut missing = Vec::new();
        missing.extend(counts.outages.is_empty().then(|| "an outage".to_owned()));
        missing.extend((self.compared_bytes == 0).then(|| "an overlap of replicas".to_owned()));
        ensure!(
            missing.is_empty(),
            "the run proves too little, because it lacks {}; use more kills",
            missing.join(", ")
        );
        Ok(())
    }
}
