//! The leaders and replicas of a cluster, as clients see them. Used to choose a broker for a fault,
//! and to wait until the cluster is healthy again.

use std::{
    path::Path,
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, bail};
use odradek_harness::cluster::Cluster;
use serde::Deserialize;

use crate::workspace;

/// How long replicas may take to be in sync again. They need seconds, but a busy machine can stall
/// every broker for a minute.
const HEALING_LIMIT: Duration = Duration::from_mins(5);

#[derive(Debug, Deserialize)]
pub(crate) struct Layout {
    pub(crate) controller: Option<i32>,
    pub(crate) partitions: Vec<Partition>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Partition {
    pub(crate) topic: String,
    #[serde(rename = "partition")]
    pub(crate) index: i32,
    pub(crate) leader: Option<i32>,
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
}

impl Layout {
    /// Asks the cluster. `load` is the program `odradek-load`.
    pub(crate) fn ask(load: &Path, cluster: &Cluster) -> anyhow::Result<Self> {
        Self::read(load, cluster, &[])
    }

    /// Waits until every replica of every partition is in sync, and then until every partition is
    /// led by its preferred leader. Returns the layout then.
    pub(crate) fn heal(load: &Path, cluster: &mut Cluster) -> anyhow::Result<Self> {
        Self::heal_while(load, cluster, || Ok(()))
    }

    /// Like [`heal`](Self::heal), but it ends as soon as `check` fails.
    pub(crate) fn heal_while(
        load: &Path,
        cluster: &mut Cluster,
        check: impl Fn() -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let deadline = Instant::now() + HEALING_LIMIT;
        let mut last = None;
        while Instant::now() < deadline {
            cluster.check_alive()?;
            check()?;
            match Self::read(load, cluster, &["--elect-preferred"]) {
                Ok(layout) if layout.partitions.iter().all(Partition::is_whole) => {
                    return Ok(layout);
                }
                answer => last = Some(answer),
            }
            sleep(Duration::from_millis(200));
        }
        bail!("the cluster has not recovered after {HEALING_LIMIT:?}: {last:?}");
    }

    /// How many partitions have a replica that is not in sync.
    pub(crate) fn lagging(&self) -> usize {
        let lags = |it: &&Partition| it.isr.len() < it.replicas.len();
        self.partitions.iter().filter(lags).count()
    }

    /// The broker other than the controller that leads the most partitions.
    pub(crate) fn busiest_leader(&self) -> anyhow::Result<i32> {
        let led_by = |id| {
            self.partitions
                .iter()
                .filter(move |it| it.leader == Some(id))
        };
        let leaders = self.partitions.iter().filter_map(|it| it.leader);
        leaders
            .filter(|&id| self.controller != Some(id))
            .max_by_key(|&id| led_by(id).count())
            .context("the controller leads every partition")
    }

    fn read(load: &Path, cluster: &Cluster, flags: &[&str]) -> anyhow::Result<Self> {
        let mut command = Command::new(load);
        command.args(["--broker", &cluster.bootstrap_servers(), "layout"]);
        Ok(serde_json::from_str(&workspace::output(
            command.args(flags),
        )?)?)
    }
}

impl Partition {
    /// Whether all replicas are in sync and the first of them leads.
    fn is_whole(&self) -> bool {
        self.isr.len() == self.replicas.len() && self.leader == self.replicas.first().copied()
    }
}
