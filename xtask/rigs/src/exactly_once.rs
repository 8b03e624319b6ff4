//! Two applications that promise exactly-once, on Odradek and on Apache Kafka: Kafka's
//! `TransactionalMessageCopier`, and a word count in Kafka Streams.
//!
//! Each round kills both applications and then a broker, while input arrives. `Lines.java` writes
//! the input and checks the output. Data and logs stay in `target/exactly-once`.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{cluster::Cluster, process::Running, server::Program};
use serde::Deserialize;

use crate::{dialogue::Dialogue, layout::Layout, peer::Peer, relay::Store, s3, workspace};

/// How long the applications may take to continue after a kill.
const PROGRESS_LIMIT: Duration = Duration::from_mins(5);

/// The applications start often and do little.
const JAVA_FLAGS: &[&str] = &["-Xmx256M", "-XX:TieredStopAtLevel=1"];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// How often each application is killed, and how often a broker is killed.
    #[arg(long, default_value_t = 3)]
    kills: usize,
    /// Leave out Apache Kafka's brokers.
    #[arg(long)]
    no_kafka: bool,
    /// All topics are replicated through a real S3 server. Only Odradek runs.
    #[arg(long)]
    relay: bool,
    /// The first of nine ports, below 32768.
    #[arg(long, default_value_t = 21392)]
    port: u16,
}

/// The lines written, and the committed output that was checked.
#[derive(Debug, Deserialize)]
struct Progress {
    lines: u64,
    copies: u64,
    words: u64,
}

struct Application {
    name: &'static str,
    command: Command,
    running: Running,
    /// How many records it has committed.
    output: fn(&Progress) -> u64,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let peer = Peer::fetch()?;
    let mut programs = vec![Program::Odradek(workspace::build_debug("odradek-broker")?)];
    if !arguments.no_kafka && !arguments.relay {
        programs.push(peer.program());
    }
    let folder = workspace::target_folder("exactly-once")?;
    for program in programs {
        let name = program.name();
        let kills = arguments.kills;
        fs::remove_dir_all(&folder)?;
        let Progress {
            lines,
            copies,
            words,
        } = run_on(&program, &peer, &folder, arguments)
            .with_context(|| format!("on {name}; the logs are in {}", folder.display()))?;
        println!(
            "{name}: {lines} lines, {copies} copies and {words} counted words, each exactly once, \
             after {kills} kills of each application and {kills} of a broker"
        );
    }
    Ok(())
}

fn run_on(
    program: &Program,
    peer: &Peer,
    folder: &Path,
    arguments: &Arguments,
) -> anyhow::Result<Progress> {
    let load = workspace::build_debug("odradek-load")?;
    let settings = [
        "offsets.topic.num.partitions=3",
        "transaction.state.log.num.partitions=3",
        "transaction.state.log.min.isr=2",
    ];
    let weed = arguments.relay.then(s3::weed).transpose()?;
    let store = weed.map(|it| Store::start(&it, folder)).transpose()?;
    let mut cluster = match &store {
        Some(store) => store.start_cluster(program, folder, arguments.port, &settings)?,
        None => Cluster::start(program, folder, arguments.port, 3, &settings)?,
    };
    let servers = cluster.bootstrap_servers();
    for topic in ["lines", "copies", "counts"] {
        let mut create = Command::new(&load);
        create.args(["--broker", &servers, "topics", "--name", topic]);
        workspace::output(create.args(["--partitions", "1", "--replicas", "3"]))?;
    }
    let mut applications = start_applications(peer, &servers, folder)?;
    let mut checker = Dialogue::start(peer.client(JAVA_FLAGS, "Lines")?.arg(&servers))?;
    for victim in cluster.ids().into_iter().cycle().take(arguments.kills) {
        for index in 0..applications.len() {
            wait_for_output(&mut checker, &mut applications, index)?;
            println!("killing {}", applications[index].name);
            applications[index].running.kill_now()?;
        }
        for index in (0..applications.len()).rev() {
            wait_for_output(&mut checker, &mut applications, index)?;
        }
        println!("killing broker {victim}");
        cluster.kill(victim)?;
        cluster.spawn(victim)?;
        Layout::heal(&load, &mut cluster)?;
    }
    cluster.check_logs()?;
    let progress: Progress = thread::scope(|scope| {
        let last_check = scope.spawn(|| checker.finish::<Progress>());
        while !last_check.is_finished() {
            restart_ended(&mut applications)?;
            thread::sleep(Duration::from_millis(200));
        }
        last_check.join().expect("reading an answer does not panic")
    })?;
    if let Some(store) = &store {
        store.check_use(&cluster)?;
    }
    Ok(progress)
}

fn start_applications(
    peer: &Peer,
    servers: &str,
    folder: &Path,
) -> anyhow::Result<[Application; 2]> {
    let mut copier = peer.java(
        JAVA_FLAGS,
        "org.apache.kafka.tools.TransactionalMessageCopier",
    );
    copier
        .args(["--broker-list", servers, "--transactional-id", "copier"])
        .args(["--input-topic", "lines", "--input-partition", "0"])
        .args(["--output-topic", "copies", "--consumer-group", "copier"])
        .args(["--transaction-size", "10", "--transaction-timeout", "10000"])
        .arg("--enable-random-aborts");
    let mut word_count = peer.client(JAVA_FLAGS, "WordCount")?;
    word_count.arg(servers).arg(folder.join("state"));
    let start = |name, mut command: Command, output| -> anyhow::Result<Application> {
        let log = File::create(folder.join(format!("{name}.log")))?;
        let running = Running::start(name, command.stdout(log.try_clone()?).stderr(log))?;
        Ok(Application {
            name,
            command,
            running,
            output,
        })
    };
    Ok([
        start("copier", copier, |it| it.copies)?,
        start("word-count", word_count, |it| it.words)?,
    ])
}

/// The copier also ends by itself, when it has copied the lines that were there at its start.
fn restart_ended(applications: &mut [Application]) -> anyhow::Result<()> {
    for application in applications {
        if application.running.check_alive().is_err() {
            application.running = Running::start(application.name, &mut application.command)?;
        }
    }
    Ok(())
}

/// Waits until the output of one application has grown three times, which shows that it works.
fn wait_for_output(
    checker: &mut Dialogue,
    applications: &mut [Application],
    index: usize,
) -> anyhow::Result<()> {
    let Application { name, output, .. } = applications[index];
    let deadline = Instant::now() + PROGRESS_LIMIT;
    let mut seen = BTreeSet::new();
    while seen.len() <= 3 {
        ensure!(
            Instant::now() < deadline,
            "the output of {name} has stopped growing"
        );
        restart_ended(applications)?;
        seen.insert(output(&checker.ask()?));
    }
    Ok(())
}
