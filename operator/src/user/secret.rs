//! The metadata of the Secret that the operator writes for a user, its owner, and its changes.
//! Pure.
//!
//! Invariant: the operator changes only a Secret that it has made for this KafkaUser. It removes
//! only the entries, labels and annotations that it has set.

use std::collections::BTreeMap;

use kube::{Resource, ResourceExt};
use serde_json::{Map, Value, json};

use super::{credentials::ENTRIES, error::UserError, names::namespace};
use crate::{
    cluster::model::names::{CLUSTER, Names},
    crd::user::{Credential, KafkaUser},
    kubernetes::manifest::{Kind, Manifest, Origin},
};

/// The prefix of the operator's own labels and annotations.
const OWN_PREFIX: &str = "kafka.odradek.io/";
/// The annotation with the name of the KafkaUser, if the Secret has another name.
const USER: &str = "kafka.odradek.io/user";
/// The annotation with the keys that `spec.secret` has set, so that they can be removed.
const TEMPLATE_KEYS: &str = "kafka.odradek.io/template-keys";
const COMPONENT: &str = "app.kubernetes.io/component";

/// The name of the user's Secret; `None` if it gets none.
pub(super) fn name(user: &KafkaUser) -> Option<String> {
    let template = user.spec.secret.as_ref();
    if template.is_none() && user.spec.authentication == Credential::External {
        return None;
    }
    let name = template.and_then(|it| it.name.clone());
    Some(name.unwrap_or_else(|| user.name_any()))
}

/// The whole Secret, from a `document` with its entries.
pub(super) fn wanted(
    user: &KafkaUser,
    names: &Names,
    name: &str,
    document: Value,
) -> Result<Value, UserError> {
    let mut origin = Origin {
        namespace: namespace(user).to_owned(),
        labels: names.labels(),
        owner: json!(user.controller_owner_ref(&())),
    };
    origin.labels[COMPONENT] = "user".into();
    let mut secret = Manifest::new(Kind::Secret, name, &origin, document).document;
    let metadata = &mut secret["metadata"];
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    let template = user.spec.secret.iter();
    let maps = template.flat_map(|it| [("labels", &it.labels), ("annotations", &it.annotations)]);
    for (field, map) in maps {
        for (key, value) in map {
            if key.starts_with(OWN_PREFIX) {
                return Err(UserError::ReservedKey(key.clone()));
            }
            metadata[field][key] = value.to_string().into();
            keys.entry(field).or_default().push(key);
        }
    }
    if !keys.is_empty() {
        metadata["annotations"][TEMPLATE_KEYS] = json!(keys).to_string().into();
    }
    if name != user.name_any() {
        metadata["annotations"][USER] = user.name_any().into();
    }
    Ok(secret)
}

/// Refuses a Secret that was not made for this user. A Secret without an owner is left from
/// `--cascade=orphan` or from a backup, and its labels tell whose it is.
pub(super) fn check_owner(user: &KafkaUser, secret: &Value) -> Result<(), UserError> {
    let metadata = &secret["metadata"];
    let name = metadata["name"].as_str().unwrap_or_default();
    let owners = metadata["ownerReferences"].as_array();
    let owners = owners.map_or(&[][..], Vec::as_slice);
    let is_orphan = owners.is_empty()
        && metadata["labels"][CLUSTER] == user.spec.cluster
        && metadata["labels"][COMPONENT] == "user"
        && metadata["annotations"][USER].as_str().unwrap_or(name) == user.name_any();
    let is_ours = is_orphan || owners.iter().any(|it| it["uid"] == json!(user.uid()));
    let is_predecessor = |it: &Value| it["kind"] == "KafkaUser" && it["name"] == user.name_any();
    if is_ours && metadata["deletionTimestamp"].is_null() {
        Ok(())
    } else if is_ours || owners.iter().any(is_predecessor) {
        Err(UserError::Deleting(format!("Secret {name}")))
    } else {
        Err(UserError::NameTaken(format!(
            "there is a Secret {name} that does not belong to this KafkaUser: set spec.secret.name \
             to a free name for the Secret that the operator writes"
        )))
    }
}

/// The merge patch that turns `existing` into `wanted`; `None` if nothing differs. The API server
/// refuses the patch if the Secret has changed since it was read.
pub(super) fn patch(wanted: &Value, existing: &Value) -> Option<Value> {
    let new = &wanted["metadata"];
    let old = &existing["metadata"];
    let keys = old["annotations"][TEMPLATE_KEYS].as_str();
    let keys = keys.and_then(|it| serde_json::from_str(it).ok());
    let keys: BTreeMap<String, Vec<String>> = keys.unwrap_or_default();
    let mut metadata = Map::new();
    for field in ["labels", "annotations"] {
        let is_ours = |key: &str| {
            key.starts_with(OWN_PREFIX) || keys.get(field).into_iter().flatten().any(|it| it == key)
        };
        let changes = changes(&new[field], &old[field], is_ours);
        metadata.extend(changes.map(|it| (field.to_owned(), it)));
    }
    if old["ownerReferences"].get(0).is_none() {
        metadata.insert("ownerReferences".to_owned(), new["ownerReferences"].clone());
    }
    let data = changes(&wanted["data"], &existing["data"], |key| {
        ENTRIES.contains(&key)
    });
    if metadata.is_empty() && data.is_none() {
        return None;
    }
    metadata.insert("resourceVersion".to_owned(), old["resourceVersion"].clone());
    Some(json!({ "metadata": metadata, "data": data.unwrap_or_else(|| json!({})) }))
}

/// The merge patch for one map.
fn changes(wanted: &Value, existing: &Value, is_ours: impl Fn(&str) -> bool) -> Option<Value> {
    let set = wanted.as_object().into_iter().flatten();
    let set = set.filter(|(key, value)| existing[*key] != **value);
    let removed = existing.as_object().into_iter().flat_map(Map::keys);
    let removed = removed.filter(|key| is_ours(key) && wanted[*key].is_null());
    let changes: Map<_, _> = set
        .map(|(key, value)| (key.clone(), value.clone()))
        .chain(removed.map(|key| (key.clone(), Value::Null)))
        .collect();
    (!changes.is_empty()).then(|| changes.into())
}
