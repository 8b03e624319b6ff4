//! A simulated operator moves partitions, and drains, adds and removes brokers, while other brokers
//! are killed. The cluster has three to five brokers.
//!
//! Apache Kafka's own tools move the partitions. `odradek` is used where Kafka has no tool. A step
//! ends when the cluster is healthy again. In a step without a kill, no tool may fail, and no
//! partition may fall below `min.insync.replicas`. The check does not sample: it reads every entry
//! that the step added to the metadata log, from the files of the voters.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Output, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use serde_json::json;

use super::{metadata_log::Mark, rig::Rig};
use crate::{layout::Layout, witness::TOPIC, workspace};

/// The minimum and maximum number of brokers.
const BROKERS: std::ops::RangeInclusive<usize> = 3..=5;

/// Replicas of each partition.
const REPLICAS: usize = 3;

/// A broker is killed in one of this many steps, on average.
const STEPS_PER_KILL: u32 = 3;

/// `min.insync.replicas` of every topic.
const MIN_IN_SYNC: usize = 2;

/// How long a command may be retried while a broker is down.
const PATIENCE: Duration = Duration::from_mins(2);

/// An action of the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verb {
    /// Some partitions go to other brokers.
    Reassign,
    /// All partitions are spread evenly.
    Rebalance,
    /// A broker leads nothing for a while.
    Drain,
    Add,
    /// A broker is emptied and unregistered with the tools that Kafka has for it.
    Unregister,
    /// A broker is emptied and unregistered with `odradek broker remove`.
    Remove,
}

/// Brokers are added as often as they are taken away.
const VERBS: [Verb; 7] = [
    Verb::Reassign,
    Verb::Rebalance,
    Verb::Drain,
    Verb::Add,
    Verb::Add,
    Verb::Unregister,
    Verb::Remove,
];

/// The number of steps so far.
#[derive(Debug, Default)]
pub(super) struct Operator(usize);

struct OperatorStep<'a, 'b>(&'a mut Rig<'b>);

impl Operator {
    pub(super) fn step(&mut self, rig: &mut Rig<'_>) -> anyhow::Result<()> {
        // The first brokers are the voters, and stay.
        let voters = rig.cluster.ids().into_iter().take(REPLICAS);
        let logs = voters.map(|id| Ok(rig.cluster.data(id)?.join("__quorum")));
        let mark = Mark::set(logs.collect::<anyhow::Result<_>>()?)?;
        let is_killing = rig.random.u32(0..STEPS_PER_KILL) == 0;
        let verb = OperatorStep(rig).choose(self.0);
        self.0 += 1;
        let and_kill = if is_killing { ", and a kill" } else { "" };
        let brokers = rig.cluster.ids();
        rig.monitor
            .note(format!("{verb:?}{and_kill}; brokers {brokers:?}"));
        OperatorStep(rig).run(verb, is_killing)?;
        if !is_killing {
            rig.heal()?;
            mark.check_in_sync(MIN_IN_SYNC)?;
        }
        Ok(())
    }
}

impl OperatorStep<'_, '_> {
    /// Chooses each verb once, and then at random, as far as the number of brokers allows.
    fn choose(&mut self, step: usize) -> Verb {
        let first = VERBS.get(step).copied();
        let verb = first
            .or_else(|| self.0.random.choice(VERBS))
            .unwrap_or(Verb::Reassign);
        let brokers = self.0.cluster.ids().len();
        match verb {
            Verb::Add if brokers == *BROKERS.end() => Verb::Remove,
            Verb::Remove | Verb::Unregister if brokers == *BROKERS.start() => Verb::Add,
            verb => verb,
        }
    }

    fn run(&mut self, verb: Verb, is_killing: bool) -> anyhow::Result<()> {
        match verb {
            Verb::Reassign => {
                let plan = self.any_plan()?;
                self.reassign(&plan, is_killing)
            }
            Verb::Rebalance => {
                let victim = self.kill_if(is_killing)?;
                self.tool(&["rebalance", "--execute"], victim)
            }
            Verb::Drain => self.drain(is_killing),
            Verb::Add => {
                self.0.cluster.add()?;
                let victim = self.kill_if(is_killing)?;
                self.tool(&["rebalance", "--execute"], victim)
            }
            Verb::Unregister => self.unregister(is_killing),
            Verb::Remove => self.remove(is_killing),
        }
    }

    /// A plan that moves about half of the partitions to three random brokers, in random order.
    fn any_plan(&mut self) -> anyhow::Result<serde_json::Value> {
        let layout = Layout::ask(&self.0.programs.load.0, &self.0.cluster)?;
        let mut brokers = self.0.cluster.ids();
        let mut moves = Vec::new();
        for partition in layout.partitions.iter().filter(|it| it.topic == TOPIC) {
            if self.0.random.bool() {
                self.0.random.shuffle(&mut brokers);
                let replicas = &brokers[..REPLICAS];
                let index = partition.index;
                moves.push(json!({"topic": TOPIC, "partition": index, "replicas": replicas}));
            }
        }
        if moves.is_empty() {
            moves.push(json!({"topic": TOPIC, "partition": 0, "replicas": brokers[..REPLICAS]}));
        }
        Ok(json!({"version": 1, "partitions": moves}))
    }

    /// Starts a reassignment. With `is_killing`, kills a broker while the partitions move.
    fn reassign(&mut self, plan: &serde_json::Value, is_killing: bool) -> anyhow::Result<()> {
        let file = self.0.folder.join("plan.json");
        fs::write(&file, plan.to_string())?;
        let file = file.to_str().context("the path of the plan is UTF-8")?;
        let named = ["reassign-partitions", "--reassignment-json-file", file];
        self.tool(&[&named[..], &["--execute"]].concat(), None)?;
        if let Some(victim) = self.kill_if(is_killing)? {
            self.come_back(victim)?;
        }
        self.0.heal()?;
        self.tool(&[&named[..], &["--verify"]].concat(), None)
    }

    fn drain(&mut self, is_killing: bool) -> anyhow::Result<()> {
        let broker = self.any_broker().to_string();
        let victim = self.kill_if(is_killing)?;
        self.tool(&["broker", "drain", &broker], victim)?;
        sleep(Duration::from_millis(self.0.random.u64(0..2000)));
        self.tool(&["broker", "undrain", &broker], None)
    }

    fn configure(&mut self, broker: i32, [change, what]: [&str; 2]) -> anyhow::Result<()> {
        let id = broker.to_string();
        let broker = ["--entity-type", "brokers", "--entity-name", &id];
        let change = ["--alter", change, what];
        self.tool(&[&["configs"], &broker[..], &change].concat(), None)
    }

    /// The cluster empties the last broker by itself, and unregisters it when it has stopped.
    fn remove(&mut self, is_killing: bool) -> anyhow::Result<()> {
        let mut others = self.0.cluster.ids();
        let leaving = others.pop().context("there are brokers")?;
        let id = leaving.to_string();
        // A leaving broker that is down when it becomes empty would come back as a new broker.
        let victim = is_killing.then(|| self.kill_one_of(&others)).transpose()?;
        self.tool(&["broker", "remove", &id], victim)?;
        self.0.cluster.terminate(leaving)?;
        self.0.cluster.remove(leaving)?;
        let deadline = Instant::now() + PATIENCE;
        let mut status = self.command(&["broker", "status", &id])?;
        while status.output()?.status.success() {
            ensure!(Instant::now() < deadline, "broker {id} stays registered");
            sleep(Duration::from_millis(200));
        }
        Ok(())
    }

    /// The last broker is cordoned, emptied, stopped and unregistered.
    fn unregister(&mut self, is_killing: bool) -> anyhow::Result<()> {
        let mut others = self.0.cluster.ids();
        let leaving = others.pop().context("there are brokers")?;
        self.configure(leaving, ["--add-config", "cordoned.log.dirs=*"])?;
        let plan = self.plan_without(&others)?;
        self.reassign(&plan, is_killing)?;
        // A later broker may reuse this id.
        self.configure(leaving, ["--delete-config", "cordoned.log.dirs"])?;
        self.0.cluster.terminate(leaving)?;
        let id = leaving.to_string();
        self.tool(&["cluster", "unregister", "--id", &id], None)?;
        self.0.cluster.remove(leaving)
    }

    /// The plan that `--generate` proposes for these brokers and all topics.
    fn plan_without(&self, others: &[i32]) -> anyhow::Result<serde_json::Value> {
        let layout = Layout::ask(&self.0.programs.load.0, &self.0.cluster)?;
        let topics = layout.partitions.iter().map(|it| it.topic.as_str());
        let topics: BTreeSet<_> = topics.collect();
        let topics: Vec<_> = topics.iter().map(|topic| json!({"topic": topic})).collect();
        let file = self.0.folder.join("topics.json");
        fs::write(&file, json!({"version": 1, "topics": topics}).to_string())?;
        let brokers: Vec<_> = others.iter().map(ToString::to_string).collect();
        let mut generate = self.command(&["reassign-partitions", "--generate", "--broker-list"])?;
        generate.arg(brokers.join(","));
        generate.arg("--topics-to-move-json-file").arg(file);
        let proposed = workspace::output(&mut generate)?;
        let plan = proposed.lines().last().context("a plan is proposed")?;
        Ok(serde_json::from_str(plan)?)
    }

    fn any_broker(&mut self) -> i32 {
        let ids = self.0.cluster.ids();
        ids[self.0.random.usize(0..ids.len())]
    }

    /// Kills a random broker if `is_killing` is set, and returns its id.
    fn kill_if(&mut self, is_killing: bool) -> anyhow::Result<Option<i32>> {
        is_killing
            .then(|| self.kill_one_of(&self.0.cluster.ids()))
            .transpose()
    }

    fn kill_one_of(&mut self, brokers: &[i32]) -> anyhow::Result<i32> {
        sleep(Duration::from_millis(self.0.random.u64(0..500)));
        let victim = *self
            .0
            .random
            .choice(brokers)
            .context("there is no broker")?;
        self.0.monitor.note(format!("broker {victim} is killed"));
        self.0.cluster.kill(victim)?;
        self.0.kills += 1;
        Ok(victim)
    }

    /// Restarts a killed broker after a short pause.
    fn come_back(&mut self, victim: i32) -> anyhow::Result<()> {
        sleep(Duration::from_millis(self.0.random.u64(0..2000)));
        self.0.cluster.spawn(victim)?;
        self.0.cluster.wait_until_ready(victim)
    }

    /// Runs a tool, which must succeed. It may fail while `victim` is dead, and is then retried
    /// when that broker is back.
    fn tool(&mut self, arguments: &[&str], victim: Option<i32>) -> anyhow::Result<()> {
        let deadline = Instant::now() + PATIENCE;
        let mut command = self.command(arguments)?;
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let running = command.spawn()?;
        if let Some(victim) = victim {
            self.come_back(victim)?;
        }
        let mut output = running.wait_with_output()?;
        if victim.is_some() {
            while !output.status.success() && Instant::now() < deadline {
                sleep(Duration::from_millis(200));
                output = command.output()?;
            }
        }
        ensure!(output.status.success(), "{}", said(arguments, &output));
        Ok(())
    }

    fn command(&self, arguments: &[&str]) -> anyhow::Result<Command> {
        let (&tool, rest) = arguments.split_first().context("name a tool")?;
        let mut command = if matches!(tool, "broker" | "rebalance") {
            let mut ours = Command::new(&self.0.programs.odradek);
            ours.arg(tool);
            ours
        } else {
            self.0.programs.tools.command(tool)?
        };
        let servers = self.0.cluster.bootstrap_servers();
        // A subcommand comes before the options.
        let is_command = rest.first().is_some_and(|word| !word.starts_with('-'));
        let (word, rest) = rest.split_at(usize::from(is_command));
        command
            .args(word)
            .args(["--bootstrap-server", &servers])
            .args(rest);
        Ok(command)
    }
}

fn said(arguments: &[&str], output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!(
        "{} failed: {}{}",
        arguments.join(" "),
        text(&output.stdout),
        text(&output.stderr)
    )
}
