//! Measures how long writes are not acknowledged when one of three brokers fails.
//!
//! Each fault is repeated on a healthy cluster, while each [`Writer`] sends records to every
//! partition, one at a time. Partitions are grouped by the role of the failed broker: leader,
//! follower, or none. A silence is a time without acknowledgements. The report also shows the
//! longest silence in an equal time without a fault, because the machine causes pauses too.
//!
//! Apache Kafka's cluster runs after ours, never at the same time.

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, bail, ensure};
use serde::Deserialize;

use super::rows::{GB, warm_bytes};
use crate::{
    cluster::{Cluster, Program},
    dialogue::Dialogue,
    layout::{Layout, Partition},
    peer::Peer,
    process::Running,
    statistics::{median, percentile},
    workspace,
};

/// The minimum time for which silences are measured after a fault.
const WATCH: Duration = Duration::from_millis(1500);

/// The minimum time for which silences are measured after a broker leads its partitions again.
const HAND_BACK: Duration = Duration::from_millis(500);

/// How long a stopped process stays stopped: longer than the session timeout.
const PAUSE: Duration = Duration::from_secs(6);

/// A partition counts as working if its silence is shorter than this.
const GOES_ON_MS: f64 = 100.0;

/// A fault that silences a partition for longer is a failure.
const SILENCE_LIMIT: Duration = Duration::from_mins(1);

/// Topics, their partitions and replicas: with two replicas, some partitions have none on the
/// victim.
const TOPICS: [(&str, &str, &str); 2] = [("everywhere", "6", "3"), ("on-two", "6", "2")];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// How often a leader is killed. Each of the other faults is injected a fifth as often.
    #[arg(long, default_value_t = 100)]
    kills: u32,
    /// How often each fault is injected into Apache Kafka's cluster; 0 skips Apache Kafka.
    #[arg(long, default_value_t = 5)]
    kafka_kills: u32,
    /// Only these faults, separated by commas. The default is all faults.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// The clients that write at the same time, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "probe,librdkafka,java")]
    writers: Vec<Writer>,
    /// How many seconds a restarted broker only follows. The maximum is 10, which is the
    /// controller's own delay. The broker then leads for twice that time before it is killed again.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=10))]
    rest: u64,
    /// The first of nine ports, below 32768.
    #[arg(long, default_value_t = 21092)]
    port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Fault {
    /// SIGKILL of a leader that is not the controller.
    KillLeader,
    /// SIGKILL of the controller, which leads partitions too.
    KillController,
    /// SIGTERM of a leader.
    Terminate,
    /// SIGSTOP of a leader.
    Pause,
    /// SIGSTOP of the controller.
    PauseController,
    /// A leader is drained, while another client writes 5 000 records per second. Not for Kafka.
    Drain,
}

/// A client that writes to every partition and notices silences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(super) enum Writer {
    /// This project's client, which here tries again after 20 ms and waits 1 s for an answer.
    Probe,
    /// librdkafka with its defaults.
    Librdkafka,
    /// Java's client with its defaults.
    Java,
}

/// The role of the failed broker in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Leader,
    Follower,
    Nobody,
}

/// A writer's report for one partition.
#[derive(Debug, Deserialize)]
struct Silence {
    topic: String,
    partition: i32,
    longest_ms: f64,
    ongoing_ms: f64,
}

/// The longest silence in ms, by the victim's role in the partition and by writer.
type Longest = BTreeMap<(Role, Writer), f64>;

/// Longest silences in ms, one for each injected fault.
type Figures = BTreeMap<(Fault, Row), Vec<f64>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Row {
    /// All partitions, in an equal time before the fault.
    Before(Writer),
    After(Role, Writer),
    /// From the start of the killed broker until it is ready.
    Return,
    /// All partitions, from the start of the killed broker until it leads again.
    Returning(Writer),
}

/// A cluster into which faults are injected while some partitions are written to.
pub(super) struct Failover {
    /// The program `odradek-load`.
    pub(super) load: PathBuf,
    pub(super) cluster: Cluster,
    writers: Vec<(Writer, Dialogue)>,
    /// The victim of the last fault.
    victim: Option<i32>,
    /// The time since which each earlier victim leads its partitions again.
    back_since: BTreeMap<i32, Instant>,
}

/// The report of `odradek-load topics`.
#[derive(Debug, Deserialize)]
struct Created {
    seconds: f64,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    println!("building the broker and the client");
    let broker = workspace::build_release("odradek-broker")?;
    let load = workspace::build_load()?;
    let mut subjects = vec![(Program::Odradek(broker), arguments.kills)];
    if 0 < arguments.kafka_kills {
        match Peer::missing() {
            Some(missing) => println!("without Apache Kafka: {missing}"),
            None => subjects.push((Program::Kafka(Peer::fetch()?), arguments.kafka_kills)),
        }
    }
    let mut tables = Vec::new();
    for (program, kills) in subjects {
        let figures = measure(&program, &load, kills, arguments)?;
        tables.push(format!("{}:\n\n{}", program.name(), table(figures)));
    }
    println!("\n{}", tables.join("\n"));
    Ok(())
}

/// Starts a cluster of `program`, injects the faults, and stops the cluster.
fn measure(
    program: &Program,
    load: &Path,
    kills: u32,
    arguments: &Arguments,
) -> anyhow::Result<Figures> {
    let mut failover =
        Failover::prepare(program, load.to_owned(), arguments.port, &arguments.writers)?;
    let faults = match &arguments.faults[..] {
        [] => <Fault as clap::ValueEnum>::value_variants(),
        chosen => chosen,
    };
    let mut figures = Figures::new();
    for &fault in faults {
        let _load = match (fault, program) {
            (Fault::Drain, Program::Kafka(_)) => continue,
            (Fault::Drain, _) => {
                warm_bytes(4 * GB)?;
                Some(failover.start_load()?)
            }
            _ => None,
        };
        let count = match fault {
            Fault::KillLeader => kills,
            // Apache Kafka gets few runs, and a fifth of them would be too few.
            _ => kills.div_ceil(5).max(kills.min(5)),
        };
        for number in 1..=count {
            let silences = failover.strike(fault, Duration::from_secs(arguments.rest))?;
            let shown: Vec<_> = silences
                .iter()
                .map(|(row, ms)| format!("{row} {ms:.0} ms"))
                .collect();
            println!("{fault} {number}/{count}: {}", shown.join(", "));
            for (row, ms) in silences {
                figures.entry((fault, row)).or_default().push(ms);
            }
        }
    }
    Ok(figures)
}

impl Failover {
    /// Starts three brokers, whose first port is `port`, and the writers.
    pub(super) fn prepare(
        program: &Program,
        load: PathBuf,
        port: u16,
        writers: &[Writer],
    ) -> anyhow::Result<Self> {
        let folder = workspace::target_folder("failover")?;
        let mut cluster = Cluster::start(program, &folder, port, 3, &[])?;
        // The start has deleted the previous cluster. Wait until the disk has finished that work.
        rustix::fs::sync();
        let servers = cluster.bootstrap_servers();
        for (topic, partitions, replicas) in TOPICS {
            let mut create = Command::new(&load);
            create.args(["--broker", &servers, "topics"]);
            create.args(["--name", topic, "--partitions", partitions]);
            create.args(["--replicas", replicas]);
            if replicas == "2" {
                create.args(["--config", "min.insync.replicas=1"]);
            }
            workspace::output(&mut create)?;
        }
        Layout::heal(&load, &mut cluster)?;
        let writers = writers.iter().map(|&writer| {
            let mut command = writer.command(&load, &servers)?;
            Ok((writer, Dialogue::start(&mut command)?))
        });
        Ok(Self {
            writers: writers.collect::<anyhow::Result<_>>()?,
            load,
            cluster,
            victim: None,
            back_since: BTreeMap::new(),
        })
    }

    /// Creates a topic with three replicas. Returns the seconds until all partitions have leaders.
    pub(super) fn create(&self, topic: &str, partitions: u32) -> anyhow::Result<f64> {
        let mut create = Command::new(&self.load);
        create.args(["--broker", &self.cluster.bootstrap_servers(), "topics"]);
        create.args(["--name", topic, "--partitions", &partitions.to_string()]);
        create.args(["--replicas", "3"]);
        let created: Created = serde_json::from_str(&workspace::output(&mut create)?)?;
        Ok(created.seconds)
    }

    /// Writes 5 000 records per second until the result is dropped, for an hour at most.
    fn start_load(&self) -> anyhow::Result<Running> {
        let mut command = Command::new(&self.load);
        command.args(["--broker", &self.cluster.bootstrap_servers(), "latency"]);
        command.args(["--topic", TOPICS[0].0, "--seconds", "3600"]);
        // The default of librdkafka and Java. With 0, the requests alone use up two cores.
        command.args(["--linger-ms", "5"]);
        Running::start("the load", &mut command)
    }

    /// Waits until the cluster is healthy.
    pub(super) fn heal(&mut self) -> anyhow::Result<Layout> {
        Layout::heal(&self.load, &mut self.cluster)
    }

    /// Chooses the next victim in a healthy cluster. Leaders take turns.
    fn choose(&mut self, fault: Fault, layout: &Layout) -> anyhow::Result<i32> {
        let last = self.victim.map(|id| (id, Instant::now()));
        self.back_since.extend(last);
        let controller = layout.controller.context("there is no controller")?;
        self.victim = match fault {
            Fault::KillController | Fault::PauseController => Some(controller),
            _ => {
                let others = self
                    .cluster
                    .ids()
                    .into_iter()
                    .filter(|id| *id != controller);
                others.min_by_key(|id| self.back_since.get(id))
            }
        };
        self.victim
            .context("there is no broker other than the controller")
    }

    /// Injects one fault into a healthy cluster, measures, and lets the cluster recover. A
    /// restarted broker follows for the time `rest`, and then leads for twice that time before it
    /// is killed.
    pub(super) fn strike(
        &mut self,
        fault: Fault,
        rest: Duration,
    ) -> anyhow::Result<BTreeMap<Row, f64>> {
        let mut layout = self.heal()?;
        let victim = self.choose(fault, &layout)?;
        let back_since = self.back_since.get(&victim);
        if let (Fault::KillLeader | Fault::KillController, Some(since)) = (fault, back_since) {
            sleep((2 * rest).saturating_sub(since.elapsed()));
        }
        // Searching thousands of idle partitions would take processor time from the brokers.
        let is_written = |it: &Partition| TOPICS.iter().any(|(topic, ..)| it.topic == *topic);
        layout.partitions.retain(is_written);
        // The cluster finishes its recovery before the measurement starts.
        self.watch(&layout, victim, Duration::ZERO, None)?;
        let before = self.watch(&layout, victim, WATCH, None)?;
        let mut rows = BTreeMap::new();
        add_longest(&mut rows, Row::Before, before);
        match fault {
            Fault::KillLeader | Fault::KillController => self.cluster.kill(victim)?,
            Fault::Terminate => self.cluster.terminate(victim)?,
            Fault::Pause | Fault::PauseController => self.cluster.pause(victim)?,
            Fault::Drain => self.cluster.change_duty(victim, "drain")?,
        }
        let is_pause = matches!(fault, Fault::Pause | Fault::PauseController);
        let after = if is_pause {
            self.watch_pause(&layout, victim)?
        } else {
            self.watch(&layout, victim, WATCH, None)?
        };
        rows.extend(
            after
                .into_iter()
                .map(|((role, writer), ms)| (Row::After(role, writer), ms)),
        );
        let begin = Instant::now();
        if fault == Fault::Drain {
            let partitions = Layout::ask(&self.load, &self.cluster)?.partitions;
            let leads = partitions.iter().any(|it| it.leader == Some(victim));
            ensure!(!leads, "the drained broker {victim} still leads");
            self.cluster.change_duty(victim, "undrain")?;
        } else if !is_pause {
            self.cluster.spawn(victim)?;
            self.cluster.wait_until_ready(victim)?;
            rows.insert(Row::Return, begin.elapsed().as_secs_f64() * 1000.0);
            sleep(rest);
            self.heal()?;
            let returning = self.watch(&layout, victim, HAND_BACK, None)?;
            add_longest(&mut rows, Row::Returning, returning);
        }
        Ok(rows)
    }

    /// Measures until the probe writes again, and then resumes the stopped broker. The other
    /// writers may wait for its response until then, because their timeouts are 30 s or more.
    fn watch_pause(&mut self, layout: &Layout, victim: i32) -> anyhow::Result<Longest> {
        let mut longest = self.watch(layout, victim, PAUSE, Some(Writer::Probe))?;
        self.cluster.resume(victim)?;
        for (key, ms) in self.watch(layout, victim, Duration::ZERO, None)? {
            if key.1 != Writer::Probe {
                longest.entry(key).and_modify(|it| *it = it.max(ms));
            }
        }
        Ok(longest)
    }

    /// Measures the longest silence from now on, by role and writer. Watches for at least `time`,
    /// and until all partitions accept writes. With `only`, waits just for that writer.
    fn watch(
        &mut self,
        layout: &Layout,
        victim: i32,
        time: Duration,
        only: Option<Writer>,
    ) -> anyhow::Result<Longest> {
        let begin = Instant::now();
        let mut longest = BTreeMap::new();
        loop {
            let mut silent = Vec::new();
            for (writer, dialogue) in &mut self.writers {
                for silence in dialogue.ask::<Vec<Silence>>()? {
                    let role = Role::of(victim, silence.partition(layout)?);
                    let longest = longest.entry((role, *writer)).or_insert(0.0_f64);
                    *longest = longest.max(silence.longest_ms);
                    if GOES_ON_MS <= silence.ongoing_ms && only.is_none_or(|it| it == *writer) {
                        silent.push((*writer, silence));
                    }
                }
            }
            if silent.is_empty() && time <= begin.elapsed() {
                return Ok(longest);
            }
            if SILENCE_LIMIT < begin.elapsed() {
                bail!("partitions are silent for {SILENCE_LIMIT:?}: {silent:?}");
            }
            sleep(Duration::from_millis(20));
        }
    }
}

impl Writer {
    fn command(self, load: &Path, servers: &str) -> anyhow::Result<Command> {
        let topics = TOPICS.map(|(topic, ..)| topic);
        if self == Self::Java {
            let mut command = Command::new("java");
            command.arg("-cp").arg(Peer::fetch()?.compile("Silence")?);
            command.args(["Silence", servers]).args(topics);
            return Ok(command);
        }
        let mut command = Command::new(load);
        command.args(["--broker", servers, "silence"]);
        for topic in topics {
            command.args(["--topic", topic]);
        }
        if self == Self::Librdkafka {
            command.arg("--librdkafka");
        }
        Ok(command)
    }
}

impl Silence {
    fn partition<'a>(&self, layout: &'a Layout) -> anyhow::Result<&'a Partition> {
        let mut partitions = layout.partitions.iter();
        partitions
            .find(|it| it.topic == self.topic && it.index == self.partition)
            .context("an unknown partition")
    }
}

impl Role {
    fn of(victim: i32, partition: &Partition) -> Self {
        if partition.leader == Some(victim) {
            Self::Leader
        } else if partition.replicas.contains(&victim) {
            Self::Follower
        } else {
            Self::Nobody
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KillLeader => "SIGKILL of a leader",
            Self::KillController => "SIGKILL of the controller",
            Self::Terminate => "SIGTERM of a leader",
            Self::Pause => "SIGSTOP of a leader",
            Self::PauseController => "SIGSTOP of the controller",
            Self::Drain => "drain of a leader",
        })
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, writer) = match self {
            Self::Before(writer) => ("without a fault", writer),
            Self::After(Role::Leader, writer) => ("led by the victim", writer),
            Self::After(Role::Follower, writer) => ("followed by the victim", writer),
            Self::After(Role::Nobody, writer) => ("not on the victim", writer),
            Self::Returning(writer) => ("while the victim returns", writer),
            Self::Return => return f.write_str("ready after its restart"),
        };
        write!(f, "{what}, {writer}")
    }
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Probe => "probe",
            Self::Librdkafka => "librdkafka",
            Self::Java => "Java",
        })
    }
}

/// Adds one row for each writer: its longest silence in all roles.
fn add_longest(rows: &mut BTreeMap<Row, f64>, row: fn(Writer) -> Row, silences: Longest) {
    for ((_, writer), ms) in silences {
        let longest = rows.entry(row(writer)).or_insert(0.0);
        *longest = longest.max(ms);
    }
}

fn table(figures: Figures) -> String {
    let mut lines = vec![
        "| Fault | Longest silence, ms | count | median | p99 | max |".to_owned(),
        "|---|---|---:|---:|---:|---:|".to_owned(),
    ];
    for ((fault, row), values) in figures {
        let figures = [
            median(&values),
            percentile(&values, 99),
            percentile(&values, 100),
        ];
        let [median, p99, max] = figures.map(Option::unwrap_or_default);
        let count = values.len();
        lines.push(format!(
            "| {fault} | {row} | {count} | {median:.0} | {p99:.0} | {max:.0} |"
        ));
    }
    lines.push(String::new());
    lines.join("\n")
}
