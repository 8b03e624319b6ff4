//! Makes the status of a KafkaCluster. Pure.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use super::{outcome::PassOutcome, patience, pools};
use crate::{
    cluster::{
        model::{names::Names, obstacle::Obstacle, pools::Pools},
        observe::{
            objects::Observed,
            pods::{BrokerPod, all_serve},
        },
    },
    crd::{
        auto_rebalance::RebalanceStatus,
        cluster::{KafkaCluster, KafkaClusterStatus},
        conditions::{ConditionStatus, Finding, Progress, READY, RECONCILING, STALLED, conditions},
        warnings,
    },
};

/// `Spread`: each broker runs on its own node. Otherwise the loss of one node can stop the cluster.
pub const SPREAD: &str = "Spread";

/// One cluster at one moment.
#[derive(Debug, Clone, Copy)]
pub struct StatusInput<'a> {
    /// The KafkaCluster resource.
    pub cluster: &'a KafkaCluster,
    /// The names of its objects.
    pub names: &'a Names,
    /// The existing objects.
    pub observed: &'a Observed,
    /// The present time.
    pub now: Timestamp,
}

/// The status of a cluster after a step. `reasons` has the reasons why brokers do not serve.
/// `reported` has the conditions that come from the answers of brokers.
pub fn status(
    input: &StatusInput<'_>,
    outcome: &PassOutcome,
    reasons: &[Obstacle],
    reported: impl IntoIterator<Item = Finding>,
) -> KafkaClusterStatus {
    let activity = outcome.main_activity();
    let activities = outcome.awaited.iter().chain(&outcome.activity);
    let activities: Vec<_> = activities
        .map(|it| Obstacle::temporary(it.reason, &it.message))
        .collect();
    let waiting = reasons.iter().chain(&activities).chain(&outcome.obstacles);
    let verdict = patience::judge(patience::noted(input.cluster), waiting, input.now);
    let pods = &input.observed.pods;
    let mut findings = progress(outcome, pods, reasons, verdict.overdue.as_ref()).findings();
    findings.extend(outcome.features.finding.clone());
    findings.extend(reported);
    findings.extend(outcome.warnings.as_deref().map(warnings::finding));
    let status = with_findings(input, findings);
    let moves = activity.and_then(|activity| match activity.pending_moves {
        Some(pending_moves) => Some(pending_moves.progress(status.moves.as_ref(), input.now)),
        None => status.moves.clone(),
    });
    let quorum = outcome.quorum.quorum.as_ref();
    KafkaClusterStatus {
        cluster_id: quorum
            .map(|quorum| quorum.cluster_id.clone())
            .or(status.cluster_id),
        moves,
        rebalance: outcome
            .upkeep
            .as_ref()
            .map_or(status.rebalance, |it| it.rebalance.clone()),
        waits: verdict.waits,
        ..status
    }
}

/// The reasons and notes of the warning Events for a change of the status.
pub fn warnings(
    earlier: Option<&KafkaClusterStatus>,
    status: &KafkaClusterStatus,
) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::new();
    let Some(earlier) = earlier else {
        return warnings;
    };
    if let Some(failover) = &status.last_failover
        && earlier.last_failover != status.last_failover
    {
        let note = format!("{} stopped unexpectedly: {}", failover.pod, failover.reason);
        warnings.push(("Failover", note));
    }
    if let Some(old) = &earlier.cluster_id
        && earlier.cluster_id != status.cluster_id
    {
        let note = format!("all volumes of the cluster {old} are gone; this is a new cluster");
        warnings.push(("ClusterReplaced", note));
    }
    warnings
}

/// The status of a paused cluster.
pub fn paused(input: &StatusInput<'_>, holdups: [Finding; 2]) -> KafkaClusterStatus {
    let serving = all_serve(&input.observed.pods, input.observed.replicas());
    let message = "spec.paused is true: the operator does not reconcile this cluster";
    let finding = |type_, holds| Finding::new(type_, holds, "Paused", message);
    let mut findings = vec![
        finding(READY, serving),
        finding(RECONCILING, false),
        finding(STALLED, false),
    ];
    findings.extend(holdups);
    KafkaClusterStatus {
        waits: Vec::new(),
        ..with_findings(input, findings)
    }
}

/// The status after a reconciliation that has not reached its end. Only `pods` is known, if even
/// that, so everything else stays.
pub fn failed(
    cluster: &KafkaCluster,
    pods: Option<&[BrokerPod]>,
    failure: &Obstacle,
    now: Timestamp,
) -> KafkaClusterStatus {
    let earlier = cluster.status.clone().unwrap_or_default();
    let noted = patience::noted(cluster);
    let verdict = patience::judge(noted, [failure], now);
    let others = noted.iter().filter(|wait| wait.reason != failure.reason);
    let replicas = Pools::of(&cluster.spec).all().map(|it| it.replicas).sum();
    let serving = pods.is_some_and(|pods| all_serve(pods, replicas));
    let failure = verdict.overdue.as_ref().unwrap_or(failure);
    let mut findings = blocked(failure, serving).findings();
    if pods.is_none() {
        let ready = findings.iter_mut().filter(|it| it.type_ == READY);
        ready.for_each(|it| it.status = ConditionStatus::Unknown);
    }
    let generation = cluster.metadata.generation;
    KafkaClusterStatus {
        observed_generation: generation,
        replicas: pods.map_or(earlier.replicas, |pods| count(brokers(pods))),
        ready_replicas: pods.map_or(earlier.ready_replicas, |pods| count(ready(pods))),
        waits: others.cloned().chain(verdict.waits).collect(),
        conditions: conditions(&earlier.conditions, findings, generation, now),
        ..earlier
    }
}

/// The status with the state of the brokers and these findings.
fn with_findings(input: &StatusInput<'_>, mut findings: Vec<Finding>) -> KafkaClusterStatus {
    let earlier = input.cluster.status.clone().unwrap_or_default();
    let generation = input.cluster.metadata.generation;
    findings.push(spread(&input.observed.pods));
    let failovers = input
        .observed
        .pods
        .iter()
        .filter_map(|pod| pod.failover.as_ref());
    // Kubernetes writes all times in UTC and in one format, so their texts sort by time.
    let last_failover = failovers
        .chain(&earlier.last_failover)
        .max_by_key(|it| &it.time);
    let status = KafkaClusterStatus {
        last_failover: last_failover.cloned(),
        rebalance: earlier.rebalance.clone().filter(RebalanceStatus::lasts),
        observed_generation: generation,
        replicas: count(brokers(&input.observed.pods)),
        ready_replicas: count(ready(&input.observed.pods)),
        selector: Some(input.names.pod_selector_text()),
        conditions: conditions(&earlier.conditions, findings, generation, input.now),
        ..earlier
    };
    pools::complete(input.cluster, input.names, input.observed, status)
}

fn brokers(pods: &[BrokerPod]) -> usize {
    pods.iter().filter(|pod| !pod.is_controller_only()).count()
}

fn count(pods: usize) -> i32 {
    i32::try_from(pods).unwrap_or(i32::MAX)
}

fn ready(pods: &[BrokerPod]) -> usize {
    pods.iter().filter(|pod| pod.serves_clients()).count()
}

/// How many of `nodes` are ready. `state` says that about brokers.
fn tally(pods: &[BrokerPod], nodes: usize, state: &str) -> String {
    let ready = pods.iter().filter(|pod| pod.ready).count().min(nodes);
    if pods.iter().any(BrokerPod::is_controller_only) {
        return format!("{ready} of {nodes} brokers and controllers are ready");
    }
    format!("{ready} of {nodes} brokers {state}")
}

/// Whatever needs a person comes first: an obstacle of a stage, then the reason why a broker does
/// not serve, then a wait that is `overdue`.
fn progress(
    outcome: &PassOutcome,
    pods: &[BrokerPod],
    reasons: &[Obstacle],
    overdue: Option<&Obstacle>,
) -> Progress {
    let replicas = outcome.replicas;
    let activity = outcome.main_activity();
    let serving = all_serve(pods, replicas);
    let summary = match activity {
        Some(activity) => activity.message.clone(),
        None => tally(pods, replicas, "are ready"),
    };
    let mut obstacle = first_obstacle(&outcome.obstacles);
    let cause = first_obstacle(reasons);
    // A stage that waits for a pod does not know why the pod is late.
    if let (Some(wait), Some(cause)) = (&mut obstacle, &cause)
        && wait.passes
    {
        wait.message = format!("{}; {}", wait.message, cause.message);
    }
    let unready = cause.map(|first| Obstacle {
        reason: match activity {
            Some(activity) if first.passes => activity.reason,
            _ => first.reason,
        },
        message: format!("{summary}; {}", first.message),
        ..first
    });
    let candidates = obstacle.iter().chain(&unready).chain(overdue);
    if let Some(first) = candidates.min_by_key(|it| it.passes) {
        return blocked(first, serving);
    }
    if serving && activity.is_none() {
        return Progress::Done {
            reason: "AllBrokersReady",
            message: tally(pods, replicas, "serve clients"),
        };
    }
    Progress::Underway {
        reason: activity.map_or("WaitingForBrokers", |activity| activity.reason),
        message: summary,
    }
}

fn blocked(obstacle: &Obstacle, serving: bool) -> Progress {
    let reason = obstacle.reason;
    let message = obstacle.message.clone();
    if obstacle.passes {
        return Progress::Underway { reason, message };
    }
    Progress::Stalled {
        reason,
        message,
        serving,
    }
}

/// The most important obstacle: one that a person must solve comes before a temporary one.
fn first_obstacle(obstacles: &[Obstacle]) -> Option<Obstacle> {
    let shown = obstacles.iter().filter_map(patience::meanwhile);
    shown.min_by_key(|obstacle| obstacle.passes)
}

fn spread(pods: &[BrokerPod]) -> Finding {
    // A broker and a controller-only node may fail together.
    let mut by_node: BTreeMap<(&str, bool), Vec<&str>> = BTreeMap::new();
    for pod in pods {
        if let Some(node) = &pod.node {
            by_node
                .entry((node, pod.is_controller_only()))
                .or_default()
                .push(&pod.name);
        }
    }
    match by_node.iter().find(|(_, pods)| 1 < pods.len()) {
        Some(((node, _), pods)) => Finding::new(
            SPREAD,
            false,
            "BrokersShareNode",
            format!(
                "{} run on node {node}: the loss of this node can stop the cluster. Add nodes, or \
                 free resources on the nodes. Kubernetes can then spread these pods when they are \
                 recreated",
                pods.join(" and ")
            ),
        ),
        None => Finding::new(
            SPREAD,
            true,
            "OneBrokerPerNode",
            "no two brokers share a node",
        ),
    }
}

#[cfg(test)]
#[path = "conditions_tests.rs"]
mod tests;
