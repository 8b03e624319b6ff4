//! `kubectl odradek rebalance`: runs `odradek rebalance` in a broker's pod, when that is safe.
//!
//! **Invariant:** moves begin only while the operator changes nothing, and after all brokers have
//! served for a while. Clients may still be in reconnect backoff for a broker that has just
//! started, so they would pause if it became a leader.

use std::{
    collections::BTreeSet,
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use jiff::{SignedDuration, Timestamp};

use crate::{
    brokers::{self, Broker},
    kubectl::{Finished, Kubectl},
    output,
    resource::{Cluster, State},
    tools::Tools,
};

/// The default of `spec.rebalance.throttleMiBps`.
const THROTTLE_MIBPS: u32 = 100;

/// A start counts as recent for this long, because the user's clock may differ from the node's.
const RECENT: SignedDuration = SignedDuration::from_mins(5);

/// Kubernetes does not end the tool when `kubectl exec` ends. So the tool begins all reassignments
/// at once, and has none left to begin after `--cancel`. The throttle limits their rate.
const ALL_AT_ONCE: &str = "--concurrent-moves=65535";

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Carry out the plan, and wait until it is complete.
    #[arg(long)]
    execute: bool,
    /// Cancel all reassignments, and remove their throttles.
    #[arg(long, conflicts_with_all = ["execute", "topic", "throttle_mibps", "by"])]
    cancel: bool,
    /// Move only these topics: a name, a list of names, or a regular expression.
    #[arg(long)]
    topic: Option<String>,
    /// The figures to balance. `load` is disk use and traffic together. The default is `count`:
    /// the numbers of replicas and leaders.
    #[arg(long, ignore_case = true, value_parser = ["count", "load", "disk", "traffic"])]
    by: Option<String>,
    /// Change only leaders, and copy nothing.
    #[arg(long, conflicts_with = "cancel")]
    leaders_only: bool,
    /// How far a broker may be above its share of the load. The default is 10.
    #[arg(long, value_name = "PERCENT", requires = "by")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    tolerance: Option<u32>,
    /// The most that each broker copies, in MiB per second. The default is the cluster's
    /// spec.rebalance.throttleMiBps.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    throttle_mibps: Option<u32>,
}

/// The output of `odradek rebalance --json`.
#[derive(serde::Deserialize)]
struct Plan {
    moves: usize,
    moving: usize,
    summary: String,
}

pub(crate) fn run(
    kubectl: &Kubectl,
    cluster: &Cluster,
    options: &Options,
    settle: Duration,
) -> anyhow::Result<()> {
    let brokers = brokers::read(kubectl, cluster)?;
    let tools = Tools::of(kubectl, &brokers, None).next();
    let tools = tools.context("no broker runs; `kubectl odradek status` says why")?;
    if options.cancel {
        ensure!(
            cluster.status.moves.is_none() || cluster.spec.paused,
            "the operator moves these partitions, and would begin again; to stop it, take back \
             the change of the KafkaCluster"
        );
        return conclude(tools.run("rebalance", &["--cancel"])?);
    }
    let mibps = options.throttle_mibps;
    let mibps = mibps.or(cluster.spec.rebalance.throttle_mibps);
    let rate = u64::from(mibps.unwrap_or(THROTTLE_MIBPS)) << 20;
    let throttle = format!("--throttle={rate}");
    let topic = options.topic.as_ref().map(|it| format!("--topic={it}"));
    let by = options.by.as_ref().map(|it| format!("--by={it}"));
    let tolerance = options.tolerance.map(|it| format!("--tolerance={it}"));
    let mut arguments = vec![throttle.as_str()];
    arguments.extend(
        [&topic, &by, &tolerance]
            .into_iter()
            .filter_map(Option::as_deref),
    );
    arguments.extend(options.leaders_only.then_some("--leaders-only"));
    if !options.execute {
        output::line(tools.output("rebalance", &arguments)?.trim_end());
        if let Err(obstacle) = check(cluster, &brokers) {
            output::line(&format!("--execute would be refused now: {obstacle}"));
        }
        return Ok(());
    }
    check(cluster, &brokers).context("nothing was moved")?;
    let plan = tools.output("rebalance", &[&arguments[..], &["--json"]].concat())?;
    let plan: Plan = serde_json::from_str(&plan).context("read the plan")?;
    // The tool plans again, and may choose other partitions when their sizes have changed. So only
    // the sum is printed here, and the reassignments are printed at the end.
    output::line(&plan.summary);
    if plan.moves + plan.moving == 0 {
        return Ok(());
    }
    await_settled(kubectl, cluster, &brokers, settle).context("nothing was moved")?;
    arguments.extend(["--execute", ALL_AT_ONCE]);
    output::line("The reassignments begin. They continue after Ctrl-C; --cancel ends them.");
    conclude(with_progress(tools, &arguments)?)
}

/// Fails if partitions must not move now.
fn check(cluster: &Cluster, brokers: &[Broker]) -> anyhow::Result<()> {
    if let Some(down) = brokers.iter().find(|it| !it.is_ready()) {
        bail!("{} is not ready; wait until all brokers are", down.name);
    }
    match cluster.state() {
        State::Ready(_) => Ok(()),
        State::Stalled(stalled) => bail!("repair the cluster first: {}", stalled.explained()),
        state => bail!("wait until the cluster is ready: {}", state.explained()),
    }
}

/// If a broker has started recently, waits for `settle`. Fails if one has started again meanwhile.
fn await_settled(
    kubectl: &Kubectl,
    cluster: &Cluster,
    brokers: &[Broker],
    settle: Duration,
) -> anyhow::Result<()> {
    let limit = Timestamp::now() - RECENT;
    if let Some(new) = brokers.iter().find(|it| Some(limit) < it.ready_since()) {
        let name = &new.name;
        output::line(&format!(
            "{name} has started recently. Waiting {settle:?}, so that its clients are connected."
        ));
        thread::sleep(settle);
    }
    let cluster = Cluster::find(kubectl, Some(cluster.name()))?;
    let current = brokers::read(kubectl, &cluster)?;
    check(&cluster, &current)?;
    let start = |it: &Broker| {
        (
            it.id,
            it.ready_since(),
            it.pod.as_ref().map(|it| it.restarts),
        )
    };
    let known: BTreeSet<_> = brokers.iter().map(start).collect();
    if let Some(new) = current.iter().find(|it| !known.contains(&start(it))) {
        bail!("{} has just started; run the command again", new.name);
    }
    Ok(())
}

/// Runs the tool, which prints only when it ends, and counts the moving partitions meanwhile.
fn with_progress(tools: Tools<'_>, arguments: &[&str]) -> anyhow::Result<Finished> {
    let (sender, finished) = mpsc::sync_channel(1);
    thread::scope(|scope| {
        scope.spawn(move || sender.send(tools.run("rebalance", arguments)));
        let mut last = 0;
        loop {
            match finished.recv_timeout(PROGRESS_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => {}
                result => return result?,
            }
            // The list has a line of its own before the partitions.
            let list = tools.output("reassign-partitions", &["--list"]);
            let moving = list.map_or(0, |list| list.lines().skip(1).count());
            if moving != 0 && moving != last {
                output::line(&format!("{} to go", output::counted(moving, "partition")));
                last = moving;
            }
        }
    })
}

/// Prints the output of the tool, and fails if the tool has failed.
fn conclude(Finished { printed, failure }: Finished) -> anyhow::Result<()> {
    printed.lines().for_each(output::line);
    match failure {
        Some(failure) => bail!(failure),
        None => Ok(()),
    }
}
