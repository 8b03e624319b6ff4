//! `kubectl odradek recover-quorum`: makes the survivor of a lost quorum its only voter.
//!
//! The broker's own command decides whether a recovery is right, and its next start carries it out.
//! The plugin finds the survivor, and restarts it. The operator then lets the other nodes join.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail, ensure};

use crate::{
    brokers::{self, Broker, CONTAINER},
    kubectl::{Finished, Kubectl},
    output,
    resource::Cluster,
};

/// The time for an answer from a pod, whose node may be dead.
const ANSWER_MAX: Duration = Duration::from_mins(1);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A running pod, and the config file of its broker.
#[derive(Debug, Clone, Copy)]
struct Candidate<'a> {
    pod: &'a str,
    config_file: &'a str,
}

impl<'a> Candidate<'a> {
    fn of(broker: &'a Broker) -> Option<Self> {
        let pod = broker.pod.as_ref().filter(|it| it.is_running)?;
        Some(Self {
            pod: &broker.name,
            config_file: pod.config_file.as_deref()?,
        })
    }

    /// Runs `odradek-broker recover-quorum`, and returns the plan without the advice, which is for
    /// a node outside of Kubernetes.
    fn plan(self, kubectl: &Kubectl, flags: &[&str]) -> anyhow::Result<String> {
        let config = format!("--config={}", self.config_file);
        let program = [
            &["odradek-broker", "recover-quorum", "--json", &config],
            flags,
        ]
        .concat();
        let place = (self.pod, CONTAINER);
        let Finished { printed, failure } = kubectl.exec(place, &program, "", Some(ANSWER_MAX))?;
        if let Some(failure) = failure {
            bail!(failure);
        }
        let printed: serde_json::Value = serde_json::from_str(&printed)?;
        let plan = printed["plan"]
            .as_str()
            .context("the broker printed no plan")?;
        Ok(plan.trim_end().to_owned())
    }
}

pub(crate) fn run(
    kubectl: &Kubectl,
    cluster: &Cluster,
    execute: bool,
    timeout: Duration,
) -> anyhow::Result<()> {
    let brokers = brokers::read(kubectl, cluster)?;
    let (survivor, plan) = find_survivor(kubectl, &brokers)?;
    let pod = survivor.pod;
    if !execute {
        output::line(&format!("The survivor is {pod}.\n{plan}"));
        output::line("Nothing has changed. To recover the quorum, add --execute.");
        return Ok(());
    }
    let plan = survivor.plan(kubectl, &["--at-next-start"])?;
    output::line(&format!("The survivor is {pod}.\n{plan}"));
    output::line(&format!("Restarting {pod}."));
    if let Err(error) = kubectl.delete_pod(pod) {
        bail!("{error}. If {pod} restarts within ten minutes, it still recovers the quorum");
    }
    wait_until_ready(kubectl, cluster, pod, timeout)?;
    output::line(&format!(
        "{pod} is ready, so the quorum has a leader. The operator now lets the other nodes join. \
         `kubectl odradek status {}` shows the progress, and what a lost volume needs.",
        cluster.name()
    ));
    Ok(())
}

/// The first node that agrees. A node refuses if another one has newer metadata.
fn find_survivor<'a>(
    kubectl: &Kubectl,
    brokers: &'a [Broker],
) -> anyhow::Result<(Candidate<'a>, String)> {
    let mut refusals = Vec::new();
    for candidate in brokers.iter().filter_map(Candidate::of) {
        match candidate.plan(kubectl, &[]) {
            Ok(plan) => return Ok((candidate, plan)),
            Err(refusal) => refusals.push(format!("{}: {refusal}", candidate.pod)),
        }
    }
    ensure!(
        !refusals.is_empty(),
        "no broker runs; `kubectl odradek status` says why"
    );
    bail!("no node can recover the quorum:\n{}", refusals.join("\n"));
}

/// A node becomes ready only with an active controller.
fn wait_until_ready(
    kubectl: &Kubectl,
    cluster: &Cluster,
    pod: &str,
    timeout: Duration,
) -> anyhow::Result<()> {
    let began = Instant::now();
    let is_survivor_ready = |it: &Broker| it.name == pod && it.is_ready();
    while !brokers::read(kubectl, cluster).is_ok_and(|all| all.iter().any(is_survivor_ready)) {
        ensure!(
            began.elapsed() < timeout,
            "{pod} has not become ready in time; `kubectl logs {pod}` says why"
        );
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
