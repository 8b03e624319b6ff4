//! Share consumers work on a queue while the brokers that hold its state are killed. The command
//! `queues` of `odradek-load` has the clients and the checks.
//!
//! Brokers are not paused or cut off. A leader acquires records in memory, so one that does not
//! know of its successor may deliver an accepted record again.

use std::{path::Path, process::Command, time::Instant};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, server::Program};
use serde::Deserialize;

use super::{Arguments, Nemesis};
use crate::{dialogue::Dialogue, layout::Layout, workspace};

const QUEUE: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const PARTITIONS: &str = "--partitions=3";

/// The victim of each fault leads a partition of the next of these topics. `None` is all brokers.
const TARGETS: [Option<&str>; 5] = [
    Some(QUEUE),
    Some("__share_group_state"),
    Some("__consumer_offsets"),
    None,
    Some(DEAD_LETTERS),
];

const BROKER_SETTINGS: &[&str] = &[
    // The leader of the only partition is certainly the coordinator.
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "group.share.min.record.lock.duration.ms=1000",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.heartbeat.interval.ms=500",
    // The partitions of a vanished member wait for the end of its session.
    "group.share.min.session.timeout.ms=4000",
    "group.share.session.timeout.ms=4000",
];

/// Numbers of records.
#[derive(Debug, Deserialize)]
struct RecordCounts {
    written: u64,
    accepted: u64,
    rejected: u64,
    /// Dead letters because of the delivery limit.
    exhausted: u64,
    released: u64,
    abandoned: u64,
    /// Records in a poll that crashed its worker, or that outlasted the locks.
    crashed: u64,
    stalled: u64,
    /// Sound records whose last attempt was alone on its broker, in a worker that failed.
    bystanders: u64,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the clients");
    let broker = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = workspace::build_debug("odradek-load")?;
    let folder = workspace::target_folder(&format!("chaos/{}", arguments.port))?;
    let mut cluster = Cluster::start(&broker, &folder, arguments.port, 3, BROKER_SETTINGS)?;
    let clients = start_clients(&load, &cluster.bootstrap_servers(), arguments)?;
    let seed = arguments.seed;
    let folder = folder.display();
    let mut nemesis = Nemesis::new(seed, load, Instant::now());
    let RecordCounts {
        written,
        accepted,
        rejected,
        exhausted,
        released,
        abandoned,
        crashed,
        stalled,
        bystanders,
    } = play(&mut nemesis, &mut cluster, clients, arguments.kills)
        .with_context(|| format!("with --seed {seed}; data and logs are in {folder}"))?;
    println!(
        "{written} records: {accepted} accepted, {} accepted without a confirmation, dead letters \
         of {rejected} rejected ones and of {exhausted} at the delivery limit; on the way \
         {released} were released and {abandoned} abandoned; {} kills, with --seed {seed} in \
         {:.0} s: none is lost, returned or early",
        written - accepted - rejected - exhausted,
        nemesis.kills,
        nemesis.begin.elapsed().as_secs_f64()
    );
    println!(
        "{crashed} records were in a worker that crashed, and {stalled} in one that was too slow; \
         {bystanders} sound ones lost their last attempt, although their broker sent it alone"
    );
    ensure!(
        ![
            accepted, rejected, exhausted, released, abandoned, crashed, stalled
        ]
        .contains(&0),
        "one kind of event never happened, so the run proves too little"
    );
    cluster.check_logs()
}

fn start_clients(load: &Path, servers: &str, arguments: &Arguments) -> anyhow::Result<Dialogue> {
    let takes_dead_letters = "--config=errors.deadletterqueue.group.enable=true";
    for (topic, config) in [(QUEUE, None), (DEAD_LETTERS, Some(takes_dead_letters))] {
        let mut create = Command::new(load);
        create.args(["--broker", servers, "topics", "--name", topic]);
        workspace::output(create.args([PARTITIONS, "--replicas=3"]).args(config))?;
    }
    let mut clients = Command::new(load);
    clients.args(["--broker", servers, "queues", "--topic", QUEUE, PARTITIONS]);
    clients.arg(format!("--rate={}", arguments.rate));
    Dialogue::start(clients.arg(format!("--seed={}", arguments.seed)))
}

fn play(
    nemesis: &mut Nemesis,
    cluster: &mut Cluster,
    mut clients: Dialogue,
    kills: u32,
) -> anyhow::Result<RecordCounts> {
    for target in TARGETS.into_iter().cycle() {
        Layout::heal(&nemesis.load, cluster)?;
        let records: u64 = clients.ask()?;
        if kills <= nemesis.kills {
            break;
        }
        nemesis.pause(200..1500);
        let seconds = nemesis.begin.elapsed().as_secs_f64();
        let Some(topic) = target else {
            println!("{seconds:6.1} s, {records} records: all brokers are killed");
            nemesis.kill_all(cluster)?;
            continue;
        };
        let mut partitions = Layout::heal(&nemesis.load, cluster)?.partitions;
        partitions.retain(|it| it.topic == topic);
        let victim = nemesis.random.choice(partitions).and_then(|it| it.leader);
        let victim = victim.with_context(|| format!("{topic} has no leader"))?;
        println!("{seconds:6.1} s, {records} records: broker {victim} leads {topic} and is killed");
        nemesis.kill_for_a_moment(cluster, victim)?;
        nemesis.rush(cluster, victim)?;
    }
    clients.finish()
}
