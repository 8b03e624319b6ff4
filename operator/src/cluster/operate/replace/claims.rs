//! The writes to PVCs: records their zones, and deletes them.

use std::cmp::Ordering;

use k8s_openapi::jiff::Timestamp;
use kube::{
    Client, ResourceExt,
    api::{DeleteParams, Patch, Preconditions},
};
use serde_json::{Value, json};

use super::gate::set_of;
use crate::cluster::{
    model::{names::Names, scheduling::ZONE, validate::ValidCluster, zones::Layout},
    observe::{
        objects::{Claim, Observed, claims, nodes, persistent_volumes},
        pods::BrokerPod,
    },
    resources::{
        apply::{WriteError, annotate, apply, manager},
        plan::is_settled,
        recreate::{class_of, failed, unless_changed},
        relocation::recorded_zone,
        write::Write,
    },
};

/// Corrects the zone in a PVC whose pod runs in another zone. That happens if a person deletes a
/// PVC while its StatefulSet allows two zones. Returns whether a PVC was out of date.
pub(super) async fn record_zones(
    client: &Client,
    names: &Names,
    observed: &Observed,
    layout: &Layout,
) -> Result<bool, WriteError> {
    for claim in &observed.claims {
        let broker = layout.broker_of(names, &claim.pod);
        let recorded = broker.and_then(|broker| recorded_zone(claim, broker));
        let (Some(broker), Some(recorded)) = (broker, recorded) else {
            continue;
        };
        let mut pods = observed.pods.iter();
        let zone = match pods.find(|pod| pod.name == claim.pod && !pod.terminating) {
            _ if !claim.has_volume => layout.target_of(broker).map(str::to_owned),
            Some(pod) => zone_of(client, pod).await,
            None => None,
        };
        if let Some(zone) = zone.filter(|zone| *zone != recorded) {
            let moved = layout.clone().with_zone(broker, &zone);
            annotate(
                client,
                names,
                claim,
                &moved.claim_annotations(names, &claim.pod),
            )
            .await?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// Corrects the id range in a PVC that has lost it, or that an earlier pool of the same name left
/// without a volume. A ready pod proves the id. Returns whether a PVC was out of date.
pub(super) async fn record_ids(
    client: &Client,
    names: &Names,
    observed: &Observed,
    layout: &Layout,
) -> Result<bool, WriteError> {
    for claim in observed.claims.iter().filter(|it| it.quorum.is_some()) {
        let serves = observed
            .pods
            .iter()
            .any(|it| it.ready && it.name == claim.pod);
        if let Some(range) = layout.range_of_pod(names, &claim.pod)
            && (serves || !claim.has_volume)
            && claim.range().map(|it| it.first_ids()) != Some(range.first_ids())
        {
            annotate(
                client,
                names,
                claim,
                &layout.claim_annotations(names, &claim.pod),
            )
            .await?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// The zone in which a pod runs. `None` if it has no node, or the node cannot be read.
async fn zone_of(client: &Client, pod: &BrokerPod) -> Option<String> {
    let node = pod.node.as_ref()?;
    if pod.zone.is_some() {
        return pod.zone.clone();
    }
    let node = nodes(client).get(node).await.ok()?;
    node.labels().get(ZONE).cloned()
}

/// Whether a PVC has another class than the template from which it was made. An admission webhook
/// can cause that, and would do the same to each new PVC.
pub(super) fn was_altered(claim: &Claim, observed: &Observed) -> bool {
    observed.sets.get(set_of(&claim.pod)).is_some_and(|set| {
        creation_order(claim, set).is_some_and(Ordering::is_gt)
            && class_of(set).is_some_and(|class| claim.class.as_deref() != Some(class))
    })
}

/// Whether a PVC was created before or after its StatefulSet.
fn creation_order(claim: &Claim, set: &Value) -> Option<Ordering> {
    let of_set: Timestamp = set["metadata"]["creationTimestamp"]
        .as_str()?
        .parse()
        .ok()?;
    Some(claim.created?.cmp(&of_set))
}

/// Deletes a PVC of another class that has no volume and no source, and so no records. Its pod
/// is deleted too, so that the StatefulSet creates both again. Returns the name of the PVC.
pub(super) async fn renew_empty<'a>(
    client: &Client,
    cluster: &ValidCluster,
    observed: &'a Observed,
) -> Result<Option<&'a str>, WriteError> {
    let is_outdated = |claim: &&Claim| {
        let set = observed.sets.get(set_of(&claim.pod));
        let Some(set) = set.filter(|set| is_settled(set)) else {
            return false;
        };
        let class = class_of(set);
        // Without a class in the template, a new PVC gets the default class. So only an older
        // PVC, such as that of a removed pool, can have another one.
        let is_left_over = || {
            let mut pods = observed.pods.iter();
            creation_order(claim, set).is_some_and(Ordering::is_lt)
                && pods.any(|it| it.name == claim.pod && it.is_unschedulable())
        };
        !claim.has_volume
            && !claim.has_source
            && claim.class.as_deref() != class
            && (class.is_some() || is_left_over())
            && class == cluster.pool_of(&claim.pod).storage.class.as_deref()
            && !was_altered(claim, observed)
    };
    let Some(claim) = observed.claims.iter().find(is_outdated) else {
        return Ok(None);
    };
    let names = &cluster.names;
    if delete(client, names, claim).await?
        && let Some(pod) = observed.pods.iter().find(|pod| pod.name == claim.pod)
    {
        let name = pod.name.clone();
        let uid = pod.uid.clone();
        apply(client, names, &[Write::ReplacePod { name, uid }]).await?;
    }
    Ok(Some(&claim.name))
}

/// Asks the API server whether it would delete this PVC.
pub(super) async fn try_deletion(
    client: &Client,
    names: &Names,
    claim: &Claim,
) -> Result<(), WriteError> {
    let api = claims(client, names);
    let trial = DeleteParams::default().dry_run();
    let allowed = api.delete(&claim.name, &trial).await.map(drop);
    let action = format!("delete PersistentVolumeClaim {}", claim.name);
    unless_changed(allowed).map_err(failed(action))
}

/// Makes Kubernetes keep the PersistentVolume of this PVC after the PVC is deleted.
pub(super) async fn retain(client: &Client, claim: &Claim) -> Result<(), WriteError> {
    let Some(volume) = claim.volume.as_ref().filter(|_| !claim.is_lost) else {
        return Ok(());
    };
    let patch = Patch::Merge(json!({ "spec": { "persistentVolumeReclaimPolicy": "Retain" } }));
    let api = persistent_volumes(client);
    let retained = async {
        if api.get(volume).await?.data["spec"]["persistentVolumeReclaimPolicy"] != "Retain" {
            api.patch(volume, &manager(), &patch).await?;
        }
        Ok(())
    };
    let action = format!("retain PersistentVolume {volume}");
    retained.await.map_err(failed(action))
}

/// Deletes a PVC. Returns `false` if it has changed since it was read: it may have got a volume,
/// or another task.
pub(super) async fn delete(
    client: &Client,
    names: &Names,
    claim: &Claim,
) -> Result<bool, WriteError> {
    let unchanged = DeleteParams::default().preconditions(Preconditions {
        uid: Some(claim.uid.clone()),
        resource_version: claim.version.clone(),
    });
    let deleted = claims(client, names).delete(&claim.name, &unchanged).await;
    let is_deleted = deleted.is_ok();
    let action = format!("delete PersistentVolumeClaim {}", claim.name);
    unless_changed(deleted.map(drop)).map_err(failed(action))?;
    Ok(is_deleted)
}
