//! Carries out a plan: sends its requests in order, and stops at the first one that fails.

use kube::{
    Api, Client,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, Preconditions},
    core::Status,
};
use serde_json::{Value, json};

use super::{build::CLUSTER_ID, write::Write};
use crate::{
    cluster::{
        model::{
            names::Names,
            obstacle::Obstacle,
            task::{TASK, Task},
        },
        observe::objects::{Claim, api, claims, pods},
    },
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{
        manifest::{Kind, Manifest},
        refusals,
        secret::encode,
    },
};

/// A write that the API server did not accept.
#[derive(Debug, thiserror::Error)]
#[error("{action}: {source}")]
pub struct WriteError {
    /// The action, such as `write Service demo-kafka`.
    pub action: String,
    /// The API server's answer.
    pub source: Box<kube::Error>,
}

/// Carries out the writes.
pub async fn apply(client: &Client, names: &Names, writes: &[Write]) -> Result<(), WriteError> {
    for write in writes {
        let (action, result) = carry_out(client, names, write).await;
        match result {
            Ok(()) => tracing::info!(
                cluster = names.cluster(),
                namespace = names.namespace(),
                "{action}"
            ),
            // The object was deleted, or replaced by another one of the same name. The next plan
            // sees that.
            Err(kube::Error::Api(status))
                if may_be_gone(write) && matches!(status.code, 404 | 409) => {}
            Err(source) => {
                let source = Box::new(source);
                return Err(WriteError { action, source });
            }
        }
    }
    Ok(())
}

/// An admission policy answers with 422 too, but only the validation names the field as a cause.
fn refuses_node_port(status: &Status) -> bool {
    let mut causes = status.details.iter().flat_map(|it| &it.causes);
    status.code == 422 && causes.any(|it| it.field.ends_with(".nodePort"))
}

fn may_be_gone(write: &Write) -> bool {
    matches!(
        write,
        Write::Delete { .. }
            | Write::ReplacePod { .. }
            | Write::LabelClaim { .. }
            | Write::LabelPod { .. }
            | Write::Revert { .. }
    )
}

async fn carry_out(client: &Client, names: &Names, write: &Write) -> (String, kube::Result<()>) {
    match write {
        Write::Apply(manifest) => write_whole(client, names, manifest).await,
        Write::Reclaim { wished, otherwise } => match write_whole(client, names, wished).await {
            (_, Err(kube::Error::Api(status))) if refuses_node_port(&status) => {
                write_whole(client, names, otherwise).await
            }
            written => written,
        },
        Write::CopyClusterId { uid, cluster_id } => {
            let data = json!({ CLUSTER_ID: encode(cluster_id) });
            let patch = Patch::Merge(json!({ "metadata": { "uid": uid }, "data": data }));
            let api = api(client, names, Kind::Secret);
            let name = names.brokers();
            let result = api.patch(&name, &manager(), &patch).await;
            (format!("write Secret {name}"), result.map(|_| ()))
        }
        Write::Resize { claim, size } => {
            let spec = json!({ "resources": { "requests": { "storage": size } } });
            let patch = Patch::Merge(json!({ "spec": spec }));
            let result = claims(client, names).patch(claim, &manager(), &patch).await;
            let action = format!("request {size} for PersistentVolumeClaim {claim}");
            (action, result.map(|_| ()))
        }
        Write::LabelClaim { claim, patch } => (
            format!("label PersistentVolumeClaim {claim}"),
            merge(claims(client, names), claim, patch).await,
        ),
        Write::LabelPod { name, patch } => (
            format!("label Pod {name}"),
            merge(pods(client, names), name, patch).await,
        ),
        Write::Revert { kind, name, patch } => (
            format!("write {} {name}", kind.text()),
            merge(api(client, names, *kind), name, patch).await,
        ),
        Write::Delete { kind, name, uid } => {
            let api = api(client, names, *kind);
            let result = api.delete(name, &only(uid)).await;
            (format!("delete {} {name}", kind.text()), result.map(|_| ()))
        }
        Write::ReplacePod { name, uid } => {
            let result = pods(client, names).delete(name, &only(uid)).await;
            (format!("replace Pod {name}"), result.map(|_| ()))
        }
    }
}

async fn write_whole(
    client: &Client,
    names: &Names,
    manifest: &Manifest,
) -> (String, kube::Result<()>) {
    let action = format!("write {} {}", manifest.kind.text(), manifest.name);
    let parameters = PatchParams::apply(FIELD_MANAGER).force();
    let patch = Patch::Apply(&manifest.document);
    let api = api(client, names, manifest.kind);
    let result = api.patch(&manifest.name, &parameters, &patch).await;
    (action, result.map(|_| ()))
}

async fn merge(api: Api<DynamicObject>, name: &str, patch: &Value) -> kube::Result<()> {
    api.patch(name, &manager(), &Patch::Merge(patch)).await?;
    Ok(())
}

/// Stores the task of a broker in its PVC, or removes it. Returns `false` if the PVC has
/// changed since it was read: then all objects must be read again.
pub(crate) async fn assign(
    client: &Client,
    names: &Names,
    claim: &Claim,
    task: Option<Task>,
) -> Result<bool, WriteError> {
    if claim.task == task {
        return Ok(true);
    }
    annotate(client, names, claim, &json!({ TASK: task })).await
}

/// Sets annotations of a PVC, or removes those that are null. Returns `false` if the PVC has
/// changed since it was read.
pub(crate) async fn annotate(
    client: &Client,
    names: &Names,
    claim: &Claim,
    annotations: &Value,
) -> Result<bool, WriteError> {
    let patch = Patch::Merge(json!({ "metadata": {
        "annotations": annotations,
        "resourceVersion": claim.version,
    }}));
    let (api, kind) = if claim.is_ephemeral() {
        (pods(client, names), "Pod")
    } else {
        (claims(client, names), "PersistentVolumeClaim")
    };
    match api.patch(&claim.name, &manager(), &patch).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(false),
        Err(source) => Err(WriteError {
            action: format!("write {kind} {}", claim.name),
            source: Box::new(source),
        }),
    }
}

/// For patches of single fields.
pub(crate) fn manager() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// Deletes only the object with this uid, not a new one of the same name.
pub(crate) fn only(uid: &str) -> DeleteParams {
    DeleteParams::default().preconditions(Preconditions {
        uid: Some(uid.to_owned()),
        resource_version: None,
    })
}

/// The obstacle for a refused write that a person must solve; `None` for conflicts and overload,
/// which are temporary.
pub(crate) fn refused(error: &WriteError) -> Option<Obstacle> {
    let kube::Error::Api(status) = error.source.as_ref() else {
        return None;
    };
    let remedy = if status.code == 404 && error.action.starts_with("write PodMonitor") {
        "Install the Prometheus operator, which defines this kind, or set spec.podMonitor to false"
    } else {
        refusals::remedy(&status.message)
    };
    let message = format!("cannot {}: {}. {remedy}", error.action, status.message);
    refusals::is_final(status).then(|| Obstacle::permanent("WriteRefused", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_that_refuses_a_service_does_not_cost_it_its_node_port() {
        let policy = json!({ "message": "ValidatingAdmissionPolicy denied the nodePort" });
        let taken = json!({ "reason": "FieldValueInvalid", "field": "spec.ports[0].nodePort" });
        for (cause, expected) in [(policy, false), (taken, true)] {
            let status = json!({ "code": 422, "details": { "causes": [cause] } });
            let status = serde_json::from_value(status).expect("a valid Status");
            assert_eq!(refuses_node_port(&status), expected);
        }
    }
}
