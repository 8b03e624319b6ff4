//! Keeps the PVCs free of owners while their KafkaCluster exists, also if it is paused or invalid.
//!
//! Invariant: no KafkaCluster, StatefulSet or pod owns a PVC, because its deletion would delete the
//! records whatever `spec.deletionPolicy` says by then. `protection::deletion` applies the policy.

use kube::{Client, ResourceExt, api::Patch};
use serde_json::{Value, json};

use super::{
    apply::{WriteError, manager, refused},
    recreate::{failed, unless_changed},
};
use crate::{
    cluster::{
        model::names::Names,
        observe::objects::{Claim, Observed, api, claims, document},
    },
    crd::{cluster::KafkaCluster, warnings::Warning},
    kubernetes::{
        manifest::Kind,
        strimzi::{self, IGNORE_STRIMZI},
    },
};

/// The reason of a warning or an Event that the PVCs stay with `deletionPolicy: Delete`.
pub(crate) const NOT_APPLIED: &str = "DeletionPolicyNotApplied";

/// The cluster with the policy that is in force, and a warning; `None` if the specified one is.
pub async fn overridden(
    client: &Client,
    cluster: &KafkaCluster,
) -> kube::Result<Option<(KafkaCluster, Warning)>> {
    let policy = strimzi::deletion_policy(client, cluster).await?;
    if policy == cluster.spec.deletion_policy {
        return Ok(None);
    }
    let message = format!(
        "the PVCs outlive this KafkaCluster while Strimzi's CRDs are installed, because kubectl \
         delete kafka --all selects it too. To apply deletionPolicy: Delete anyway, annotate it \
         with {IGNORE_STRIMZI}=true"
    );
    let mut cluster = cluster.clone();
    cluster.spec.deletion_policy = policy;
    Ok(Some((cluster, Warning::new(NOT_APPLIED, message))))
}

/// Removes the owners that earlier operators gave to the PVCs. Removes the PVCs that go with a
/// deleted predecessor of this KafkaCluster from `observed`.
pub async fn keep(
    client: &Client,
    names: &Names,
    cluster: &KafkaCluster,
    observed: &mut Observed,
) -> Result<(), WriteError> {
    retain_in_sets(client, names, cluster, observed).await?;
    let is_ours = |it: &Claim| {
        it.owner()
            .is_none_or(|it| cluster.uid().as_deref() == Some(it))
    };
    observed.claims.retain(is_ours);
    observed.deleted_claims.retain(is_ours);
    for claim in observed.claims.iter_mut().filter(|it| !it.is_ephemeral()) {
        // The StatefulSet controller removes its own references, too.
        if let Err(error) = remove_owners(client, names, claim).await
            && (refused(&error).is_none() || claim.owner().is_some())
        {
            return Err(error);
        }
    }
    Ok(())
}

/// Keeps the StatefulSet controller from adding owners. This changes no pod.
async fn retain_in_sets(
    client: &Client,
    names: &Names,
    cluster: &KafkaCluster,
    observed: &mut Observed,
) -> Result<(), WriteError> {
    const POLICY: &str = "persistentVolumeClaimRetentionPolicy";
    let wanted = json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    let patch = Patch::Merge(json!({ "spec": { POLICY: wanted } }));
    let uid = json!(cluster.metadata.uid);
    let deletes = |set: &Value| {
        set["metadata"]["ownerReferences"][0]["uid"] == uid && set["spec"][POLICY] != wanted
    };
    for (name, set) in observed.sets.iter_mut().filter(|(_, set)| deletes(set)) {
        let api = api(client, names, Kind::StatefulSet);
        let written = api.patch(name, &manager(), &patch).await;
        let written = written.map_err(failed(format!("write StatefulSet {name}")))?;
        *set = document(Kind::StatefulSet, written);
    }
    Ok(())
}

/// Removes the cluster's objects from the owners, unless the PVC has changed since it was read.
pub(crate) async fn remove_owners(
    client: &Client,
    names: &Names,
    claim: &mut Claim,
) -> Result<(), WriteError> {
    let mut owners = claim.owners.clone();
    owners.retain(|it| !["KafkaCluster", "StatefulSet", "Pod"].contains(&it.kind.as_str()));
    if owners == claim.owners {
        return Ok(());
    }
    let metadata = json!({ "ownerReferences": owners, "resourceVersion": claim.version });
    let patch = Patch::Merge(json!({ "metadata": metadata }));
    let written = claims(client, names)
        .patch(&claim.name, &manager(), &patch)
        .await;
    let written = written.map(|it| (claim.version, claim.owners) = (it.resource_version(), owners));
    let action = format!("remove the owner of PersistentVolumeClaim {}", claim.name);
    unless_changed(written).map_err(failed(action))
}
