//! The part of `--relay`: the topics change their `replication.path` every second, and the store
//! has random faults and outages.
//!
//! Each fault of a broker waits for a download from the bucket. Otherwise the brokers would spend
//! most of the run in their fallback.

use std::{
    fs::File,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    thread::{self, JoinHandle, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, anyhow, ensure};
use odradek_harness::{cluster::Cluster, process::wait_at_most, wait};

use super::bucket::{FAULTS_PERCENT, Outages};
use crate::{
    layout::Layout,
    relay::{EAGER, Paths, Store},
    s3::Request,
    tiering::Site,
    workspace,
};

/// A fallback lasts 30 times this wait, and so does the pause between two sweeps.
const WAIT: &str = "replication.bucket.wait.ms=300";

const SWITCH_INTERVAL: Duration = Duration::from_secs(1);

/// The tool may have reached a paused broker. It is then killed, and started again.
const SWITCH_LIMIT: Duration = Duration::from_secs(3);

/// The time for the end of a fallback, or for the sweeps that find a killed broker's objects.
const RECOVERY_LIMIT: Duration = Duration::from_secs(90);

/// A scrape or a listing costs too much for a tight loop.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The store of a run, and the thread that changes the path.
pub(super) struct Relay {
    store: Store,
    outages: Outages,
    load: PathBuf,
    /// The thread ends when this sender is dropped.
    stop: SyncSender<()>,
    switching: JoinHandle<anyhow::Result<usize>>,
}

impl Relay {
    /// Starts the store, and a cluster with racks. The caller creates the `topics`.
    pub(super) fn start(
        weed: &Path,
        site: Site<'_>,
        load: &Path,
        topics: &'static [&'static str],
        seed: u64,
    ) -> anyhow::Result<(Self, Cluster)> {
        let tool = workspace::build_debug("odradek")?;
        let store = Store::start(weed, site.folder)?;
        let mut settings = store.settings(EAGER);
        settings.push(WAIT.to_owned());
        settings.extend_from_slice(site.settings);
        let settings = &settings;
        let cluster = Site { settings, ..site }.start_in_racks()?;
        store.proxy.inject_randomly(FAULTS_PERCENT, seed);
        let switch = Switch {
            tool,
            servers: cluster.bootstrap_servers(),
            topics,
            errors: File::create(site.folder.join("switches.log"))?,
        };
        let (stop, stopped) = mpsc::sync_channel(0);
        let relay = Self {
            store,
            outages: Outages::new(seed),
            load: load.to_owned(),
            stop,
            switching: thread::spawn(move || switch.run(&stopped)),
        };
        Ok((relay, cluster))
    }

    /// Sometimes begins an outage, which lasts into the next fault.
    pub(super) fn before_strike(&mut self, cluster: &mut Cluster) -> anyhow::Result<()> {
        self.wait_for_download(cluster)?;
        self.outages.before_strike(&self.store.proxy);
        Ok(())
    }

    /// Waits until the cluster is healthy, and a follower takes new records from the bucket.
    pub(super) fn wait_for_download(&self, cluster: &mut Cluster) -> anyhow::Result<()> {
        Layout::heal(&self.load, cluster)?;
        // After a quick restart, a broker can be in every ISR before its admin port listens.
        for id in cluster.ids() {
            cluster.wait_until_ready(id)?;
        }
        let before = Paths::of(cluster)?.downloaded_bytes;
        let waited = wait::try_until("records go through the bucket", RECOVERY_LIMIT, || {
            sleep(POLL_INTERVAL);
            Ok(before < Paths::of(cluster)?.downloaded_bytes)
        });
        waited.with_context(|| {
            let paths = Paths::of(cluster).ok();
            let counts = self.store.proxy.counts();
            format!("the brokers count {paths:?}, and the proxy {counts:?}")
        })
    }

    /// Fails if objects stay behind, or the run has proved too little. The clients must have ended.
    pub(super) fn conclude(self, cluster: &Cluster) -> anyhow::Result<()> {
        drop(self.stop);
        let joined = self.switching.join();
        let switches = joined.map_err(|_| anyhow!("a thread panicked"))??;
        let store = self.store;
        let emptied = wait::try_until("the bucket has no relay object", RECOVERY_LIMIT, || {
            sleep(POLL_INTERVAL);
            Ok(store.objects()? == 0)
        });
        let counts = store.proxy.counts();
        println!("the path has changed {switches} times");
        println!("the proxy has injected {:?}", counts.faults);
        println!("its outages have stopped {:?}", counts.outages);
        println!("the store has done {:?}", counts.done);
        emptied?;
        for (event, has_happened) in [
            ("changes of the path", 2 < switches),
            ("an outage", !counts.outages.is_empty()),
            ("a download", counts.done.contains_key(&Request::ReadRelay)),
        ] {
            ensure!(
                has_happened,
                "the run proves too little, because it lacks {event}; use more kills"
            );
        }
        cluster.check_logs()
    }
}

/// Changes the path of topics with the program `odradek`.
struct Switch {
    tool: PathBuf,
    servers: String,
    topics: &'static [&'static str],
    errors: File,
}

impl Switch {
    /// Repeats a change that failed. Returns the number of confirmed changes.
    fn run(&self, stopped: &Receiver<()>) -> anyhow::Result<usize> {
        let mut switches = 0_usize;
        let mut pause = Duration::ZERO;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let begin = Instant::now();
            let mut is_confirmed = true;
            for topic in self.topics {
                is_confirmed &= self.set(topic, ["bucket", "direct"][switches % 2])?;
            }
            switches += usize::from(is_confirmed);
            pause = SWITCH_INTERVAL.saturating_sub(begin.elapsed());
        }
        Ok(switches)
    }

    fn set(&self, topic: &str, path: &str) -> anyhow::Result<bool> {
        let mut tool = Command::new(&self.tool);
        tool.args(["configs", "--bootstrap-server", &self.servers, "--alter"]);
        tool.args(["--entity-type", "topics", "--entity-name", topic]);
        tool.args(["--add-config", &format!("replication.path={path}")]);
        tool.stdout(Stdio::null()).stderr(self.errors.try_clone()?);
        let status = wait_at_most(tool.process_group(0).spawn()?, SWITCH_LIMIT)?;
        Ok(status.is_some_and(|it| it.success()))
    }
}
