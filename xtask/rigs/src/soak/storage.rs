//! The faults of disks and of the power.
//!
//! Where all brokers lose what they have not synced, every topic but one is synced first. The
//! cluster must report each lost record of that one, and no loss in any other.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context, ensure};
use odradek_harness::preload::Switch;
use odradek_harness::process::Running;
use serde::Deserialize;

use super::{features::Features, plan::Feature, rig::Rig};
use crate::{layout::Layout, loop_disk::LoopDisk, memory_limit::BROKERS};

const SLOW_BYTES_PER_SECOND: u64 = 4_000_000;

/// Longer than a light client may wait, after the page cache has filled.
const SLOW_TIME: Duration = Duration::from_secs(35);

const UNSYNCED: &str = "unsynced";
const HEAVY: &str = "heavy";
const NEW: &str = "new";

/// An entry of `/v1/lost-records`.
#[derive(Debug, Deserialize)]
struct Report {
    topic: String,
    partition: i32,
    first_offset: Option<i64>,
    open_transactions_from: Option<i64>,
}

#[derive(Debug, Deserialize)]
struct Reports {
    reports: Vec<Report>,
}

impl Report {
    fn covers(&self, &(partition, offset): &(i32, i64)) -> bool {
        let mut starts = self.first_offset.iter().chain(&self.open_transactions_from);
        self.topic == UNSYNCED && self.partition == partition && starts.any(|it| *it <= offset)
    }
}

fn disk<'a>(rig: &'a Rig<'_>, id: i32) -> anyhow::Result<&'a LoopDisk> {
    rig.machines.disks.get(&id).context("there is no disk")
}

pub(super) fn slow_disk(rig: &mut Rig<'_>, id: i32) -> anyhow::Result<()> {
    let load = &rig.programs.load;
    let configs = ["retention.bytes=50000000", "segment.bytes=20000000"];
    load.create(&rig.cluster, HEAVY, 6, &configs)?;
    disk(rig, id)?.limit(SLOW_BYTES_PER_SECOND)?;
    let words = format!("produce --topic {HEAVY} --size 100000 --bytes 1000000000");
    let mut heavy = load.command(&rig.cluster, &words);
    let heavy = Running::start(HEAVY, heavy.stdout(Stdio::null()).stderr(Stdio::null()))?;
    rig.watch(SLOW_TIME)?;
    rig.await_progress()?;
    drop(heavy);
    disk(rig, id)?.limit(0)?;
    rig.run_tool(&format!("topics --delete --topic {HEAVY}"))?;
    Ok(())
}

/// The broker must say that its disk is slow, and the others must go on without it.
pub(super) fn sicken_disk(
    rig: &mut Rig<'_>,
    features: &mut Features,
    id: i32,
) -> anyhow::Result<()> {
    features.turn(rig, Feature::WriteCaching, false)?;
    rig.machines.set(&[id], Switch::SickDisk, true)?;
    rig.until("the broker reports its disk", |rig, _| {
        let metrics = rig.cluster.get(id, "/metrics").unwrap_or_default();
        metrics.contains("\nodradek_storage_disk_slow 1")
    })?;
    rig.until("the broker leaves its ISRs", |rig, _| {
        Layout::ask(&rig.programs.load.0, &rig.cluster).is_ok_and(|it| 0 < it.lagging())
    })?;
    rig.await_progress()?;
    rig.machines.set(&[id], Switch::SickDisk, false)
}

pub(super) fn full_disk(rig: &mut Rig<'_>, id: i32) -> anyhow::Result<()> {
    let _ballast = disk(rig, id)?.fill()?;
    rig.watch(rig.plan.hold)?;
    rig.await_progress()
}

/// An append that has begun cannot be answered, so its client may wait for `excused`.
pub(super) fn hang_disk(rig: &mut Rig<'_>, id: i32, excused: Duration) -> anyhow::Result<()> {
    rig.monitor.excuse(excused);
    rig.machines.set(&[id], Switch::HungDisk, true)?;
    let words = format!("topics --create --topic {NEW} --partitions 3");
    let mut create = rig.tool(&rig.cluster, &words);
    let creating = Running::start(NEW, create.stdout(Stdio::null()).stderr(Stdio::null()))?;
    rig.until("the broker is not ready", |rig, _| {
        let said = rig.cluster.get(id, "/readyz");
        said.is_ok_and(|it| it.trim() != "ready")
    })?;
    rig.await_progress()?;
    rig.machines.set(&[id], Switch::HungDisk, false)?;
    drop(creating);
    rig.run_tool(&format!("topics --delete --if-exists --topic {NEW}"))?;
    Ok(())
}

pub(super) fn fail_syncs(
    rig: &mut Rig<'_>,
    features: &mut Features,
    id: i32,
) -> anyhow::Result<()> {
    let fail = |rig: &mut Rig<'_>, ids: &[i32]| {
        rig.machines.set(ids, Switch::FailingSyncs, true)?;
        rig.watch(Duration::from_secs(3))?;
        rig.machines.set(ids, Switch::FailingSyncs, false)
    };
    if rig.is_sparing() || rig.random.bool() {
        features.turn(rig, Feature::WriteCaching, false)?;
        return fail(rig, &[id]);
    }
    rig.monitor.note("the syncs of all brokers fail".to_owned());
    lose_unsynced(rig, features, |rig| fail(rig, &BROKERS))
}

pub(super) fn cut_power(rig: &mut Rig<'_>, features: &mut Features) -> anyhow::Result<()> {
    lose_unsynced(rig, features, |rig| {
        let mut ids = BROKERS;
        rig.random.shuffle(&mut ids);
        let apart = Duration::from_secs(rig.random.u64(0..2));
        for id in ids {
            rig.cluster.pause(id)?;
            std::thread::sleep(apart);
        }
        // The kernel writes each file back when it likes, so logs lose their ends independently.
        let has_written_back = rig.random.bool();
        let mut written_back = |_: &Path, unsynced: u64| match rig.random.u8(..4) {
            0 if has_written_back => unsynced,
            1 if has_written_back => rig.random.u64(..=unsynced),
            _ => 0,
        };
        let mut bytes = 0;
        for id in ids {
            rig.cluster.kill(id)?;
            let data = rig.cluster.data(id)?;
            bytes += rig.machines.power.cut(&data, &mut written_back)?;
        }
        rig.monitor
            .note(format!("{ids:?} lose {bytes} bytes, {apart:?} apart"));
        ids.iter().try_for_each(|id| rig.cluster.spawn(*id))
    })
}

fn lose_unsynced(
    rig: &mut Rig<'_>,
    features: &mut Features,
    fault: impl FnOnce(&mut Rig<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    features.turn(rig, Feature::WriteCaching, false)?;
    if rig.plan.topics.contains(&UNSYNCED) {
        let config = "--add-config write.caching=true";
        rig.run_tool(&format!("configs --alter --topic {UNSYNCED} {config}"))?;
    }
    rig.pause(2000..3000)?;
    rig.monitor.command("expect-loss")?;
    rig.without_majority(fault)?;
    rig.scan()?;
    let lost = rig.monitor.state().status.lost.clone();
    let mut reports = Vec::new();
    let covered = rig.until("each lost record is reported", |rig, _| {
        let page = rig.cluster.get(1, "/v1/lost-records").unwrap_or_default();
        let Ok(found) = serde_json::from_str::<Reports>(&page) else {
            return false;
        };
        reports = found.reports;
        let is_covered = |record| reports.iter().any(|it| it.covers(record));
        lost.iter().all(is_covered)
    });
    covered.with_context(|| format!("{lost:?} are lost, and the reports are {reports:?}"))?;
    let wrong = reports.iter().find(|it| it.topic != UNSYNCED);
    ensure!(wrong.is_none(), "a synced topic has the report {wrong:?}");
    let event = format!(
        "{} reports cover {} lost records",
        reports.len(),
        lost.len()
    );
    rig.monitor.note(event);
    rig.cluster.post(1, "/v1/lost-records/dismiss")
}
