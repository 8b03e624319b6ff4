//! The checks of a cluster that has recovered from a fault, and those at the end of a run.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, log_errors};

use super::{
    alerts,
    plan::SURVIVOR,
    rig::Rig,
    rules::Resource,
    settings::{self, BACKUP_PREFIX},
};
use crate::{
    layout::Layout,
    relay::Store,
    replicas,
    s3::Request,
    tiering::{self, Digest, Evicted, Site},
    witness::{PARTITIONS, TOPIC},
    workspace,
};

/// A client that waits longer has not recovered from a fault.
const CALM_SECONDS: f64 = 10.0;

const MIB: f64 = 1_048_576.0;

/// The number of ERROR lines that each broker's log had after the last fault.
#[derive(Debug, Default)]
pub(super) struct Health(BTreeMap<i32, usize>);

impl Health {
    /// Waits until replication and the clients work, and no alert fires. Then checks the logs.
    pub(super) fn await_recovery(
        &mut self,
        rig: &mut Rig<'_>,
        allows_errors: bool,
    ) -> anyhow::Result<()> {
        rig.heal()?;
        rig.await_progress()?;
        // Each move of a coordinator restarts the timeouts of its groups, as in Apache Kafka.
        rig.until("no client has waited for long", |rig, _| {
            let state = rig.monitor.state();
            state
                .status
                .waits
                .iter()
                .all(|it| it.seconds < CALM_SECONDS)
        })?;
        if let Some(queue) = &mut rig.queue {
            queue.await_progress()?;
        }
        let replaced = rig.crowd.as_ref().map(|it| it.status.replaced_topics);
        rig.until(
            "the crowd sees full ISRs, and replaces a topic",
            |rig, begin| {
                let mut crowd = rig.crowd.iter().zip(replaced);
                crowd.all(|(it, before)| {
                    it.is_whole_since(begin) && before < it.status.replaced_topics
                })
            },
        )?;
        let calm = rig.until("no alert fires", |rig, begin| {
            let (firing, asked) = &rig.monitor.state().alerts;
            firing.is_empty() && begin < *asked
        });
        calm.with_context(|| format!("alerts: {:?}", rig.monitor.state().alerts.0))?;
        self.check_logs(rig, allows_errors)?;
        sample_resources(rig)
    }

    fn check_logs(&mut self, rig: &Rig<'_>, allows_errors: bool) -> anyhow::Result<()> {
        self.0.retain(|id, _| rig.cluster.ids().contains(id));
        for id in rig.cluster.ids() {
            let log = fs::read_to_string(rig.cluster.log(id)?)?;
            let errors: Vec<_> = log_errors::errors(&log).collect();
            let known = self.0.insert(id, errors.len()).unwrap_or(0);
            let mut new = errors.iter().skip(known);
            let wrong = new.find(|it| !allows_errors || it.contains(" panicked at "));
            ensure!(wrong.is_none(), "broker {id} has logged {wrong:?}");
        }
        rig.standby.iter().try_for_each(Cluster::check_logs)
    }
}

fn sample_resources(rig: &Rig<'_>) -> anyhow::Result<()> {
    let page = rig.cluster.get(SURVIVOR, "/metrics")?;
    let metrics = alerts::highest(&page);
    let metric = |name| metrics.get(name).copied().context("find a metric");
    let pid = rig.cluster.process(SURVIVOR).context("it has ended")?.pid();
    let mut values = vec![
        (
            Resource::MemoryMib,
            metric("process_resident_memory_bytes")? / MIB,
        ),
        (Resource::Descriptors, other_descriptors(pid)? as f64),
        (Resource::Threads, metric("process_threads")?),
    ];
    // The topics of the crowd keep all their records.
    if rig.crowd.is_none() {
        values.push((
            Resource::DiskMib,
            size(&rig.cluster.data(SURVIVOR)?) as f64 / MIB,
        ));
    }
    if let Some(store) = &rig.store {
        let objects = store.server.count(BACKUP_PREFIX)? + store.objects()?;
        values.push((Resource::Objects, objects as f64));
    }
    let mut state = rig.monitor.state();
    for (resource, value) in values {
        let sample = state.sample(value);
        let samples = state.history.resources.entry(resource);
        samples.or_default().push(sample);
    }
    Ok(())
}

/// The descriptors of a process, without one for each file that still exists. The number of
/// segments rises and falls with the features, and [`Resource::DiskMib`] judges them.
fn other_descriptors(pid: u32) -> anyhow::Result<usize> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    let targets: Vec<_> = descriptors.flat_map(|it| it.path().metadata()).collect();
    let existing = targets.iter().filter(|it| it.is_file() && 0 < it.nlink());
    let files: BTreeSet<_> = existing.map(|it| (it.dev(), it.ino())).collect();
    Ok(targets.len() - files.len())
}

/// Files may come and go meanwhile.
fn size(path: &Path) -> u64 {
    let own = path.metadata().map_or(0, |it| it.blocks() * 512);
    let entries = path.read_dir().into_iter().flatten().flatten();
    own + entries.map(|it| size(&it.path())).sum::<u64>()
}

/// Fails if a resource has kept growing while [`SURVIVOR`] was spared.
pub(super) fn check_trends(rig: &Rig<'_>) -> anyhow::Result<()> {
    let Some(from) = rig.plan.spares_after else {
        return Ok(());
    };
    for (resource, samples) in &rig.monitor.state().history.resources {
        let first = samples.partition_point(|it| it.seconds < from.as_secs_f64());
        println!("{}", resource.trend(&samples[first..])?);
    }
    Ok(())
}

/// Compares the replicas byte for byte, and lets `kafka-dump-log` read them. No client may write.
pub(super) fn check_replicas(rig: &Rig<'_>) -> anyhow::Result<()> {
    replicas::check_equal(&rig.cluster, TOPIC, PARTITIONS)?;
    for topic in ["tiered", "relayed"] {
        if rig.plan.topics.contains(&topic) {
            replicas::compare(&rig.cluster, topic, PARTITIONS)?;
        }
    }
    rig.run_tool(&keep_forever(TOPIC))?;
    let mut files = Vec::new();
    for id in rig.cluster.ids() {
        let folder = rig.cluster.data(id)?.join(format!("{TOPIC}-0"));
        files.extend(replicas::segments(&folder).unwrap_or_default());
    }
    let files: Vec<_> = files.iter().map(|it| it.display().to_string()).collect();
    let mut tool = rig.programs.tools.command("dump-log")?;
    let dump = workspace::output(tool.args(["--files", &files.join(",")]))?;
    let is_valid = dump.contains("isvalid: true") && !dump.contains("isvalid: false");
    ensure!(is_valid, "kafka-dump-log finds no batch, or a corrupt one");
    Ok(())
}

fn keep_forever(topic: &str) -> String {
    let entity = format!("--entity-type topics --entity-name {topic}");
    format!("configs --alter {entity} --add-config retention.ms=-1")
}

/// Fails if relay objects stay behind, or if the store has seen too little to prove anything.
pub(super) fn check_store(rig: &mut Rig<'_>) -> anyhow::Result<()> {
    let mut expected = vec![Request::DeleteManifest, Request::DeleteTail];
    if rig.plan.topics.contains(&"relayed") {
        expected.push(Request::ReadRelay);
    }
    if rig.plan.topics.contains(&"tiered") {
        rig.run_tool(&keep_forever("tiered"))?;
        tiering::wait_for_eviction(&mut rig.cluster, "tiered", PARTITIONS, Evicted::Start)?;
        expected.push(Request::ReadSegment);
    }
    rig.until("the store has seen each kind of request", |rig, _| {
        let has_seen = |it: &Request| rig.store().is_ok_and(|store| 0 < store.proxy.done(*it));
        expected.iter().all(has_seen)
    })?;
    rig.until("the bucket has no relay object", |rig, _| {
        matches!(rig.store().and_then(Store::objects), Ok(0))
    })?;
    println!("the store has had {:?}", rig.store()?.proxy.counts());
    Ok(())
}

/// Destroys the cluster, and compares it with one that is restored from the bucket.
pub(super) fn check_restore(mut rig: Rig<'_>) -> anyhow::Result<()> {
    let load = &rig.programs.load;
    let read = |cluster: &_| {
        let mut digests = vec![Digest::of_keys(load, cluster, "compacted")?];
        for topic in [TOPIC, "tiered"] {
            if rig.plan.topics.contains(&topic) {
                digests.push(Digest::of(load, cluster, topic)?);
            }
        }
        anyhow::Ok(digests)
    };
    let settings = &settings::of_store(rig.store()?);
    // Consumers commit offsets until they end, and a restore reports the commits that it lacks.
    drop(rig.monitor);
    // The witness has ended, and would not know the records that mark the end.
    if let Some(readers) = &rig.programs.readers {
        readers.read(&rig.cluster, "compacted")?;
    }
    tiering::wait_for_backup(&mut rig.cluster)?;
    let before = read(&rig.cluster)?;
    let id = rig.cluster.id().to_owned();
    rig.cluster.delete_data()?;
    let site = Site {
        program: &rig.programs.broker,
        folder: &rig.folder.join("restored"),
        port: rig.plan.port,
        brokers: 3,
        settings,
    };
    let mut restored = site.restore(&id)?;
    Layout::heal(&load.0, &mut restored)?;
    let after = read(&restored)?;
    ensure!(before == after, "the restore has {after:?} for {before:?}");
    println!("a cluster from the backup has the same records: {after:?}");
    restored.check_logs()?;
    restored.delete_data()
}
