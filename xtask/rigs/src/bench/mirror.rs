//! Measures a mirror of Apache Kafka: its CPU time beside MirrorMaker 2, its lag, and a promotion.
//! docs/internals/measuring.md has the method.
//!
//! Both copy from the same Kafka broker to the same three brokers of ours. Each has its own topic,
//! and they take turns.

use std::{
    fs::{self, File},
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::Cluster,
    process::Running,
    server::{BROKER_HEAP, Program, TOOL_HEAP},
    wait,
};
use serde_json::Value;

use super::{
    loads::CPU_PER_GB,
    report::{short, spread},
    results::Results,
    rows::warm_bytes,
    usage::Meter,
};
use crate::{
    dialogue::Dialogue,
    load::Load,
    markdown::{self, head, row},
    mirror::tool::MirrorTool,
    peer::Peer,
    statistics::{median, percentile},
    tools::Tools,
    workspace,
};

const PAGE: &str = "docs/benchmarks.md";
const BEGIN: &str = "<!-- Written by `cargo xtask bench mirror --save`, from here -->";

const LIMIT: Duration = Duration::from_mins(3);
const RECORD_BYTES: u64 = 1024;
const WARM_UP_ROUNDS: u32 = 2;
const PARTITIONS_PER_TOPIC: usize = 10;

/// The fence needs an authorizer.
const SOURCE_SETTINGS: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The rounds of the CPU time, after two for the warm-up.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The megabytes of each round. The disk needs eight times as much for each.
    #[arg(long, default_value_t = 250, value_parser = clap::value_parser!(u32).range(1..))]
    round_mb: u32,
    /// The topics of the lag and the promotion. Each has ten partitions, and gets ten records a
    /// second.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    topics: u16,
    /// How long the lag is measured, after a warm-up of the same length.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=300))]
    seconds: u32,
    /// One more line for MirrorMaker's properties, such as `target.producer.batch.size=262144`.
    #[arg(long, value_name = "KEY=VALUE")]
    mirror_maker_config: Vec<String>,
    /// Write the table into docs/benchmarks.md.
    #[arg(long)]
    save: bool,
    /// The first of twelve ports, below 32768.
    #[arg(long, default_value_t = 19892, value_parser = clap::value_parser!(u16).range(1..32756))]
    port: u16,
}

struct Testbed<'a> {
    arguments: &'a Arguments,
    source: Cluster,
    target: Cluster,
    mirror: MirrorTool,
    peer: Peer,
    load: Load,
    tools: Tools,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let is_debug = workspace::is_debug_wanted();
    ensure!(
        !(arguments.save && is_debug),
        "--save needs an optimised broker"
    );
    let odradek = Program::Odradek(workspace::build_release("odradek-broker")?);
    let tool = workspace::build_release("odradek")?;
    let load = workspace::build_load()?;
    let peer = Peer::fetch()?;
    let folder = workspace::target_folder("bench/mirror")?;
    let kafka = peer.program();
    let port = arguments.port;
    let target = Cluster::start(&odradek, &folder.join("target"), port + 3, 3, &[])?;
    let testbed = Testbed {
        arguments,
        source: Cluster::start(&kafka, &folder.join("source"), port, 1, SOURCE_SETTINGS)?,
        tools: Tools::odradek(&tool)?,
        mirror: MirrorTool::new(tool, &target),
        load: Load(load),
        target,
        peer,
    };
    let table = testbed.measure(&folder);
    testbed.source.delete_data()?;
    testbed.target.delete_data()?;
    let mut results = Results::begin(0, 0)?;
    results.rounds = arguments.runs;
    let section = results.section(&table?);
    println!("\n{section}");
    if arguments.save {
        let page = markdown::with_part(&workspace::read(PAGE)?, BEGIN, &section);
        let page = page.with_context(|| format!("find the marks in {PAGE}"))?;
        fs::write(workspace::root().join(PAGE), page)?;
    }
    Ok(())
}

impl Testbed<'_> {
    fn measure(&self, folder: &Path) -> anyhow::Result<String> {
        self.tool(
            &self.source,
            "acls",
            "--add --allow-principal User:* --operation All --topic *",
        )?;
        let [ours, theirs] = self.cpu_times(folder)?;
        let lags = self.lags()?;
        let begin = Instant::now();
        self.mirror.run("promote --topics wide.* --fence-source")?;
        let promotion = begin.elapsed().as_secs_f64();
        self.mirror.check_topics()?;
        self.target.check_logs()?;

        let topics = usize::from(self.arguments.topics);
        let lag = format!("lag with {} partitions, ms", topics * PARTITIONS_PER_TOPIC);
        let ratio = median(&ours).zip(median(&theirs)).map(|(a, b)| a / b);
        let mut table = head(&["Figure", "Value"]);
        for (name, values) in [("mirror", &ours), ("MirrorMaker 2", &theirs)] {
            table += &row(&[format!("{CPU_PER_GB}: {name}"), spread(values)]);
        }
        for (title, value) in [
            ("mirror ÷ MirrorMaker 2".to_owned(), ratio),
            (format!("{lag}: median"), median(&lags)),
            (format!("{lag}: p99"), percentile(&lags, 99)),
            (format!("{lag}: worst"), percentile(&lags, 100)),
            (format!("promotion of {topics} topics, s"), Some(promotion)),
        ] {
            let value = value.with_context(|| format!("measure {title}"))?;
            table += &row(&[title, short(value)]);
        }
        Ok(table)
    }

    /// The seconds per GB of each round, for the mirror and for MirrorMaker.
    fn cpu_times(&self, folder: &Path) -> anyhow::Result<[Vec<f64>; 2]> {
        let topics = ["mirror", "mirror-maker"];
        for topic in topics {
            self.load.create(&self.source, topic, 6, &[])?;
        }
        let source = self.source.bootstrap_servers();
        self.mirror
            .run(&format!("create --source {source} --topics mirror,wide.*"))?;
        let mirror_maker = self.start_mirror_maker(folder)?;
        wait::try_until("MirrorMaker has created its topic", LIMIT, || {
            sleep(Duration::from_millis(500));
            Ok(self
                .tool(&self.target, "topics", "--list")?
                .contains(topics[1]))
        })?;
        let mut times = [Vec::new(), Vec::new()];
        for round in 1..=WARM_UP_ROUNDS + self.arguments.runs {
            for (index, process) in [None, Some(&mirror_maker)].into_iter().enumerate() {
                times[index].push(self.copy(topics[index], round, process)?);
            }
        }
        Ok(times.map(|mut it| it.split_off(WARM_UP_ROUNDS as usize)))
    }

    fn copy(&self, topic: &str, round: u32, process: Option<&Running>) -> anyhow::Result<f64> {
        let records = u64::from(self.arguments.round_mb) * 1_000_000 / RECORD_BYTES;
        let bytes = records * RECORD_BYTES;
        rustix::fs::sync();
        warm_bytes(5 * bytes)?;
        let before = Meter::begin_with(&self.target, process)?;
        let produce = format!("produce --topic {topic} --bytes {bytes} --batch-bytes 16384");
        self.load.run::<Value>(&self.source, &produce)?;
        wait::try_until(&format!("{topic} is copied"), LIMIT, || {
            sleep(Duration::from_millis(200));
            let ends = self.tool(&self.target, "get-offsets", &format!("--topic {topic}"))?;
            let end = |line: &str| line.rsplit(':').next()?.parse::<u64>().ok();
            Ok(u64::from(round) * records <= ends.lines().filter_map(end).sum::<u64>())
        })?;
        let reading = Meter::begin_with(&self.target, process)?.since(&before);
        let per_gb = reading.brokers.cpu_seconds * 1e9 / bytes as f64;
        println!(
            "round {round}, {topic}: {per_gb:.2} s/GB in {:.1} s, and {:.1} s of Java's compiler",
            reading.seconds, reading.brokers.compiler_seconds
        );
        Ok(per_gb)
    }

    fn start_mirror_maker(&self, folder: &Path) -> anyhow::Result<Running> {
        let properties = folder.join("mirror-maker.properties");
        let text = format!(
            "clusters=source,target\nsource.bootstrap.servers={}\ntarget.bootstrap.servers={}\n\
             source->target.enabled=true\nsource->target.topics=mirror-maker\n\
             replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy\n\
             replication.factor=3\noffset-syncs.topic.replication.factor=1\n\
             emit.heartbeats.enabled=false\nsync.topic.acls.enabled=false\n\
             sync.group.offsets.enabled=true\n{}\n",
            self.source.bootstrap_servers(),
            self.target.bootstrap_servers(),
            self.arguments.mirror_maker_config.join("\n"),
        );
        fs::write(&properties, text)?;
        let log = File::create(properties.with_extension("log"))?;
        let mut java = self
            .peer
            .java(BROKER_HEAP, "org.apache.kafka.connect.mirror.MirrorMaker");
        java.arg(properties).stdout(log.try_clone()?).stderr(log);
        Running::start("MirrorMaker", &mut java)
    }

    /// The milliseconds of each record.
    fn lags(&self) -> anyhow::Result<Vec<f64>> {
        let topics = usize::from(self.arguments.topics);
        println!("creating {topics} topics");
        let create =
            format!("topics --name wide --count {topics} --partitions {PARTITIONS_PER_TOPIC}");
        self.load.run::<Value>(&self.source, &create)?;
        wait::try_until("the mirror has all topics", LIMIT, || {
            sleep(Duration::from_millis(500));
            Ok(topics < self.mirror.topics()?.len())
        })?;
        self.mirror.wait_until_in_sync()?;
        let mut java = self.peer.client(TOOL_HEAP, "Lag")?;
        java.args([&self.source, &self.target].map(Cluster::bootstrap_servers));
        java.args(["wide", &(topics * PARTITIONS_PER_TOPIC).to_string()]);
        rustix::fs::sync();
        println!("measuring the lag");
        let mut client = Dialogue::start(&mut java)?;
        let seconds = self.arguments.seconds.to_string();
        client.say::<Value>(&seconds)?;
        client.say(&seconds)
    }

    fn tool(&self, cluster: &Cluster, name: &str, words: &str) -> anyhow::Result<String> {
        let mut command = self.tools.command(name)?;
        command.args(["--bootstrap-server", &cluster.bootstrap_servers()]);
        workspace::output(command.args(words.split(' ')))
    }
}
