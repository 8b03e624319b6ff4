//! Tells the objects of a cluster from those of others. Pure.

use serde_json::Value;

use crate::kubernetes::manifest::Origin;

pub(crate) fn owners(object: &Value) -> &[Value] {
    let owners = object.pointer("/metadata/ownerReferences");
    let owners = owners.and_then(Value::as_array);
    owners.map_or_default(Vec::as_slice)
}

/// Whether an object belongs to this owner. One with our labels and without any owner does, too:
/// `kubectl delete --cascade=orphan` and backups leave such objects.
pub(super) fn is_ours(origin: &Origin, object: &Value) -> bool {
    let our_uid = &origin.owner["uid"];
    let owners = owners(object);
    let labels = &object["metadata"]["labels"];
    let mut ours = origin.labels.as_object().into_iter().flatten();
    owners.iter().any(|owner| owner["uid"] == *our_uid)
        || owners.is_empty() && ours.all(|(name, value)| labels[name] == *value)
}

/// Whether an object has neither an owner nor an annotation of the operator. Somebody may have
/// copied the labels to an object of their own.
pub(super) fn has_only_labels(object: &Value) -> bool {
    let mut annotations = object["metadata"]["annotations"]
        .as_object()
        .into_iter()
        .flatten();
    owners(object).is_empty() && !annotations.any(|(key, _)| key.starts_with("kafka.odradek.io/"))
}
