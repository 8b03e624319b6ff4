//! A pod that ends at once, and shows that the new images can be pulled and that a node fits.
//!
//! It runs on the broker's node, so the restart finds the images there. If the broker needs another
//! node, the pod has the broker's requests and constraints, and so makes an autoscaler add one. It
//! has no volume and no label of the cluster, and is deleted with the broker's old pod.

use serde_json::{Value, json};

use super::{Pods, PreflightFailure, amounts::containers, items, node::NodeChoice, text};
use crate::{
    cluster::{input::StageInput, observe::objects, resources::apply::only},
    kubernetes::refusals::is_final,
};

/// The annotation with the pod as it was requested. Admission may change the pod itself.
const REQUESTED: &str = "kafka.odradek.io/preflight";

pub(super) async fn check(pods: &Pods<'_>, place: &NodeChoice) -> Result<(), PreflightFailure> {
    let Some(spec) = spec(&pods.old, &pods.new, place) else {
        return Ok(());
    };
    let name = &pods.old["metadata"]["name"];
    let uid = &pods.old["metadata"]["uid"];
    let requested = json!([uid, spec]).to_string();
    if let Some(probe) = read(pods).await? {
        if probe["metadata"]["annotations"][REQUESTED] == requested {
            return outcome(&probe);
        }
        delete(pods, &probe).await?;
        return Err(PreflightFailure::Pending(
            "an earlier check is ending".to_owned(),
        ));
    }
    let metadata = json!({
        "name": name_of(pods),
        "labels": { "sidecar.istio.io/inject": "false" },
        "annotations": { REQUESTED: requested, "linkerd.io/inject": "disabled" },
        "ownerReferences": [{ "apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid }],
    });
    let probe = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec });
    match pods.create(&probe, false).await {
        Err(kube::Error::Api(it)) if is_final(&it) => Err(PreflightFailure::Skipped(it.message)),
        created => outcome(&created?),
    }
}

/// Deletes the pod at the end of a rollout. If that fails, the pod goes with its owner.
pub(crate) async fn clean_up<B>(input: &StageInput<'_, B>) {
    let pods = Pods::new(input, Value::Null);
    if let Ok(Some(probe)) = read(&pods).await
        && let Err(failure) = delete(&pods, &probe).await
    {
        tracing::debug!(?failure, "cannot delete the preflight pod");
    }
}

fn name_of(pods: &Pods<'_>) -> String {
    format!("{}-preflight", pods.names.brokers())
}

async fn read(pods: &Pods<'_>) -> Result<Option<Value>, PreflightFailure> {
    let name = name_of(pods);
    match pods.get(&pods.path("pods"), &name).await? {
        Some(it) if it["metadata"]["annotations"][REQUESTED].is_null() => Err(
            PreflightFailure::Skipped(format!("another pod has the name {name}")),
        ),
        probe => Ok(probe),
    }
}

async fn delete(pods: &Pods<'_>, probe: &Value) -> Result<(), PreflightFailure> {
    let api = objects::pods(pods.client, pods.names);
    let uid = &probe["metadata"]["uid"];
    api.delete(&name_of(pods), &only(text(uid))).await?;
    Ok(())
}

/// `None` if the broker keeps its node and its images.
fn spec(old: &Value, new: &Value, place: &NodeChoice) -> Option<Value> {
    let moves = matches!(place, NodeChoice::Elsewhere(_));
    let is_unknown = |it: &&Value| moves || containers(old).all(|old| old["image"] != it["image"]);
    let container = |of: &Value| {
        let mut container = pick(of, &["name", "image", "imagePullPolicy", "securityContext"]);
        // Other images lack this program. They fail after the pull, and none of their code runs.
        container["command"] = json!(["/bin/odradek-broker", "--version"]);
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        let is_lasting = items(&new["spec"]["containers"]).any(|it| it == of);
        container["resources"] = if moves && (is_lasting || of["restartPolicy"] == "Always") {
            of["resources"].clone()
        } else {
            json!({ "limits": { "cpu": "100m", "memory": "64Mi" } })
        };
        container
    };
    let all: Vec<_> = containers(new).filter(is_unknown).map(container).collect();
    all.first()?;
    let mut spec = pick(
        &new["spec"],
        &[
            "automountServiceAccountToken",
            "enableServiceLinks",
            "imagePullSecrets",
            "nodeSelector",
            "priorityClassName",
            "securityContext",
            "serviceAccountName",
            "tolerations",
        ],
    );
    spec["containers"] = all.into();
    spec["restartPolicy"] = "Never".into();
    spec["terminationGracePeriodSeconds"] = 0.into();
    match place {
        NodeChoice::Same => spec["nodeName"] = old["spec"]["nodeName"].clone(),
        NodeChoice::Elsewhere(of_volume) => {
            let required = "requiredDuringSchedulingIgnoredDuringExecution";
            let own = &new["spec"]["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"];
            if let terms @ Value::Array(_) = both(own, of_volume) {
                spec["affinity"]["nodeAffinity"][required]["nodeSelectorTerms"] = terms;
            }
        }
    }
    Some(spec)
}

fn pick(object: &Value, fields: &[&str]) -> Value {
    fields
        .iter()
        .filter_map(|it| Some((*it, object.get(it)?.clone())))
        .collect()
}

/// The node selector terms that select the nodes of both lists. Null selects all nodes.
fn both(first: &Value, second: &Value) -> Value {
    if let (Value::Null, only) | (only, Value::Null) = (first, second) {
        return only.clone();
    }
    let joined = |one: &Value, other: &Value| {
        let rules =
            |of: &str| -> Value { items(&one[of]).chain(items(&other[of])).cloned().collect() };
        Value::from_iter(["matchExpressions", "matchFields"].map(|of| (of, rules(of))))
    };
    items(first)
        .flat_map(|one| items(second).map(move |other| joined(one, other)))
        .collect()
}

fn outcome(probe: &Value) -> Result<(), PreflightFailure> {
    let status = &probe["status"];
    if let Some(it) = items(&status["conditions"]).find(|it| it["reason"] == "Unschedulable") {
        return Err(PreflightFailure::Unschedulable(
            text(&it["message"]).to_owned(),
        ));
    }
    // The kubelet has rejected or evicted the pod.
    if status["phase"] == "Failed" && status["reason"].is_string() {
        return Err(PreflightFailure::Skipped(
            text(&status["message"]).to_owned(),
        ));
    }
    let all = || items(&status["containerStatuses"]);
    for container in all() {
        let waiting = &container["state"]["waiting"];
        let end = &container["state"]["terminated"];
        let image = text(&container["image"]);
        let reason = text(&waiting["reason"]);
        if reason.contains("Image") || reason.starts_with("CreateContainer") {
            return Err(PreflightFailure::Refused(format!(
                "{image}: {reason}: {}. Correct spec.image or spec.pod, or name the registry's \
                 Secret in spec.pod.imagePullSecrets",
                text(&waiting["message"])
            )));
        }
        let said = text(&end["message"]).trim();
        let is_foreign = said.contains("no such file") || said.contains("exec format error");
        if container["name"] == "broker" && is_foreign {
            return Err(PreflightFailure::Refused(format!(
                "{image}: {said}. Correct spec.image"
            )));
        }
    }
    if all().next().is_none() || all().any(|it| it["state"]["waiting"].is_object()) {
        let name = text(&probe["metadata"]["name"]);
        return Err(PreflightFailure::Pending(format!(
            "{name} pulls its images"
        )));
    }
    Ok(())
}
