//! Reads and writes the objects of one KafkaConnect.
//!
//! Invariant: the operator changes only an object that it has made for this KafkaConnect, and
//! writes it only if it differs.

use kube::{
    Api, Client, Resource,
    api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, Preconditions},
};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::{
    error::Hindrance,
    names::{CONNECT, ConnectNames},
};
use crate::{
    crd::connect::KafkaConnect,
    kubernetes::status::FIELD_MANAGER,
    kubernetes::{
        difference::{SPECIFIED, differs},
        manifest::Kind,
    },
};

/// The objects in the namespace of a KafkaConnect.
pub struct Store<'a> {
    pub(crate) client: &'a Client,
    pub(crate) names: ConnectNames,
    owner: Value,
}

impl<'a> Store<'a> {
    /// The store of this resource.
    pub fn new(client: &'a Client, connect: &KafkaConnect) -> Self {
        Self {
            client,
            names: ConnectNames::of(connect),
            owner: json!(connect.controller_owner_ref(&())),
        }
    }

    pub(crate) fn api(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.client.clone(), &self.names.namespace, kind)
    }

    /// Reads any object of the namespace.
    pub(crate) async fn read(
        &self,
        kind: &ApiResource,
        name: &str,
    ) -> Result<Option<Value>, Hindrance> {
        let found = self.api(kind).get_opt(name).await;
        Ok(found.map_err(failed(kind, name))?.map(|it| json!(it)))
    }

    pub(crate) async fn secret(&self, name: &str) -> Result<Option<Value>, Hindrance> {
        self.read(&Kind::Secret.resource(), name).await
    }

    /// Reads an object that the operator writes. One without an owner is left from
    /// `--cascade=orphan` or from a backup, and its label tells whose it is.
    pub(crate) async fn own(
        &self,
        kind: &ApiResource,
        name: &str,
    ) -> Result<Option<Value>, Hindrance> {
        let Some(object) = self.read(kind, name).await? else {
            return Ok(None);
        };
        let metadata = &object["metadata"];
        let owner = &metadata["ownerReferences"][0];
        let kind = &kind.kind;
        if metadata["labels"][CONNECT] != self.names.name {
            let message = format!(
                "there is a {kind} {name} that does not belong to this KafkaConnect: delete it, or \
                 give the KafkaConnect another name"
            );
            return Err(Hindrance::permanent("NameTaken", message));
        }
        let is_ours = owner.is_null() || owner["uid"] == self.owner["uid"];
        if !is_ours || !metadata["deletionTimestamp"].is_null() {
            let message = format!("waiting until the old {kind} {name} is gone");
            return Err(Hindrance::temporary("Deleting", message));
        }
        Ok(Some(object))
    }

    /// Makes an object match `document`, and returns it as it is stored.
    pub(crate) async fn ensure(
        &self,
        kind: &ApiResource,
        name: &str,
        document: Value,
    ) -> Result<Value, Hindrance> {
        let existing = self.own(kind, name).await?;
        self.write(kind, name, document, existing).await
    }

    /// The same for an object that [`Self::own`] has read.
    pub(crate) async fn write(
        &self,
        kind: &ApiResource,
        name: &str,
        mut document: Value,
        existing: Option<Value>,
    ) -> Result<Value, Hindrance> {
        // This shows a removed field. It leaves out the values of a Secret, which could be guessed.
        let keys = document["data"].as_object().into_iter().flatten();
        let keys: Vec<_> = keys.map(|(key, _)| key).collect();
        let shape = fingerprint(&json!([document["spec"], keys]).to_string());
        document["apiVersion"] = kind.api_version.clone().into();
        document["kind"] = kind.kind.clone().into();
        let metadata = &mut document["metadata"];
        metadata["name"] = name.into();
        metadata["namespace"] = self.names.namespace.clone().into();
        metadata["labels"] = self.names.labels();
        metadata["annotations"][SPECIFIED] = shape.into();
        metadata["ownerReferences"] = json!([self.owner]);
        if let Some(existing) = existing.filter(|it| !differs(&document, it)) {
            return Ok(existing);
        }
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        let patch = Patch::Apply(&document);
        let written = self.api(kind).patch(name, &parameters, &patch).await;
        Ok(json!(written.map_err(failed(kind, name))?))
    }

    /// Deletes a pod, and never its successor.
    pub(super) async fn delete_pod(&self, name: &str, uid: &str) -> Result<(), Hindrance> {
        let parameters = DeleteParams::default().preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        });
        let deleted = self.api(&pods()).delete(name, &parameters).await;
        deleted.map(drop).map_err(failed(&pods(), name))
    }

    pub(crate) async fn annotate_pod(
        &self,
        name: &str,
        key: &str,
        value: &str,
    ) -> Result<(), Hindrance> {
        let patch = Patch::Merge(json!({ "metadata": { "annotations": { key: value } } }));
        let parameters = PatchParams::default();
        let patched = self.api(&pods()).patch(name, &parameters, &patch).await;
        patched.map(drop).map_err(failed(&pods(), name))
    }
}

pub(super) fn pods() -> ApiResource {
    ApiResource::erase::<k8s_openapi::api::core::v1::Pod>(&())
}

/// A digest that is the same in every version of the operator.
pub(crate) fn fingerprint(text: &str) -> String {
    hex::encode(&digest(&SHA256, text.as_bytes()).as_ref()[..16])
}

fn failed(kind: &ApiResource, name: &str) -> impl FnOnce(kube::Error) -> Hindrance + use<> {
    let object = format!("{} {name}", kind.kind);
    move |error| Hindrance::of_request(&object, &error)
}
