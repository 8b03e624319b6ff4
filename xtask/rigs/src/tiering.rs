//! A cluster with a bucket: the status of its brokers, waits for their uploads, and its restore.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::{Cluster, Launch},
    server::Program,
    wait,
};
use serde::Deserialize;
use serde_json::Value;

use crate::{load::Load, replicas::segments};

/// How long the brokers may take for their work on the bucket. A benchmark uploads gigabytes.
const WORK_LIMIT: Duration = Duration::from_mins(10);

/// How long a change may take to show in the status of the brokers.
const STATUS_LIMIT: Duration = Duration::from_mins(1);

/// The field `tier` of `/v1/broker`, from each broker.
pub(crate) fn statuses(cluster: &Cluster) -> anyhow::Result<Vec<Value>> {
    let status = |id| {
        let mut status: Value = serde_json::from_str(&cluster.get(id, "/v1/broker")?)?;
        Ok(status["tier"].take())
    };
    cluster.ids().into_iter().map(status).collect()
}

/// Waits until the [`statuses`] are as wanted.
pub(crate) fn wait_for_statuses(
    cluster: &mut Cluster,
    what: &str,
    are_wanted: impl Fn(&[Value]) -> bool,
) -> anyhow::Result<()> {
    wait_on(cluster, what, STATUS_LIMIT, |cluster| {
        Ok(are_wanted(&statuses(cluster)?))
    })
}

/// Waits until each broker says that the backup has everything from before this call.
pub(crate) fn wait_for_backup(cluster: &mut Cluster) -> anyhow::Result<()> {
    let begin = Instant::now();
    wait_on(cluster, "the backup is current", WORK_LIMIT, |cluster| {
        let waited_ms = begin.elapsed().as_millis() as u64;
        let is_current = |it: &Value| {
            it["backup_age_ms"]
                .as_u64()
                .is_some_and(|it| it < waited_ms)
        };
        Ok(statuses(cluster)?.iter().all(is_current))
    })
}

/// How much of a topic has left the disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evicted {
    /// No replica has offset 0.
    Start,
    /// No replica has a record.
    All,
}

/// Waits until records of a topic are only in the bucket. Every broker must have every partition.
pub(crate) fn wait_for_eviction(
    cluster: &mut Cluster,
    topic: &str,
    partitions: i32,
    evicted: Evicted,
) -> anyhow::Result<()> {
    let is_gone = |segment: &Path| match evicted {
        Evicted::Start => !segment.ends_with("00000000000000000000.log"),
        Evicted::All => segment.metadata().is_ok_and(|it| it.len() == 0),
    };
    let what = format!("the records of {topic} have left the disks");
    wait_on(cluster, &what, WORK_LIMIT, |cluster| {
        for id in cluster.ids() {
            for partition in 0..partitions {
                let folder = cluster.data(id)?.join(format!("{topic}-{partition}"));
                if !segments(&folder)?.iter().all(|it| is_gone(it)) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    })
}

/// A failure shows the statuses, which name the problem of the bucket.
fn wait_on(
    cluster: &mut Cluster,
    what: &str,
    limit: Duration,
    is_met: impl Fn(&Cluster) -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let waited = wait::try_until(what, limit, || {
        cluster.check_alive()?;
        is_met(cluster)
    });
    waited.with_context(|| {
        let statuses = Value::from(statuses(cluster).unwrap_or_default());
        format!("the brokers say {statuses}")
    })
}

/// Waits for the backup, kills the brokers, and deletes their data. Returns the cluster id.
pub(crate) fn destroy(mut cluster: Cluster) -> anyhow::Result<String> {
    wait_for_backup(&mut cluster)?;
    cluster.check_logs()?;
    let id = cluster.id().to_owned();
    cluster.delete_data()?;
    Ok(id)
}

/// The place and the size of a new cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Site<'a> {
    pub(crate) program: &'a Program,
    pub(crate) folder: &'a Path,
    pub(crate) port: u16,
    pub(crate) brokers: u8,
    pub(crate) settings: &'a [String],
}

impl Site<'_> {
    /// Starts an empty cluster, and waits until it is ready.
    pub(crate) fn start(&self) -> anyhow::Result<Cluster> {
        self.start_with(Launch::default(), &[])
    }

    /// Like [`start`](Self::start), with a rack for each broker.
    pub(crate) fn start_in_racks(&self) -> anyhow::Result<Cluster> {
        let launch = Launch {
            has_racks: true,
            ..Launch::default()
        };
        self.start_with(launch, &[])
    }

    /// Starts a cluster from the backup of the cluster `id`, and waits until it is ready. Fails if
    /// the restore reports that it could not bring something back.
    pub(crate) fn restore(&self, id: &str) -> anyhow::Result<Cluster> {
        self.restore_with(id, false)
    }

    /// Like [`restore`](Self::restore), but the new cluster does not take the prefix over.
    pub(crate) fn rehearse(&self, id: &str) -> anyhow::Result<Cluster> {
        self.restore_with(id, true)
    }

    fn restore_with(&self, id: &str, is_rehearsal: bool) -> anyhow::Result<Cluster> {
        let cluster = self.start_with(
            Launch::default(),
            &[
                &format!("tier.restore.cluster.id={id}"),
                // The wait for the old owner is no part of a measurement.
                "tier.restore.force=true",
                &format!("tier.restore.rehearsal={is_rehearsal}"),
            ],
        )?;
        for status in statuses(&cluster)? {
            let report = &status["restore"];
            // A group that was behind retention in the original cluster is named too.
            let is_behind = |note: &Value| note.to_string().contains("is below the log start");
            let notes = report["notes"].as_array();
            let has_no_note = notes.is_some_and(|it| it.iter().all(is_behind));
            let is_whole = report["cluster_id"] == id && has_no_note;
            ensure!(is_whole, "the restore of {id} is not whole: {status}");
        }
        Ok(cluster)
    }

    fn start_with(&self, launch: Launch, more: &[&str]) -> anyhow::Result<Cluster> {
        let settings = self.settings.iter().map(String::as_str);
        let settings: Vec<_> = settings.chain(more.iter().copied()).collect();
        Cluster::start_with(
            launch,
            self.program,
            self.folder,
            self.port,
            self.brokers,
            &settings,
        )
    }
}

/// The records that a `read_committed` consumer finds in a whole topic.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(crate) struct Digest {
    pub(crate) records: u64,
    /// Of the offsets, timestamps, keys and values.
    checksum: u32,
}

impl Digest {
    /// Reads the topic from its beginning to its end.
    pub(crate) fn of(load: &Load, cluster: &Cluster, topic: &str) -> anyhow::Result<Self> {
        load.run(cluster, &format!("digest --topic {topic}"))
    }

    /// Like [`of`](Self::of) for a compacted topic: only the last record of each key counts.
    pub(crate) fn of_keys(load: &Load, cluster: &Cluster, topic: &str) -> anyhow::Result<Self> {
        load.run(cluster, &format!("digest --topic {topic} --last-of-key"))
    }
}
