//! Clients move money between accounts in transactions while brokers are killed. After each fault
//! the clients pause, and the committed records must match the clients' own state exactly.
//!
//! A third of the kills hit a coordinator between a decision and its last marker. To make this
//! moment last, the leader of a partition is stopped first.
//!
//! With `--bucket` the journal is tiered, and a restored cluster must have both topics. With
//! `--relay` both topics change their path.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use odradek_harness::{cluster::Cluster, server::Program};
use serde::Deserialize;

use super::{
    Arguments, Nemesis,
    bucket::{self, Bucket},
    relay::Relay,
};
use crate::{dialogue::Dialogue, layout::Layout, peer::Peer, s3, tiering::Site, workspace};

/// The metric that counts decided transactions that still lack a committed marker.
const ENDING: &str = "odradek_transactions_ending";

/// How long it may take to stop a leader at the right moment.
const DECISION_LIMIT: Duration = Duration::from_mins(3);

/// The compacted topic.
pub(super) const ACCOUNTS: &str = "accounts";

/// The topic that keeps every record, and its partitions.
pub(super) const JOURNAL: (&str, i32) = ("journal", 3);

pub(super) const BROKER_SETTINGS: &[&str] = &[
    "log.cleaner.backoff.ms=1000",
    "offsets.topic.num.partitions=1",
    // Each broker coordinates one of the clients, or two.
    "transaction.state.log.num.partitions=3",
    "transaction.state.log.segment.bytes=1048576",
];

/// Compaction runs every few seconds, and also removes markers.
const COMPACTION: &[&str] = &[
    "cleanup.policy=compact",
    "min.cleanable.dirty.ratio=0.01",
    "segment.ms=5000",
    "delete.retention.ms=120000",
];

/// The transactions of one client so far.
#[derive(Debug, Deserialize)]
pub(super) struct Counts {
    client: String,
    pub(super) committed: u64,
    aborted: u64,
    doubtful: u64,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the clients");
    let broker = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = workspace::build_debug("odradek-load")?;
    let folder = workspace::target_folder(&format!("chaos/{}", arguments.port))?;
    let start = |weed: PathBuf| Bucket::start(&weed, &folder, &load, JOURNAL, arguments.seed);
    let weed = arguments.bucket.then(s3::weed).transpose()?;
    let bucket = weed.map(start).transpose()?;
    let mut settings: Vec<_> = BROKER_SETTINGS.iter().map(|&it| it.to_owned()).collect();
    settings.extend(bucket.iter().flat_map(Bucket::settings));
    let site = Site {
        program: &broker,
        folder: &folder,
        port: arguments.port,
        brokers: 3,
        settings: &settings,
    };
    let seed = arguments.seed;
    let place = folder.display();
    disturb(arguments, load, site, bucket)
        .with_context(|| format!("with --seed {seed}; data and logs are in {place}"))
}

fn disturb(
    arguments: &Arguments,
    load: PathBuf,
    site: Site<'_>,
    mut bucket: Option<Bucket>,
) -> anyhow::Result<()> {
    let (mut relay, mut cluster) = start_cluster(arguments, &load, site)?;
    let tiering = bucket.as_ref().map(|_| bucket::QUIET_TOPIC_CONFIGS);
    create_topics(&load, &cluster, &[], tiering.unwrap_or_default())?;
    let mut clients = start_clients(&load, &cluster, &[])?;
    let seed = arguments.seed;
    let begin = Instant::now();
    let mut nemesis = Nemesis::new(seed, load, begin);
    let mut coordinator_kills = 0;
    while nemesis.kills < arguments.kills || 3 * coordinator_kills < u64::from(nemesis.kills) {
        if let Some(bucket) = &mut bucket {
            bucket.before_strike(&mut cluster)?;
        }
        if let Some(relay) = &mut relay {
            relay.before_strike(&mut cluster)?;
        }
        if 3 * coordinator_kills <= u64::from(nemesis.kills) {
            kill_coordinator(&mut nemesis, &mut cluster)?;
            coordinator_kills += 1;
        } else {
            nemesis.strike(&mut cluster)?;
        }
        Layout::heal(&nemesis.load, &mut cluster)?;
        let counts: Vec<Counts> = clients.ask()?;
        let [committed, aborted, doubtful] = totals(&counts);
        println!("          {committed} committed, {aborted} aborted, {doubtful} in doubt");
    }
    if let Some(bucket) = &mut bucket {
        bucket.before_last_read(&mut cluster)?;
    }
    if let Some(relay) = &relay {
        relay.wait_for_download(&mut cluster)?;
    }
    let counts: Vec<Counts> = clients.finish()?;
    check_each(&counts)?;
    let [committed, aborted, doubtful] = totals(&counts);
    cluster.check_logs()?;
    let compactions = cluster.count_in_logs("log compacted")? as u64;
    if let Some(relay) = relay {
        relay.conclude(&cluster)?;
    }
    if let Some(bucket) = bucket {
        bucket.conclude(cluster, site, Some(ACCOUNTS))?;
    }
    println!(
        "{committed} transactions committed, {aborted} aborted, {doubtful} in doubt until the next \
         pause; {} kills, {coordinator_kills} of them of a coordinator between a decision and its \
         last marker; {compactions} compactions; with --seed {seed} in {:.0} s: every balance is \
         right",
        nemesis.kills,
        begin.elapsed().as_secs_f64()
    );
    ensure!(
        ![aborted, doubtful, coordinator_kills, compactions].contains(&0),
        "one kind of event never happened, so the run proves too little"
    );
    Ok(())
}

fn start_cluster(
    arguments: &Arguments,
    load: &Path,
    site: Site<'_>,
) -> anyhow::Result<(Option<Relay>, Cluster)> {
    const TOPICS: &[&str] = &[ACCOUNTS, JOURNAL.0];
    if !arguments.relay {
        return Ok((None, site.start()?));
    }
    let (relay, cluster) = Relay::start(&s3::weed()?, site, load, TOPICS, arguments.seed)?;
    Ok((Some(relay), cluster))
}

/// Prints the counts of each client, and fails if one has committed nothing.
fn check_each(counts: &[Counts]) -> anyhow::Result<()> {
    for Counts {
        client,
        committed,
        aborted,
        doubtful,
    } in counts
    {
        println!("{client}: {committed} committed, {aborted} aborted, {doubtful} in doubt");
        ensure!(0 < *committed, "{client} has committed nothing");
    }
    Ok(())
}

/// Committed, aborted and doubtful transactions of all clients.
fn totals(counts: &[Counts]) -> [u64; 3] {
    let sum = |of: fn(&Counts) -> u64| counts.iter().map(of).sum();
    [
        sum(|it| it.committed),
        sum(|it| it.aborted),
        sum(|it| it.doubtful),
    ]
}

/// Both topics get the `common` configs.
pub(super) fn create_topics(
    load: &Path,
    cluster: &Cluster,
    common: &[&str],
    of_journal: &[&str],
) -> anyhow::Result<()> {
    let servers = &cluster.bootstrap_servers();
    for (topic, configs) in [(ACCOUNTS, COMPACTION), (JOURNAL.0, of_journal)] {
        let mut create = Command::new(load);
        create.args(["--broker", servers, "topics", "--name", topic]);
        create.args(["--partitions", &JOURNAL.1.to_string(), "--replicas", "3"]);
        for config in configs.iter().chain(common) {
            create.args(["--config", config]);
        }
        workspace::output(&mut create)?;
    }
    Ok(())
}

pub(super) fn start_clients(
    load: &Path,
    cluster: &Cluster,
    flags: &[&str],
) -> anyhow::Result<Dialogue> {
    let mut clients = Command::new(load);
    clients
        .args(["--broker", &cluster.bootstrap_servers(), "transfers"])
        .args(flags);
    if let Some(missing) = Peer::missing() {
        println!("without Java's client: {missing}");
    } else {
        let class_path = Peer::fetch()?.compile("Teller")?;
        clients.arg("--java-class-path").arg(class_path);
    }
    Dialogue::start(&mut clients)
}

/// Stops a broker, and kills a coordinator that cannot complete a decided transaction without it.
/// Every broker leads a partition of each topic.
fn kill_coordinator(nemesis: &mut Nemesis, cluster: &mut Cluster) -> anyhow::Result<()> {
    let deadline = Instant::now() + DECISION_LIMIT;
    while Instant::now() < deadline {
        nemesis.pause(20..200);
        let mut others = cluster.ids();
        let stopped = others.remove(nemesis.random.usize(..others.len()));
        cluster.pause(stopped)?;
        // Markers that do not need the stopped broker are written meanwhile.
        nemesis.pause(100..150);
        let is_ending = |id: &i32| cluster.metric(*id, ENDING).is_some_and(|it| 0.0 < it);
        let Some(victim) = others.into_iter().find(is_ending) else {
            cluster.resume(stopped)?;
            continue;
        };
        cluster.kill(victim)?;
        nemesis.kills += 1;
        let seconds = nemesis.begin.elapsed().as_secs_f64();
        println!("{seconds:6.1} s: KillCoordinator, broker {victim}; broker {stopped} is stopped");
        nemesis.pause(0..500);
        cluster.resume(stopped)?;
        nemesis.pause(0..1000);
        return cluster.spawn(victim);
    }
    bail!("no transaction was decided for {DECISION_LIMIT:?}");
}
