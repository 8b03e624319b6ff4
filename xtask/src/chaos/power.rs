//! All brokers lose power at once while clients move money in transactions.
//!
//! With `--synced` the topics have `flush.messages=1`, and every balance must be right. Without it
//! records are lost. Then no uncommitted record may show, no transaction may hang, and a report of
//! the cluster must cover each lost record.

use std::{path::Path, time::Duration};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::{Cluster, Launch},
    power::Power,
    server::Program,
    wait,
};
use serde::Deserialize;

use super::{
    Arguments,
    transactions::{self, ACCOUNTS, BROKER_SETTINGS, Counts, JOURNAL},
};
use crate::{layout::Layout, workspace};

/// How long after the recovery a report may come.
const REPORT_LIMIT: Duration = Duration::from_secs(30);

/// The answer of the clients if records may be lost.
#[derive(Debug, Deserialize)]
struct Audit {
    clients: Vec<Counts>,
    lost: Vec<Lost>,
}

/// A committed record that is not in the journal, as far as the clients know its position.
#[derive(Debug, Deserialize)]
struct Lost {
    partition: Option<i32>,
    offset: Option<i64>,
}

/// The document of `/v1/lost-records`.
#[derive(Debug, Deserialize)]
struct Reports {
    records: u64,
    reports: Vec<Report>,
}

#[derive(Debug, Deserialize)]
struct Report {
    topic: String,
    partition: i32,
    first_offset: Option<i64>,
    open_transactions_from: Option<i64>,
}

impl Reports {
    fn of(cluster: &Cluster) -> anyhow::Result<Self> {
        Ok(serde_json::from_str(&cluster.get(1, "/v1/lost-records")?)?)
    }

    fn cover(&self, lost: &Lost) -> bool {
        let in_journal = self.reports.iter().filter(|it| it.topic == JOURNAL.0);
        let in_partition = in_journal.filter(|it| lost.partition.is_none_or(|p| p == it.partition));
        let mut starts = in_partition.flat_map(|it| [it.first_offset, it.open_transactions_from]);
        starts.any(|start| start.is_some_and(|start| lost.offset.is_none_or(|it| start <= it)))
    }
}

pub(super) fn run(arguments: &Arguments, cuts: u32) -> anyhow::Result<()> {
    println!("building the broker and the clients");
    let broker = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = workspace::build_debug("odradek-load")?;
    let folder = workspace::target_folder(&format!("chaos/{}", arguments.port))?;
    let power = Power::new()?;
    let preload = format!("{}={}", Power::VARIABLE, power.library().display());
    let wrappers = (1..=3).map(|id| (id, vec!["env".to_owned(), preload.clone()]));
    let launch = Launch {
        wrappers: wrappers.collect(),
        ..Launch::default()
    };
    let mut cluster =
        Cluster::start_with(launch, &broker, &folder, arguments.port, 3, BROKER_SETTINGS)?;
    let seed = arguments.seed;
    let place = folder.display();
    disturb(arguments, cuts, &load, &power, &mut cluster)
        .with_context(|| format!("with --seed {seed}; data and logs are in {place}"))
}

fn disturb(
    arguments: &Arguments,
    cuts: u32,
    load: &Path,
    power: &Power,
    cluster: &mut Cluster,
) -> anyhow::Result<()> {
    let (configs, flags): (&[_], &[_]) = if arguments.synced {
        (&["flush.messages=1"], &[])
    } else {
        (&[], &["--lossy"])
    };
    transactions::create_topics(load, cluster, configs, &[])?;
    let mut dialogue = transactions::start_clients(load, cluster, flags)?;
    let mut audit = || -> anyhow::Result<Audit> {
        if arguments.synced {
            let clients = dialogue.ask()?;
            let lost = Vec::new();
            return Ok(Audit { clients, lost });
        }
        dialogue.ask()
    };
    let mut random = fastrand::Rng::with_seed(arguments.seed);
    let mut lost_in_all = 0;
    let mut committed = 0;
    for round in 1..=cuts {
        std::thread::sleep(Duration::from_millis(random.u64(500..3000)));
        // This read gives the clients the offsets of records that are not synced yet.
        let lost = audit()?.lost;
        ensure!(lost.is_empty(), "lost without a power cut: {lost:?}");
        std::thread::sleep(Duration::from_millis(random.u64(100..1000)));
        let bytes = cut(cluster, power, &mut random)?;
        Layout::heal(load, cluster)?;
        let Audit { clients, lost } = audit()?;
        let reports = reports_of(cluster, &lost)?;
        if arguments.synced {
            let is_ours = |it: &&Report| [ACCOUNTS, JOURNAL.0].contains(&&*it.topic);
            let alarm = reports.reports.iter().find(is_ours);
            ensure!(alarm.is_none(), "nothing is lost, but there is {alarm:?}");
        }
        cluster.post(1, "/v1/lost-records/dismiss")?;
        committed = clients.iter().map(|it| it.committed).sum();
        lost_in_all += lost.len();
        println!(
            "cut {round}: {bytes} bytes and {} committed records are lost; {} reports prove {} \
             lost offsets; {committed} transactions are committed",
            lost.len(),
            reports.reports.len(),
            reports.records
        );
    }
    dialogue.finish::<serde_json::Value>()?;
    cluster.check_logs()?;
    let proves_enough = 0 < committed && (arguments.synced || 0 < lost_in_all);
    ensure!(proves_enough, "nothing was committed, or nothing was lost");
    println!("{cuts} power cuts: {lost_in_all} records are lost, and none of them unreported");
    Ok(())
}

/// Cuts the power of all brokers, and starts them again. Returns the number of lost bytes.
fn cut(cluster: &mut Cluster, power: &Power, random: &mut fastrand::Rng) -> anyhow::Result<u64> {
    let ids = cluster.ids();
    ids.iter().try_for_each(|id| cluster.pause(*id))?;
    ids.iter().try_for_each(|id| cluster.kill(*id))?;
    // The kernel writes each file back when it likes, so logs lose their ends independently.
    let has_written_back = random.bool();
    let mut written_back = |_: &Path, unsynced: u64| match random.u8(..4) {
        0 if has_written_back => unsynced,
        1 if has_written_back => random.u64(..=unsynced),
        _ => 0,
    };
    let mut lost = 0;
    for &id in &ids {
        lost += power.cut(&cluster.data(id)?, &mut written_back)?;
    }
    ids.iter().try_for_each(|id| cluster.spawn(*id))?;
    ids.iter()
        .try_for_each(|id| cluster.wait_until_ready(*id))?;
    Ok(lost)
}

/// Waits until the cluster has reported all that is `lost`.
fn reports_of(cluster: &Cluster, lost: &[Lost]) -> anyhow::Result<Reports> {
    let covered = wait::try_until("each lost record is reported", REPORT_LIMIT, || {
        let reports = Reports::of(cluster)?;
        Ok(lost.iter().all(|it| reports.cover(it)))
    });
    let reports = Reports::of(cluster)?;
    let unreported: Vec<_> = lost.iter().filter(|it| !reports.cover(it)).collect();
    covered.with_context(|| format!("{unreported:?} are not in {reports:?}"))?;
    Ok(reports)
}
