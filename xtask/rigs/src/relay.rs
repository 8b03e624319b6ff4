//! The bucket of relayed topics in a run, and the proof that records went through it.
//!
//! Brokers fall back to the direct path without an error. So a run with a broken relay would pass
//! every check of its clients.

use std::{collections::BTreeMap, path::Path};

use anyhow::ensure;
use odradek_harness::{cluster::Cluster, server::Program};

use crate::{
    s3::{Proxy, Request, Server},
    tiering::Site,
};

const PREFIX: &str = "zones";

/// With these lines, brokers relay even a single record, soon, and for any producer.
pub(crate) const EAGER: &[&str] = &[
    "replication.bucket.min.bytes=0",
    "replication.bucket.interval.ms=25",
    "replication.bucket.backlog.ms=0",
];

/// Every topic is relayed, and a busy machine causes no fallback.
const ALL_TOPICS: &[&str] = &[
    "default.replication.path=bucket",
    "replication.bucket.wait.ms=3000",
];

const DOWNLOADED: &str = "odradek_relay_bytes_total{direction=\"download\"}";
const DIRECT: &str = "odradek_relay_direct_bytes_total{reason=\"";

/// The reasons for the direct path that are no fault.
const HARMLESS: [&str; 3] = ["low_traffic", "catching_up", "hand_over"];

/// A real S3 server behind the fault proxy.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) proxy: Proxy,
    pub(crate) server: Server,
}

impl Store {
    /// Starts the program `weed` below `folder`.
    pub(crate) fn start(weed: &Path, folder: &Path) -> anyhow::Result<Self> {
        let server = Server::start(weed, &folder.join("store"))?;
        let proxy = Proxy::start(server.address())?;
        Ok(Self { proxy, server })
    }

    /// The lines for brokers that relay through this store, and then `more`.
    pub(crate) fn settings(&self, more: &[&str]) -> Vec<String> {
        let mut settings = self.server.access(self.proxy.address());
        settings.push(format!("tier.relay.url={}", Server::location(PREFIX)));
        settings.extend(more.iter().map(|&it| it.to_owned()));
        settings
    }

    /// Starts three brokers in three racks, which relay all records of all topics.
    pub(crate) fn start_cluster(
        &self,
        program: &Program,
        folder: &Path,
        port: u16,
        settings: &[&str],
    ) -> anyhow::Result<Cluster> {
        let settings = &self.settings(&[EAGER, ALL_TOPICS, settings].concat());
        let site = Site {
            program,
            folder,
            port,
            brokers: 3,
            settings,
        };
        site.start_in_racks()
    }

    /// The number of relay objects in the bucket.
    pub(crate) fn objects(&self) -> anyhow::Result<usize> {
        Ok(self.server.objects(PREFIX, "relay", "relay")?.len())
    }

    /// Fails unless the followers have downloaded more bytes than faults have sent directly.
    pub(crate) fn check_use(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let paths = Paths::of(cluster)?;
        println!(
            "followers have downloaded {:.0} bytes from the bucket; sent directly: {:.0?}",
            paths.downloaded_bytes, paths.direct_bytes
        );
        ensure!(
            paths.is_relayed() && 0 < self.proxy.done(Request::ReadRelay),
            "the run proves too little, because its records did not go through the bucket"
        );
        Ok(())
    }
}

/// The bytes of relayed topics on each path, since the last start of each broker.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    pub(crate) downloaded_bytes: f64,
    /// By reason.
    direct_bytes: BTreeMap<String, f64>,
}

impl Paths {
    /// Asks all brokers, which must run.
    pub(crate) fn of(cluster: &Cluster) -> anyhow::Result<Self> {
        let mut paths = Self::default();
        for id in cluster.ids() {
            paths.add(&cluster.get(id, "/metrics")?);
        }
        Ok(paths)
    }

    fn add(&mut self, metrics: &str) {
        for (name, value) in metrics.lines().filter_map(|line| line.split_once(' ')) {
            let Some(bytes) = value.parse::<f64>().ok().filter(|it| 0.0 < *it) else {
                continue;
            };
            if name == DOWNLOADED {
                self.downloaded_bytes += bytes;
            } else if let Some(rest) = name.strip_prefix(DIRECT) {
                let reason = rest.trim_end_matches(['"', '}']).to_owned();
                *self.direct_bytes.entry(reason).or_default() += bytes;
            }
        }
    }

    fn is_relayed(&self) -> bool {
        let direct = self.direct_bytes.iter();
        let faults = direct.filter(|(reason, _)| !HARMLESS.contains(&reason.as_str()));
        faults.map(|(_, bytes)| bytes).sum::<f64>() < self.downloaded_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_alone_or_mostly_fallbacks_prove_nothing() {
        let mut paths = Paths::default();
        paths.add("odradek_relay_bytes_total{direction=\"upload\"} 900\n");
        assert!(!paths.is_relayed());
        paths.add("odradek_relay_bytes_total{direction=\"download\"} 100\n");
        paths.add("odradek_relay_direct_bytes_total{reason=\"catching_up\"} 500\n");
        assert!(paths.is_relayed());
        paths.add("odradek_relay_direct_bytes_total{reason=\"download\"} 100\n");
        assert!(!paths.is_relayed());
    }
}
