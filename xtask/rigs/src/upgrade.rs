//! Upgrades a cluster from an older commit to this one while clients write and read. Also tests a
//! downgrade before the new features are in use.
//!
//! 1. Each broker is stopped by SIGTERM and started with the new program, one after the other.
//! 2. The same with the old program, and again with the new one.
//! 3. The cluster raises each feature to its highest level.
//! 4. Each broker restarts once more, now with metadata that only the new program can read.
//!
//! No client may see an error, and no record and no committed offset may be lost. Data and logs
//! stay in `target/upgrade`.

mod groups;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::Context;
use groups::Groups;
use odradek_harness::{cluster::Cluster, server::Program};

use crate::{
    layout::Layout,
    other_commit, replicas,
    witness::{PARTITIONS, TOPIC, Witness},
    workspace,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The older commit, as a git revision. The default is the last release.
    #[arg(long, value_name = "COMMIT")]
    from: Option<String>,
    /// An already built broker of the older version, instead of a commit.
    #[arg(long, value_name = "FILE", conflicts_with = "from")]
    from_program: Option<PathBuf>,
    /// Records per second.
    #[arg(long, default_value_t = 2500)]
    rate: u32,
    /// The first of nine ports, below 32768.
    #[arg(long, default_value_t = 22192)]
    port: u16,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    if let Some(program) = &arguments.from_program {
        return upgrade_from(&program.display().to_string(), program.clone(), arguments);
    }
    let from = arguments.from.clone().map_or_else(last_release, Ok)?;
    upgrade_from(&from, other_commit::debug_broker(&from)?, arguments)
}

/// `from` is the name of the older broker `old`, for messages.
fn upgrade_from(from: &str, old: PathBuf, arguments: &Arguments) -> anyhow::Result<()> {
    let old = Program::Odradek(old);
    println!("building the broker and the clients of this commit");
    let new = Program::Odradek(workspace::build_debug("odradek-broker")?);
    let load = workspace::build_debug("odradek-load")?;
    let tools = workspace::build_debug("odradek")?;
    let folder = workspace::target_folder("upgrade")?;
    let cluster = Cluster::start(&old, &folder, arguments.port, 3, &[])?;
    let rate = format!("--rate={}", arguments.rate);
    let mut witness = Witness::start(&load, &cluster, &folder, &[rate])?;
    let mut upgrade = Upgrade {
        groups: Groups::begin(&tools, cluster.bootstrap_servers(), &folder)?,
        cluster,
        load,
        begin: Instant::now(),
    };
    let steps = upgrade.carry_out(&old, &new, &tools, &mut witness);
    let done = steps.and_then(|()| upgrade.conclude(&mut witness));
    done.with_context(|| format!("from {from}; data and logs are in {}", folder.display()))?;
    println!(
        "upgraded from {from} under load in {:.0} s: no error, nothing lost",
        upgrade.begin.elapsed().as_secs_f64()
    );
    Ok(())
}

struct Upgrade {
    groups: Groups,
    cluster: Cluster,
    /// The program `odradek-load`.
    load: PathBuf,
    begin: Instant,
}

impl Upgrade {
    fn carry_out(
        &mut self,
        old: &Program,
        new: &Program,
        tools: &Path,
        witness: &mut Witness,
    ) -> anyhow::Result<()> {
        self.roll("to this commit", new, witness)?;
        self.roll("back", old, witness)?;
        self.roll("to this commit again", new, witness)?;
        raise_features(tools, &self.cluster)?;
        self.roll("with all features", new, witness)?;
        self.groups.conclude()
    }

    /// Restarts one broker after the other with that program.
    fn roll(&mut self, way: &str, program: &Program, witness: &mut Witness) -> anyhow::Result<()> {
        self.cluster.change_program(program);
        for id in self.cluster.ids() {
            Layout::heal(&self.load, &mut self.cluster)?;
            witness.check()?;
            let seconds = self.begin.elapsed().as_secs_f64();
            println!("{seconds:6.1} s: broker {id} restarts, {way}");
            self.cluster.terminate(id)?;
            self.cluster.spawn(id)?;
            self.cluster.wait_until_ready(id)?;
        }
        Layout::heal(&self.load, &mut self.cluster)?;
        self.groups.check()?;
        witness.check()
    }

    fn conclude(&self, witness: &mut Witness) -> anyhow::Result<()> {
        witness.finish()?;
        replicas::check_equal(&self.cluster, TOPIC, PARTITIONS)?;
        self.cluster.check_logs()
    }
}

/// Raises each feature of a cluster to its highest level. `tools` is the program `odradek`.
pub(crate) fn raise_features(tools: &Path, cluster: &Cluster) -> anyhow::Result<()> {
    finalise(tools, cluster, &higher_levels(tools, cluster)?)
}

/// The commit of the last release.
pub(crate) fn last_release() -> anyhow::Result<String> {
    let text = workspace::read("tests/released/commit")?;
    let commit = text.lines().find(|line| !line.starts_with('#'));
    commit.map(str::to_owned).context("no commit is listed")
}

fn features(tools: &Path, cluster: &Cluster, verb: &str) -> Command {
    let mut command = Command::new(tools);
    command.args([
        "features",
        "--bootstrap-server",
        &cluster.bootstrap_servers(),
        verb,
    ]);
    command
}

/// The features that can be raised, each with its highest level.
fn higher_levels(tools: &Path, cluster: &Cluster) -> anyhow::Result<BTreeMap<String, String>> {
    let mut levels = BTreeMap::new();
    // Each line describes one feature, as several `NAME: VALUE` pairs.
    for line in workspace::output(&mut features(tools, cluster, "describe"))?.lines() {
        let field = |name: &str| {
            let rest = line.split_once(&format!("{name}: "));
            let value = rest.and_then(|(_, rest)| rest.split_whitespace().next());
            value.with_context(|| format!("the output has no {name}"))
        };
        let highest = field("SupportedMaxVersion")?;
        if field("FinalizedVersionLevel")? != highest {
            levels.insert(field("Feature")?.to_owned(), highest.to_owned());
        }
    }
    Ok(levels)
}

/// Raises all these levels in one request, as the operator does.
fn finalise(
    tools: &Path,
    cluster: &Cluster,
    levels: &BTreeMap<String, String>,
) -> anyhow::Result<()> {
    if levels.is_empty() {
        println!("all features have their highest levels already");
        return Ok(());
    }
    let mut upgrade = features(tools, cluster, "upgrade");
    for (name, level) in levels {
        match name.as_str() {
            "metadata.version" => upgrade.args(["--release-version", level]),
            _ => upgrade.args(["--feature", &format!("{name}={level}")]),
        };
    }
    workspace::run(&mut upgrade)
}
