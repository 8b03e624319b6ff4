//! Finds out why brokers do not serve: asks Kubernetes about their pods, and the brokers
//! themselves. Asks nothing while all brokers serve.

use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::jiff::Timestamp;
use kube::{
    ResourceExt,
    api::{DynamicObject, ListParams},
};
use serde_json::Value;

use super::{conditions::StatusInput, patience, restore::RESTORING};
use crate::{
    brokers::{Brokers, is_restoring},
    cluster::{
        Context,
        model::{
            obstacle::Obstacle,
            pools::{Pool, Pools},
            task::{Incident, Task},
        },
        observe::{
            addresses::{Waiting, admin_address},
            nodes::{ZoneNodes, zone_nodes},
            objects::{Observed, events},
            pods::{BrokerPod, Stuck, UNSCHEDULABLE, all_serve},
        },
    },
    crd::pool::MAIN,
    kubernetes::refusals::remedy,
};

/// The events of a younger pod are not read: most pods run by then.
const CREATION_MAX: Duration = Duration::from_secs(30);

/// A terminating pod is reported if it still exists this long after its deadline.
const OVERDUE: Duration = Duration::from_secs(30);

/// Events older than this are ignored. Kubernetes tries to create a pod at least every 17 minutes,
/// and reports each failure.
const RETRY_MAX: Duration = Duration::from_mins(20);

/// The reasons why brokers do not serve. `waiting` is the event that the quorum waits for.
pub async fn enquire<B: Brokers>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    waiting: Option<&Waiting>,
) -> Vec<Obstacle> {
    let StatusInput { observed, now, .. } = *input;
    if observed.replicas() == 0 || all_serve(&observed.pods, observed.replicas()) {
        return Vec::new();
    }
    let mut late: Vec<_> = observed.pods.iter().filter(|pod| !pod.ready).collect();
    let of_pods = join_all(late.iter().map(|pod| of_kubernetes(context, input, pod))).await;
    let mut reasons: Vec<Obstacle> = of_pods.into_iter().flatten().collect();
    reasons.extend(missing(context, input).await);
    let mut restoring = None;
    if let Some(waiting) = waiting {
        reasons.extend(waiting.complaint(now).map(passing));
    } else {
        let answers = join_all(late.iter().map(|pod| of_broker(context, pod))).await;
        for (pod, answer) in std::mem::take(&mut late).into_iter().zip(answers) {
            // A restore may take any time.
            if answer.as_ref().is_some_and(|it| it.reason == RESTORING) {
                restoring = restoring.or(answer);
            } else {
                late.push(pod);
                reasons.extend(answer);
            }
        }
    }
    reasons.extend(whatever_the_cause(observed, &late, &reasons));
    reasons.extend(restoring);
    reasons
}

fn passing(message: String) -> Obstacle {
    Obstacle::temporary("WaitingForBrokers", message)
}

/// Limits the wait for brokers. One that says it opens its logs may also wait for a controller.
fn whatever_the_cause(
    observed: &Observed,
    late: &[&BrokerPod],
    reasons: &[Obstacle],
) -> Option<Obstacle> {
    let unexplained = match late.iter().find(|pod| !is_attended(observed, pod)) {
        Some(pod) => format!("{} is not ready", pod.name),
        None if observed.pods.len() < observed.replicas() => {
            "a StatefulSet has not created all its pods".to_owned()
        }
        None => return None,
    };
    let message = reasons.first().map_or(unexplained, |it| it.message.clone());
    Some(Obstacle::temporary("BrokerNotReady", message))
}

/// Whether the operator ends the wait for this pod itself: it replaces or removes the broker.
fn is_attended(observed: &Observed, pod: &BrokerPod) -> bool {
    observed.claim(&pod.name).is_some_and(|claim| {
        matches!(claim.incident, Some(Incident::Missing { .. }))
            || matches!(claim.task, Some(Task::Leave | Task::Left | Task::Release))
    })
}

/// Kubernetes' reason why a pod is not ready.
async fn of_kubernetes<B>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    pod: &BrokerPod,
) -> Option<Obstacle> {
    let obstacle = if let Some(obstacle) = of_events(context, input, pod).await {
        obstacle
    } else if let Some(obstacle) = of_zone(context, input, pod).await {
        obstacle
    } else {
        of_pod(pod, input.now)?
    };
    if is_attended(input.observed, pod) {
        return patience::meanwhile(&obstacle);
    }
    Some(obstacle)
}

fn has_passed(time: Duration, since: Option<Timestamp>, now: Timestamp) -> bool {
    let age = since.and_then(|since| Duration::try_from(now.duration_since(since)).ok());
    age.is_some_and(|age| time < age)
}

fn of_pod(pod: &BrokerPod, now: Timestamp) -> Option<Obstacle> {
    let name = &pod.name;
    if has_passed(OVERDUE, pod.gone_by, now) {
        if let Some(finalizer) = pod.finalizers.first() {
            let message = format!("the finalizer {finalizer} keeps the deleted Pod {name}");
            return Some(Obstacle::temporary("Deleting", message));
        }
        let node = pod.node.as_ref()?;
        let message = format!(
            "{name} is stuck in Terminating, and its node {node} does not answer. If that machine \
             is off, taint the node, so that Kubernetes recreates the pod: kubectl taint nodes \
             {node} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
        );
        return Some(Obstacle::permanent("NodeUnreachable", message));
    }
    if pod.is_on_silent_node() {
        return Some(passing(format!("the node of {name} is not ready")));
    }
    let Some(Stuck { reason, message }) = &pod.stuck else {
        return of_pending(pod, now);
    };
    if reason == UNSCHEDULABLE {
        // A new node may be starting.
        let message = format!("{name} cannot be scheduled: {message}");
        return Some(Obstacle::temporary("PodUnschedulable", message));
    }
    let remedy = if reason.contains("Image") {
        "Correct spec.image, or name the registry's Secret in spec.pod.imagePullSecrets"
    } else if pod
        .failover
        .as_ref()
        .is_some_and(|it| it.reason == "OOMKilled")
    {
        "It ran out of memory: raise spec.resources.limits.memory"
    } else if reason == "CrashLoopBackOff" {
        "Revert the last change, or remove the cause that kubectl logs --previous shows"
    } else {
        "Create what the pod lacks, or correct spec.pod or spec.resources"
    };
    let message = format!("{name}: {reason}: {}. {remedy}", message.trim_end());
    Some(Obstacle::permanent("BrokersCannotStart", message))
}

/// A pod that stays without a node, although the scheduler has not found it unschedulable.
fn of_pending(pod: &BrokerPod, now: Timestamp) -> Option<Obstacle> {
    let is_pending = pod.node.is_none() && pod.held_since.is_none() && !pod.terminating;
    (is_pending && has_passed(CREATION_MAX, pod.created, now)).then(|| {
        let said = pod.scheduling_message.as_deref();
        let said = said.unwrap_or("no scheduler has handled it");
        passing(format!("{} is not scheduled: {said}", pod.name))
    })
}

/// The pool of a pod.
fn pool_of(input: &StatusInput<'_>, pod: &BrokerPod) -> Pool {
    let layout = input.observed.layout().unwrap_or_default();
    let range = layout.range_of_pod(input.names, &pod.name);
    let pools = Pools::of(&input.cluster.spec);
    pools.get_or_main(range.map_or(MAIN, |it| &it.pool)).clone()
}

/// A pod that finds no node because its zone has none.
async fn of_zone<B>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    pod: &BrokerPod,
) -> Option<Obstacle> {
    let stuck = pod.stuck.as_ref().filter(|it| it.reason == UNSCHEDULABLE)?;
    let name = &pod.name;
    let zone = pod.zone.as_ref()?;
    let pool = pool_of(input, pod);
    let lack = match zone_nodes(&context.client, &pool.pod, zone).await {
        ZoneNodes::None => "has no node that fits spec.pod",
        ZoneNodes::Unavailable => "has only nodes that are cordoned or not ready",
        ZoneNodes::Usable | ZoneNodes::Unknown => return None,
    };
    let lack = pool.localize(lack);
    let said = &stuck.message;
    let message = format!("{name} cannot be scheduled: its zone {zone} {lack}: {said}");
    Some(Obstacle::temporary("ZoneWithoutNodes", message))
}

/// A volume that cannot be made or mounted, or a sandbox that cannot start. Only events show this.
async fn of_events<B>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    pod: &BrokerPod,
) -> Option<Obstacle> {
    let is_created = pod.terminating || pod.running_since.is_some();
    if is_created || !has_passed(CREATION_MAX, pod.created, input.now) {
        return None;
    }
    let Some(claim) = input.observed.claim(&pod.name).filter(|it| !it.has_volume) else {
        pod.node.as_ref().filter(|_| pod.stuck.is_none())?;
        let of_pod = format!("involvedObject.uid={},reason!=FailedScheduling", pod.uid);
        let said = last_warning(context, input, &of_pod).await?;
        return Some(passing(format!("{} cannot start: {said}", pod.name)));
    };
    let said = last_warning(context, input, &format!("involvedObject.uid={}", claim.uid)).await?;
    let message = format!("{} gets no volume: {said}", claim.name);
    if said.starts_with("storageclass") && said.ends_with("not found") {
        let field = pool_of(input, pod).localize("spec.storage.class");
        let message = format!("{message}. Create this StorageClass, or correct {field}");
        return Some(Obstacle::permanent("StorageClassMissing", message));
    }
    Some(Obstacle::temporary("VolumeNotProvisioned", message))
}

/// Pods that Kubernetes cannot create, because of a quota or a security standard. Only the events
/// of their StatefulSet show this.
async fn missing<B>(context: &Context<B>, input: &StatusInput<'_>) -> Option<Obstacle> {
    let of_set = |set: &str| {
        let pods = input.observed.pods.iter();
        let pods = pods.filter(|pod| pod.name.rsplit_once('-').is_some_and(|(it, _)| it == set));
        pods.count() as u64
    };
    let mut sets = input.observed.sets.iter();
    let (set, _) = sets.find(|(name, set)| {
        let replicas = set.pointer("/spec/replicas").and_then(Value::as_u64);
        replicas.is_some_and(|replicas| of_set(name) < replicas)
    })?;
    let failures = format!("involvedObject.name={set},reason=FailedCreate");
    let said = last_warning(context, input, &failures).await?;
    // Each replacement of a volume passes through this state.
    if said.ends_with(" is being deleted") {
        return Some(passing(said));
    }
    let message = format!(
        "Kubernetes cannot create a pod of {set}: {said}. {}",
        remedy(&said)
    );
    Some(Obstacle::permanent("PodsRefused", message))
}

/// The message of the last warning with these fields, if it is recent.
async fn last_warning<B>(
    context: &Context<B>,
    input: &StatusInput<'_>,
    fields: &str,
) -> Option<String> {
    let wanted = ListParams::default().fields(&format!("{fields},type=Warning"));
    // Without permission to read events there is no reason to report.
    let warnings = events(&context.client, input.names)
        .list(&wanted)
        .await
        .ok()?;
    let time = |event: &DynamicObject| {
        let last = event.data["lastTimestamp"].as_str();
        last.and_then(|time| time.parse::<Timestamp>().ok())
            .or_else(|| event.creation_timestamp().map(|time| time.0))
    };
    let last = warnings.iter().max_by_key(|event| time(event))?;
    let message = last.data["message"].as_str()?;
    (!has_passed(RETRY_MAX, time(last), input.now)).then(|| message.to_owned())
}

/// The broker's own reason why it does not serve.
async fn of_broker<B: Brokers>(context: &Context<B>, pod: &BrokerPod) -> Option<Obstacle> {
    if pod.terminating || pod.is_on_silent_node() || pod.running_since.is_none() {
        return None;
    }
    let said = context.brokers.readiness(&admin_address(pod)?).await.ok()?;
    let name = &pod.name;
    // Kubernetes has not noticed yet.
    if said == "ready" {
        return None;
    }
    if is_restoring(&said) {
        return Some(Obstacle::temporary(
            RESTORING,
            "the brokers restore the backup",
        ));
    }
    let is_on_its_way = ["starting", "stopping", "fenced"]
        .iter()
        .any(|it| said.starts_with(it));
    Some(if is_on_its_way {
        passing(format!("{name}: {said}"))
    } else {
        let message = format!("{name}: {said}. Remove the cause that kubectl logs {name} shows");
        Obstacle::permanent("BrokerFailed", message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(pod: &BrokerPod, now: &str) -> Option<(&'static str, bool)> {
        let found = of_pod(pod, now.parse().unwrap())?;
        Some((found.reason, found.passes))
    }

    #[test]
    fn a_pod_that_cannot_start_needs_a_person_unless_a_node_may_come() {
        let stuck = |reason: &str| BrokerPod {
            stuck: Some(Stuck {
                reason: reason.to_owned(),
                message: String::new(),
            }),
            ..BrokerPod::default()
        };
        let now = "2026-01-01T00:00:00Z";
        let image = reason(&stuck("ImagePullBackOff"), now);
        assert_eq!(image, Some(("BrokersCannotStart", false)));
        let node = reason(&stuck("Unschedulable"), now);
        assert_eq!(node, Some(("PodUnschedulable", true)));
        assert_eq!(reason(&BrokerPod::default(), now), None);
    }

    #[test]
    fn a_pod_that_stays_beyond_its_time_is_on_a_node_that_does_not_answer() {
        let pod = BrokerPod {
            node: Some("node7".to_owned()),
            terminating: true,
            gone_by: Some("2026-01-01T00:02:00Z".parse().unwrap()),
            ..BrokerPod::default()
        };
        assert_eq!(reason(&pod, "2026-01-01T00:02:10Z"), None);
        let late = reason(&pod, "2026-01-01T00:03:00Z");
        assert_eq!(late, Some(("NodeUnreachable", false)));
        let finalizers = vec!["example.com/backup".to_owned()];
        let kept = reason(&BrokerPod { finalizers, ..pod }, "2026-01-01T00:03:00Z");
        assert_eq!(kept, Some(("Deleting", true)));
    }
}
