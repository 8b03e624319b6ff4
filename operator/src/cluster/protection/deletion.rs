//! Deletes the PVCs and the generated Secrets of a KafkaCluster whose last policy was `Delete`.
//!
//! They get the deleted KafkaCluster as their owner, and the garbage collector does the rest. A
//! ConfigMap lists their uids first, so that the next operator can finish.
//!
//! Invariant: nothing is deleted without the last state of the KafkaCluster, from the watch.

use k8s_openapi::{
    api::core::v1::ObjectReference, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DynamicObject, Patch},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::volume;
use crate::{
    cluster::{
        Context, ReconcileError,
        model::{names::Names, validate::origin},
        observe::{
            location::Location,
            objects::{Observed, api, claims, observe_claims},
        },
        resources::{
            apply::{apply, manager, refused},
            build::retained,
            deletion_policy::NOT_APPLIED,
            recreate::{failed, unless_changed},
            write::Write,
        },
    },
    crd::cluster::{DeletionPolicy, KafkaCluster},
    kubernetes::{
        definition::{Definition, QUIET_PERIOD},
        events::warn,
        manifest::{Kind, Manifest},
        strimzi,
    },
};

const CLUSTER_UID: &str = "clusterUid";
/// One line for each object.
const UIDS: &str = "uids";

/// An object that outlives the KafkaCluster unless it gets an owner.
struct Leftover {
    api: Api<DynamicObject>,
    kind: &'static str,
    name: String,
    uid: String,
    /// Its owners, none of which is a KafkaCluster.
    owners: Vec<OwnerReference>,
}

/// Applies the policy in the `last` state of a deleted KafkaCluster.
pub(crate) async fn apply_policy<B>(
    context: &Context<B>,
    names: &Names,
    last: &KafkaCluster,
) -> Result<(), ReconcileError> {
    let client = &context.client;
    let doomed = doomed(client, names, last).await;
    let doomed = doomed.map_err(ReconcileError::read)?;
    if doomed.is_empty() {
        return Ok(());
    }
    let uids: Vec<_> = doomed.iter().map(|it| it.uid.as_str()).collect();
    let data = json!({ "data": { CLUSTER_UID: last.uid(), UIDS: uids.join("\n") } });
    let origin = origin(last, names);
    let record = Manifest::new(Kind::ConfigMap, &names.deletion(), &origin, data);
    match apply(client, names, &[Write::Apply(retained(record, &origin))]).await {
        Ok(()) => resume(context, names).await,
        // A terminating namespace or a quota admits no ConfigMap.
        Err(error) if refused(&error).is_some() => {
            hand_over(context, names, &last.uid().unwrap_or_default(), doomed).await
        }
        Err(error) => Err(error.into()),
    }
}

/// Finishes a recorded deletion. Call it only while no cluster runs on the listed objects.
pub(crate) async fn resume<B>(context: &Context<B>, names: &Names) -> Result<(), ReconcileError> {
    let client = &context.client;
    let Some(record) = read_record(client, names).await? else {
        return Ok(());
    };
    let text = |key: &str| record.data["data"][key].as_str().unwrap_or_default();
    let observed = observe_claims(client, names).await;
    let observed = observed.map_err(ReconcileError::read)?;
    let listed = leftovers(client, names, observed).await;
    let mut listed = listed.map_err(ReconcileError::read)?;
    listed.retain(|it| text(UIDS).lines().any(|uid| uid == it.uid));
    hand_over(context, names, text(CLUSTER_UID), listed).await?;
    delete_record(client, names, &record).await
}

/// Ends the deletion of a predecessor, before this KafkaCluster adopts what is left.
pub(crate) async fn end_predecessor<B>(
    context: &Context<B>,
    names: &Names,
    resource: &KafkaCluster,
) -> Result<(), ReconcileError> {
    let status = resource.status.as_ref();
    if status.is_none_or(|it| it.cluster_id.is_none()) {
        return resume(context, names).await;
    }
    // This cluster already has records, so the listed objects may be its own.
    match read_record(&context.client, names).await? {
        Some(record) => delete_record(&context.client, names, &record).await,
        None => Ok(()),
    }
}

/// The objects that go with this KafkaCluster.
async fn doomed(
    client: &Client,
    names: &Names,
    last: &KafkaCluster,
) -> kube::Result<Vec<Leftover>> {
    // A KafkaCluster without a status has never had the objects.
    if last.status.is_none()
        || strimzi::deletion_policy(client, last).await? == DeletionPolicy::Retain
        || went_with_crd(client, last).await?
    {
        return Ok(Vec::new());
    }
    let observed = observe_claims(client, names).await?;
    // Neither has one that waited for a person to adopt a copy.
    if Location::of(names, &observed).service != names.any_broker() {
        return Ok(Vec::new());
    }
    // Nor has one that was refused the PVCs of its predecessor.
    let began = last.metadata.creation_timestamp.as_ref().map(|it| it.0);
    let mut created = observed.claims.iter().filter_map(|it| it.created);
    let has_pods = last.status.as_ref().is_some_and(|it| 0 < it.replicas);
    if !has_pods && created.any(|it| Some(it) < began) {
        return Ok(Vec::new());
    }
    leftovers(client, names, observed).await
}

async fn went_with_crd(client: &Client, last: &KafkaCluster) -> kube::Result<bool> {
    let mut definition = Definition::read::<KafkaCluster>(client).await?;
    // API discovery shows a terminating CRD later than the watch shows its deletions.
    if definition == Definition::Installed(None) {
        sleep(QUIET_PERIOD).await;
        definition = Definition::read::<KafkaCluster>(client).await?;
    }
    Ok(!definition.has_outlived(last.metadata.creation_timestamp.as_ref(), false))
}

/// The PVCs come last, because the next operator looks for a record only where it finds a PVC.
async fn leftovers(
    client: &Client,
    names: &Names,
    observed: Observed,
) -> kube::Result<Vec<Leftover>> {
    let others = [
        (Kind::Secret, names.brokers()),
        (Kind::Secret, names.listeners_certificate()),
        (Kind::Secret, names.previous_authority()),
        (Kind::Secret, names.passwords()),
        (Kind::ConfigMap, names.ledger()),
        (Kind::ConfigMap, names.register()),
        (Kind::ConfigMap, names.topic_owners()),
    ];
    let mut found = Vec::new();
    for (kind, name) in names.certificate_objects().into_iter().chain(others) {
        let api = api(client, names, kind);
        let object = api.get_opt(&name).await?;
        let object = object.filter(|it| it.owner_references().is_empty() && has_labels(names, it));
        found.extend(object.map(|it| Leftover {
            api,
            kind: kind.text(),
            name,
            uid: it.uid().unwrap_or_default(),
            owners: Vec::new(),
        }));
    }
    let all = observed.deleted_claims.into_iter().chain(observed.claims);
    found.extend(all.filter(|it| it.owner().is_none()).map(|it| Leftover {
        api: claims(client, names),
        kind: "PersistentVolumeClaim",
        name: it.name,
        uid: it.uid,
        owners: it.owners,
    }));
    Ok(found)
}

fn has_labels(names: &Names, object: &DynamicObject) -> bool {
    let mut ours = names.label_texts().into_iter();
    ours.all(|(key, value)| object.labels().get(&key) == Some(&value))
}

/// Makes the deleted KafkaCluster the owner. A refusal leaves that object and all later ones.
async fn hand_over<B>(
    context: &Context<B>,
    names: &Names,
    cluster_uid: &str,
    objects: Vec<Leftover>,
) -> Result<(), ReconcileError> {
    end_default_retention(&context.client, names, &objects).await?;
    let owner = OwnerReference {
        api_version: KafkaCluster::api_version(&()).into_owned(),
        kind: KafkaCluster::kind(&()).into_owned(),
        name: names.cluster().to_owned(),
        uid: cluster_uid.to_owned(),
        ..OwnerReference::default()
    };
    for mut it in objects {
        it.owners.push(owner.clone());
        let metadata = json!({ "uid": it.uid, "ownerReferences": it.owners });
        let patch = Patch::Merge(Value::from_iter([("metadata", metadata)]));
        let written = it.api.patch(&it.name, &manager(), &patch).await;
        let action = format!("give {} {} to the garbage collector", it.kind, it.name);
        match unless_changed(written.map(drop)).map_err(failed(action.clone())) {
            Ok(()) => tracing::info!(namespace = names.namespace(), "{action}"),
            Err(error) if refused(&error).is_some() => {
                let note = format!("delete the PVCs yourself, because the operator cannot {error}");
                warn(
                    &context.recorder,
                    &deleted_cluster(names),
                    NOT_APPLIED,
                    &note,
                )
                .await;
                break;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Lets the PVs of these PVCs go with them. No reconciliation may have seen the last policy.
async fn end_default_retention(
    client: &Client,
    names: &Names,
    doomed: &[Leftover],
) -> Result<(), ReconcileError> {
    let volumes = volume::read(client, names, &Observed::default()).await;
    for mut volume in volumes.map_err(ReconcileError::read)? {
        if doomed
            .iter()
            .any(|it| volume.claim_uid.as_ref() == Some(&it.uid))
        {
            let mut wanted = volume.clone();
            wanted.end_default();
            volume.update(client, names, wanted).await?;
        }
    }
    Ok(())
}

/// The object for Events about a KafkaCluster that is gone.
pub(super) fn deleted_cluster(names: &Names) -> ObjectReference {
    ObjectReference {
        api_version: Some(KafkaCluster::api_version(&()).into_owned()),
        kind: Some(KafkaCluster::kind(&()).into_owned()),
        namespace: Some(names.namespace().to_owned()),
        name: Some(names.cluster().to_owned()),
        ..ObjectReference::default()
    }
}

async fn read_record(
    client: &Client,
    names: &Names,
) -> Result<Option<DynamicObject>, ReconcileError> {
    let api = api(client, names, Kind::ConfigMap);
    let record = api.get_opt(&names.deletion()).await;
    let record = record.map_err(ReconcileError::read)?;
    Ok(record.filter(|it| has_labels(names, it) && it.data["data"][CLUSTER_UID].is_string()))
}

async fn delete_record(
    client: &Client,
    names: &Names,
    record: &DynamicObject,
) -> Result<(), ReconcileError> {
    let delete = Write::Delete {
        kind: Kind::ConfigMap,
        name: record.name_any(),
        uid: record.uid().unwrap_or_default(),
    };
    Ok(apply(client, names, &[delete]).await?)
}
