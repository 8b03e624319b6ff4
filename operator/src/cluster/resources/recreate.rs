//! Gives a StatefulSet another template for its PVCs. That template is immutable, so the
//! StatefulSet is deleted without its pods and PVCs, and is created again. No pod restarts.
//!
//! The other stages read the state of a cluster from its StatefulSets, so they must never miss one.
//! An annotation of the cluster's Secret keeps a copy, and [`resume`] runs before these stages. The
//! copy is not in a ConfigMap, because the right to write it is the right to create any pod.

use kube::{
    Client,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    apply::{WriteError, manager, refused},
    plan::is_settled,
};
use crate::{
    cluster::{
        model::{names::Names, obstacle::Obstacle, validate::origin},
        observe::objects::{Observed, annotation, api, document},
    },
    crd::cluster::{KafkaCluster, Storage},
    kubernetes::manifest::Kind,
    kubernetes::status::FIELD_MANAGER,
};

/// The annotation of the cluster's Secret with the [`Recreation`] that is under way.
const RECREATION: &str = "kafka.odradek.io/recreation";

/// The reason in the status while a StatefulSet is created again.
pub(crate) const RECREATING: &str = "RecreatingStatefulSet";

#[derive(Debug, Serialize, Deserialize)]
struct Recreation {
    /// The name of the StatefulSet.
    name: String,
    /// The uid of the old StatefulSet.
    uid: Value,
    /// The class and the size for the new template.
    storage: Storage,
    /// The new StatefulSet. It is stored right before the old one is deleted.
    successor: Option<Value>,
}

/// The class that this StatefulSet gives to new PVCs.
pub(crate) fn class_of(set: &Value) -> Option<&str> {
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"].as_str()
}

/// Orders that this StatefulSet is created again. [`resume`] does it.
pub(crate) async fn begin(
    client: &Client,
    names: &Names,
    (name, set): (&str, &Value),
    storage: &Storage,
) -> Result<(), WriteError> {
    let trial = DeleteParams::orphan().dry_run();
    let sets = api(client, names, Kind::StatefulSet);
    let allowed = sets.delete(name, &trial).await;
    allowed.map_err(failed(format!("delete StatefulSet {name}")))?;
    let recreation = Recreation {
        name: name.to_owned(),
        uid: set["metadata"]["uid"].clone(),
        storage: storage.clone(),
        successor: None,
    };
    store(client, names, Some(&recreation)).await
}

/// Takes the next step, if a StatefulSet is being created again. While the result is an obstacle,
/// no other stage may write to the StatefulSets.
pub(crate) async fn resume(
    client: &Client,
    names: &Names,
    resource: &KafkaCluster,
    observed: &mut Observed,
) -> Result<Option<Obstacle>, WriteError> {
    let secret = observed.objects.get(&(Kind::Secret, names.brokers()));
    let text = secret.and_then(|secret| annotation(secret, RECREATION));
    let Some(recreation) = text.and_then(|it| serde_json::from_str::<Recreation>(it).ok()) else {
        return Ok(None);
    };
    let name = recreation.name.clone();
    match (observed.sets.get(&name), &recreation.successor) {
        (Some(set), _) if set["metadata"]["uid"] == recreation.uid => {
            if let Err(error) = retire(client, names, set, recreation).await {
                if refused(&error).is_some() {
                    store(client, names, None).await?;
                }
                return Err(error);
            }
            let message = format!("the StatefulSet {name} gets a new class; its pods keep running");
            return Ok(Some(Obstacle::temporary(RECREATING, message)));
        }
        (None, Some(successor)) => {
            let mut set = successor.clone();
            set["metadata"]["ownerReferences"] = json!([origin(resource, names).owner]);
            let sets = api(client, names, Kind::StatefulSet);
            let parameters = PatchParams::apply(FIELD_MANAGER).force();
            let created = sets.patch(&name, &parameters, &Patch::Apply(&set)).await;
            let created = created.map_err(failed(format!("write StatefulSet {name}")))?;
            let created = document(Kind::StatefulSet, created);
            observed.sets.insert(name, created);
        }
        _ => {}
    }
    store(client, names, None).await?;
    Ok(None)
}

/// Takes the next step towards the deletion of the old StatefulSet.
async fn retire(
    client: &Client,
    names: &Names,
    set: &Value,
    mut recreation: Recreation,
) -> Result<(), WriteError> {
    let name = recreation.name.clone();
    let sets = api(client, names, Kind::StatefulSet);
    if set["metadata"].get("deletionTimestamp").is_some() || !is_settled(set) {
        return Ok(());
    }
    let successor = Some(successor(names, set, &recreation.storage));
    if recreation.successor != successor {
        recreation.successor = successor;
        store(client, names, Some(&recreation)).await?;
    }
    let text = |field: &str| set["metadata"][field].as_str().map(str::to_owned);
    let unchanged = DeleteParams::orphan().preconditions(Preconditions {
        uid: text("uid"),
        resource_version: text("resourceVersion"),
    });
    let deleted = sets.delete(&name, &unchanged).await.map(drop);
    unless_changed(deleted).map_err(failed(format!("delete StatefulSet {name}")))
}

/// The same StatefulSet with this class. New PVCs also get the specified size at once, because
/// the new class may not let them grow.
fn successor(names: &Names, set: &Value, storage: &Storage) -> Value {
    let mut spec = set["spec"].clone();
    let claim = &mut spec["volumeClaimTemplates"][0]["spec"];
    claim["resources"]["requests"]["storage"] = json!(storage.size);
    claim["storageClassName"] = json!(storage.class);
    if let Some(fields) = claim.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    let metadata = &set["metadata"];
    json!({
        "apiVersion": set["apiVersion"],
        "kind": set["kind"],
        "metadata": {
            "name": metadata["name"],
            "namespace": names.namespace(),
            "labels": metadata["labels"],
            "annotations": metadata["annotations"],
        },
        "spec": spec,
    })
}

async fn store(
    client: &Client,
    names: &Names,
    recreation: Option<&Recreation>,
) -> Result<(), WriteError> {
    let text = recreation.map(|it| json!(it).to_string());
    let patch = Patch::Merge(json!({ "metadata": { "annotations": { RECREATION: text } } }));
    let api = api(client, names, Kind::Secret);
    let name = names.brokers();
    let written = api.patch(&name, &manager(), &patch).await.map(drop);
    written.map_err(failed(format!("write Secret {name}")))
}

/// Ignores that the object has changed or is gone. The next reconciliation sees that.
pub(crate) fn unless_changed(result: kube::Result<()>) -> kube::Result<()> {
    match result {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(()),
        other => other,
    }
}

/// Names the action in the error of a request.
pub(crate) fn failed(action: String) -> impl FnOnce(kube::Error) -> WriteError {
    |source| WriteError {
        action,
        source: Box::new(source),
    }
}
