//! The command line: one script of commands, with both sets of tools on both brokers.
//!
//! The output of Apache Kafka's tools on Apache Kafka is the reference. The other three
//! combinations must match it, unless the script lists the difference with a reason.
//!
//! - [`parse`]: the script
//! - [`play`]: one combination, from the first command to the last
//! - [`view`]: the comparable part of an output
//! - [`compare`]: the differences, known or not

pub(super) mod compare;
mod parse;
mod play;
mod view;

use std::{
    fmt::Write,
    fs,
    path::{Path, PathBuf},
    thread,
};

use anyhow::{Context, ensure};
use odradek_harness::{
    cluster::Cluster,
    log_errors::check_log,
    port::first_free,
    server::{Program, Server},
};

use self::{
    compare::{Comparison, Transcript},
    parse::Scenario,
    play::{Said, Stage},
    view::Surroundings,
};
use super::{STOP_LIMIT, Subject, remove};
use crate::{peer::Peer, tools::Tools, workspace};

/// A combination of tools and broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Side {
    tools: Subject,
    broker: Subject,
}

impl Side {
    /// All combinations. The reference comes first.
    const ALL: [Self; 4] = [
        Self::new(Subject::Kafka, Subject::Kafka),
        Self::new(Subject::Odradek, Subject::Kafka),
        Self::new(Subject::Kafka, Subject::Odradek),
        Self::new(Subject::Odradek, Subject::Odradek),
    ];

    const fn new(tools: Subject, broker: Subject) -> Self {
        Self { tools, broker }
    }

    fn name(self) -> String {
        let tools = self.tools.name();
        let broker = self.broker.name();
        format!("tools of {tools} on {broker}")
    }
}

/// Settings for both brokers, so that tools print the same for them. A new group does not wait for
/// more members, because each console consumer would wait that long.
const SETTINGS: &[&str] = &["group.initial.rebalance.delay.ms=0"];

/// The names of the scenarios for three brokers begin with this.
const CLUSTER_PREFIX: &str = "three-";

/// The programs, folder and port for a run of the script.
pub(super) struct Ground {
    pub(super) peer: Peer,
    /// The broker's program.
    pub(super) odradek: PathBuf,
    /// `target/compat`.
    pub(super) folder: PathBuf,
    /// The first port at which to look for free ports.
    pub(super) port: u16,
    /// Whether to play the scenarios for three brokers instead of those for one.
    pub(super) is_cluster: bool,
}

/// Plays the named scenarios, or all, in all combinations at the same time.
pub(super) fn run(ground: &Ground, names: &[String]) -> anyhow::Result<Comparison> {
    let mut scenarios = parse::all()?;
    compare::check_reasons(&scenarios)?;
    scenarios.retain(|scenario| scenario.name.starts_with(CLUSTER_PREFIX) == ground.is_cluster);
    let unknown = |name: &&String| scenarios.iter().all(|scenario| scenario.name != **name);
    ensure!(
        !names.iter().any(|name| unknown(&name)),
        "there are: {}",
        list(&scenarios)
    );
    scenarios.retain(|scenario| names.is_empty() || names.contains(&scenario.name));
    let ours = workspace::build_debug("odradek")?;
    let ours = Tools::odradek(&ours)?;
    let theirs = Tools::kafka(ground.peer.clone())?;
    let mut port = ground.port;
    let mut places = Vec::new();
    for side in Side::ALL {
        port = first_free(port, 9)?;
        places.push((side, port));
        port += 9;
    }
    let transcripts = thread::scope(|scope| {
        let sides: Vec<_> = places
            .into_iter()
            .map(|(side, port)| {
                let tools = match side.tools {
                    Subject::Odradek => &ours,
                    Subject::Kafka => &theirs,
                };
                let scenarios = &scenarios;
                scope.spawn(move || ground.play(side, port, tools, scenarios))
            })
            .collect();
        let finished = sides
            .into_iter()
            .map(|side| side.join().expect("it does not panic"));
        finished.collect::<anyhow::Result<Vec<_>>>()
    })?;
    let (reference, others) = transcripts
        .split_first()
        .context("the reference was played")?;
    let mut comparison = Comparison::default();
    for (number, scenario) in scenarios.iter().enumerate() {
        let found: Vec<_> = Side::ALL
            .into_iter()
            .skip(1)
            .zip(others)
            .map(|(side, transcript)| (side, of(transcript, number)))
            .collect();
        comparison.add(scenario, of(reference, number), &found);
    }
    Ok(comparison)
}

fn of(transcript: &Transcript, scenario: usize) -> &[Option<Said>] {
    transcript.get(scenario).map_or(&[], Vec::as_slice)
}

fn list(scenarios: &[Scenario]) -> String {
    let names: Vec<_> = scenarios.iter().map(|it| it.name.as_str()).collect();
    names.join(", ")
}

impl Ground {
    /// Plays everything in one combination, on a broker of its own.
    fn play(
        &self,
        side: Side,
        port: u16,
        tools: &Tools,
        scenarios: &[Scenario],
    ) -> anyhow::Result<Transcript> {
        let name = side.name();
        let data = self.folder.join(format!("data-{port}"));
        let folder = self.folder.join("script").join(name.replace(' ', "-"));
        remove(&data)?;
        remove(&folder)?;
        let log = folder.with_extension("broker.log");
        let _ = fs::remove_file(&log);
        fs::create_dir_all(&folder)?;
        let program = match side.broker {
            Subject::Odradek => Program::Odradek(self.odradek.clone()),
            Subject::Kafka => self.peer.program(),
        };
        let (single, cluster) = if self.is_cluster {
            let settings = [SETTINGS, &["auto.leader.rebalance.enable=false"]].concat();
            (
                None,
                Some(Cluster::start(&program, &data, port, 3, &settings)?),
            )
        } else {
            let settings = [SETTINGS, &["node.id=1"]].concat();
            let broker = Server::standalone(&program, port, &data, &settings)?;
            (Some(broker.start(&log).context(name.clone())?), None)
        };
        let stage = Stage {
            tools,
            surroundings: Surroundings { port, data: &data },
            folder: &folder,
        };
        let begin = std::time::Instant::now();
        let mut transcript = Transcript::new();
        for scenario in scenarios {
            transcript.push(stage.play(scenario).context(name.clone())?);
        }
        println!("{name}: {} s", begin.elapsed().as_secs());
        if let Some(running) = single {
            running.terminate(STOP_LIMIT)?;
            check_log(&log)?;
        }
        if let Some(cluster) = cluster {
            cluster.check_logs()?;
        }
        remove(&data)?;
        let _ = fs::remove_file(data.with_extension("properties"));
        write(&folder.with_extension("txt"), scenarios, &transcript)?;
        Ok(transcript)
    }
}

/// Writes all commands with their output to a file, for debugging.
fn write(path: &Path, scenarios: &[Scenario], transcript: &Transcript) -> anyhow::Result<()> {
    let mut text = String::new();
    for (scenario, said) in scenarios.iter().zip(transcript) {
        writeln!(text, "== {}", scenario.name)?;
        for (step, said) in scenario.steps.iter().zip(said) {
            writeln!(text, "$ {}", step.text)?;
            if let Some(said) = said {
                write!(text, "{}", said.output)?;
                writeln!(text, "[err] {}\n[{}]", said.errors, said.exit)?;
            }
        }
    }
    fs::write(path, text)?;
    Ok(())
}
