//! Keeps ephemeral and persistent storage apart. Pure.
//!
//! An ephemeral node has an `emptyDir`, and its pod stands in for its PVC (`ClaimKind`).
//! The node's state thus ends with its data, and to all stages a deleted pod is a lost volume.
//!
//! Invariant: a pool keeps its kind of storage, and a cluster with PVCs keeps a pool with PVCs.

use serde_json::Value;

use crate::cluster::{
    model::{
        obstacle::Obstacle,
        pools::Pool,
        scheduling::ZONE,
        validate::{ValidCluster, invalid},
    },
    observe::{
        objects::{Observed, ephemeral_volume},
        pods::BrokerPod,
    },
};

/// Compares the specification with the StatefulSets and volumes, including retained ones.
pub(crate) fn check(cluster: &ValidCluster, observed: &Observed) -> Result<(), Obstacle> {
    let pools = &cluster.pools;
    let layout = observed.layout().unwrap_or_default();
    let of_sets = observed
        .sets
        .iter()
        .map(|(name, it)| (format!("{name}-0"), volume_of(it).is_some()));
    let of_claims = observed
        .claims
        .iter()
        .map(|it| (it.pod.clone(), it.is_ephemeral()));
    let of_volumes = observed.endangered.iter().map(|pod| (pod.clone(), false));
    for (pod, is_ephemeral) in of_sets.chain(of_claims).chain(of_volumes) {
        let range = layout.range_of_pod(&cluster.names, &pod);
        let pool = range.and_then(|it| pools.get(&it.pool));
        if let Some(pool) = pool.filter(|it| it.storage.ephemeral != is_ephemeral) {
            let kind = if is_ephemeral { "an emptyDir" } else { "a PVC" };
            return Err(invalid(pool.localize(&format!(
                "spec.storage.ephemeral cannot change, and {pod} has {kind}: set it to \
                 {is_ephemeral}, or use a new name"
            ))));
        }
        let has_records = range.is_none_or(|it| !it.controller_only);
        let can_keep_it =
            |it: &Pool| !it.storage.ephemeral && (it.roles.is_broker() || !has_records);
        if !is_ephemeral && !pools.used().any(can_keep_it) {
            return Err(invalid(format!(
                "{pod} has a PVC, and its data would move to ephemeral storage: keep a pool of \
                 brokers with PVCs, or create another KafkaCluster"
            )));
        }
    }
    Ok(())
}

fn volume_of(set: &Value) -> Option<&Value> {
    let has_claims = set["spec"]["volumeClaimTemplates"][0].is_object();
    ephemeral_volume(&set["spec"]["template"]).filter(|_| !has_claims)
}

/// The specification no longer says that a removed pool is ephemeral, but its StatefulSet does.
pub(super) fn keep_volume(wanted: &mut Value, existing: &Value) {
    if let Some(volume) = volume_of(existing)
        && let Some(spec) = wanted["spec"].as_object_mut()
        && spec.remove("volumeClaimTemplates").is_some()
        && let Some(volumes) = wanted["spec"]["template"]["spec"]["volumes"].as_array_mut()
    {
        volumes.push(volume.clone());
    }
}

/// Whether an ephemeral pod should be in another zone. A restart takes it there.
pub(crate) fn is_misplaced(pod: &BrokerPod, observed: &Observed) -> bool {
    let set = pod
        .name
        .rsplit_once('-')
        .and_then(|it| observed.sets.get(it.0));
    let set = set.filter(|it| volume_of(it).is_some());
    let zone = set.and_then(|it| it["spec"]["template"]["spec"]["nodeSelector"][ZONE].as_str());
    zone.is_some() && zone != pod.zone.as_deref()
}
