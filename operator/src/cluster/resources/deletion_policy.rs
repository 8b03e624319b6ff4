//! Applies `spec.deletionPolicy`, also to a cluster that is paused or invalid.
//!
//! With `Delete` the KafkaCluster owns the PVCs, so Kubernetes deletes them without an operator.
//! Invariant: no StatefulSet or pod owns a PVC, because its deletion would delete the records.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Client, Resource, ResourceExt, api::Patch};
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
    crd::{
        cluster::{DeletionPolicy, KafkaCluster},
        warnings::Warning,
    },
    kubernetes::{
        manifest::Kind,
        strimzi::{self, IGNORE_STRIMZI},
    },
};

const NOT_APPLIED: &str = "DeletionPolicyNotApplied";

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

/// Sets the owners of the PVCs. Removes the PVCs that go with a deleted predecessor of this
/// KafkaCluster from `observed`.
pub async fn keep(
    client: &Client,
    names: &Names,
    cluster: &KafkaCluster,
    observed: &mut Observed,
) -> Result<Option<Warning>, WriteError> {
    retain_in_sets(client, names, cluster, observed).await?;
    let is_ours = |it: &Claim| {
        it.owner()
            .is_none_or(|it| cluster.uid().as_deref() == Some(it))
    };
    observed.claims.retain(is_ours);
    observed.deleted_claims.retain(is_ours);
    let deletes = cluster.spec.deletion_policy == DeletionPolicy::Delete;
    let owner = cluster.owner_ref(&()).filter(|_| deletes);
    for claim in observed.claims.iter_mut().filter(|it| !it.is_ephemeral()) {
        let Err(error) = set_owner(client, names, claim, owner.as_ref()).await else {
            continue;
        };
        // A missing owner only leaves PVCs behind, but a surplus one endangers them.
        if refused(&error).is_none() || claim.owner().is_some() {
            return Err(error);
        }
        let message = format!(
            "the operator may not {}. Set the chart's values nodes.read and volumes.replace to \
             true, or delete the PVCs yourself after the KafkaCluster",
            error.action
        );
        return Ok(Some(Warning::new(NOT_APPLIED, message)));
    }
    Ok(None)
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

/// Sets or removes the KafkaCluster as the owner, unless the PVC has changed since it was read.
pub(crate) async fn set_owner(
    client: &Client,
    names: &Names,
    claim: &mut Claim,
    owner: Option<&OwnerReference>,
) -> Result<(), WriteError> {
    let mut owners = claim.owners.clone();
    owners.retain(|it| !["KafkaCluster", "StatefulSet", "Pod"].contains(&it.kind.as_str()));
    owners.extend(owner.cloned());
    if owners == claim.owners {
        return Ok(());
    }
    let metadata = json!({ "ownerReferences": owners, "resourceVersion": claim.version });
    let patch = Patch::Merge(json!({ "metadata": metadata }));
    let written = claims(client, names)
        .patch(&claim.name, &manager(), &patch)
        .await;
    let written = written.map(|it| (claim.version, claim.owners) = (it.resource_version(), owners));
    let action = format!("set the owner of PersistentVolumeClaim {}", claim.name);
    unless_changed(written).map_err(failed(action))
}
