//! Writes the status of a resource, and never that of a successor with the same name.
//!
//! The API server ignores a UID in a patch of the status, so the precondition is the version.

use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
    runtime::events::Recorder,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::events::announce;

/// The name under which the operator owns the fields that it writes.
pub const FIELD_MANAGER: &str = "odradek-operator";

/// How often a write is repeated because somebody else has changed the resource.
const RETRIES: usize = 5;

/// Writes `status` unless it equals `earlier`, and announces a new reason in an event.
pub async fn publish<K, S>(
    client: &Client,
    recorder: &Recorder,
    resource: &K,
    earlier: &Value,
    status: &S,
) -> kube::Result<()>
where
    K: Resource<DynamicType = ()> + Sync,
    S: Serialize + DeserializeOwned + PartialEq + Sync,
{
    if S::deserialize(earlier).is_ok_and(|it| it == *status) {
        return Ok(());
    }
    let status = json!(status);
    let [earlier, present] =
        [earlier, &status].map(|it| Vec::deserialize(&it["conditions"]).unwrap_or_default());
    if apply_status(client, resource, FIELD_MANAGER, status).await? {
        announce(recorder, &resource.object_ref(&()), &earlier, &present).await;
    }
    Ok(())
}

/// Applies `status` as this field manager. Returns `false` if the resource was deleted meanwhile.
///
/// Fields that an older CRD lacks are left out, so that the conditions stay current.
pub async fn apply_status<K: Resource<DynamicType = ()> + Sync>(
    client: &Client,
    resource: &K,
    manager: &str,
    mut status: Value,
) -> kube::Result<bool> {
    let name = resource.name_any();
    let kind = ApiResource::erase::<K>(&());
    let namespace = resource.namespace().unwrap_or_default();
    // An answer has the whole resource, whose specification may be unreadable.
    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), &namespace, &kind);
    let parameters = PatchParams::apply(manager).force();
    let mut version = resource.resource_version();
    let mut retries = 0;
    loop {
        let patch = Patch::Apply(json!({
            "apiVersion": kind.api_version,
            "kind": kind.kind,
            "metadata": { "resourceVersion": version },
            "status": status,
        }));
        match api.patch_status(&name, &parameters, &patch).await {
            Err(kube::Error::Api(it)) if it.code == 404 => return Ok(false),
            Err(kube::Error::Api(it)) if it.code == 409 && retries < RETRIES => retries += 1,
            Err(kube::Error::Api(it)) if remove_undeclared(&mut status, &it.message) => {
                tracing::warn!("apply the CRDs of this operator: {}", it.message);
            }
            written => return written.map(|_| true),
        }
        match api.get_opt(&name).await? {
            Some(now) if now.uid() == resource.uid() => version = now.resource_version(),
            _ => return Ok(false),
        }
    }
}

/// Removes the fields that the API server's `refusal` names. Returns whether there were any.
fn remove_undeclared(status: &mut Value, refusal: &str) -> bool {
    status.as_object_mut().is_some_and(|fields| {
        let count = fields.len();
        fields.retain(|name, _| !refusal.contains(&format!(".status.{name}: field not declared")));
        fields.len() < count
    })
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use k8s_openapi::api::core::v1::Pod;
    use kube::client::Body;
    use tower::{BoxError, service_fn};

    use super::*;

    /// An API server whose only object has the UID `new` and the version 2.
    async fn answer(request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let mut code = 200;
        let mut answer = object("new", "2");
        if request.method() == Method::PATCH {
            let patch: Value = serde_json::from_slice(&request.into_body().collect_bytes().await?)?;
            if patch["metadata"]["resourceVersion"] == "1" {
                code = 409;
                answer = json!({ "status": "Failure", "code": 409 });
            } else if patch["status"].get("novel").is_some() {
                let message = "failed to create typed patch object (a/b; /v1, Kind=Pod): \
                               .status.novel: field not declared in schema";
                code = 500;
                answer = json!({ "status": "Failure", "code": 500 });
                answer["message"] = message.into();
            }
        }
        let body = Body::from(answer.to_string().into_bytes());
        Ok(Response::builder().status(code).body(body)?)
    }

    fn object(uid: &str, version: &str) -> Value {
        json!({
            "metadata": { "namespace": "a", "name": "b", "uid": uid, "resourceVersion": version },
        })
    }

    #[tokio::test]
    async fn a_changed_resource_gets_its_status_and_a_successor_does_not() -> Result<(), BoxError> {
        let client = Client::new(service_fn(answer), "a");
        for (uid, version) in [("new", "2"), ("new", "1"), ("old", "1")] {
            let read: Pod = serde_json::from_value(object(uid, version))?;
            let is_written = apply_status(&client, &read, "test", json!({})).await?;
            assert_eq!(is_written, uid == "new");
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_field_that_an_older_crd_lacks_does_not_block_the_status() -> Result<(), BoxError> {
        let client = Client::new(service_fn(answer), "a");
        let read: Pod = serde_json::from_value(object("new", "2"))?;
        let status = json!({ "conditions": [], "novel": 1 });
        assert!(apply_status(&client, &read, "test", status).await?);
        Ok(())
    }
}
