//! Lets the CA, the certificates and the admin token outlive a KafkaCluster if its PVCs do.
//!
//! Like the PVCs, they have no owner. The PVCs do not own them, because PVCs are replaced while
//! the data stays.

use kube::{Client, api::Patch};
use serde_json::{Value, json};

use super::{
    apply::{WriteError, manager},
    build::{GENERATED_FOR, mark_retained},
    ownership::owners,
    plan::belongs_elsewhere,
};
use crate::{
    cluster::{
        model::names::Names,
        observe::objects::{Observed, annotation, api, document},
    },
    kubernetes::{
        difference::differs,
        manifest::{Kind, Origin},
    },
    pki::renewal::stored_authority,
};

/// Removes the KafkaCluster from the owners of the existing objects.
pub(crate) async fn keep(
    client: &Client,
    names: &Names,
    origin: &Origin,
    observed: &mut Observed,
) -> Result<(), WriteError> {
    let secrets = [
        names.brokers(),
        names.listeners_certificate(),
        names.previous_authority(),
    ];
    let secrets = secrets.map(|name| (Kind::Secret, name));
    for (kind, name) in names.certificate_objects().into_iter().chain(secrets) {
        if let Some(object) = observed.objects.get_mut(&(kind, name.clone()))
            && let Some(patch) = patch(origin, object)
        {
            let api = api(client, names, kind);
            let written = api.patch(&name, &manager(), &Patch::Merge(patch)).await;
            let written = written.map_err(|source| WriteError {
                action: format!("write {} {name}", kind.text()),
                source: Box::new(source),
            })?;
            *object = document(kind, written);
        }
    }
    Ok(())
}

/// The merge patch for an object of the cluster; `None` if it needs none, or is not the cluster's.
fn patch(origin: &Origin, object: &Value) -> Option<Value> {
    // A CA that was put back with `kubectl create secret` has no metadata.
    let is_recognized = || {
        annotation(object, GENERATED_FOR) == origin.owner["name"].as_str()
            || stored_authority(object).is_some()
    };
    let is_ours =
        belongs_elsewhere(origin, object).is_none() || owners(object).is_empty() && is_recognized();
    let mut wanted = owners(object).to_vec();
    wanted.retain(|it| it["uid"] != origin.owner["uid"]);
    // Beside another owner, only the reference shows that the object is the cluster's.
    if !wanted.is_empty() {
        wanted.insert(0, origin.owner.clone());
    }
    let mut patch = json!({ "metadata": {
        "uid": object["metadata"]["uid"],
        "labels": origin.labels,
        "ownerReferences": wanted,
    }});
    mark_retained(&mut patch["metadata"], origin);
    (is_ours && differs(&patch, object)).then_some(patch)
}
