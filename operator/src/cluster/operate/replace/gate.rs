//! Keeps a broker stopped between its eviction and the deletion of its PVC.
//!
//! A StatefulSet replaces an evicted pod at once. So its template has a scheduling gate until the
//! broker has a pod with that gate. Such a pod has no node, and does not use the volume. Deleting
//! the pod lets the broker start again, with its old volume or with a new one.

use kube::{Client, api::Patch};
use serde_json::{Value, json};

use crate::{
    cluster::{
        model::{
            names::Names,
            task::{GATE, Task},
        },
        observe::objects::{Observed, api},
        resources::{
            apply::{WriteError, apply, assign, manager},
            plan::is_settled,
            recreate::failed,
            write::Write,
        },
    },
    kubernetes::manifest::Kind,
};

/// The name of a pod's StatefulSet.
pub(super) fn set_of(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(set, _)| set)
}

fn gates(set: &Value) -> Vec<Value> {
    let gates = set["spec"]["template"]["spec"]["schedulingGates"].as_array();
    gates.cloned().unwrap_or_default()
}

/// Whether the template of this StatefulSet has the gate.
pub(super) fn is_closed(set: &Value) -> bool {
    gates(set).iter().any(|gate| gate["name"] == GATE)
}

/// Holds the pod `held`, and no other. `may_start` says whether the template of a StatefulSet is
/// right for its next pod. Returns whether anything was written.
pub(super) async fn keep(
    client: &Client,
    names: &Names,
    observed: &Observed,
    held: Option<&str>,
    may_start: impl Fn(&str, &Value) -> bool,
) -> Result<bool, WriteError> {
    let gated = || observed.pods.iter().filter(|pod| pod.held_since.is_some());
    let awaited = held.filter(|held| gated().all(|pod| pod.name != *held));
    let mut has_written = false;
    for (name, set) in &observed.sets {
        let must_close = awaited.is_some_and(|pod| set_of(pod) == name);
        if must_close != is_closed(set) {
            let mut gates = gates(set);
            gates.retain(|gate| gate["name"] != GATE);
            gates.extend(must_close.then(|| json!({ "name": GATE })));
            let pod = json!({ "schedulingGates": (!gates.is_empty()).then_some(gates) });
            let patch = Patch::Merge(json!({ "spec": { "template": { "spec": pod } } }));
            let sets = api(client, names, Kind::StatefulSet);
            let written = sets.patch(name, &manager(), &patch).await;
            written.map_err(failed(format!("write StatefulSet {name}")))?;
            has_written = true;
        } else if !must_close && is_settled(set) && may_start(name, set) {
            let free = gated().filter(|pod| set_of(&pod.name) == name && Some(&*pod.name) != held);
            let writes = free.map(|pod| Write::ReplacePod {
                name: pod.name.clone(),
                uid: pod.uid.clone(),
            });
            let writes: Vec<_> = writes.collect();
            apply(client, names, &writes).await?;
            has_written |= !writes.is_empty();
        }
    }
    Ok(has_written)
}

/// Lets a stopped broker start again, because the cluster is paused or has a mistake.
pub(crate) async fn open(
    client: &Client,
    names: &Names,
    observed: &Observed,
) -> Result<(), WriteError> {
    for claim in &observed.claims {
        if claim.task == Some(Task::Release) {
            assign(client, names, claim, Some(Task::Replace)).await?;
        }
    }
    keep(client, names, observed, None, |_, _| true).await?;
    Ok(())
}
